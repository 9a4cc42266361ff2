import { Fifo } from '../../base/fifo.ts';
import { ENTRY_OVERHEAD_BYTES, type Entry, type EntryKind } from './entry.ts';

const KINDS: readonly EntryKind[] = ['normal', 'noop', 'config'];
/** Offsets of the four numbers that represent an entry. */
const REVISION = 0;
const OFFSET = 1;
const LENGTH = 2;
/** The number of its buffer times `KINDS.length`, plus its kind. */
const BUFFER_AND_KIND = 3;
const NUMBERS = 4;
const FIRST_SLOTS = 16;
const NO_NUMBERS = new Float64Array(0);

/**
 * A compact queue of the applied entries that a replica keeps for slow followers. A node keeps hundreds of thousands of
 * them and rarely reads any. As objects they would burden the garbage collector, so each entry is stored as four
 * numbers. Adjacent entries whose data is in the same buffer share one reference to that buffer.
 */
export class PackedEntries {
  readonly #buffers = new Fifo<ArrayBufferLike>();
  /** The number of the first of `#buffers`. */
  #firstBuffer = 0;
  #length = 0;
  /** A ring buffer whose length is a power of two. */
  #numbers = NO_NUMBERS;
  #head = 0;

  get length(): number {
    return this.#length;
  }

  push({ kind, revision, data }: Entry): void {
    if (this.length * NUMBERS === this.#numbers.length) this.#grow();
    const numbers = this.#numbers;
    const at = this.#offsetOf(this.#length++);
    const buffers = this.#buffers;
    const { buffer } = data;
    if (buffers.at(buffers.length - 1) !== buffer) buffers.push(buffer);
    const bufferNumber = this.#firstBuffer + buffers.length - 1;
    numbers[at + REVISION] = revision;
    numbers[at + OFFSET] = data.byteOffset;
    numbers[at + LENGTH] = data.length;
    numbers[at + BUFFER_AND_KIND] = bufferNumber * KINDS.length + (kind === 'normal' ? 0 : KINDS.indexOf(kind));
  }

  /** The entry at `position`, where 0 is the oldest. The caller supplies term and index, which are not stored. */
  at(position: number, term: number, index: number): Entry {
    const numbers = this.#numbers;
    const at = this.#offsetOf(position);
    const buffer = this.#buffers.at(this.#bufferNumberAt(at) - this.#firstBuffer)!;
    const kind = KINDS[numbers[at + BUFFER_AND_KIND]! % KINDS.length]!;
    const data = new Uint8Array(buffer, numbers[at + OFFSET], numbers[at + LENGTH]);
    return { term, index, kind, revision: numbers[at + REVISION]!, data };
  }

  /** Drops the oldest entry, and returns its `entryBytes`. */
  shift(): number {
    const bytes = this.#numbers[this.#head + LENGTH]! + ENTRY_OVERHEAD_BYTES;
    this.#head = this.#offsetOf(1);
    if (--this.#length === 0 || this.#bufferNumberAt(this.#head) > this.#firstBuffer) {
      this.#buffers.shift();
      this.#firstBuffer++;
    }
    return bytes;
  }

  #bufferNumberAt(at: number): number {
    return Math.floor(this.#numbers[at + BUFFER_AND_KIND]! / KINDS.length);
  }

  #offsetOf(position: number): number {
    return (this.#head + position * NUMBERS) & (this.#numbers.length - 1);
  }

  #grow(): void {
    const full = this.#numbers;
    const numbers = new Float64Array(Math.max(2 * full.length, FIRST_SLOTS * NUMBERS));
    numbers.set(full.subarray(this.#head));
    numbers.set(full.subarray(0, this.#head), full.length - this.#head);
    this.#numbers = numbers;
    this.#head = 0;
  }
}
