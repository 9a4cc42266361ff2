import { readUint32 } from '../../base/bytes.ts';
import { LZ4_PREFIX_BYTES } from './lz4.ts';

const MIN_MATCH_BYTES = 4;
/** A length of 15 in a token continues in the following bytes. */
const LONG_LENGTH = 15;
/** From this length on, a native copy is faster than a loop. */
const NATIVE_COPY_BYTES = 96;
/** A loop copies this many bytes in each step, and so may write beyond the end of a sequence. */
const STEP_BYTES = 8;

/**
 * Decompresses the output of `lz4Compress` into a reused buffer. The native library allocates an ArrayBuffer for each
 * result, which costs more than decompressing a block of a table.
 */
export class Lz4Decoder {
  /** Results are views of this array. */
  readonly output: Uint8Array;
  readonly #maxBytes: number;
  /** The output, then a copy of the input. Copies within one array need no views. */
  readonly #bytes: Uint8Array;
  readonly #view: DataView;

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
    this.#bytes = new Uint8Array(2 * (maxBytes + STEP_BYTES));
    this.#view = new DataView(this.#bytes.buffer);
    this.output = this.#bytes.subarray(0, maxBytes);
  }

  /** The result is valid until the next call. Null if the input is malformed, or a size exceeds `maxBytes`. */
  decompress(input: Uint8Array): Uint8Array | null {
    return this.decompressAt(input, 0) ? this.#bytes.subarray(0, readUint32(input, 0)) : null;
  }

  /** Decompresses to this offset of `output`, and keeps only the bytes before it. False where `decompress` gives null. */
  decompressAt(input: Uint8Array, offset: number): boolean {
    if (input.length <= LZ4_PREFIX_BYTES || input.length > this.#maxBytes) return false;
    const start = this.#maxBytes + STEP_BYTES;
    this.#bytes.set(input, start);
    const outputEnd = offset + this.#view.getUint32(start, true);
    return (
      outputEnd <= this.#maxBytes && this.#decode(start + LZ4_PREFIX_BYTES, start + input.length, offset, outputEnd)
    );
  }

  /** Returns whether the sequences in [start, end) produce exactly the bytes [outputStart, outputEnd). */
  #decode(start: number, end: number, outputStart: number, outputEnd: number): boolean {
    const bytes = this.#bytes;
    let from = start;
    let to = outputStart;
    while (from < end) {
      const token = bytes[from++]!;
      let literals = token >>> 4;
      if (literals === LONG_LENGTH) {
        do literals += bytes[from]!;
        while (bytes[from++] === 0xff && from < end);
      }
      if (from + literals > end || to + literals > outputEnd) return false;
      if (literals >= NATIVE_COPY_BYTES) bytes.copyWithin(to, from, from + literals);
      else this.#copyWords(to, from, literals);
      from += literals;
      to += literals;
      // The last sequence has no match.
      if (from === end) return to === outputEnd;
      const distance = bytes[from]! | (bytes[from + 1]! << 8);
      from += 2;
      let matched = token & LONG_LENGTH;
      if (matched === LONG_LENGTH) {
        do matched += bytes[from]!;
        while (bytes[from++] === 0xff && from < end);
      }
      matched += MIN_MATCH_BYTES;
      if (distance === 0 || distance > to - outputStart || to + matched > outputEnd) return false;
      if (distance >= 4) this.#copyWords(to, to - distance, matched);
      else if (distance === 1 && matched >= NATIVE_COPY_BYTES) bytes.fill(bytes[to - 1]!, to, to + matched);
      else for (let i = to; i < to + matched; i++) bytes[i] = bytes[i - distance]!;
      to += matched;
    }
    return false;
  }

  /** Copies forward, so a match may overlap its own output if it begins at least 4 bytes earlier. */
  #copyWords(to: number, from: number, length: number): void {
    const view = this.#view;
    // A first step without a condition saves mispredicted branches, which take a tenth to a fifth of the time.
    let i = 0;
    do {
      view.setInt32(to + i, view.getInt32(from + i, true), true);
      view.setInt32(to + i + 4, view.getInt32(from + i + 4, true), true);
      i += STEP_BYTES;
    } while (i < length);
  }
}
