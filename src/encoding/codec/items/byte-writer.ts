import { assert } from '../../../base/assert.ts';
import { dataViewOf, WordCopier } from './word-copier.ts';

const SHORT = 192;
const LITERAL_BYTES = 12;
/** A multiple of 3, so that only the last piece is padded. */
const BASE64_PIECE_BYTES = 48 << 10;
const BASE64_SPARE_BYTES = 512;

/** ASCII text of at most 12 characters, as the words in which `ByteWriter.literal` writes it. */
export class Literal {
  readonly length: number;
  readonly first: number;
  readonly second: number;
  readonly third: number;

  constructor(text: string) {
    const bytes = Buffer.alloc(LITERAL_BYTES);
    this.length = bytes.write(text, 'latin1');
    assert(this.length === text.length, 'a literal of more than 12 characters');
    this.first = bytes.readInt32LE(0);
    this.second = bytes.readInt32LE(4);
    this.third = bytes.readInt32LE(8);
  }
}

/** Appends text and bytes to a buffer that grows. `view` is valid until the next `reset`. */
export class ByteWriter {
  length = 0;
  #buffer: Buffer;
  /** A view of the same buffer. Writing four bytes at once costs as much as writing one byte. */
  #words: DataView;
  readonly #copier = new WordCopier();
  readonly #keepBytes: number;

  /** `reset` shrinks a buffer that has grown beyond `keepBytes` back to that size. */
  constructor(initialBytes: number, keepBytes = Number.MAX_SAFE_INTEGER) {
    this.#buffer = Buffer.allocUnsafe(initialBytes);
    this.#words = dataViewOf(this.#buffer);
    this.#keepBytes = keepBytes;
  }

  reset(): void {
    if (this.#buffer.length > this.#keepBytes) this.#use(Buffer.allocUnsafe(this.#keepBytes));
    this.#copier.clear();
    this.length = 0;
  }

  /** ASCII only. */
  ascii(text: string): void {
    const count = text.length;
    this.#reserve(count);
    const buffer = this.#buffer;
    let at = this.length;
    for (let i = 0; i < count; i++) buffer[at++] = text.charCodeAt(i);
    this.length = at;
  }

  byte(byte: number): void {
    this.#reserve(1);
    this.#buffer[this.length++] = byte;
  }

  /** A faster `ascii`, for constant text that is written for every item of a page. */
  literal({ length, first, second, third }: Literal): void {
    this.#reserve(LITERAL_BYTES);
    const words = this.#words;
    const at = this.length;
    words.setInt32(at, first, true);
    words.setInt32(at + 4, second, true);
    words.setInt32(at + 8, third, true);
    this.length = at + length;
  }

  /**
   * Encodes in pieces, as one string for a large value would stay until a full garbage collection.
   */
  base64(bytes: Uint8Array, start: number, length: number): void {
    // Also reserve space for the text after the value, which would otherwise double a large buffer.
    this.#reserve(4 * Math.ceil(length / 3) + BASE64_SPARE_BYTES);
    const source = Buffer.from(bytes.buffer, bytes.byteOffset + start, length);
    for (let at = 0; at < length; at += BASE64_PIECE_BYTES) {
      const text = source.toString('base64', at, at + BASE64_PIECE_BYTES);
      this.length += this.#buffer.write(text, this.length, 'latin1');
    }
  }

  utf8(text: string): void {
    const count = text.length;
    this.#reserve(count * 3);
    const buffer = this.#buffer;
    const start = this.length;
    if (count <= SHORT) {
      let i = 0;
      for (; i < count; i++) {
        const code = text.charCodeAt(i);
        if (code >= 0x80) break;
        buffer[start + i] = code;
      }
      if (i === count) {
        this.length = start + count;
        return;
      }
    }
    this.length = start + buffer.write(text, start, 'utf8');
  }

  /**
   * Copies bytes that a JSON string can hold without escapes. Returns false when one is not
   * printable ASCII or needs an escape; the caller then resets `length`.
   */
  plain(source: Uint8Array, start: number, length: number): boolean {
    this.#reserve(length);
    const buffer = this.#buffer;
    const at = this.length;
    this.length = at + length;
    let i = 0;
    const from = this.#copier.cachedView(source);
    if (from !== null) {
      const words = this.#words;
      for (; i + 4 <= length; i += 4) {
        const word = from.getInt32(start + i, true);
        if (!isPlainWord(word)) return false;
        words.setInt32(at + i, word, true);
      }
    }
    for (; i < length; i++) {
      const byte = source[start + i]!;
      if (byte < 0x20 || byte >= 0x7f || byte === 0x22 || byte === 0x5c) return false;
      buffer[at + i] = byte;
    }
    return true;
  }

  /** Copies, so `source` may be shared memory. */
  bytes(source: Uint8Array, start: number, length: number): void {
    this.#reserve(length);
    this.#copier.copy(this.#buffer, this.#words, this.length, source, start, length);
    this.length += length;
  }

  /**
   * Writes an integer in [0, 2^53) as decimal digits. It is split into two halves below 10^8, so
   * that all divisions are of small integers.
   */
  integer(value: number): void {
    this.#reserve(16);
    const high = Math.floor(value / 1e8);
    if (high === 0) {
      this.#digits(value, digitCount(value));
      return;
    }
    if (high >= 1e7) this.#eightDigits(high);
    else this.#digits(high, digitCount(high));
    this.#eightDigits(value - high * 1e8);
  }

  /** The buffer, with room for `count` more bytes. The caller writes them and moves `length`. */
  room(count: number): Uint8Array {
    this.#reserve(count);
    return this.#buffer;
  }

  view(): Uint8Array {
    return this.#buffer.subarray(0, this.length);
  }

  /** Writes the last `count` of 8 digits. May overwrite up to 3 further bytes, which are not part of the output. */
  #digits(value: number, count: number): void {
    const high = ((value | 0) / 10_000) | 0;
    const low = fourDigits((value | 0) - high * 10_000);
    const at = this.length;
    if (count > 4) {
      this.#words.setInt32(at, fourDigits(high) >> (8 * (8 - count)), true);
      this.#words.setInt32(at + count - 4, low, true);
    } else this.#words.setInt32(at, low >> (8 * (4 - count)), true);
    this.length = at + count;
  }

