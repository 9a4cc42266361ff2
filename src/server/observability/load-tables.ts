import { decodeText } from '../../base/decode-text.ts';
import { LOAD_LISTS, type LoadList } from '../../base/diagnosis-json.ts';
import { HeavyHitters, type HeavyHitter } from '../../base/heavy-hitters.ts';
import { MAX_USER_KEY_BYTES } from '../../storage/lsm/row-key.ts';
import { bytesOfName, type KeyName, type RequestDetails } from './request-details.ts';
import type { RequestSeries } from './request-metrics.ts';

/** A name always stays if it has more than 1 / 512 of a measure in its list. */
const KEPT_NAMES = 512;
/** A key counts toward its prefixes up to this many delimiters. */
const PREFIX_LEVELS = 3;
const DELIMITER = /[/:]/g;

export interface ProfiledRequest {
  readonly series: RequestSeries;
  readonly user: string | undefined;
  /** '' if it is not known. */
  readonly address: string;
  readonly details: RequestDetails;
}

type Sums = [requests: number, bytes: number, conflicts: number];
export type Amounts = Readonly<Sums>;

/** The heavy hitters of one observation, in fixed memory. */
export class LoadTables {
  readonly total = { requests: 0, bytes: 0, conflicts: 0 };
  readonly lists = byList(() => new HeavyHitters(KEPT_NAMES));

  add({ series, user, address, details }: ProfiledRequest, amounts: Amounts): void {
    this.total.requests += amounts[0];
    this.total.bytes += amounts[1];
    this.total.conflicts += amounts[2];
    this.lists.users.add(latin1Of(user ?? ''), amounts);
    this.lists.calls.add(`${series.protocol} ${series.label}`, amounts);
    if (address !== '') this.lists.addresses.add(address, amounts);
    const { key, prefix } = details;
    if (key !== null) this.#countKeys(key, details, amounts);
    else if (prefix !== null) this.#countPrefix(latin1Of(prefix), amounts);
  }

  /** A key or a prefix counts once for each request. A key has the bytes of its value, and a part of the rest. */
  #countKeys(key: KeyName, details: RequestDetails, [requests, bytes, conflicts]: Amounts): void {
    const { conflictKey, keyCount } = details;
    const { names, valueBytes: sizes } = details.keys ?? { names: [key], valueBytes: [0] };
    const valueBytes = sizes.reduce((sum, size) => sum + size, 0);
    // The values exceed the bytes of a request whose response was not sent.
    const scale = bytes / Math.max(1, details.bytes, valueBytes);
    const restBytes = Math.max(0, bytes - scale * valueBytes) / keyCount;
    const [keys, prefixes] = [new Map<string, Sums>(), new Map<string, Sums>()];
    const add = (all: Map<string, Sums>, name: string, ownBytes: number, ownConflicts: number): void => {
      const sums = all.get(name);
      if (sums === undefined) return void all.set(name, [requests, ownBytes, ownConflicts]);
      sums[1] += ownBytes;
      sums[2] += ownConflicts;
    };
    for (const [i, name] of names.entries()) add(keys, latin1Of(name), restBytes + scale * sizes[i]!, 0);
    const conflicting = conflictKey ?? (keys.size === 1 && names.length === keyCount ? key : null);
    if (conflicts > 0 && conflicting !== null) add(keys, latin1Of(conflicting), 0, conflicts);
    for (const [name, sums] of keys) for (const each of prefixesOf(name)) add(prefixes, each, sums[1], sums[2]);
    addNames(this.lists.keys, keys, bytes);
    addNames(this.lists.prefixes, prefixes, bytes);
  }

  #countPrefix(name: string, amounts: Amounts): void {
    for (const prefix of new Set([...prefixesOf(name), name])) this.lists.prefixes.add(prefix, amounts);
  }
}

/**
 * The list would soon drop most names of a request that has more than KEPT_NAMES, and adding them would block the main
 * thread. So it gets only its known names, the heavy names, and evenly spaced others. The rest is within its error.
 */
function addNames(list: HeavyHitters, names: ReadonlyMap<string, Amounts>, totalBytes: number): void {
  const stride = Math.ceil(names.size / KEPT_NAMES);
  let position = 0;
  for (const [name, sums] of names) {
    const isHeavy = sums[1] * KEPT_NAMES > totalBytes || sums[2] > 0;
    if (position++ % stride === 0 || isHeavy || list.has(name)) list.add(name, sums);
  }
}

export function byList<T>(make: (list: LoadList) => T): Record<LoadList, T> {
  return Object.fromEntries(LOAD_LISTS.map((list) => [list, make(list)])) as Record<LoadList, T>;
}

/** The first `limit` entries by each measure, with the most requests first. */
export function heaviest(entries: readonly HeavyHitter[], limit: number): HeavyHitter[] {
  const by = (measure: number) => (a: HeavyHitter, b: HeavyHitter) => b.counts[measure]! - a.counts[measure]!;
  const firstBy = (measure: number): HeavyHitter[] =>
    entries
      .filter(({ counts }) => counts[measure]! > 0)
      .sort(by(measure))
      .slice(0, limit);
  return [...new Set([0, 1, 2].flatMap(firstBy))].sort(by(0));
}

/** The copy also frees the head of an HTTP request, which a slice of the path would keep in memory. */
function latin1Of(name: KeyName): string {
  return decodeText(typeof name === 'string' || name.length > MAX_USER_KEY_BYTES ? bytesOfName(name) : name, 'latin1');
}

function prefixesOf(key: string): string[] {
  const prefixes: string[] = [];
  DELIMITER.lastIndex = 0;
  while (prefixes.length < PREFIX_LEVELS && DELIMITER.test(key)) prefixes.push(key.slice(0, DELIMITER.lastIndex));
  return prefixes;
}
