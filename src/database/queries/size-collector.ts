// `cairn du` is an aggregate over keys: it sums their sizes by the next level of their names, and keeps the largest
// values. A prefix may have millions of groups, so only the largest groups are counted (base/heavy-hitters.ts).

import type { KeySizes, SizesJson } from '../../base/diagnosis-json.ts';
import { copyBytes } from '../../base/bytes.ts';
import { decodeText } from '../../base/decode-text.ts';
import { MAX_SIZE_GROUPS } from '../../base/diagnosis-json.ts';
import { HeavyHitters } from '../../base/heavy-hitters.ts';
import { namedBytes } from '../../encoding/codec/items/named-bytes.ts';
import type { ItemView } from '../../encoding/codec/versions.ts';
import type { SizesRequest } from '../../encoding/json/query/request.ts';

/** A partial result consists of JSON lines. A name is `=` and then its bytes as latin1. Nodes exchange these lines. */
type Line =
  | readonly ['totals', total: KeySizes, ungrouped: KeySizes, isExact: boolean]
  | readonly ['group', name: string, keys: number, bytes: number]
  | readonly ['value', name: string, bytes: number];

const LINE_END = 0x0a;
/** The memory of a group or a value beside its name. */
const ENTRY_BYTES = 64;
const NO_GROUP = new Uint8Array(0);

export class SizeCollector {
  examined = 0;
  readonly bound = null;
  readonly room = Infinity;
  readonly #request: SizesRequest;
  readonly #prefixLength: number;
  readonly #delimiters: readonly Uint8Array[];
  readonly #total = { keys: 0, bytes: 0 };
  readonly #ungrouped = { keys: 0, bytes: 0 };
  readonly #groups = new HeavyHitters(MAX_SIZE_GROUPS / 4);
  #isExact = true;
  /** Keys arrive in order, so a run of keys in one group needs one update of the table. */
  #run: Uint8Array = NO_GROUP;
  #runKeys = 0;
  #runBytes = 0;
  #largest: { readonly name: string; readonly bytes: number }[] = [];
  /** A value must be larger than this to be kept. */
  #minLargestBytes: number;

  constructor(prefix: string, request: SizesRequest) {
    this.#request = request;
    this.#prefixLength = Buffer.byteLength(prefix);
    this.#delimiters = request.delimiters.map((delimiter) => Buffer.from(delimiter));
    this.#minLargestBytes = request.largest === 0 ? Infinity : -1;
  }

  get count(): number {
    return this.#total.keys;
  }

  get bytes(): number {
    const largestLength = this.#largest.reduce((sum, { name }) => sum + name.length + ENTRY_BYTES, 0);
    return this.#groups.nameLength + ENTRY_BYTES * this.#groups.size + largestLength;
  }

  offer({ key, keyStart, keyLength, length }: ItemView): boolean {
    const bytes = keyLength + length;
    this.examined++;
    this.#total.keys++;
    this.#total.bytes += bytes;
    if (length > this.#minLargestBytes) this.#keep(latin1(key.subarray(keyStart, keyStart + keyLength)), length);
    if (this.#run === NO_GROUP || !hasAt(key, keyStart, keyStart + keyLength, this.#run)) {
      const groupLength = this.#groupLength(key, keyStart, keyStart + keyLength);
      if (groupLength === 0) {
        this.#ungrouped.keys++;
        this.#ungrouped.bytes += bytes;
        return true;
      }
      this.#endRun();
      this.#run = copyBytes(key, keyStart, groupLength);
    }
    this.#runKeys++;
    this.#runBytes += bytes;
    return true;
  }

  offerMatch(item: ItemView): boolean {
    return this.offer(item);
  }

  partial(): Uint8Array {
    this.#endRun();
    const lines: Line[] = [
      ['totals', this.#total, this.#ungrouped, this.#isExact && this.#groups.isExact],
      ...this.#groups.all.map(({ name, counts: [keys, bytes] }): Line => ['group', `=${name}`, keys!, bytes!]),
      ...this.#largest.map(({ name, bytes }): Line => ['value', `=${name}`, bytes]),
    ];
    return Buffer.from(lines.map((line) => `${JSON.stringify(line)}\n`).join(''));
  }

  /** Merges one line. */
  merge(partial: Uint8Array, at: number): number {
    const end = partial.indexOf(LINE_END, at);
    const line = JSON.parse(decodeText(partial.subarray(at, end), 'utf8')) as Line;
    if (line[0] === 'group') this.#groups.add(line[1].slice(1), [line[2], line[3]]);
    else if (line[0] === 'value') this.#keep(line[1].slice(1), line[2]);
    else {
      addTo(this.#total, line[1]);
      addTo(this.#ungrouped, line[2]);
      this.#isExact &&= line[3];
    }
    return end + 1;
  }

  report(revision: number): SizesJson {
    this.#endRun();
    const groups = this.#groups.all
      .map(({ name, counts: [keys, bytes] }) => ({ name, keys: keys!, bytes: bytes! }))
      .sort(bySize)
      .slice(0, this.#request.limit);
    const listed = { ...this.#ungrouped };
    for (const group of groups) addTo(listed, group);
    const largest = this.#largest.sort(bySize).slice(0, this.#request.largest);
    return {
      total: this.#total,
      groups: groups.map(({ name, ...sizes }) => ({ ...namedBytes('prefix', Buffer.from(name, 'latin1')), ...sizes })),
      ungrouped: this.#ungrouped,
      other: { keys: this.#total.keys - listed.keys, bytes: this.#total.bytes - listed.bytes },
      isExact: this.#isExact && this.#groups.isExact,
      largest: largest.map(({ name, bytes }) => ({ ...namedBytes('key', Buffer.from(name, 'latin1')), bytes })),
      revision,
    };
  }

  /** The group ends with the delimiter that ends first, as in `cairn ls`. Returns 0 if the key is in no group. */
  #groupLength(key: Uint8Array, start: number, end: number): number {
    let groupEnd = end + 1;
    for (const delimiter of this.#delimiters) {
      for (let at = start + this.#prefixLength; at + delimiter.length < groupEnd; at++) {
        if (key[at] === delimiter[0] && hasAt(key, at, end, delimiter)) groupEnd = at + delimiter.length;
      }
    }
    return groupEnd > end ? 0 : groupEnd - start;
  }

  #endRun(): void {
    if (this.#runKeys > 0) this.#groups.add(latin1(this.#run), [this.#runKeys, this.#runBytes]);
    this.#runKeys = this.#runBytes = 0;
  }

  #keep(name: string, bytes: number): void {
    const { largest } = this.#request;
    if (bytes <= this.#minLargestBytes || this.#largest.push({ name, bytes }) < 2 * largest) return;
    this.#largest = this.#largest.sort(bySize).slice(0, largest);
    this.#minLargestBytes = this.#largest.at(-1)!.bytes;
  }
}

function hasAt(key: Uint8Array, at: number, end: number, part: Uint8Array): boolean {
  if (at + part.length > end) return false;
  for (let i = part.length - 1; i >= 0; i--) if (key[at + i] !== part[i]) return false;
  return true;
}

function latin1(bytes: Uint8Array): string {
  return decodeText(bytes, 'latin1');
}

function addTo(sum: { keys: number; bytes: number }, { keys, bytes }: KeySizes): void {
  sum.keys += keys;
  sum.bytes += bytes;
}

function bySize(a: { name: string; bytes: number }, b: { name: string; bytes: number }): number {
  return b.bytes - a.bytes || (a.name < b.name ? -1 : 1);
}
