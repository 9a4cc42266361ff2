// A file to import may be one JSON array of many gigabytes, but a parser needs its text in memory. The splitter cuts a
// stream of UTF-8 into pieces that fit. It walks through the outer arrays and objects, and finds the end of each value
// by brackets and quotes alone. The caller validates each piece and stores its bytes, so a number keeps every digit.

export const END = -1;
export const OPEN_BRACKET = 0x5b;
export const OPEN_BRACE = 0x7b;
const TAB = 0x09;
const LINE_FEED = 0x0a;
const CARRIAGE_RETURN = 0x0d;
export const SPACE = 0x20;
export const QUOTE = 0x22;
const COMMA = 0x2c;
const COLON = 0x3a;
export const BACKSLASH = 0x5c;
const CLOSE_BRACKET = 0x5d;
const CLOSE_BRACE = 0x7d;
/** The record separator of JSON text sequences (RFC 7464), and the end-of-file mark of DOS. */
const SEPARATORS = [0x1e, 0x1a];

/** Fits the largest value that a node accepts, 16 MiB, in base64 and with its key. */
export const MAX_JSON_PIECE_BYTES = 24 << 20;
export const CUT_OFF = 'it may have been cut off';
/** A crash or an incomplete download leaves zero bytes where a file had data. */
export const DAMAGED = 'The file is damaged and may lack keys. Use an intact copy, or remove these bytes';

/** The text of one value, which is not validated yet. */
export interface Piece<Bytes = Uint8Array> {
  readonly text: Bytes;
  /** The line in which the value begins. */
  readonly number: number;
  readonly ordinal?: number;
  readonly hasLineEnds: boolean;
  /** The input ends within the value. */
  readonly isCut: boolean;
}

/** The `cairn` command and the console each have a subclass, with their own type of bytes and their own errors. */
export abstract class JsonSplitter<Bytes extends Uint8Array> {
  /** A line ends with \n, \r\n or \r. */
  line = 1;
  /** Control characters before this line are no error, because the caller skips those lines. */
  firstCheckedLine = 1;
  readonly #chunks: AsyncIterator<Bytes>;
  #chunk: Bytes;
  #at = 0;
  /** The last byte of the chunk before. */
  #byteBefore = 0;
  /** The offsets of the next \n and \r in the chunk, or the chunk's length. An offset below `#at` is outdated. */
  #lineFeedAt = -1;
  #returnAt = -1;
  /** The state of the search for the end of a value, which is carried from chunk to chunk. */
  #depth = 0;
  #isInString = false;
  #isEscaped = false;

  constructor(chunks: AsyncIterable<Bytes>) {
    this.#chunks = chunks[Symbol.asyncIterator]();
    this.#chunk = this.concat([]);
  }

  protected abstract concat(parts: readonly Bytes[]): Bytes;
  /** Throws unless the piece is a valid JSON string. */
  protected abstract parseName(piece: Piece<Bytes>): string;
  protected abstract error(line: number, reason: string): Error;
  /** The error for a piece above MAX_JSON_PIECE_BYTES. A missing bracket can make a value endless. */
  protected abstract tooLong(piece: Piece<Bytes>): unknown;

