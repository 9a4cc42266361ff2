// Converts a user's file to valid UTF-8, chunk by chunk. The byte order mark chooses the encoding, and a file without
// a mark is UTF-8. One code page can't be told from another, so such bytes are rejected with their line number.
//
// This folder also runs in browsers, so it must not use Node.js.

const STRICT = { fatal: true, ignoreBOM: true };
/** `encodingOf` looks at this many bytes. */
const HEAD_BYTES = 4;

export interface Encoding {
  readonly name: 'UTF-8' | 'UTF-16LE' | 'UTF-16BE';
  readonly markBytes: number;
}

/** Returns null if the text begins with a zero byte, as UTF-32 and unmarked UTF-16 do. They could pass for UTF-8. */
export function encodingOf([a, b, c, d]: Uint8Array): Encoding | null {
  if (a === 0xef && b === 0xbb && c === 0xbf) return { name: 'UTF-8', markBytes: 3 };
  if (a === 0xff && b === 0xfe) return c === 0 && d === 0 ? null : { name: 'UTF-16LE', markBytes: 2 };
  if (a === 0xfe && b === 0xff) return { name: 'UTF-16BE', markBytes: 2 };
  return a === 0 || b === 0 ? null : { name: 'UTF-8', markBytes: 0 };
}

/** `line` is null if the whole file is wrong. */
export type DecodingError = (line: number | null, reason: string) => Error;

/** No chunk that it yields is empty. The UTF-8 before an invalid byte is yielded before the error is thrown. */
export class ChunkDecoder {
  readonly #error: DecodingError;
  readonly #checksUtf8: boolean;
  #decoder: InstanceType<typeof TextDecoder> | null = null;
  /** The bytes that wait for the next chunk: a character that may be incomplete, or too few for a mark. */
  #pending: Uint8Array = new Uint8Array();
  /** A line ends with \n, \r\n or \r. */
  #line = 1;
  #lastCharacter = '';

  constructor(error: DecodingError, checksUtf8 = true) {
    this.#error = error;
    this.#checksUtf8 = checksUtf8;
  }

  *write(chunk: Uint8Array, isLast = false): Generator<Uint8Array> {
    let bytes = this.#pending.length === 0 ? chunk : concat([this.#pending, chunk]);
    this.#pending = new Uint8Array();
    if (this.#decoder === null) {
      if (bytes.length < HEAD_BYTES && !isLast) return void (this.#pending = bytes);
      const encoding = encodingOf(bytes);
      if (encoding === null)
        throw this.#error(null, 'expected UTF-8, or UTF-16 with a byte order mark, found a zero byte at the start');
      this.#decoder = new TextDecoder(encoding.name, STRICT);
      bytes = bytes.subarray(encoding.markBytes);
    }
    if (this.#decoder.encoding !== 'utf-8') bytes = this.#fromUtf16(bytes, isLast);
    else if (this.#checksUtf8) return yield* this.#checkUtf8(bytes, isLast);
    if (bytes.length > 0) yield bytes;
  }

  end(): Generator<Uint8Array> {
    return this.write(new Uint8Array(), true);
  }

  #fromUtf16(bytes: Uint8Array, isLast: boolean): Uint8Array {
    try {
      return new TextEncoder().encode(this.#decoder!.decode(bytes, { stream: !isLast }));
    } catch {
      throw this.#error(null, 'the file begins as UTF-16, but has an incomplete character');
    }
  }

  /** Holds back a last character that is not ASCII, so that the bytes can be passed on without a copy. */
  *#checkUtf8(bytes: Uint8Array, isLast: boolean): Generator<Uint8Array> {
    const lastStart = bytes.findLastIndex((byte) => byte < 0x80 || byte >= 0xc0);
    const whole = !isLast && bytes[lastStart]! >= 0xc0 ? bytes.subarray(0, lastStart) : bytes;
    this.#pending = bytes.subarray(whole.length);
    let valid = whole;
    try {
      this.#countLines(this.#decoder!.decode(whole));
    } catch {
      valid = validStart(whole);
      this.#countLines(this.#decoder!.decode(valid));
    }
    if (valid.length > 0) yield valid;
    if (valid !== whole)
      throw this.#error(this.#line, `expected UTF-8, found the byte 0x${whole[valid.length]!.toString(16)}`);
  }

  #countLines(text: string): void {
    for (let at = text.indexOf('\r'); at !== -1; at = text.indexOf('\r', at + 1)) this.#line++;
    for (let at = text.indexOf('\n'); at !== -1; at = text.indexOf('\n', at + 1)) {
      if ((at === 0 ? this.#lastCharacter : text[at - 1]) !== '\r') this.#line++;
    }
    this.#lastCharacter = text.at(-1) ?? this.#lastCharacter;
  }
}

/** The bytes before the first invalid character. `TextDecoder` does not say where it has failed. */
function validStart(bytes: Uint8Array): Uint8Array {
  const encoded = new TextEncoder().encode(new TextDecoder('utf-8', { ignoreBOM: true }).decode(bytes));
  let end = encoded.findIndex((byte, at) => byte !== bytes[at]);
  // The invalid bytes have become U+FFFD, and may begin like that character.
  while ((encoded[end]! & 0xc0) === 0x80) end--;
  return bytes.subarray(0, end);
}

export function concat(parts: readonly Uint8Array[]): Uint8Array {
  const whole = new Uint8Array(parts.reduce((sum, { length }) => sum + length, 0));
  let at = 0;
  for (const part of parts) {
    whole.set(part, at);
    at += part.length;
  }
  return whole;
}
