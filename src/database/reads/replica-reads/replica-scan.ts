import type { Revision } from '../../../base/times.js';
import type { PinnedTimestamp } from '../timestamps/read-timestamps.js';
import { PartItems } from '../../../encoding/codec/part-items.js';
import type { Scan, TakeItem } from '../scan.js';
import { collectPage, NO_ITEMS, type EncodedSource } from './encoded-pages.js';

const AHEAD_BYTES = 256 << 10;

/** A scan over the cluster. Keeps its timestamp pinned here until it is closed. */
export class ReplicaScan implements Scan {
  readonly #timestamp: PinnedTimestamp;
  readonly #source: EncodedSource;
  #ahead: PartItems = NO_ITEMS;

  constructor(timestamp: PinnedTimestamp, source: EncodedSource) {
    this.#timestamp = timestamp;
    this.#source = source;
  }

  get revision(): Revision {
    return this.#timestamp.revision;
  }

  get done(): boolean {
    return !this.#ahead.valid && this.#source.done;
  }

  /**
   * Reads the first items. If the history is gone on another node, this fails while the caller can
   * still take another read timestamp.
   */
  async begin(limit: number): Promise<void> {
    this.#ahead = new PartItems(await collectPage(this.#source, limit, AHEAD_BYTES));
  }

  read(limit: number, maxBytes: number, take: TakeItem): Promise<void> {
    const ahead = this.#ahead;
    if (!ahead.valid) return this.#source.read(limit, maxBytes, take);
    const isCount = ahead.count !== undefined && ahead.length === 0;
    let count = 0;
    for (let bytes = 0; count < limit && ahead.valid && (count === 0 || bytes < maxBytes); count++) {
      take(ahead);
      bytes += ahead.keyLength + ahead.length;
      ahead.next();
    }
    if (!ahead.valid) this.#ahead = NO_ITEMS;
    // The counts of several nodes end at different keys. So the first count must not be a page of its own:
    // after a lost connection, the client would resume after its key.
    return isCount && count < limit ? this.#source.read(limit - count, maxBytes, take) : Promise.resolve();
  }

  close(): void {
    this.#source.close();
    this.#timestamp.release();
  }
}
