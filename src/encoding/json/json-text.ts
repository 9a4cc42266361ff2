import { decodeText } from '../../base/decode-text.ts';
import { CairnError } from '../../base/errors.ts';
import { quoteOrBackslash, skipContainer, skipString } from './filter/skip.ts';
import { spend } from './work-budget.ts';

const SPACE = 0x20;
const QUOTE = 0x22;
const COMMA = 0x2c;
const MINUS = 0x2d;
const ZERO = 0x30;
const NINE = 0x39;
const COLON = 0x3a;
const BACKSLASH = 0x5c;
const OPEN_BRACKET = 0x5b;
const CLOSE_BRACKET = 0x5d;
const LETTER_F = 0x66;
const LETTER_N = 0x6e;
const LETTER_T = 0x74;
const OPEN_BRACE = 0x7b;
const CLOSE_BRACE = 0x7d;

// Three numbers for each value: the offset of its first byte, the offset after its last byte, and a
// link: the next value for an array or object, 1 for a string that has escapes.
const START = 0;
const END = 1;
const LINK = 2;
const FIELDS = 3;
const SLAB_NUMBERS = 2048;
const MAX_SHARED_NUMBERS = SLAB_NUMBERS / 2;
/** A whole outline begins with room for one value in this many bytes of text, and grows if the text has more. */
const USUAL_VALUE_BYTES = 6;

/** The outlines of short texts share a slab, because an allocation costs more than indexing a request. */
let slab = new Uint32Array(0);
let slabUsed = 0;

/**
 * Valid JSON text and the position of every value in it, found in one pass. The values are numbered
 * in the order of the text; 0 is the whole document. The name of a member is a value too, and the
 * member's own value is the next: in `{"a":[5]}` the name is 1, the array 2 and the 5 is 3.
 *
 * The outline usually takes 2 bytes of memory for each byte of text, and at most 12 (`[1,1,1...`).
 */
export class JsonText {
  readonly bytes: Buffer;
  readonly #outline: Uint32Array;
  /** Where the outline of this text begins in `#outline`. */
  readonly #base: number;

  /**
   * The text must have passed `validateJson`. This only checks its brackets again. The outline has the children of
   * arrays and objects only for the outermost `levels`. Deeper arrays and objects seem empty, but have their whole text.
   */
  constructor(text: Uint8Array, levels: number = Infinity) {
    const bytes = text instanceof Buffer ? text : Buffer.from(text.buffer, text.byteOffset, text.length);
    this.bytes = bytes;
    const mostNumbers = FIELDS * ((bytes.length >> 1) + 1);
    const usualNumbers = levels === Infinity ? FIELDS * Math.ceil(bytes.length / USUAL_VALUE_BYTES) : 0;
    let outline = roomFor(Math.min(mostNumbers, Math.max(usualNumbers, MAX_SHARED_NUMBERS)));
    let base = outline === slab ? slabUsed : 0;
    const open: number[] = [];
    const words = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
    let count = 0;
    let at = 0;
    while (at < bytes.length) {
      const byte = bytes[at]!;
      if (byte <= SPACE || byte === COMMA || byte === COLON) {
        at++;
        continue;
      }
      if (byte === CLOSE_BRACE || byte === CLOSE_BRACKET) {
        const container = open.pop();
        if (container === undefined) throw notJson();
        at++;
        outline[base + container * FIELDS + END] = at;
        outline[base + container * FIELDS + LINK] = count;
        continue;
      }
      if (base + (count + 1) * FIELDS > outline.length) {
        outline = doubled(outline.subarray(base, base + count * FIELDS));
        base = 0;
      }
      const entry = base + count * FIELDS;
      outline[entry + START] = at;
      outline[entry + LINK] = 0;
      if (byte === OPEN_BRACE || byte === OPEN_BRACKET) {
        if (open.length < levels) {
          open.push(count);
          at++;
        } else {
          outline[entry + END] = at = skipContainer(bytes, words, at, bytes.length);
          if (at > bytes.length) throw notJson();
          outline[entry + LINK] = count + 1;
        }
      } else {
        if (byte === QUOTE) {
          at = quoteOrBackslash(bytes, words, at + 1, bytes.length);
          if (bytes[at] === BACKSLASH) outline[entry + LINK] = 1;
          at = bytes[at] === BACKSLASH ? skipString(bytes, words, at - 1, bytes.length) : at + 1;
        } else {
          while (at < bytes.length && !endsWord(bytes[at]!)) at++;
        }
        outline[entry + END] = at;
      }
      count++;
    }
    if (count === 0 || open.length > 0) throw notJson();
    if (outline === slab) slabUsed += count * FIELDS;
    spend(2 + count / 2 + bytes.length / 32);
    this.#outline = outline;
    this.#base = base;
  }

