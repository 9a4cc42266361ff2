import { overlap, type KeyRange } from '../../base/key-ranges.ts';

/** These limits bound the work of a transaction that enters the queue. Beyond them, rivals meet at their intents. */
const MAX_RANGES_OF_TXN = 8;
const MAX_RANGES = 256;

interface UsedRange extends KeyRange {
  /** How many transactions that run or wait have this range. */
  users: number;
}

/**
 * Names the latches of ranges. Latches are found by name, but the ranges of rivals often overlap without being equal.
 * So a transaction latches its own ranges, and the overlapping ranges of the transactions that are ahead of it.
 */
export class RangeLatchNames {
  readonly #used = new Map<string, UsedRange>();

  /**
   * Returns the name of each latch with the caller's own range that needs it, because an error must not show the range
   * of another user. The ranges count as used until `leave` is called, which must happen exactly once.
   */
  enter(ranges: readonly KeyRange[]): { readonly names: ReadonlyMap<string, KeyRange>; readonly leave: () => void } {
    const latched = ranges.slice(0, MAX_RANGES_OF_TXN);
    const own = latched.flatMap((range) => this.#use(range) ?? []);
    const names = new Map<string, KeyRange>();
    for (const [name, used] of this.#used) {
      const range = latched.find((each) => overlap(each, used));
      if (range !== undefined) names.set(name, range);
    }
    const leave = (): void => {
      for (const name of own) if (--this.#used.get(name)!.users === 0) this.#used.delete(name);
    };
    return { names, leave };
  }

  /** Whether a transaction that runs or waits has an overlapping range. */
  isUsed(ranges: readonly KeyRange[]): boolean {
    const latched = ranges.slice(0, MAX_RANGES_OF_TXN);
    for (const used of this.#used.values()) if (latched.some((range) => overlap(range, used))) return true;
    return false;
  }

  #use({ startKey, endKey }: KeyRange): string | null {
    const name = JSON.stringify([startKey, endKey].map((bound) => bound && Buffer.from(bound).toString('latin1')));
    if (!this.#used.has(name) && this.#used.size === MAX_RANGES) return null;
    const used = this.#used.get(name) ?? { startKey, endKey, users: 0 };
    used.users++;
    this.#used.set(name, used);
    return name;
  }
}