  /** Skips white space. Returns the next byte, which stays unread, or END. Throws at a control character. */
  async peek(): Promise<number> {
    while (!this.#skipSpace()) if (!(await this.#refill())) return END;
    const byte = this.#chunk[this.#at]!;
    if (byte > SPACE) return byte;
    throw this.error(this.line, `expected JSON, found the byte 0x${byte.toString(16)}. ${DAMAGED}`);
  }

  /**
   * Reads lines that begin and end with a brace, as long as they have arrived whole and `take`
   * returns true. Unlike `piece`, this neither waits nor looks at each byte, so a line may hold more
   * or less than one object.
   */
  readBracedLines(take: (chunk: Bytes, start: number, end: number) => boolean): void {
    const chunk = this.#chunk;
    while (this.#skipSpace() && chunk[this.#at] === OPEN_BRACE) {
      const start = this.#at;
      if (this.#lineFeedAt < start) this.#lineFeedAt = indexOrEnd(chunk, LINE_FEED, start);
      if (this.#returnAt < start) this.#returnAt = indexOrEnd(chunk, CARRIAGE_RETURN, start);
      const end = Math.min(this.#lineFeedAt, this.#returnAt);
      if (end === chunk.length || chunk[end - 1] !== CLOSE_BRACE || end - start > MAX_JSON_PIECE_BYTES) return;
      if (!take(chunk, start, end)) return;
      this.#at = end;
    }
  }

  /** The value that begins with the byte that `peek` has returned. */
  async piece(ordinal?: number): Promise<Piece<Bytes>> {
    const number = this.line;
    this.#depth = 0;
    this.#isInString = this.#isEscaped = false;
    const first = this.#chunk[this.#at];
    const isWord = first !== OPEN_BRACE && first !== OPEN_BRACKET && first !== QUOTE;
    const { text, isCut } = await this.#take(() => (isWord ? this.#passWord() : this.#passNested()));
    const piece = { text, number, hasLineEnds: this.line > number, isCut, ...(ordinal !== undefined && { ordinal }) };
    if (text.length <= MAX_JSON_PIECE_BYTES) return piece;
    throw this.tooLong(piece);
  }

  /** The text up to the end of the line, whatever it is. */
  async restOfLine(): Promise<Piece<Bytes>> {
    const number = this.line;
    const { text, isCut } = await this.#take(() => this.#passUntil(isLineEnd));
    if (text.length <= MAX_JSON_PIECE_BYTES) return { text, number, hasLineEnds: false, isCut };
    throw this.error(number, `expected a line of at most ${MAX_JSON_PIECE_BYTES} bytes, found a longer one`);
  }

  /** Reads the spaces and tabs that come next. */
  async blanks(): Promise<Bytes> {
    return (await this.#take(() => this.#passUntil((byte) => byte !== SPACE && byte !== TAB))).text;
  }

  /** Walks through an array. Yields the ordinal of each element, which the caller must read. */
  elements(): AsyncGenerator<number> {
    return this.#children(OPEN_BRACKET, CLOSE_BRACKET, 'an array');
  }

  /** Walks through an object. The caller must read the value of each member. */
  async *members(): AsyncGenerator<{ readonly name: string; readonly number: number; readonly ordinal: number }> {
    for await (const ordinal of this.#children(OPEN_BRACE, CLOSE_BRACE, 'an object')) {
      await this.expect((byte) => byte === QUOTE, 'a member name in double quotes');
      const piece = await this.piece(ordinal);
      const name = this.parseName(piece);
      await this.expect((byte) => byte === COLON, "':' after a member name");
      this.#at++;
      await this.expect(beginsValue, 'a value');
      yield { name, number: piece.number, ordinal };
    }
  }

  async *#children(open: number, close: number, what: string): AsyncGenerator<number> {
    await this.expect((byte) => byte === open, what);
    this.#at++;
    const separators = `',' or '${String.fromCharCode(close)}'`;
    let next = await this.peek();
    for (let ordinal = 1; next !== close; ordinal++) {
      if (ordinal > 1) this.#at++;
      const first = await this.peek();
      if (!beginsValue(first)) throw this.#unexpected(first, ordinal === 1 ? 'an item' : "an item after ','");
      yield ordinal;
      next = await this.peek();
      if (next !== COMMA && next !== close) throw this.#unexpected(next, `${separators} after item ${ordinal}`);
    }
    this.#at++;
  }

  async expect(fits: (byte: number) => boolean, expected: string): Promise<void> {
    const byte = await this.peek();
    if (!fits(byte)) throw this.#unexpected(byte, expected);
  }

  #unexpected(byte: number, expected: string): Error {
    const [character] = new TextDecoder('utf-8', { ignoreBOM: true }).decode(
      this.#chunk.subarray(this.#at, this.#at + 4),
    );
    const found = byte === END ? `the end of the input: ${CUT_OFF}` : `'${character}'`;
    return this.error(this.line, `expected ${expected}, found ${found}`);
  }

  /** Collects the bytes that `pass` skips, up to the size limit. `pass` returns false at the end of a chunk. */
  async #take(pass: () => boolean): Promise<{ text: Bytes; isCut: boolean }> {
    const parts: Bytes[] = [];
    for (let bytes = 0; ;) {
      const start = this.#at;
      const isWhole = pass();
      const part = this.#chunk.subarray(start, this.#at) as Bytes;
      if (isWhole && parts.length === 0) return { text: part, isCut: false };
      parts.push(part);
      bytes += part.length;
      if (isWhole || bytes > MAX_JSON_PIECE_BYTES) return { text: this.concat(parts), isCut: false };
      if (!(await this.#refill())) return { text: this.concat(parts), isCut: true };
    }
  }

  /** False at the end of the chunk. */
  #skipSpace(): boolean {
    for (const chunk = this.#chunk; this.#at < chunk.length; this.#at++) {
      const byte = chunk[this.#at]!;
      if (byte > SPACE || !this.#isSkipped(byte)) return true;
      this.#countLineEnd(this.#at);
    }
    return false;
  }

  #isSkipped(byte: number): boolean {
    if (byte === SPACE || byte === TAB || isLineEnd(byte)) return true;
    return SEPARATORS.includes(byte) || this.line < this.firstCheckedLine;
  }

  /** Skips a number, a literal or an invalid word. */
  #passWord(): boolean {
    return this.#passUntil((byte) => byte <= SPACE || !beginsValue(byte));
  }

  #passUntil(ends: (byte: number) => boolean): boolean {
    const chunk = this.#chunk;
    while (this.#at < chunk.length && !ends(chunk[this.#at]!)) this.#at++;
    return this.#at < chunk.length;
  }

  /** Skips a string, an array or an object. Every byte of a file passes this loop, so its state is in locals. */
  #passNested(): boolean {
    const chunk = this.#chunk;
    let at = this.#at;
    let depth = this.#depth;
    let isInString = this.#isInString;
    let isEscaped = this.#isEscaped;
    let isWhole = false;
    while (!isWhole && at < chunk.length) {
      const byte = chunk[at++]!;
      if (byte < SPACE) {
        this.#countLineEnd(at - 1);
        // A string can't contain a control character. Stopping here reports a missing quote in the right line.
        isWhole = isInString;
      } else if (isEscaped) isEscaped = false;
      else if (byte === QUOTE) {
        isInString = !isInString;
        isWhole = !isInString && depth === 0;
      } else if (isInString) isEscaped = byte === BACKSLASH;
      else if (byte === OPEN_BRACE || byte === OPEN_BRACKET) depth++;
      else if (byte === CLOSE_BRACE || byte === CLOSE_BRACKET) isWhole = --depth === 0;
    }
    this.#at = at;
    this.#depth = depth;
    this.#isInString = isInString;
    this.#isEscaped = isEscaped;
    return isWhole;
  }

  #countLineEnd(at: number): void {
    const byte = this.#chunk[at];
    if (byte === CARRIAGE_RETURN) this.line++;
    else if (byte === LINE_FEED && (at === 0 ? this.#byteBefore : this.#chunk[at - 1]) !== CARRIAGE_RETURN) this.line++;
  }

  async #refill(): Promise<boolean> {
    const next = await this.#chunks.next();
    if (next.done === true) return false;
    this.#byteBefore = this.#chunk.at(-1) ?? this.#byteBefore;
    this.#chunk = next.value;
    this.#at = 0;
    this.#lineFeedAt = this.#returnAt = -1;
    return true;
  }
}

function indexOrEnd(chunk: Uint8Array, byte: number, from: number): number {
  const at = chunk.indexOf(byte, from);
  return at === -1 ? chunk.length : at;
}

function isLineEnd(byte: number): boolean {
  return byte === LINE_FEED || byte === CARRIAGE_RETURN;
}

function beginsValue(byte: number): boolean {
  return byte !== END && byte !== COMMA && byte !== CLOSE_BRACKET && byte !== CLOSE_BRACE;
}