  start(value: number): number {
    return this.#outline[this.#base + value * FIELDS + START]!;
  }

  /** The offset of the byte after the value. */
  end(value: number): number {
    return this.#outline[this.#base + value * FIELDS + END]!;
  }

  /** The next value after this one and everything inside it. */
  next(value: number): number {
    return this.isArray(value) || this.isObject(value) ? this.#outline[this.#base + value * FIELDS + LINK]! : value + 1;
  }

  isArray(value: number): boolean {
    return this.bytes[this.start(value)] === OPEN_BRACKET;
  }

  isObject(value: number): boolean {
    return this.bytes[this.start(value)] === OPEN_BRACE;
  }

  isString(value: number): boolean {
    return this.bytes[this.start(value)] === QUOTE;
  }

  isNull(value: number): boolean {
    return this.bytes[this.start(value)] === LETTER_N;
  }

  isBoolean(value: number): boolean {
    const byte = this.bytes[this.start(value)];
    return byte === LETTER_T || byte === LETTER_F;
  }

  isNumber(value: number): boolean {
    const byte = this.bytes[this.start(value)]!;
    return byte === MINUS || (byte >= ZERO && byte <= NINE);
  }

  hasEscapes(string: number): boolean {
    return this.#outline[this.#base + string * FIELDS + LINK] === 1;
  }

  /** The elements of an array, or the names of an object's members. */
  children(container: number): Uint32Array {
    const step = this.isObject(container) ? 1 : 0;
    const end = this.next(container);
    let count = 0;
    for (let child = container + 1; child < end; child = this.next(child + step)) count++;
    spend(4 + count / 2);
    const children = new Uint32Array(count);
    count = 0;
    for (let child = container + 1; child < end; child = this.next(child + step)) children[count++] = child;
    return children;
  }

  /** How many arrays and objects are nested in each other, from this value on: 0 for `5`, and 2 for `[[],{}]`. */
  depth(value: number): number {
    const end = this.next(value);
    spend(end - value);
    const ends: number[] = [];
    let deepest = 0;
    for (let inner = value; inner < end; inner++) {
      if (!this.isArray(inner) && !this.isObject(inner)) continue;
      while (ends.length > 0 && ends[ends.length - 1]! <= inner) ends.pop();
      deepest = Math.max(deepest, ends.push(this.next(inner)));
    }
    return deepest;
  }

  /** A string without its quotes and escapes. */
  string(value: number): string {
    const [start, end] = [this.start(value), this.end(value)];
    spend((this.hasEscapes(value) ? 16 : 1) + (end - start) / 16);
    if (this.hasEscapes(value)) return JSON.parse(this.bytes.toString('utf8', start, end)) as string;
    return decodeText(this.bytes, 'utf8', start + 1, end - 1);
  }

  /** Whether a string equals this ASCII text. Without escapes it makes no JavaScript string. */
  isAscii(string: number, ascii: string): boolean {
    if (this.hasEscapes(string)) return this.string(string) === ascii;
    const start = this.start(string) + 1;
    if (this.end(string) - 1 - start !== ascii.length) return false;
    for (let i = 0; i < ascii.length; i++) if (this.bytes[start + i] !== ascii.charCodeAt(i)) return false;
    return true;
  }

  /** The unchanged text of a value. */
  source(value: number): string {
    const [start, end] = [this.start(value), this.end(value)];
    spend(1 + (end - start) / 16);
    return decodeText(this.bytes, 'utf8', start, end);
  }

  /** The offset at which the white space before `offset` begins. */
  beforeSpace(offset: number): number {
    let at = offset;
    while (at > 0 && this.bytes[at - 1]! <= SPACE) at--;
    if (at < offset) spend((offset - at) / 16);
    return at;
  }
}

/** Returns the slab if `length` numbers fit behind `slabUsed`, or else a separate array. */
function roomFor(length: number): Uint32Array {
  if (length > MAX_SHARED_NUMBERS) return new Uint32Array(length);
  if (slabUsed + length > slab.length) {
    slab = new Uint32Array(SLAB_NUMBERS);
    slabUsed = 0;
  }
  return slab;
}

function doubled(outline: Uint32Array): Uint32Array {
  spend(outline.length / 32);
  const larger = new Uint32Array(2 * outline.length);
  larger.set(outline);
  return larger;
}

function endsWord(byte: number): boolean {
  return byte <= SPACE || byte === COMMA || byte === CLOSE_BRACKET || byte === CLOSE_BRACE;
}

function notJson(): CairnError {
  return new CairnError('invalid_json', 'the stored value is not JSON, so it cannot be patched');
}
