/**
 * Text as people bring it. Editors and shells on Windows begin a file with a byte order mark, write
 * UTF-16, or use a code page. Every file of a user that holds text passes through here: the mark is
 * skipped and UTF-16 is read. A code page can't be told from another, so its bytes are refused with
 * their line and never guessed.
 *
 * `name` says in errors where the text comes from: a path, or "standard input".
 */
import { isUtf8 } from 'node:buffer';
import { readFileSync } from 'node:fs';
import { encodingOf, ENCODING_HEAD_BYTES, type TextEncoding } from '../../encoding/import/text-encoding.js';

const LINE_FEED = 0x0a;
const CARRIAGE_RETURN = 0x0d;
const NOTHING = Buffer.alloc(0);
const LONE_SURROGATE = /\p{Surrogate}/u;

/**
 * The bytes are no text that Cairn reads. The message names the source, the line and the remedy.
 */
export class NotTextError extends Error {
  override readonly name = 'NotTextError';
}

/** The text of a file, as `decodeText` gives it. */
export function readTextFile(path: string): string {
  return decodeText(readFileSync(path), path);
}

/**
 * As `decodeText`, for formats in which only ASCII counts, such as PEM. Bytes that are not UTF-8
 * can stand only in comments there, so they pass, as U+FFFD.
 */
export function decodeAsciiFormat(bytes: Uint8Array, name: string): string {
  return decodeText(encodingOf(bytes).encoding === 'UTF-8' ? Buffer.from(bufferOf(bytes).toString()) : bytes, name);
}

/**
 * The text, in which every line ends with \n, also one that ended with \r\n or \r. Throws a
 * NotTextError.
 */
export function decodeText(bytes: Uint8Array, name: string): string {
  return utf8Bytes(bytes, name).toString('utf8').replace(/\r\n?/g, '\n');
}

/**
 * The text in UTF-8, with its line ends as they are. UTF-8 is not copied. Throws a NotTextError.
 */
export function utf8Bytes(bytes: Uint8Array, name: string): Buffer {
  const { encoding, markBytes } = encodingOf(bytes);
  const decoder = decoderOf(encoding, name, true);
  const [text = NOTHING] = [...decoder.write(bufferOf(bytes).subarray(markBytes))];
  decoder.end();
  return text;
}

/**
 * As `utf8Bytes`, for a stream. No chunk is empty or ends within a character. The text before a
 * wrong byte comes first, then the NotTextError.
 */
export function utf8Chunks(chunks: AsyncIterable<Uint8Array>, name: string): AsyncGenerator<Buffer> {
  return decodedChunks(chunks, name, true);
}

/**
 * Works like `utf8Chunks`, but bytes that are not UTF-8 pass. It is for a reader that checks the
 * lines that it uses.
 */
export function uncheckedUtf8Chunks(chunks: AsyncIterable<Uint8Array>, name: string): AsyncGenerator<Buffer> {
  return decodedChunks(chunks, name, false);
}

async function* decodedChunks(
  chunks: AsyncIterable<Uint8Array>,
  name: string,
  isChecked: boolean,
): AsyncGenerator<Buffer> {
  let head: Buffer = NOTHING;
  let decoder: Decoder | null = null;
  function* begin(): Generator<Buffer, Decoder> {
    const { encoding, markBytes } = encodingOf(head);
    const chosen = decoderOf(encoding, name, isChecked);
    yield* chosen.write(head.subarray(markBytes));
    return chosen;
  }
  for await (const chunk of chunks) {
    if (decoder !== null) {
      yield* decoder.write(bufferOf(chunk));
      continue;
    }
    head = head.length === 0 ? bufferOf(chunk) : Buffer.concat([head, chunk]);
    if (head.length >= ENCODING_HEAD_BYTES) decoder = yield* begin();
  }
  decoder ??= yield* begin();
  decoder.end();
}

interface Decoder {
  write(chunk: Buffer): Iterable<Buffer>;
  /** Throws if the text ends within a character. */
  end(): void;
}

const UNCHECKED: Decoder = { write: (chunk) => (chunk.length === 0 ? [] : [chunk]), end: () => undefined };

function decoderOf(encoding: TextEncoding, name: string, isChecked: boolean): Decoder {
  if (encoding === 'UTF-8') return isChecked ? new Utf8Decoder(new Position(name)) : UNCHECKED;
  if (encoding !== 'UTF-32') return new Utf16Decoder(new Position(name), encoding === 'UTF-16BE');
  throw new NotTextError(`${name}: expected UTF-8 or UTF-16, found UTF-32. Save the file as UTF-8`);
}

