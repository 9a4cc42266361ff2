import { CairnError } from '../../base/errors.ts';
import type { Clock } from '../../ports/clock.ts';
import type { IsAbandoned } from './change.ts';
import { coversScope, VersionIndex, type VersionScope } from './version-index.ts';
import { VersionSpills, type SpillOptions } from './version-spills.ts';

/** All indexes together take at most this much memory. */
export const MAX_INDEX_BYTES: number = 64 << 20;
/** An index with at most this share of the memory is not halved, because a smaller index would not save a pass. */
const MIN_SHARE = 1 / 32;
/** A pass spills to disk when the indexes use this share of their memory. */
const SPILL_SHARE = 3 / 4;
/** An index that is filled from a spill takes about this share. */
const REFILL_SHARE = 1 / 4;
const MAX_INDEXES = 1000;
/**
 * An unread index is dropped after one to two of these intervals. A pass without readers is cancelled after the same
 * time, so a client that reconnects quickly can join its earlier pass.
 */
const IDLE_MS = 10_000;

interface Use {
  /** Resolves when the pass has ended, even if it has failed. Null after that. */
  building: Promise<void> | null;
  /** The readers that wait for the pass. */
  readers: IsAbandoned[];
  wasRead: boolean;
}

export function readAbandoned(): CairnError {
  return new CairnError('unavailable', 'the read of changes was cancelled, because its watches have ended');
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
   * Returns an index that covers the scope. If none exists, `fill` scans the tables into a new index, and calls
   * `endRun` for each run. The caller must retry if the result's `to` is not above `scope.after`.
   */
  async covering(
    scope: VersionScope,
    recordBytes: number,
    fill: (index: VersionIndex) => Promise<void>,
    isAbandoned: IsAbandoned = () => false,
  ): Promise<VersionIndex> {
    // This postpones the expiry of the spill, from which the reader will load its next index.
    this.spills.find(scope);
    for (;;) {
      if (isAbandoned()) throw readAbandoned();
      const complete = this.#findComplete(scope);
      if (complete !== null) return complete;
      // Joining a running pass matters for other nodes, which repeat a request after each timeout.
      const pass = this.#findPass(scope);
      if (pass === null) return this.#build(new VersionIndex(scope, recordBytes), fill, isAbandoned);
      pass.readers.push(isAbandoned);
      pass.wasRead = true;
      await pass.building;
    }
  }

  /** Do not await in these loops: a suspended iterator keeps dropped indexes in memory. */
  #findPass(scope: VersionScope): Use | null {
    for (const [index, use] of this.#indexes) {
      if (use.building !== null && index.scope.after === scope.after && index.covers(scope)) return use;
    }
    return null;
  }

  #findComplete(scope: VersionScope): VersionIndex | null {
    for (const [index, use] of this.#indexes) {
      if (use.building !== null) continue;
      if (index.covers(scope)) {
        this.#indexes.delete(index);
        this.#indexes.set(index, { building: null, readers: [], wasRead: true });
        return index;
      }
      // The reader of this index has reached its end.
      if (index.to === scope.after && coversScope(scope, Infinity, { ...index.scope, after: index.to }))
        this.#indexes.delete(index);
    }
    return null;
  }

  /** Ends the current run of a pass. Spills or shrinks indexes if they exceed their memory. */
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

  async #build(
    index: VersionIndex,
    fill: (index: VersionIndex) => Promise<void>,
    reader: IsAbandoned,
  ): Promise<VersionIndex> {
    if (this.#indexes.size >= MAX_INDEXES) this.#dropOldest();
    const { promise: building, resolve: ended } = Promise.withResolvers<void>();
    const use: Use = { building, readers: [reader], wasRead: true };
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
      use.readers = [];
      ended();
    }
  }

  #dropOldest(): boolean {
    for (const [index, { building }] of this.#indexes) if (building === null) return this.#indexes.delete(index);
    return false;
  }

  #dropIdle(): void {
    for (const [index, use] of this.#indexes) {
      use.readers = use.readers.filter((isAbandoned) => !isAbandoned());
      if (use.wasRead) use.wasRead = use.readers.length > 0;
      else if (use.building === null) this.#indexes.delete(index);
      else index.isCancelled = true;
    }
    this.#isSweepDue = false;
    if (this.#indexes.size > 0) this.#sweepLater();
  }

  #sweepLater(): void {
    this.#isSweepDue = true;
    this.#clock.setTimer(IDLE_MS, () => this.#dropIdle());
  }
}
