import { CsvError, Parser } from 'csv-parse';
import { UsageError } from '../../../exit-code.ts';

export interface Dialect {
  readonly delimiter: string;
  /** False: a quote is a character like any other. */
  readonly hasQuotes: boolean;
  /** Blanks around a cell are layout, as in `id, name`. */
  readonly isPadded: boolean;
  /** How many cells most rows have. Rows may differ. */
  readonly width: number;
}

export interface Row {
  /** The line in which it begins. */
  readonly line: number;
  readonly cells: readonly string[];
  /** A cell begins or ends with a quote that does not enclose it, so it may be half of a cell. */
  readonly hasStrayQuote: boolean;
}

/** The largest value that a node takes, 16 MiB, with every character doubled. */
const MAX_ROW_BYTES = 33 << 20;
/** Bounds the rows that wait for their reader. */
const SLICE_BYTES = 32 << 10;
const LINE_END = /\r\n?|\n/g;
export const QUOTES_REMEDY =
  'Inside a quoted cell, write a quote as "". To treat quotes as ordinary characters, use --literal-quotes';

/**
 * The rows of a text in UTF-8, some at a time, without the empty ones. Throws a UsageError that
 * names the line.
 */
export async function* readRows(
  chunks: AsyncIterable<Buffer> | Iterable<Buffer>,
  { delimiter, hasQuotes, isPadded, width }: Dialect,
): AsyncGenerator<Row[], void, undefined> {
  let rows: Row[] = [];
  // The parser's own count takes \r\n within quotes for two lines.
  let line = 0;
  let bytesOfRow = 0;
  const take = ({ record: cells, raw }: { record: string[]; raw: string }): null => {
    let lines = 1;
    let hasStrayQuote = false;
    const isEnclosed = (cell: string): boolean => raw.includes(`"${cell.replaceAll('"', '""')}"`);
    for (const cell of hasQuotes && raw.includes('"') ? cells : []) {
      const ends = cell.match(LINE_END)?.length ?? 0;
      // The parser lets `"a" b` pass as it is. Over several lines, that is a quote which has
      // swallowed rows.
      if (ends > 0 && !isEnclosed(cell)) throw unclosedQuote(line);
      hasStrayQuote ||= /^\s*"|"$/.test(cell) && !isEnclosed(cell);
      lines += ends;
    }
    if (cells.some((cell) => cell.trim() !== '')) rows.push({ line, cells, hasStrayQuote });
    line += lines;
    bytesOfRow = 0;
    return null;
  };
  const parser = new Parser({
    delimiter,
    record_delimiter: ['\r\n', '\n', '\r'],
    quote: hasQuotes ? '"' : null,
    trim: isPadded,
    relax_quotes: true,
    relax_column_count: true,
    raw: true,
    on_record: take as never,
  });
  // The callbacks of `write` and `end` get the errors.
  parser.on('error', () => undefined);
  async function* feed(bytes: Buffer | null): AsyncGenerator<Row[]> {
    const error = await new Promise<Error | null | void>((resolve) =>
      bytes === null ? parser.end(resolve) : parser.write(bytes, resolve),
    );
    if (rows.length > 0) yield rows;
    rows = [];
    if (error) throw error instanceof CsvError ? unclosedQuote(line) : error;
  }

  try {
    // The parser builds an Error for each row that is not as wide as the first, which may be a
    // title. This is line 0.
    yield* feed(Buffer.from(`${delimiter.repeat(width - 1)}\r\n`));
    for await (const chunk of chunks) {
      for (let start = 0; start < chunk.length; start += SLICE_BYTES) {
        const slice = chunk.subarray(start, start + SLICE_BYTES);
        bytesOfRow += slice.length;
        yield* feed(slice);
        if (bytesOfRow <= MAX_ROW_BYTES) continue;
        const found = 'found a longer one, or a quote that is never closed';
        throw new UsageError(`line ${line}: expected a row of at most ${MAX_ROW_BYTES} bytes, ${found}`);
      }
    }
    yield* feed(null);
  } finally {
    parser.destroy();
  }
}

function unclosedQuote(line: number): UsageError {
  return new UsageError(`line ${line}: a quoted cell does not end with a quote. ${QUOTES_REMEDY}`);
}
