import type { Clock } from '../../ports/clock.js';
import { coversScope, VersionIndex, type VersionScope } from './version-index.js';
import { VersionSpills, type SpillOptions } from './version-spills.js';

/** All indexes together take at most this much memory. */
export const MAX_INDEX_BYTES: number = 64 << 20;
/** An index is not halved below this share. Otherwise it would save no pass. */
const MIN_SHARE = 1 / 32;
/** When the indexes take this share, a pass spills. */
const SPILL_SHARE = 3 / 4;
/** An index that is filled from a spill takes about this share. */
const REFILL_SHARE = 1 / 4;
const MAX_INDEXES = 1000;
/** An unread index is dropped after one to two of these intervals. */
const IDLE_MS = 10_000;

interface Use {
  /** Resolves when the pass has ended, even if it has failed. Null after that. */
  building: Promise<void> | null;
  wasRead: boolean;
}

/**
 * The version indexes of a node. Any reader, including another node, may use an index that covers its
 * request. When the indexes take too much memory, a pass spills to disk, or the largest index drops its
 * newer half.
 */
export class VersionIndexes {
  readonly spills: VersionSpills;
  readonly #clock: Clock;
  readonly #maxBytes: number;
  /** Least recently used first. */
  readonly #indexes = new Map<VersionIndex, Use>();
  #isSweepDue = false;

  constructor(options: SpillOptions, maxBytes: number = MAX_INDEX_BYTES) {
    this.spills = new VersionSpills(options);
    this.#clock = options.clock;
    this.#maxBytes = maxBytes;
  }

  get bytes(): number {
    let bytes = 0;
    for (const index of this.#indexes.keys()) bytes += index.bytes;
    return bytes;
  }

  /**
   * An index that covers the scope. If there is none, `fill` makes the pass for a new one, and
   * calls `endRun`. The caller asks again if `to` of the result is not above `after`.
   */
  async covering(
    scope: VersionScope,
    recordBytes: number,
    fill: (index: VersionIndex) => Promise<void>,
  ): Promise<VersionIndex> {
    // The spill must not expire while its reader is busy with one index.
    this.spills.find(scope);
    for (const [index, use] of this.#indexes) {
      // A node whose request has timed out repeats it, and must not begin the pass anew each time.
      if (use.building !== null && index.scope.after === scope.after && index.covers(scope)) await use.building;
      if (use.building !== null || !this.#indexes.has(index)) continue;
      if (index.covers(scope)) {
        this.#indexes.delete(index);
        this.#indexes.set(index, { building: null, wasRead: true });
        return index;
      }
      // The reader of this index has reached its end.
      if (index.to === scope.after && coversScope(scope, Infinity, { ...index.scope, after: index.to }))
        this.#indexes.delete(index);
    }
    return this.#build(new VersionIndex(scope, recordBytes), fill);
  }

  /** Ends a run of a pass, and makes room for it. */
  async endRun(index: VersionIndex, partition: number): Promise<void> {
    index.endRun(partition);
    const isTooLarge = index.bytes > MIN_SHARE * this.#maxBytes && this.bytes > SPILL_SHARE * this.#maxBytes;
    if (isTooLarge || this.spills.isSpilling(index)) await this.spills.spill(index);
    this.#fit();
  }

  #fit(): void {
    while (this.bytes > this.#maxBytes) {
      const largest = [...this.#indexes.keys()].reduce((a, b) => (b.bytes > a.bytes ? b : a));
      const isHalved = largest.bytes > MIN_SHARE * this.#maxBytes && largest.halve();
      if (!isHalved && !this.#dropOldest()) return;
    }
  }

  async #build(index: VersionIndex, fill: (index: VersionIndex) => Promise<void>): Promise<VersionIndex> {
    if (this.#indexes.size >= MAX_INDEXES) this.#dropOldest();
    let ended!: () => void;
    const use: Use = { building: new Promise((resolve) => (ended = resolve)), wasRead: true };
    this.#indexes.set(index, use);
    if (!this.#isSweepDue) this.#sweepLater();
    try {
      let spill = this.spills.find(index.scope);
      if (spill === null) {
        await fill(index);
        spill = this.spills.endPass(index, true);
      }
      if (spill !== null) await this.spills.fill(spill, index, REFILL_SHARE * this.#maxBytes, () => this.#fit());
      index.finish();
      return index;
    } catch (error) {
      this.spills.endPass(index, false);
      this.#indexes.delete(index);
      throw error;
    } finally {
      use.building = null;
      ended();
    }
  }

  #dropOldest(): boolean {
    for (const [index, { building }] of this.#indexes) if (building === null) return this.#indexes.delete(index);
    return false;
  }

  #dropIdle(): void {
    for (const [index, use] of this.#indexes) {
      if (use.building !== null) continue;
      if (!use.wasRead) this.#indexes.delete(index);
      use.wasRead = false;
    }
    this.#isSweepDue = false;
    if (this.#indexes.size > 0) this.#sweepLater();
  }

  #sweepLater(): void {
    this.#isSweepDue = true;
    this.#clock.setTimer(IDLE_MS, () => this.#dropIdle());
  }
}
