import { MAX_REUSED_BLOCK_BYTES } from '../../lsm/table/block.ts';

/**
 * Memory that the main thread and the block reader's thread share: control words, two queues of slot numbers, the words
 * of each slot, and a buffer (`rooms`) for each slot. The buffer holds a row key in a request, and a decoded block or a
 * record in an answer. The thread owns a slot from the publication of its request to the publication of its answer, the
 * main thread at all other times (rule shared-buffers-have-one-owner). The same holds for the extent of the block
 * cache that a request names. A block that fits into the extent is written there, and not into the slot's buffer.
 *
 * Each queue has one writer, one reader and capacity for all slots, so it never overflows.
 */
export const SLOT_COUNT = 256;
/** Larger decoded blocks are read through `Disk`. */
export const SLOT_BYTES: number = MAX_REUSED_BLOCK_BYTES;

/** Requests published so far, modulo 2^32; written by the main thread. The reader sleeps on it. */
export const WORD_REQUESTS = 0;
/** Answers published so far, modulo 2^32; written by the reader. */
export const WORD_ANSWERS = 1;
/** 1 while the reader sleeps, or is about to. */
export const WORD_ASLEEP = 2;
/** 1 from the reader's notification until the main thread has polled and found no more results. */
export const WORD_READER_NOTIFIED = 3;
export const WORD_READER_STOP = 4;
/** Microseconds that a read waits for the disk, a moving average; written by the reader. */
export const WORD_READ_MICROS = 5;
/** Above this average, many reads come from the device and not from the page cache. */
export const DEVICE_READ_MICROS = 50;
const CONTROL_WORDS = 16;

const SLOT_WORDS = 16;
export const AT_OPERATION = 0;
export const AT_FILE_LOW = 1;
export const AT_FILE_HIGH = 2;
export const AT_OFFSET_LOW = 3;
export const AT_OFFSET_HIGH = 4;
export const AT_SIZE = 5;
/** The length of the block or record, or one of the ANSWER_ codes below. */
export const AT_ANSWER = 6;
/** The length of the row key in the slot's buffer. */
export const AT_ROW_LENGTH = 7;
/** A request has the revision to search for here, and a response the revision of the record. */
export const AT_REVISION_LOW = 8;
export const AT_REVISION_HIGH = 9;
/** The id of the encryption key, from the table's footer. */
export const AT_KEY_ID = 10;
/** The extent for the block. Its length is 0 if there is no extent, and in the answer if the block did not fit. */
export const AT_EXTENT_BUFFER = 11;
export const AT_EXTENT_START = 12;
export const AT_EXTENT_LENGTH = 13;
export const AT_DIRECTORY_WORDS = 14;

export const OPERATION_READ = 1;
/** Close a file that is about to be removed. */
export const OPERATION_FORGET = 2;
/** Find the record of a row's newest version at or below a revision. */
export const OPERATION_SEARCH = 3;
/** The thread failed. The main thread reads through `Disk` and reports what goes wrong there. */
export const ANSWER_FAILED = -1;
/** The block covers the row and revision, and has no such version. */
export const ANSWER_ABSENT = -2;
/** All entries of the block come before the target. The row may go on in the next block. */
export const ANSWER_BEFORE = -3;

const REQUESTS_START = CONTROL_WORDS;
const ANSWERS_START = REQUESTS_START + SLOT_COUNT;
const SLOTS_START = ANSWERS_START + SLOT_COUNT;
const WORDS = SLOTS_START + SLOT_COUNT * SLOT_WORDS;
const ROOM_START = Math.ceil((WORDS * 4) / 4096) * 4096;

export class SharedSlots {
  readonly buffer: SharedArrayBuffer;
  readonly words: Int32Array;
  /** The data buffer of each slot. */
  readonly rooms: readonly Uint8Array[];

  constructor(buffer: SharedArrayBuffer = new SharedArrayBuffer(ROOM_START + SLOT_COUNT * SLOT_BYTES)) {
    this.buffer = buffer;
    this.words = new Int32Array(buffer, 0, WORDS);
    this.rooms = Array.from(
      { length: SLOT_COUNT },
      (_, slot) => new Uint8Array(buffer, ROOM_START + slot * SLOT_BYTES, SLOT_BYTES),
    );
  }

  /** Where the words of a slot begin. */
  at(slot: number): number {
    return SLOTS_START + slot * SLOT_WORDS;
  }

  publishRequest(slot: number): void {
    const count = Atomics.load(this.words, WORD_REQUESTS);
    this.words[REQUESTS_START + queueIndex(count)] = slot;
    Atomics.store(this.words, WORD_REQUESTS, count + 1);
  }

  /** The slot of the request with this number; it must be published. */
  request(number: number): number {
    return this.words[REQUESTS_START + queueIndex(number)]!;
  }

  publishAnswer(slot: number): void {
    const count = Atomics.load(this.words, WORD_ANSWERS);
    this.words[ANSWERS_START + queueIndex(count)] = slot;
    Atomics.store(this.words, WORD_ANSWERS, count + 1);
  }

  answer(number: number): number {
    return this.words[ANSWERS_START + queueIndex(number)]!;
  }
}

/** SLOT_COUNT is a power of two, so the wrap of the 32-bit counters does no harm. */
function queueIndex(count: number): number {
  return count & (SLOT_COUNT - 1);
}
