import { decodeText } from '../../base/decode-text.js';
import { LOAD_LISTS, type LoadList } from '../../base/diagnosis-json.js';
import { HeavyHitters, type HeavyHitter } from '../../base/heavy-hitters.js';
import { bytesOfName, type KeyName, type RequestDetails } from './request-details.js';
import type { RequestSeries } from './request-metrics.js';

/** With 16 sampled keys in each request, a key with 5 % of the requests still has more than 1 / 512 of all counts. */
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

type Amounts = readonly [requests: number, bytes: number, conflicts: number];

/** The heavy hitters of one observation, in fixed memory. */
export class LoadTables {
  readonly total = { requests: 0, bytes: 0, conflicts: 0 };
  readonly lists = byList(() => new HeavyHitters(KEPT_NAMES));

  /** The request stands for `weight` requests. */
  add({ series, user, address, details }: ProfiledRequest, weight: number): void {
    const amounts: Amounts = [weight, weight * details.bytes, details.hasFailedComparison ? weight : 0];
    this.total.requests += amounts[0];
    this.total.bytes += amounts[1];
    this.total.conflicts += amounts[2];
    this.lists.users.add(latin1Of(user ?? ''), amounts);
    this.lists.calls.add(`${series.protocol} ${series.label}`, amounts);
    if (address !== '') this.lists.addresses.add(address, amounts);
    this.#countKeys(details, amounts);
  }

  /** A key or a prefix counts once for each request. The keys share the bytes, and one of them gets the conflict. */
  #countKeys({ sampledKeys, key, prefix, conflictKey, keyCount }: RequestDetails, amounts: Amounts): void {
    const [weight, bytes, conflicts] = amounts;
    if (sampledKeys === null) {
      const name = key ?? prefix;
      // Only a sampled request knows which of its keys has conflicted.
      if (name !== null) this.#countName(latin1Of(name), key !== null, keyCount === 1 ? amounts : [weight, bytes, 0]);
      return;
    }
    const keys = new Set((conflictKey === null ? sampledKeys : [conflictKey, ...sampledKeys]).map(latin1Of));
    const conflicting = conflictKey === null && keys.size > 1 ? undefined : [...keys][0];
    const prefixes = new Map<string, Amounts>();
    for (const name of keys) {
      const ownConflicts = name === conflicting ? conflicts : 0;
      this.lists.keys.add(name, [weight, bytes / (keyCount > sampledKeys.length ? keyCount : keys.size), ownConflicts]);
      for (const each of prefixesOf(name)) {
        const [, earlierBytes, earlierConflicts] = prefixes.get(each) ?? [0, 0, 0];
        prefixes.set(each, [weight, earlierBytes + bytes / keys.size, earlierConflicts + ownConflicts]);
      }
    }
    for (const [name, sums] of prefixes) this.lists.prefixes.add(name, sums);
  }

  #countName(name: string, isKey: boolean, amounts: Amounts): void {
    const prefixes = prefixesOf(name);
    if (isKey) this.lists.keys.add(name, amounts);
    else if (prefixes.at(-1) !== name) prefixes.push(name);
    for (const prefix of prefixes) this.lists.prefixes.add(prefix, amounts);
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
  return decodeText(typeof name === 'string' ? bytesOfName(name) : name, 'latin1');
}

function prefixesOf(key: string): string[] {
  const prefixes: string[] = [];
  DELIMITER.lastIndex = 0;
  while (prefixes.length < PREFIX_LEVELS && DELIMITER.test(key)) prefixes.push(key.slice(0, DELIMITER.lastIndex));
  return prefixes;
}
