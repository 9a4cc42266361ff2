// Finds the heads and bodies of requests in the bytes of one connection. The parser does no I/O, and parses only when
// the connection asks for the next part, so pipelined requests wait as plain bytes.
//
// A request usually arrives in one read, and is parsed in the buffer that all sockets share. Only unread bytes are
// copied. The search for the end of a line continues where it has stopped, so a head that arrives byte by byte takes
// linear time.

import { NO_BYTES } from '../../base/bytes.ts';
import { MAX_HEAD_BYTES } from '../../ports/http.ts';
import {
  headTooLarge,
  MalformedRequest,
  matchRequestLine,
  parseHead,
  parseTrailers,
  TOKEN,
  type RequestHead,
} from './request-head.ts';

const TAB = 0x09;
const LF = 0x0a;
const CR = 0x0d;
const SPACE = 0x20;
const NO_INPUT = Buffer.alloc(0);

/** `MAX_HEAD_BYTES` does not count the method, the version, colons, spaces and line breaks. */
const MAX_TEXT_BYTES = MAX_HEAD_BYTES + 1024;
const MAX_CHUNK_LINE_BYTES = 16 << 10;
const QUOTED = /"(?:[\t !#-[\]-~\x80-\xff]|\\[\t -~\x80-\xff])*"/.source;
const CHUNK_EXTENSION = `;(?!$)${TOKEN}*(?:=${TOKEN}*(?:${QUOTED})?)?`;
const CHUNK_LINE = new RegExp(`^[0-9A-Fa-f]+(?:${CHUNK_EXTENSION})*$`);

/** The part that comes next. `nothing` follows the last request of a connection. */
type Part = 'head' | 'sized body' | 'chunk size' | 'chunk' | 'chunk end' | 'trailers' | 'nothing';

/** The methods that read throw `MalformedRequest`. The parser must not read after that. */
export class RequestParser {
  /** The unread bytes are those from `#start` to `#end`. */
  #input: Buffer = NO_INPUT;
  #start = 0;
  #end = 0;
  #isBorrowed = false;
  /** How many of the unread bytes the search for line ends has passed. */
  #scannedBytes = 0;
  /** How many of the unread bytes form whole lines. */
  #lineBytes = 0;
  #next: Part = 'head';
  /** The rest of a sized body or of a chunk. */
  #missingBytes = 0;
  #keepsAlive = true;

  /** True from a head until `readBody` has returned the last piece, which may be empty. */
  get isInBody(): boolean {
    return this.#next !== 'head' && this.#next !== 'nothing';
  }

  /** True once the last request that the connection may have has been read. */
  get isFinished(): boolean {
    return this.#next === 'nothing';
  }

  get unreadBytes(): number {
    return this.#end - this.#start;
  }

  get hasUnreadBytes(): boolean {
    return this.#start < this.#end;
  }

