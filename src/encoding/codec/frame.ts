import { allocateUnfilled } from '../../base/allocate-unfilled.ts';
import { NO_BYTES, readUint32, writeUint32 } from '../../base/bytes.ts';
import { CairnError } from '../../base/errors.ts';

/** A frame of the client protocol: a u32 little-endian length, then a message (proto/README.md). */
export const FRAME_HEADER_BYTES = 4;

const FIRST_BUFFER_BYTES = 4096;
/** A frame up to this size gets its full buffer as soon as a minimum share of its bytes has arrived. */
const MAX_EAGER_BYTES = 1 << 20;
const EAGER_SHARE = 1 / 8;

export function writeFrameHeader(target: Uint8Array, offset: number, messageBytes: number): void {
  writeUint32(target, offset, messageBytes);
}

/** Limits the memory of several splitters together. */
export interface FrameBudget {
  /** Reserves memory for a growing buffer. Returns an error if the budget is exhausted, or else null. */
  grow(fromBytes: number, toBytes: number): CairnError | null;
  giveBack(bytes: number): void;
}

/**
 * Finds frames in a stream of chunks. Only a frame that crosses a chunk boundary is copied. Its
 * buffer grows with the bytes that arrive, so a large declared length alone costs no memory.
 */
export class FrameSplitter {
  /** A longer frame is refused before memory is allocated. May be raised between frames. */
  maxFrameBytes: number;
  /** The frame that `next` found: `bytes[start .. end)`. It is never overwritten. */
  bytes: Uint8Array = NO_BYTES;
  start = 0;
  end = 0;

  #chunk: Uint8Array = NO_BYTES;
  #at = 0;
  readonly #waiting: Uint8Array[] = [];
  #partial: Uint8Array | null = null;
  #partialLength = 0;
  readonly #budget: FrameBudget | null;

  constructor(maxFrameBytes: number, budget: FrameBudget | null = null) {
    this.maxFrameBytes = maxFrameBytes;
    this.#budget = budget;
  }

  /** True while only a part of a frame has arrived. */
  get inFrame(): boolean {
    return this.#partial !== null;
  }

  /** The size of the chunk that is being split. */
  get chunkBytes(): number {
    return this.#chunk.length;
  }

  push(chunk: Uint8Array): void {
    // A Uint8Array also when the chunk is a Buffer: `slice` of a Buffer does not copy, and the
    // readers are faster when all arrays have one class.
    const bytes = new Uint8Array(chunk.buffer, chunk.byteOffset, chunk.length);
    if (this.#at === this.#chunk.length && this.#waiting.length === 0) {
      this.#chunk = bytes;
      this.#at = 0;
    } else {
      this.#waiting.push(bytes);
    }
  }

  /** Drops all unread input. Call this when the stream ends, to return its memory to the budget. */
  drop(): void {
    this.#releasePartial();
    this.#chunk = NO_BYTES;
    this.#at = 0;
    this.#waiting.length = 0;
  }

  /** Clears `bytes`, so that an idle connection does not keep its last frame. `next` does this when it returns false. */
  forgetFrame(): void {
    this.bytes = NO_BYTES;
  }

  #releasePartial(): void {
    if (this.#partial !== null) this.#budget?.giveBack(this.#partial.length);
    this.#partial = null;
  }

  /**
   * False when the next frame is incomplete. Throws `too_large` when it is too long, and the error
   * of the budget when that has no room. After the budget's error, the call may be repeated.
   */
  next(): boolean {
    do {
      if (this.#partial === null ? this.#nextInPlace() : this.#nextAcrossChunks()) return true;
    } while (this.#nextChunk());
    this.forgetFrame();
    return false;
  }

  #nextInPlace(): boolean {
    const chunk = this.#chunk;
    const at = this.#at;
    const available = chunk.length - at;
    if (available >= FRAME_HEADER_BYTES) {
      const length = readUint32(chunk, at);
      this.#check(length);
      if (available >= FRAME_HEADER_BYTES + length) {
        this.#show(chunk, at + FRAME_HEADER_BYTES, length);
        this.#at = at + FRAME_HEADER_BYTES + length;
        return true;
      }
    }
    if (available > 0) {
      const most = available < FRAME_HEADER_BYTES ? FIRST_BUFFER_BYTES : FRAME_HEADER_BYTES + readUint32(chunk, at);
      this.#partial = this.#buffer(bufferBytes(available, Math.max(available * 2, FIRST_BUFFER_BYTES), most));
      this.#partialLength = 0;
      this.#collect(available);
    }
    return false;
  }

  #nextAcrossChunks(): boolean {
    const available = this.#chunk.length - this.#at;
    if (this.#partialLength < FRAME_HEADER_BYTES) {
      this.#collect(Math.min(available, FRAME_HEADER_BYTES - this.#partialLength));
      if (this.#partialLength < FRAME_HEADER_BYTES) return false;
    }
    const length = readUint32(this.#partial!, 0);
    this.#check(length);
    const needed = FRAME_HEADER_BYTES + length - this.#partialLength;
    this.#collect(Math.min(needed, this.#chunk.length - this.#at));
    if (this.#partialLength < FRAME_HEADER_BYTES + length) return false;
    this.#show(this.#partial!, FRAME_HEADER_BYTES, length);
    this.#releasePartial();
    return true;
  }

  #nextChunk(): boolean {
    if (this.#at < this.#chunk.length) return true;
    const chunk = this.#waiting.shift();
    this.#chunk = chunk ?? NO_BYTES;
    this.#at = 0;
    return chunk !== undefined;
  }

  #collect(count: number): void {
    const total = this.#partialLength + count;
    if (total > this.#partial!.length) {
      // The buffer grows only after the length prefix has arrived.
      const frameBytes = FRAME_HEADER_BYTES + readUint32(this.#partial!, 0);
      const grown = this.#buffer(bufferBytes(total, Math.max(total, this.#partial!.length * 2), frameBytes));
      grown.set(this.#partial!.subarray(0, this.#partialLength));
      this.#partial = grown;
    }
    this.#partial!.set(this.#chunk.subarray(this.#at, this.#at + count), this.#partialLength);
    this.#partialLength = total;
    this.#at += count;
  }

  #buffer(size: number): Uint8Array {
    const refusal = this.#budget?.grow(this.#partial?.length ?? 0, size) ?? null;
    if (refusal !== null) throw refusal;
    return allocateUnfilled(size);
  }

  #check(length: number): void {
    if (length <= this.maxFrameBytes) return;
    throw new CairnError(
      'too_large',
      `a network message is too large: expected a frame of at most ${this.maxFrameBytes} bytes, ` +
        `found a length of ${length}`,
      {
        extra: { maxFrameBytes: this.maxFrameBytes },
      },
    );
  }

  #show(bytes: Uint8Array, start: number, length: number): void {
    this.bytes = bytes;
    this.start = start;
    this.end = start + length;
  }
}

/** Doubling alone would allocate and copy a batch or a page twice, as chunks have 64 KiB. */
function bufferBytes(arrivedBytes: number, doubledBytes: number, frameBytes: number): number {
  const isEager = frameBytes <= MAX_EAGER_BYTES && arrivedBytes >= frameBytes * EAGER_SHARE;
  return isEager ? frameBytes : Math.min(doubledBytes, frameBytes);
}
