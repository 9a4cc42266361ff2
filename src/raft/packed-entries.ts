import { Fifo } from '../base/fifo.js';
import { ENTRY_OVERHEAD_BYTES, type Entry, type EntryKind } from './entry.js';

const KINDS: readonly EntryKind[] = ['normal', 'noop', 'config'];
/** The numbers of one entry. */
const REVISION = 0;
const OFFSET = 1;
const LENGTH = 2;
const KIND = 3;
const NUMBERS = 4;
const FIRST_SLOTS = 16;
const NO_NUMBERS = new Float64Array(0);

/**
 * A queue of applied entries, which a replica keeps for slow followers. A node keeps hundreds of
 * thousands and seldom reads one. As objects they would be copied by two young collections and
 * marked by every full one, so an entry is four numbers and the buffer of its data.
 */
export class PackedEntries {
  readonly #buffers = new Fifo<ArrayBufferLike>();
  /** A ring whose length is a power of two. */
  #numbers = NO_NUMBERS;
  #head = 0;

  get length(): number {
    return this.#buffers.length;
  }

  push({ kind, revision, data }: Entry): void {
    if (this.length * NUMBERS === this.#numbers.length) this.#grow();
    const numbers = this.#numbers;
    const at = this.#placeOf(this.length);
    numbers[at + REVISION] = revision;
    numbers[at + OFFSET] = data.byteOffset;
    numbers[at + LENGTH] = data.length;
    numbers[at + KIND] = kind === 'normal' ? 0 : KINDS.indexOf(kind);
    this.#buffers.push(data.buffer);
  }

  /** The entry `position` places after the oldest. Only the log knows its term and index. */
  at(position: number, term: number, index: number): Entry {
    const numbers = this.#numbers;
    const at = this.#placeOf(position);
    const data = new Uint8Array(this.#buffers.at(position)!, numbers[at + OFFSET], numbers[at + LENGTH]);
    return { term, index, kind: KINDS[numbers[at + KIND]!]!, revision: numbers[at + REVISION]!, data };
  }

  /** Drops the oldest entry, and returns its `entryBytes`. */
  shift(): number {
    const bytes = this.#numbers[this.#head + LENGTH]! + ENTRY_OVERHEAD_BYTES;
    this.#buffers.shift();
    this.#head = this.#placeOf(1);
    return bytes;
  }

  #placeOf(position: number): number {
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