class Utf8Decoder implements Decoder {
  readonly #position: Position;
  /** The first bytes of a character that the next chunk completes. */
  #begun: Buffer = NOTHING;

  constructor(position: Position) {
    this.#position = position;
  }

  *write(chunk: Buffer): Generator<Buffer> {
    let start = 0;
    if (this.#begun.length > 0) {
      start = characterBytes(this.#begun[0]!) - this.#begun.length;
      this.#begun = Buffer.concat([this.#begun, chunk.subarray(0, start)]);
      if (chunk.length < start) return;
      yield* this.#checked(this.#begun);
    }
    const end = endOfWholeCharacters(chunk, start);
    this.#begun = Buffer.from(chunk.subarray(end));
    yield* this.#checked(chunk.subarray(start, end));
  }

  end(): void {
    if (this.#begun.length > 0) throw this.#refusal(this.#begun[0]!);
  }

  *#checked(bytes: Buffer): Generator<Buffer> {
    const end = isUtf8(bytes) ? bytes.length : firstWrongByte(bytes);
    if (end > 0) yield this.#position.pass(bytes.subarray(0, end));
    if (end < bytes.length) throw this.#refusal(bytes[end]!);
  }

  #refusal(byte: number): NotTextError {
    return this.#position.refusal(`expected UTF-8, found the byte 0x${byte.toString(16)}`);
  }
}

class Utf16Decoder implements Decoder {
  readonly #position: Position;
  readonly #isBigEndian: boolean;
  /** Half a code unit, the first unit of a surrogate pair, or both. */
  #begun: Buffer = NOTHING;

  constructor(position: Position, isBigEndian: boolean) {
    this.#position = position;
    this.#isBigEndian = isBigEndian;
  }

  *write(chunk: Buffer): Generator<Buffer> {
    const bytes = Buffer.concat([this.#begun, chunk]);
    let end = bytes.length - (bytes.length % 2);
    const endsWithinPair = end > 0 && (bytes[end - (this.#isBigEndian ? 2 : 1)]! & 0xfc) === 0xd8;
    if (endsWithinPair) end -= 2;
    this.#begun = bytes.subarray(end);
    const units = bytes.subarray(0, end);
    const text = (this.#isBigEndian ? units.swap16() : units).toString('utf16le');
    const wrong = text.search(LONE_SURROGATE);
    const whole = wrong === -1 ? text : text.slice(0, wrong);
    if (whole !== '') yield this.#position.pass(Buffer.from(whole));
    if (wrong !== -1) throw this.#refusal();
  }

  end(): void {
    if (this.#begun.length > 0) throw this.#refusal();
  }

  #refusal(): NotTextError {
    return this.#position.refusal('expected UTF-16, as at the start, found half a character');
  }
}

/** The line that a reader has reached. A line ends with \n, \r\n or \r. */
class Position {
  readonly #name: string;
  #line = 1;
  #lastByte = 0;

  constructor(name: string) {
    this.#name = name;
  }

  pass(text: Buffer): Buffer {
    for (let at = text.indexOf(CARRIAGE_RETURN); at !== -1; at = text.indexOf(CARRIAGE_RETURN, at + 1)) this.#line++;
    for (let at = text.indexOf(LINE_FEED); at !== -1; at = text.indexOf(LINE_FEED, at + 1)) {
      if ((at === 0 ? this.#lastByte : text[at - 1]) !== CARRIAGE_RETURN) this.#line++;
    }
    this.#lastByte = text.at(-1)!;
    return text;
  }

  refusal(reason: string): NotTextError {
    return new NotTextError(`${this.#name}: line ${this.#line}: ${reason}. Save the file as UTF-8`);
  }
}

/** The length of the character that begins with this byte. */
function characterBytes(first: number): number {
  if (first < 0xc0) return 1;
  return first < 0xe0 ? 2 : first < 0xf0 ? 3 : 4;
}

function endOfWholeCharacters(bytes: Buffer, start: number): number {
  for (let at = bytes.length - 1; at >= Math.max(start, bytes.length - 3); at--) {
    if (bytes[at]! >= 0xc0) return at + characterBytes(bytes[at]!) > bytes.length ? at : bytes.length;
  }
  return bytes.length;
}

function firstWrongByte(bytes: Buffer): number {
  let at = 0;
  while (bytes[at]! < 0x80 || isUtf8(bytes.subarray(at, at + characterBytes(bytes[at]!)))) {
    at += characterBytes(bytes[at]!);
  }
  return at;
}

function bufferOf(bytes: Uint8Array): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}
