/**
 * JSON objects one after the other, each in one line or pretty-printed. An export is such a file.
 */
import { UsageError } from '../../../exit-code.js';
import type { Item, ReadOptions, Source } from './format.js';
import { itemOf, itemParser } from './json-items.js';
import { END, JsonStream, OPEN_BRACE, type Piece } from './json-stream.js';

/** How the last line of an export begins. No operation has this member. */
const EXPORT_END = Buffer.from('{"done":');
/** How each other line of an export ends. */
const EXPORTED = /,"revision":\d+(?:,"expiresAt":"[^"]*")?\}\s*$/;
const EXPORTED_BYTES = 100;

export async function* readJsonLines(source: Source, options: ReadOptions): AsyncGenerator<Item> {
  const json = new JsonStream(source.chunks);
  const parse = itemParser(source, options);
  const exports = new ExportCheck();
  // These lines are not parsed, so a mistake in them does not matter.
  while ((await json.peek()) !== END && json.line < options.fromLine) {
    const line = await json.restOfLine();
    if (options.key === undefined && !isBlank(line)) exports.skipped(line.text);
    else exports.isEmpty = false;
  }
  for (let first = await json.peek(); first !== END; first = await json.peek()) {
    const piece = first === OPEN_BRACE ? await json.piece() : await json.restOfLine();
    if (first !== OPEN_BRACE && isBlank(piece)) continue;
    const parsed = parse(piece);
    if ('count' in parsed) exports.ended(piece.number, parsed.count);
    else {
      exports.added(parsed.revision !== 0);
      yield itemOf(piece, parsed.operation);
    }
  }
  if (options.partial !== true) exports.finish();
}

/** White space beyond ASCII counts as blank too. */
function isBlank({ text }: Piece): boolean {
  return text[0] !== OPEN_BRACE && text.toString().trim() === '';
}

/**
 * Notices an export that was cut off or has lost lines. Its lines have a revision, which those of a
 * hand-made file lack, and its last line counts them. A file may hold several exports.
 */
class ExportCheck {
  isEmpty = true;
  /** Items since the last end. Null if pretty-printed ones were skipped. */
  #count: number | null = 0;
  #needsEnd = false;

  added(hasRevision: boolean): void {
    this.isEmpty = false;
    if (this.#count !== null) this.#count++;
    this.#needsEnd ||= hasRevision;
  }

  skipped(line: Buffer): void {
    if (line.subarray(0, EXPORT_END.length).equals(EXPORT_END)) this.#reset();
    else this.added(!this.#needsEnd && EXPORTED.test(line.subarray(-EXPORTED_BYTES).toString('latin1')));
    if (line.length === 1 && line[0] === OPEN_BRACE) this.#count = null;
  }

  ended(number: number, count: number): void {
    if (this.#count !== null && count !== this.#count) {
      throw new UsageError(`line ${number}: expected ${count} lines of this export before it, found ${this.#count}`);
    }
    this.#reset();
  }

  finish(): void {
    const expected = 'expected {"done":true,...} in the last line, found the end: the export was cut off';
    if (this.#needsEnd) throw new UsageError(`${expected}. --partial accepts a part of an export`);
    // An export that fails at once leaves nothing in its pipe.
    if (this.isEmpty) {
      throw new UsageError('the input is empty: if it is an export, the export was cut off. --partial accepts that');
    }
  }

  #reset(): void {
    this.isEmpty = this.#needsEnd = false;
    this.#count = 0;
  }
}
