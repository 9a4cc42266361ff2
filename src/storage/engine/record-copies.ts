// Thousands of reads can continue in one loop turn, after a quorum round or a block that they all waited for. Each read
// copies its record before the memory budget can stop the first read. In such a turn, reads of the same record share one
// copy, so the copies cannot exceed the data that is in memory anyway.

import type { Clock } from '../../ports/clock.ts';
import { copyRecord } from '../lsm/record-copy.ts';

const MAX_SMALL_RECORD_BYTES = 4 << 10;
/** A turn that copies less does not pay for the comparisons. */
const MAX_UNSHARED_BYTES = 2 << 20;

export class RecordCopies {
  readonly #clock: Pick<Clock, 'defer'>;
  readonly #byKeyHash = new Map<number, Uint8Array>();
  #turnBytes = 0;

  constructor(clock: Pick<Clock, 'defer'>) {
    this.#clock = clock;
  }

  /** The caller must not change the result. */
  copy(keyHash: number, bytes: Uint8Array, start: number, length: number): Uint8Array {
    if (length <= MAX_SMALL_RECORD_BYTES) return copyRecord(bytes, start, length);
    if (this.#turnBytes === 0) this.#clock.defer(this.#endTurn);
    this.#turnBytes += length;
    if (this.#turnBytes <= MAX_UNSHARED_BYTES) return copyRecord(bytes, start, length);
    const earlier = this.#byKeyHash.get(keyHash);
    if (earlier !== undefined && Buffer.compare(earlier, bytes.subarray(start, start + length)) === 0) return earlier;
    const copy = copyRecord(bytes, start, length);
    this.#byKeyHash.set(keyHash, copy);
    return copy;
  }

  readonly #endTurn = (): void => {
    this.#turnBytes = 0;
    this.#byKeyHash.clear();
  };
}