  /** Borrows the first `length` bytes until `release`. */
  feed(bytes: Buffer, length: number): void {
    if (this.hasUnreadBytes) {
      if (this.#end + length > this.#input.length) this.#moveUnread(2 * this.unreadBytes + length);
      this.#end += bytes.copy(this.#input, this.#end, 0, length);
      return;
    }
    this.#input = bytes;
    this.#start = 0;
    this.#end = length;
    this.#isBorrowed = true;
  }

  /** Copies the borrowed bytes that are still needed. Must be called between two calls of `feed`. */
  release(): void {
    if (this.#next === 'head') this.#skipEmptyLines();
    if (this.#next === 'nothing') this.#start = this.#end;
    if (!this.hasUnreadBytes) this.#input = NO_INPUT;
    else if (this.#isBorrowed) this.#moveUnread(this.unreadBytes);
  }

  /** Ignores all further input. */
  finish(): void {
    this.#next = 'nothing';
    this.release();
  }

  /** Returns null while the head is incomplete. */
  readHead(): RequestHead | null {
    this.#skipEmptyLines();
    const hadRequestLine = this.#lineBytes > 0;
    const text = this.#readUntilEmptyLine();
    if (text === null) {
      // A client of another protocol may wait for a response after its first line.
      if (!hadRequestLine && this.#lineBytes > 0) matchRequestLine(this.#peek(this.#lineBytes));
      return null;
    }
    const head = parseHead(text);
    this.#keepsAlive = head.keepsAlive;
    this.#next = head.bodyLength === 'chunked' ? 'chunk size' : 'sized body';
    this.#missingBytes = head.bodyLength === 'chunked' ? 0 : head.bodyLength;
    return head;
  }

  /** Returns the next piece of the body, which is valid until `release`, or null if more input is needed. */
  readBody(): Uint8Array | null {
    if (this.#next === 'chunk end' && !this.#readChunkEnd()) return null;
    if (this.#next === 'chunk size' && !this.#readChunkSize()) return null;
    if (this.#next === 'trailers') return this.#readTrailers() ? NO_BYTES : null;

    const length = Math.min(this.#missingBytes, this.unreadBytes);
    if (length === 0 && this.#missingBytes > 0) return null;
    const input = this.#input;
    const piece = length === 0 ? NO_BYTES : new Uint8Array(input.buffer, input.byteOffset + this.#start, length);
    this.#start += length;
    this.#missingBytes -= length;
    if (this.#missingBytes > 0) return piece;
    if (this.#next === 'chunk') this.#next = 'chunk end';
    else this.#endRequest();
    return piece;
  }

  #readChunkEnd(): boolean {
    if (this.unreadBytes < 2) return false;
    if (this.#input[this.#start] !== CR || this.#input[this.#start + 1] !== LF) {
      throw new MalformedRequest('a chunk must end with CRLF, after as many bytes as its size states');
    }
    this.#start += 2;
    this.#next = 'chunk size';
    return true;
  }

  #readChunkSize(): boolean {
    const isWhole = this.#scanLine();
    if (this.#scannedBytes > MAX_CHUNK_LINE_BYTES) {
      throw new MalformedRequest(`the first line of a chunk exceeds ${MAX_CHUNK_LINE_BYTES} bytes`);
    }
    if (!isWhole) return false;
    const line = this.#takeLines();
    const size = Number.parseInt(line, 16);
    if (!CHUNK_LINE.test(line) || !Number.isSafeInteger(size)) {
      throw new MalformedRequest('a chunk must begin with its size in hexadecimal digits');
    }
    this.#missingBytes = size;
    this.#next = size === 0 ? 'trailers' : 'chunk';
    return true;
  }

  #readTrailers(): boolean {
    const text = this.#readUntilEmptyLine();
    if (text === null) return false;
    if (!parseTrailers(text)) this.#keepsAlive = false;
    this.#endRequest();
    return true;
  }

  #endRequest(): void {
    this.#next = this.#keepsAlive ? 'head' : 'nothing';
  }

  /** Some clients send a line break behind a body (RFC 9112, section 2.2). */
  #skipEmptyLines(): void {
    const input = this.#input;
    while (this.#start < this.#end && (input[this.#start] === CR || input[this.#start] === LF)) this.#start++;
  }

  #readUntilEmptyLine(): string | null {
    for (;;) {
      const lineStart = this.#lineBytes;
      const isWhole = this.#scanLine();
      if (this.#scannedBytes > MAX_TEXT_BYTES) throw headTooLarge();
      if (!isWhole) return null;
      if (this.#lineBytes === lineStart + 2) return this.#takeLines();
    }
  }

  /** Returns true if it has passed a CRLF. Control characters fail at once, which also answers a TLS handshake. */
  #scanLine(): boolean {
    const input = this.#input;
    const end = this.#end;
    let at = this.#start + this.#scannedBytes;
    while (at < end && (input[at]! >= SPACE || input[at] === TAB)) at++;
    this.#scannedBytes = at - this.#start;
    if (at === end || (input[at] === CR && at + 1 === end)) return false;
    if (input[at] !== CR || input[at + 1] !== LF) {
      throw new MalformedRequest('each line must end with CRLF, and must have no other control characters');
    }
    this.#scannedBytes += 2;
    this.#lineBytes = this.#scannedBytes;
    return true;
  }

  /** Consumes the scanned lines, and returns them without the last CRLF. */
  #takeLines(): string {
    const text = this.#peek(this.#lineBytes - 2);
    this.#start += this.#lineBytes;
    this.#scannedBytes = 0;
    this.#lineBytes = 0;
    return text;
  }

  #peek(length: number): string {
    return this.#input.toString('latin1', this.#start, this.#start + length);
  }

  #moveUnread(capacity: number): void {
    const own = Buffer.allocUnsafe(capacity);
    this.#end = this.#input.copy(own, 0, this.#start, this.#end);
    this.#start = 0;
    this.#input = own;
    this.#isBorrowed = false;
  }
}