  /** Revisions have 16 digits, so each half takes this path. */
  #eightDigits(value: number): void {
    const high = ((value | 0) / 10_000) | 0;
    const at = this.length;
    this.#words.setInt32(at, fourDigits(high), true);
    this.#words.setInt32(at + 4, fourDigits((value | 0) - high * 10_000), true);
    this.length = at + 8;
  }

  #reserve(count: number): void {
    if (this.length + count > this.#buffer.length) this.#grow(this.length + count);
  }

  /** Separate from `#reserve`, which is then small enough to be inlined everywhere. */
  #grow(needed: number): void {
    const grown = Buffer.allocUnsafe(Math.max(needed, this.#buffer.length * 2));
    this.#buffer.copy(grown, 0, 0, this.length);
    this.#use(grown);
  }

  #use(buffer: Buffer): void {
    this.#buffer = buffer;
    this.#words = dataViewOf(buffer);
  }
}

/** Whether all four bytes are printable ASCII, other than a quote or a backslash. */
function isPlainWord(word: number): boolean {
  // Each term sets the high bit of some byte if, and only if, one of the bytes is of that kind.
  const belowSpace = (word - 0x2020_2020) | 0;
  const aboveTilde = word | (word + 0x0101_0101);
  const quote = ((word ^ 0x2222_2222) - 0x0101_0101) | 0;
  const backslash = ((word ^ 0x5c5c_5c5c) - 0x0101_0101) | 0;
  return ((belowSpace | aboveTilde | quote | backslash) & 0x8080_8080) === 0;
}

function digitCount(value: number): number {
  let count = 1;
  for (let bound = 10; bound <= value; bound *= 10) count++;
  return count;
}

/** The digits of a number below 10,000 as a little-endian word. */
function fourDigits(value: number): number {
  const tens = (value / 10) | 0;
  const hundreds = (value / 100) | 0;
  const thousands = (value / 1000) | 0;
  const digits = thousands | ((hundreds - thousands * 10) << 8) | ((tens - hundreds * 10) << 16);
  return digits | ((value - tens * 10) << 24) | 0x3030_3030;
}
