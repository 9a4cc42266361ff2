// Each page of a list reports how many keys are left in its range. Counting those keys anew for each page would make a
// list quadratic. All pages of a list have the same revision and the same end, so a node remembers the count of the last
// page. For the next page, it counts only the keys between both pages, which other nodes may have served.

import { compareBytes } from '../../base/bytes.js';
import type { KeyRange } from '../../base/key-ranges.js';
import type { Revision } from '../../base/times.js';
import { keyName } from '../commands/key.js';

/** The number of keys from `startKey` to the end of a list. */
interface KnownCount {
  readonly startKey: Uint8Array;
  readonly count: number;
}

export const MAX_LISTS = 256;

export class RangeCounts {
  /** The list that was used least recently comes first. */
  readonly #byList = new Map<string, KnownCount>();

  /** `scan` counts the keys of a range at the revision. */
  async count(revision: Revision, range: KeyRange, scan: (range: KeyRange) => Promise<number>): Promise<number> {
    const { startKey, endKey } = range;
    const list = `${revision} ${keyName(endKey!)}`;
    const known = this.#byList.get(list);
    const count = await (known === undefined ? scan(range) : countFrom(known, startKey, scan));
    this.#byList.delete(list);
    this.#byList.set(list, { startKey, count });
    if (this.#byList.size > MAX_LISTS) this.#byList.delete(this.#byList.keys().next().value!);
    return count;
  }
}

async function countFrom(
  known: KnownCount,
  startKey: Uint8Array,
  scan: (range: KeyRange) => Promise<number>,
): Promise<number> {
  const order = compareBytes(known.startKey, startKey);
  if (order === 0) return known.count;
  if (order < 0) return known.count - (await scan({ startKey: known.startKey, endKey: startKey }));
  return known.count + (await scan({ startKey, endKey: known.startKey }));
}
