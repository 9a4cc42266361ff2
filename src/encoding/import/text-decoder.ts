// Converts a user's file to valid UTF-8, chunk by chunk. Editors and shells on Windows begin a file with a byte order
// mark, write UTF-16, or use a code page. The decoder skips the mark and converts UTF-16. One code page can't be told
// from another, so the decoder rejects such bytes with their line number, and never guesses.
//
// This folder also runs in browsers, so it must not use Node.js.

import { encodingOf, ENCODING_HEAD_BYTES, type TextEncoding } from './text-encoding.js';

const LINE_FEED = 0x0a;
const CARRIAGE_RETURN = 0x0d;
const REPLACEMENT = '\ufffd';

/** What differs between Node.js, where the methods of `Buffer` are much faster, and a browser. */
export interface DecoderOptions<Bytes extends Uint8Array> {
  readonly concat: (parts: readonly Uint8Array[]) => Bytes;
  readonly encode: (text: string) => Bytes;
  /** With null, UTF-8 passes unchecked. */
  readonly isUtf8: ((bytes: Uint8Array) => boolean) | null;
  /** `line` is null if the whole file is wrong. `isCut` means that the file ends within a character. */
  readonly error: (line: number | null, reason: string, isCut: boolean) => Error;
}

/** No chunk that it yields is empty. The text before an invalid byte is yielded before the error is thrown. */
export class ChunkDecoder<Bytes extends Uint8Array> {
  readonly #options: DecoderOptions<Bytes>;
  #encoding: TextEncoding | null = null;
  /** The bytes that wait for the next chunk: an incomplete character, or too few to detect the encoding. */
  #pending: Bytes;
  /** A line ends with \n, \r\n or \r. */
  #line = 1;
  #lastByte = 0;

  constructor(options: DecoderOptions<Bytes>) {
    this.#options = options;
    this.#pending = options.concat([]);
  }

  *write(chunk: Bytes): Generator<Bytes> {
    const bytes = this.#pending.length === 0 ? chunk : this.#options.concat([this.#pending, chunk]);
    if (this.#encoding === null && bytes.length < ENCODING_HEAD_BYTES) this.#pending = bytes;
    else yield* this.#decode(bytes);
  }

  *end(): Generator<Bytes> {
    if (this.#encoding === null) yield* this.#decode(this.#pending);
    if (this.#pending.length > 0) throw this.#invalid(this.#pending[0]!, true);
  }

  *#decode(chunk: Bytes): Generator<Bytes> {
    const bytes = this.#encoding === null ? this.#detectEncoding(chunk) : chunk;
    const end = this.#endOfWholeCharacters(bytes);
    this.#pending = this.#options.concat([bytes.subarray(end)]);
    const whole = bytes.subarray(0, end) as Bytes;
    if (end > 0) yield* this.#encoding === 'UTF-8' ? this.#checkUtf8(whole) : this.#convertUtf16(whole);
  }

  /** Returns the bytes after the byte order mark. */
  #detectEncoding(head: Bytes): Bytes {
    const { encoding, markBytes } = encodingOf(head);
    if (encoding === 'UTF-32') throw this.#options.error(null, 'expected UTF-8 or UTF-16, found UTF-32', false);
    this.#encoding = encoding;
    return head.subarray(markBytes) as Bytes;
  }

  #endOfWholeCharacters(bytes: Bytes): number {
    if (this.#encoding === 'UTF-8') return this.#options.isUtf8 === null ? bytes.length : endOfWholeUtf8(bytes);
    const units = bytes.length >> 1;
    const endsWithinPair = units > 0 && (this.#highByte(bytes, units - 1) & 0xfc) === 0xd8;
    return 2 * (endsWithinPair ? units - 1 : units);
  }

  #highByte(utf16: Bytes, unit: number): number {
    return utf16[2 * unit + (this.#encoding === 'UTF-16BE' ? 0 : 1)]!;
  }

  *#checkUtf8(bytes: Bytes): Generator<Bytes> {
    const { isUtf8 } = this.#options;
    if (isUtf8 === null) return yield bytes;
    const end = isUtf8(bytes) ? bytes.length : firstInvalidByte(bytes, isUtf8);
    if (end > 0) yield this.#countLines(bytes.subarray(0, end) as Bytes);
    if (end < bytes.length) throw this.#invalid(bytes[end]!, false);
  }

  *#convertUtf16(bytes: Bytes): Generator<Bytes> {
    const text = new TextDecoder(this.#encoding!, { ignoreBOM: true }).decode(bytes);
    // A lone surrogate has become U+FFFD, but the file may also contain that character itself.
    let lone = text.indexOf(REPLACEMENT);
    while (lone !== -1 && this.#highByte(bytes, lone) === 0xff) lone = text.indexOf(REPLACEMENT, lone + 1);
    if (lone !== 0) yield this.#countLines(this.#options.encode(lone === -1 ? text : text.slice(0, lone)));
    if (lone !== -1) throw this.#invalid(bytes[2 * lone]!, false);
  }

  #countLines(text: Bytes): Bytes {
    for (let at = text.indexOf(CARRIAGE_RETURN); at !== -1; at = text.indexOf(CARRIAGE_RETURN, at + 1)) this.#line++;
    for (let at = text.indexOf(LINE_FEED); at !== -1; at = text.indexOf(LINE_FEED, at + 1)) {
      if ((at === 0 ? this.#lastByte : text[at - 1]) !== CARRIAGE_RETURN) this.#line++;
    }
    this.#lastByte = text.at(-1)!;
    return text;
  }

  #invalid(byte: number, isCut: boolean): Error {
    const reason =
      this.#encoding === 'UTF-8'
        ? `expected UTF-8, found the byte 0x${byte.toString(16)}`
        : 'the file begins as UTF-16, but has an incomplete character';
    return this.#options.error(this.#line, reason, isCut);
  }
}

/** The length of the character that begins with this byte. */
function characterBytes(first: number): number {
  if (first < 0xc0) return 1;
  return first < 0xe0 ? 2 : first < 0xf0 ? 3 : 4;
}

function endOfWholeUtf8(bytes: Uint8Array): number {
  for (let at = bytes.length - 1; at >= Math.max(0, bytes.length - 3); at--) {
    if (bytes[at]! >= 0xc0) return at + characterBytes(bytes[at]!) > bytes.length ? at : bytes.length;
  }
  return bytes.length;
}

function firstInvalidByte(bytes: Uint8Array, isUtf8: (bytes: Uint8Array) => boolean): number {
  let at = 0;
  while (bytes[at]! < 0x80 || isUtf8(bytes.subarray(at, at + characterBytes(bytes[at]!)))) {
    at += characterBytes(bytes[at]!);
  }
  return at;
}
