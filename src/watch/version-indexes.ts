import type { Clock } from '../ports/clock.js';
import { VersionIndex, type VersionScope } from './version-index.js';

/** All indexes together take at most so much memory. */
const MAX_BYTES = 64 << 20;
/** An index is not halved below this share. Otherwise it would save no pass. */
const MIN_SHARE = 1 / 32;
const MAX_INDEXES = 1000;
/** An index is dropped when nobody has read it for one to two of these times. */
const IDLE_MS = 10_000;

interface Use {
  /** Resolves when the pass has ended, also if it has failed. Null after that. */
  building: Promise<void> | null;
  wasRead: boolean;
}

/**
 * The indexes of a node. They belong to no watch: whoever asks for changes that one of them covers
 * gets it, also another node. When they take too much memory, the largest one gives up its newer
 * half.
 */
export class VersionIndexes {
  readonly #clock: Clock;
  readonly #maxBytes: number;
  /** The one that was read last comes last. */
  readonly #indexes = new Map<VersionIndex, Use>();
  #isSweepDue = false;

  constructor(clock: Clock, maxBytes = MAX_BYTES) {
    this.#clock = clock;
    this.#maxBytes = maxBytes;
  }

  get bytes(): number {
    let bytes = 0;
    for (const index of this.#indexes.keys()) bytes += index.bytes;
    return bytes;
  }

  /**
   * An index that covers the scope. If there is none, `fill` makes the pass for a new one, and
   * calls `fit`.
   */
  async covering(
    scope: VersionScope,
    recordBytes: number,
    fill: (index: VersionIndex) => Promise<void>,
  ): Promise<VersionIndex> {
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
      if (index.to === scope.after && index.scope.ranges === scope.ranges) this.#indexes.delete(index);
    }
    return this.#build(new VersionIndex(scope, recordBytes), fill);
  }

  /** Makes room after an index has grown. */
  fit(): void {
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
      await fill(index);
      index.finish();
      return index;
    } catch (error) {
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
