// Turns a patched document (draft.ts) back into JSON text. The parts that the patch has not changed are copied byte
// for byte, so they keep their white space and the spelling of their numbers.

import { ABSENT_MEMBER } from './member-finder.ts';
import { Item, TextValue, type Container, type Draft, type UnchangedRun } from './draft.ts';
import { encodeShortAscii, SHORT_ASCII } from './short-ascii.ts';
import { spend } from './work-budget.ts';

const COMMA = Buffer.from(',');
/** Most patches add less than this, so the result is not copied into a larger buffer. */
const SPARE_BYTES = 256;

/** Returns the text of a draft, or null if the text is longer than `maxBytes`. */
export function writeDraft(draft: Draft, maxBytes: number): Uint8Array | null {
  const target = new TextWriter(maxBytes, draft.text.end(draft.value) - draft.text.start(draft.value) + SPARE_BYTES);
  write(draft, target);
  return target.written();
}

/** Returns false if `target` is full. The recursion is bounded, because a patch has at most 128 levels. */
function write(draft: Draft, target: TextWriter): boolean {
  const { text, value } = draft;
  if (draft instanceof TextValue) return target.copy(text.bytes, text.start(value), text.end(value));
  const [start, end] = [text.start(value), text.end(value)];
  if (!target.copy(text.bytes, start, start + 1)) return false;
  let isFirst = true;
  for (const piece of draft.pieces) {
    if (!isFirst && !target.copy(COMMA, 0, 1)) return false;
    isFirst = false;
    if (!(piece instanceof Item ? writeItem(draft, piece, target) : writeRun(draft, piece, target))) return false;
  }
  return target.copy(text.bytes, text.beforeSpace(end - 1), end);
}

function writeItem({ text, children, isArray }: Container, item: Item, target: TextWriter): boolean {
  const { child, name, draft, digits } = item;
  if (name !== null && !target.writeString(`${JSON.stringify(name)}:`)) return false;
  if (child !== ABSENT_MEMBER) {
    // An existing child keeps the white space before it, and a member also keeps the text of its name.
    const entry = children[child]!;
    const value = isArray ? entry : entry + 1;
    if (!target.copy(text.bytes, text.beforeSpace(text.start(entry)), text.start(value))) return false;
  }
  return digits === null ? write(draft, target) : target.writeString(digits);
}

function writeRun({ text, children, isArray }: Container, { first, end }: UnchangedRun, target: TextWriter): boolean {
  const last = children[end - 1]!;
  return target.copy(text.bytes, text.beforeSpace(text.start(children[first]!)), text.end(isArray ? last : last + 1));
}

/** A buffer that grows as needed, up to a limit. */
export class TextWriter {
  readonly #maxBytes: number;
  #bytes: Uint8Array;
  #length = 0;
  #isFull = false;

  constructor(maxBytes: number, expectedBytes: number) {
    this.#maxBytes = maxBytes;
    this.#bytes = Buffer.allocUnsafe(Math.min(expectedBytes, maxBytes));
  }

  /** Returns false, without copying, when there is no room left. `written` then returns null. */
  copy(bytes: Buffer, start: number, end: number): boolean {
    const at = this.#length;
    const length = at + end - start;
    if (this.#isFull || length > this.#maxBytes) {
      this.#isFull = true;
      return false;
    }
    if (length > this.#bytes.length) {
      const larger = new Uint8Array(Math.min(Math.max(length, this.#bytes.length * 2), this.#maxBytes));
      larger.set(this.#bytes.subarray(0, at));
      this.#bytes = larger;
    }
    const target = this.#bytes;
    // For short ranges, a loop is faster than the native call of `Buffer.copy`.
    if (end - start > 64) bytes.copy(target, at, start, end);
    else for (let i = 0; i < end - start; i++) target[at + i] = bytes[start + i]!;
    this.#length = length;
    return true;
  }

  /** Works like `copy`. */
  writeString(text: string): boolean {
    const length = encodeShortAscii(text);
    if (length !== -1) return this.copy(SHORT_ASCII, 0, length);
    const bytes = Buffer.from(text);
    return this.copy(bytes, 0, bytes.length);
  }

  /** Returns the text, or null if it has exceeded the limit. */
  written(): Uint8Array | null {
    spend(this.#length / 64);
    return this.#isFull ? null : this.#bytes.subarray(0, this.#length);
  }
}
