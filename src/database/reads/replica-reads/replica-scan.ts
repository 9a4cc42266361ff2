import type { Revision } from '../../../base/times.ts';
import type { PinnedTimestamp } from '../timestamps/read-timestamps.ts';
import type { ItemView } from '../../../encoding/codec/versions.ts';
import type { Scan, TakeItem } from '../scan.ts';
import type { ReplicaSource } from './replica-source.ts';

const AHEAD_BYTES = 256 << 10;

/** A scan over the cluster. Keeps its timestamp pinned here until it is closed. */
export class ReplicaScan implements Scan {
  readonly #timestamp: PinnedTimestamp;
  readonly #source: ReplicaSource;
  #ahead: ItemView[] = [];

  constructor(timestamp: PinnedTimestamp, source: ReplicaSource) {
    this.#timestamp = timestamp;
    this.#source = source;
  }

  get revision(): Revision {
    return this.#timestamp.revision;
  }

  get done(): boolean {
    return this.#ahead.length === 0 && this.#source.done;
  }

  /**
   * Reads the first items. If the history is gone on another node, this fails while the caller can
   * still take another read timestamp.
   */
  async begin(limit: number): Promise<void> {
    this.#ahead = await this.#source.readFirst(limit, AHEAD_BYTES);
  }

  read(limit: number, maxBytes: number, take: TakeItem): Promise<void> {
    const ahead = this.#ahead;
    if (ahead.length === 0) return this.#source.read(limit, maxBytes, take);
    const isCount = ahead[0]!.count !== undefined && ahead[0]!.length === 0;
    let count = 0;
    for (let bytes = 0; count < Math.min(limit, ahead.length) && (count === 0 || bytes < maxBytes); count++) {
      const item = ahead[count]!;
      take(item);
      bytes += item.keyLength + item.length;
    }
    this.#ahead = ahead.slice(count);
    // The counts of several nodes end at different keys. So the first count must not be a page of its own:
    // after a lost connection, the client would resume after its key.
    return isCount && count < limit ? this.#source.read(limit - count, maxBytes, take) : Promise.resolve();
  }

  close(): void {
    this.#source.close();
    this.#timestamp.release();
  }
}
