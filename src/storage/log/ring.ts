import { AssertionFailure } from '../../base/assert.ts';
import { alignUp } from './format.ts';
import { ControlArea, RECORD_SLOTS, WORD_DURABLE, WORD_PUBLISHED } from './shared-area.ts';

/** Slots that only urgent items may take. */
const URGENT_SLOTS = 64;
/**
 * Fractions of the ring buffer. It wraps early if it is empty and past EMPTY_TURNS_AT, or at most QUIET full and past
 * TURNS_AT. Under light load, the remaining pages are never touched and use no memory. In the second case, three
 * eighths of the capacity are still available after the wrap.
 */
const EMPTY_TURNS_AT = 1 / 16;
const TURNS_AT = 1 / 2;
const QUIET = 1 / 8;

/**
 * The main thread's side of the ring: hands out contiguous space, publishes records and frees their
 * space in order. Positions count all bytes that ever passed; the ring's offset is the position
 * modulo its size.
 */
export class LogRing {
  readonly bytes: Uint8Array;
  readonly #sizeBytes: number;
  readonly #urgentBytes: number;
  readonly #control: ControlArea;
  /** Where each unreleased record ends, by sequence. */
  readonly #ends = new Float64Array(RECORD_SLOTS);
  #head = 0;
  #tail = 0;
  #published = 0;
  #durable = 0;
  #released = 0;

  constructor(ring: SharedArrayBuffer, control: ControlArea, urgentBytes: number) {
    this.bytes = new Uint8Array(ring);
    this.#sizeBytes = ring.byteLength;
    this.#urgentBytes = urgentBytes;
    this.#control = control;
  }

  get usedBytes(): number {
    return this.#head - this.#tail;
  }
  get published(): number {
    return this.#published;
  }
  get durable(): number {
    return this.#durable;
  }

  /** The position at which `bytes` contiguous bytes are free, or -1. Nothing is taken yet. */
  find(bytes: number, urgent: boolean): number {
    if (this.#published - this.#released >= (urgent ? RECORD_SLOTS - 1 : RECORD_SLOTS - 1 - URGENT_SLOTS)) return -1;
    const needed = alignUp(bytes);
    const offset = this.#head % this.#sizeBytes;
    const beginning = this.#head - offset + this.#sizeBytes;
    if (this.#turnsEarly(offset) && beginning + needed <= this.#limit(beginning, urgent)) return beginning;
    const at = needed > this.#sizeBytes - offset ? beginning : this.#head;
    return at + needed <= this.#limit(at, urgent) ? at : -1;
  }

  /** The free bytes, which are not necessarily contiguous. */
  get freeBytes(): number {
    return this.#limit(this.#head, false) - this.#head;
  }

  /** How far a record that begins at the position may reach. */
  reach(at: number, urgent: boolean): number {
    return Math.min(at - (at % this.#sizeBytes) + this.#sizeBytes, this.#limit(at, urgent));
  }

  offset(position: number): number {
    return position % this.#sizeBytes;
  }

  /** Passes the record to the writer and returns its sequence. For `spare`, see SLOT_SPARE in shared-area.ts. */
  publish(at: number, bytes: number, spare: number): number {
    const padded = alignUp(bytes);
    const offset = at % this.#sizeBytes;
    this.bytes.fill(0, offset + bytes, offset + padded);
    const sequence = ++this.#published;
    if (this.usedBytes === 0) this.#tail = at;
    this.#head = at + padded;
    this.#ends[sequence & (RECORD_SLOTS - 1)] = this.#head;
    this.#control.setSlot(sequence, offset, padded, spare);
    Atomics.store(this.#control.words, WORD_PUBLISHED, sequence | 0);
    return sequence;
  }

  /** Reads the writer's progress. Returns true if more records have become durable. */
  refresh(): boolean {
    const advance = (Atomics.load(this.#control.words, WORD_DURABLE) - (this.#durable | 0)) | 0;
    this.#durable += advance;
    return advance > 0;
  }

  release(sequence: number): void {
    if (!(sequence <= this.#durable))
      throw new AssertionFailure(`log record ${sequence} released before it was durable (${this.#durable})`);
    if (sequence <= this.#released) return;
    this.#released = sequence;
    this.#tail = this.#ends[sequence & (RECORD_SLOTS - 1)]!;
  }

  #turnsEarly(offset: number): boolean {
    const used = this.usedBytes;
    if (used === 0) return offset >= this.#sizeBytes * EMPTY_TURNS_AT;
    return used <= this.#sizeBytes * QUIET && offset >= this.#sizeBytes * TURNS_AT;
  }

  /** The position up to which a record that begins at `at` may reach. An empty ring is all free. */
  #limit(at: number, urgent: boolean): number {
    const tail = this.usedBytes === 0 ? at : this.#tail;
    return tail + this.#sizeBytes - (urgent ? 0 : this.#urgentBytes);
  }
}
