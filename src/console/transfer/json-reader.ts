import { syntaxProblem } from '../json/syntax.js';
import { EncodingError, FileError } from './file-text.js';

/** The longest value, in characters. A node takes no larger body. */
const MAX_VALUE_LENGTH = 16 << 20;
const NO_SPACE = /[^ \t\r\n]/g;
const LINE_END = /\r\n?|\n/g;
const SCALAR_END = /[\s,\]}]/g;
const OUTSIDE_STRING = /[{}[\]"]/g;
const INSIDE_STRING = /["\\\n]/g;

/**
 * Cuts a long JSON text into values and the signs between them, and counts its lines. Values stay
 * text, so they keep every digit. Only the value that is being read is in memory.
 */
export class JsonReader {
  /** The line in which the next token begins. */
  line = 1;
  readonly #parts: AsyncIterator<string>;
  #text = '';

  constructor(parts: AsyncIterator<string>) {
    this.#parts = parts;
  }

  /** The next character that is no space; '' at the end. */
  async peek(): Promise<string> {
    for (;;) {
      NO_SPACE.lastIndex = 0;
      const found = NO_SPACE.exec(this.#text);
      if (found !== null) {
        this.#take(found.index);
        return found[0];
      }
      // The last character may be the first half of \r\n.
      this.#take(Math.max(0, this.#text.length - 1));
      if (!(await this.#readMore())) return '';
    }
  }

  /** Passes over the next character if it is `sign`. */
  async skip(sign: string): Promise<boolean> {
    const isThere = (await this.peek()) === sign;
    if (isThere) this.#take(1);
    return isThere;
  }

  async unexpected(expected: string): Promise<FileError> {
    const found = (await this.peek()) || 'the end of the file: it may have been cut off';
    return new FileError(this.line, `expected ${expected}, found ${found}`);
  }

  /** The next value, which is checked to be JSON. */
  async value(): Promise<string> {
    const first = await this.peek();
    if (first === '' || ',]}'.includes(first)) throw await this.unexpected('a value');
    const end = '{["'.includes(first) ? await this.#endOfNested() : await this.#endOfScalar();
    const { line } = this;
    const text = this.#take(end ?? this.#text.length);
    const problem = syntaxProblem(text);
    if (problem === null) return text;
    const isTooLong = end === null && text.length > MAX_VALUE_LENGTH;
    // What is left out of a value that is too long is no mistake of the file.
    if (isTooLong && !text.includes('\n', problem.at)) {
      throw new FileError(line, `expected a value of at most ${MAX_VALUE_LENGTH >> 20} MiB, found a longer one`);
    }
    const at = line + lineEnds(text.slice(0, problem.at));
    const begin = at === line ? '' : ` (the value begins in line ${line})`;
    const isLast = end === null && !text.slice(problem.at).trimEnd().includes('\n');
    throw new FileError(at, `${problem.message}${begin}${isLast ? '. The file may have been cut off.' : ''}`);
  }

  async #endOfScalar(): Promise<number | null> {
    do {
      SCALAR_END.lastIndex = 1;
      const found = SCALAR_END.exec(this.#text);
      if (found !== null) return found.index;
    } while (await this.#readMore());
    return null;
  }

  /**
   * Finds the end of an object, an array or a string. Null: the file ends before it, or it is too
   * long.
   */
  async #endOfNested(): Promise<number | null> {
    let depth = 0;
    let isInString = false;
    for (let position = 0; ;) {
      const signs: RegExp = isInString ? INSIDE_STRING : OUTSIDE_STRING;
      signs.lastIndex = position;
      if (!signs.test(this.#text)) {
        position = Math.max(position, this.#text.length);
        if (!(await this.#readMore())) return null;
        continue;
      }
      position = signs.lastIndex;
      const sign = this.#text[position - 1];
      // No string has a line break, so the value is wrong, and more of it need not be read.
      if (sign === '\n') return position;
      if (sign === '\\') position++;
      else if (sign === '"') isInString = !isInString;
      else depth += sign === '{' || sign === '[' ? 1 : -1;
      if (depth === 0 && !isInString) return position;
    }
  }

  #take(length: number): string {
    if (length === 0) return '';
    const taken = this.#text.slice(0, length);
    this.#text = this.#text.slice(length);
    this.line += lineEnds(taken);
    return taken;
  }

  async #readMore(): Promise<boolean> {
    if (this.#text.length > MAX_VALUE_LENGTH) return false;
    try {
      const next = await this.#parts.next();
      if (next.done !== true) this.#text += next.value;
      return next.done !== true;
    } catch (error) {
      if (!(error instanceof EncodingError)) throw error;
      throw new FileError(this.line + lineEnds(this.#text) + error.lineEnds, error.message);
    }
  }
}

function lineEnds(text: string): number {
  return text.match(LINE_END)?.length ?? 0;
}
