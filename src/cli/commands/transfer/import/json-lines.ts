/**
 * JSON objects one after the other, each in one line or pretty-printed. An export is such a file.
 */
import { END, OPEN_BRACE } from '../../../../encoding/import/json-splitter.ts';
import { UsualPutReader } from '../../../../streams/backup/format/usual-put.ts';
import { UsageError } from '../../../exit-code.ts';
import { PlainLine } from '../plain-line.ts';
import type { Item, ReadOptions, Source } from './format.ts';
import { itemOf, itemParser, type ParseItem } from './json-items.ts';
import { JsonStream, type Piece } from './json-stream.ts';
import { KeyTemplate } from './key-template.ts';

/** How the last line of an export begins. No operation has this member. */
const EXPORT_END = Buffer.from('{"done":');
/** How each other line of an export ends. */
const EXPORTED = /,"revision":\d+(?:,"expiresAt":"[^"]*")?\}\s*$/;
const EXPORTED_BYTES = 100;

export async function* readJsonLines(source: Source, options: ReadOptions): AsyncGenerator<Item | Item[]> {
  const json = new JsonStream(source.chunks);
  const parse = itemParser(source, options);
  const exports = new ExportCheck();
  // A resumed import must give each record the same number, so it has to count the earlier records.
  const isNumbered = options.key !== undefined && new KeyTemplate(options.key).hasRowNumber;
  const firstParsedLine = isNumbered ? 1 : options.fromLine;
  // These lines are not parsed, so a mistake in them does not matter.
  json.firstCheckedLine = firstParsedLine;
  while ((await json.peek()) !== END && json.line < firstParsedLine) {
    const line = await json.restOfLine();
    if (isBlank(line)) exports.isEmpty = false;
    else exports.skipped(line.text, options.key === undefined);
  }
  const whole = new WholeLines(json, parse, exports, options);
  for (let first = await json.peek(); first !== END; first = await json.peek()) {
    const items = whole.read();
    if (items.length > 0) {
      yield items;
      continue;
    }
    const piece = first === OPEN_BRACE ? await json.piece() : await json.restOfLine();
    if (first !== OPEN_BRACE && isBlank(piece)) continue;
    const parsed = parse(piece);
    if ('count' in parsed) exports.ended(piece.number, parsed.count);
    else {
      exports.added(parsed.revision !== 0);
      yield itemOf(piece, parsed);
    }
  }
  if (options.partial !== true) exports.finish();
}

/**
 * The fast path for items in a line of their own. A line that parses is one object, which saves the
 * search for its end. All else, and every mistake, stays unread for the general path.
 */
class WholeLines {
  readonly #json: JsonStream;
  readonly #parse: ParseItem;
  readonly #exports: ExportCheck;
  /** Null with `--key`: all members belong to the value then. */
  readonly #usual: UsualPutReader | null;
  /** After a line that does not parse, the file has another layout, and each attempt would throw. */
  #hasFailed = false;
  #items: Item[] = [];

  constructor(json: JsonStream, parse: ParseItem, exports: ExportCheck, { key }: ReadOptions) {
    this.#json = json;
    this.#parse = parse;
    this.#exports = exports;
    this.#usual = key === undefined ? new UsualPutReader() : null;
  }

  /** The next items, as far as they have arrived. */
  read(): Item[] {
    this.#items = [];
    if (!this.#hasFailed) this.#json.readBracedLines(this.#take);
    return this.#items;
  }

  readonly #take = (chunk: Buffer, start: number, end: number): boolean => {
    const number = this.#json.line;
    const usual = this.#usual;
    if (usual?.read(chunk, start, end) === true) {
      this.#exports.added(usual.revision !== 0);
      this.#items.push(new PlainLine(number, end - start, chunk, usual));
      return true;
    }
    const piece = { text: chunk.subarray(start, end), number, hasLineEnds: false, isCut: false };
    const parsed = this.#tryParse(piece);
    if (parsed === null || 'count' in parsed) return false;
    this.#exports.added(parsed.revision !== 0);
    this.#items.push(itemOf(piece, parsed));
    return true;
  };

  #tryParse(piece: Piece): ReturnType<ParseItem> | null {
    try {
      return this.#parse(piece);
    } catch (error) {
      if (!(error instanceof UsageError)) throw error;
      this.#hasFailed = true;
      return null;
    }
  }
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
  /** The number of items since the end of the previous export. Null if pretty-printed items were skipped. */
  #count: number | null = 0;
  #needsEnd = false;

  added(hasRevision: boolean): void {
    this.isEmpty = false;
    if (this.#count !== null) this.#count++;
    this.#needsEnd ||= hasRevision;
  }

  /** A plain record may end like a line of an export, so only an item can show that the closing line is needed. */
  skipped(line: Buffer, isItem: boolean): void {
    if (line.subarray(0, EXPORT_END.length).equals(EXPORT_END)) this.#reset();
    else this.added(isItem && !this.#needsEnd && EXPORTED.test(line.subarray(-EXPORTED_BYTES).toString('latin1')));
    if (line.length === 1 && line[0] === OPEN_BRACE) this.#count = null;
  }

  ended(number: number, count: number): void {
    if (this.#count !== null && count !== this.#count) {
      throw new UsageError(
        `line ${number}: the export should have ${count} lines before this closing line, but has ${this.#count}`,
      );
    }
    this.#reset();
  }

  finish(): void {
    if (this.#needsEnd) {
      throw new UsageError(
        'the last line is not {"done":true,...}: the export was cut off. ' +
          '--partial accepts a part of an export, and the output of `cairn range`',
      );
    }
    // An export that fails at once leaves nothing in its pipe.
    if (this.isEmpty) {
      throw new UsageError(
        'the input is empty: if it is an export, the export was cut off. --partial accepts empty input',
      );
    }
  }

  #reset(): void {
    this.isEmpty = this.#needsEnd = false;
    this.#count = 0;
  }
}
