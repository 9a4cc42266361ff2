/**
 * The control area that the main thread and the log's writer share. Every word and slot has one
 * writer. A sequence number counts records from 1. Here it is taken modulo 2^32; on the main thread
 * it is exact.
 *
 * The main thread owns the bytes of a record in the ring until it stores the record's sequence in
 * PUBLISHED. Then the writer owns them until it stores the sequence in DURABLE, and completes the
 * record's header meanwhile. After that they belong to the main thread again. The main thread may
 * read the payload at any time until it reuses the space.
 */
export const WORD_PUBLISHED = 0;
export const WORD_DURABLE = 1;
/** Not 0 asks the writer to stop. Written by the main thread. */
export const WORD_STOP = 2;
/** 1 while a write waits for the disk to have space. Written by the writer. */
export const WORD_STALLED = 3;
/** Set by the writer when it notifies the main thread. Cleared by the main thread before it polls. */
export const WORD_NOTIFIED = 4;
/** How many writes were completed, modulo 2^32. */
export const WORD_WRITES = 5;
/** Counts wake-ups from the main thread, modulo 2^32. The writer's thread sleeps on this word. */
export const WORD_CALLS = 6;
const WORDS = 16;

/** Records that may be published and not yet released. A power of two. */
export const RECORD_SLOTS = 8192;
const SLOT_WORDS = 4;
const SLOT_RING_OFFSET = 0;
const SLOT_BYTES = 1;
/** The number of the spare file that becomes the segment, in the slot of a segment header. */
const SLOT_SPARE = 2;

/** The value of SLOT_SPARE for an ordinary record. */
export const NO_SPARE = -1;

/** The number of recent writes whose statistics (milliseconds, bytes, records) are kept for the metrics. */
export const WRITE_FIGURES = 256;
const FIGURE_NUMBERS = 3;

const SLOTS_AT = WORDS * 4;
const FIGURES_AT = SLOTS_AT + RECORD_SLOTS * SLOT_WORDS * 4;
export const CONTROL_BYTES = FIGURES_AT + WRITE_FIGURES * FIGURE_NUMBERS * 8;

export class ControlArea {
  readonly words: Int32Array;
  readonly #slots: Int32Array;
  readonly #figures: Float64Array;

  constructor(buffer: SharedArrayBuffer) {
    this.words = new Int32Array(buffer, 0, WORDS);
    this.#slots = new Int32Array(buffer, SLOTS_AT, RECORD_SLOTS * SLOT_WORDS);
    this.#figures = new Float64Array(buffer, FIGURES_AT, WRITE_FIGURES * FIGURE_NUMBERS);
  }

  setSlot(sequence: number, ringOffset: number, bytes: number, spare: number): void {
    const at = (sequence & (RECORD_SLOTS - 1)) * SLOT_WORDS;
    this.#slots[at + SLOT_RING_OFFSET] = ringOffset;
    this.#slots[at + SLOT_BYTES] = bytes;
    this.#slots[at + SLOT_SPARE] = spare;
  }

  ringOffset(sequence: number): number {
    return this.#slots[(sequence & (RECORD_SLOTS - 1)) * SLOT_WORDS + SLOT_RING_OFFSET]!;
  }
  /** Padding included. */
  recordBytes(sequence: number): number {
    return this.#slots[(sequence & (RECORD_SLOTS - 1)) * SLOT_WORDS + SLOT_BYTES]!;
  }
  spare(sequence: number): number {
    return this.#slots[(sequence & (RECORD_SLOTS - 1)) * SLOT_WORDS + SLOT_SPARE]!;
  }

  setFigures(write: number, durationMs: number, bytes: number, records: number): void {
    const at = (write & (WRITE_FIGURES - 1)) * FIGURE_NUMBERS;
    this.#figures[at] = durationMs;
    this.#figures[at + 1] = bytes;
    this.#figures[at + 2] = records;
  }
  durationMs(write: number): number {
    return this.#figures[(write & (WRITE_FIGURES - 1)) * FIGURE_NUMBERS]!;
  }
  writtenBytes(write: number): number {
    return this.#figures[(write & (WRITE_FIGURES - 1)) * FIGURE_NUMBERS + 1]!;
  }
  writtenRecords(write: number): number {
    return this.#figures[(write & (WRITE_FIGURES - 1)) * FIGURE_NUMBERS + 2]!;
  }
}
