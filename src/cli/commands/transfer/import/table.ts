/**
 * Reads CSV and TSV. The last cell of a column can decide its type, so the table is read twice, and
 * the first key comes only when all rows are checked. A pipe is copied to a spool for that.
 */
import { UsageError } from '../../../exit-code.ts';
import { Spool } from '../spool.ts';
import { asJson, asText, ColumnType, numberOf, type ToJson } from '../table/column-type.ts';
import { columnOf, findLayout, LAYOUT_BYTES, nameList, type Layout, type LayoutOptions } from '../table/layout.ts';
import { QUOTES_REMEDY, readRows, type Row } from '../table/rows.ts';
import { unwrappedCell } from './extended-json.ts';
import { isCairnRevision, type Item, type ReadOptions, type Source } from './format.ts';
import { KeyTemplate, ROW_NUMBER, rowNumberHint } from './key-template.ts';
import {
  exportReader,
  hasKeyAndValue,
  isExport,
  keyValueReader,
  recordReader,
  type FromRow,
  type RowReader,
} from './table-rows.ts';
import { textBeforeJson } from './json-members.ts';
import { hasApostrophe } from '../table/cells.ts';
import { columnPaths } from './column-paths.ts';
import { ONLY_ONCE, RowShapes } from './row-shapes.ts';

type Text = () => AsyncIterable<Buffer>;

interface DataRow extends Row {
  /** Counts the rows of data from 1. */
  readonly number: number;
}

/** The options that set the type of columns. */
const TYPE_FLAGS = ['text', 'json', 'number'] as const;

export async function* readTable(source: Source, options: ReadOptions): AsyncGenerator<Item> {
  const template = options.key === undefined ? null : new KeyTemplate(options.key);
  const spool = new Spool<Buffer>();
  try {
    if (source.again === null) for await (const chunk of source.chunks) await spool.add(chunk, chunk.length);
    const text = source.again ?? (() => spool.items());
    const search = layoutOptions(template, options);
    const head = await headOf(text);
    const json = options.format === undefined && options.columns === undefined ? textBeforeJson(head) : null;
    if (json !== null && search.isByShape) source.warn('json', `this file may not be a table: ${json}`);
    const refusal: LayoutOptions['refusal'] = (...found) =>
      `${json}. If the file is a table: ${search.refusal(...found)}`;
    const layout = await findLayout(head, json === null ? search : { ...search, refusal });
    if (layout === null) return await refuseUnlessEmpty(text, options);
    if (search.isByShape && options.columns === undefined) warnOfDataInHeader(layout, source);
    const reader = await readerOf(text, layout, template, source, options);
    if (reader.typed.length === 0)
      source.sayReadAs?.('an export: its cells tell their types, and "revision" is not stored');
    const putOf = reader.with(await checkRows(text, layout, reader, source, options));
    // The cells of Cairn's own export tell their types, so an unwrapped id of digits would become a number.
    const unwrap = (cell: string): string => (reader.typed.length === 0 ? cell : unwrappedCell(cell, options, source));
    // The progress of the import follows `source.chunks`.
    for await (const rows of dataRows(source.again === null ? text() : source.chunks, layout, source)) {
      for (const row of rows) {
        if (row.line < options.fromLine) continue;
        const operation = inRow(row, (cells) => putOf(cells.map(unwrap), row.number));
        yield { number: row.line, operation, bytes: operation.put.length + operation.bytes.length };
      }
    }
  } finally {
    await spool.close();
  }
}

async function headOf(text: Text): Promise<Buffer> {
  const parts: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of text()) {
    parts.push(chunk);
    bytes += chunk.length;
    if (bytes >= LAYOUT_BYTES) break;
  }
  return Buffer.concat(parts).subarray(0, LAYOUT_BYTES);
}

function layoutOptions(template: KeyTemplate | null, options: ReadOptions): LayoutOptions {
  const wanted = template?.members.map(({ name }) => name).filter((name) => name !== ROW_NUMBER);
  const remedy = '--columns names the columns of a table without a header, and --delimiter sets the delimiter';
  const exportRemedy = '--key takes only whole columns of an export, not members inside a cell';
  return {
    delimiter: options.delimiter ?? (options.format === 'tsv' ? '\t' : undefined),
    hasQuotes: options.literalQuotes !== true,
    columns: options.columns?.split(',').map((name) => name.trim()),
    isByShape: wanted?.length === 0,
    fits: (names) =>
      wanted?.every((name) => columnOf(names, name) !== -1) ?? (isExport(names) || hasKeyAndValue(names)),
    refusal: (found, names) =>
      wanted === undefined
        ? `expected JSON, or a table with the columns "key" and "value"; found ${found}. ` +
          `Other columns need a key, as in --key 'user:{id}', or 'row:{${ROW_NUMBER}}' to number the rows. ${remedy}`
        : `expected the columns of --key, ${nameList(wanted)}; found ${found}` +
          rowNumberHint(wanted.filter((name) => columnOf(names, name) === -1)) +
          `. ${isExport(names) ? exportRemedy : remedy}`,
  };
}

/**
 * Handles a text in whose head no row was found: it throws the mistake of the first row, if any.
 */
async function refuseUnlessEmpty(text: Text, options: ReadOptions): Promise<void> {
  const dialect = { delimiter: ',', hasQuotes: options.literalQuotes !== true, isPadded: false, width: 1 };
  for await (const [row] of readRows(text(), dialect)) {
    throw new UsageError(`line ${row!.line}: no header row was found in the first ${LAYOUT_BYTES} bytes`);
  }
}

async function readerOf(
  text: Text,
  layout: Layout,
  template: KeyTemplate | null,
  source: Source,
  options: ReadOptions,
): Promise<RowReader> {
  const { names } = layout;
  if (template === null) return isExport(names) ? exportReader(names, options.decimal, null) : keyValueReader(names);
  if (isExport(names)) {
    const reader = exportReader(names, options.decimal, template);
    const flag = TYPE_FLAGS.find((each) => options[each] !== undefined);
    const problem = flag === undefined ? await exportProblem(text, layout, reader, source) : `--${flag} is given`;
    if (problem === null) return reader;
    source.warn(
      'export',
      `whole rows are stored as values, since the table can't be read as the output of \`cairn export\`: ${problem}`,
    );
  }
  const typed = [
    ...template.members.map(({ name }) => name),
    ...TYPE_FLAGS.flatMap((flag) => listedNames(names, options[flag])),
    ...(options.columns === undefined ? [] : names),
  ];
  return recordReader(names, columnPaths(names, typed, source), template);
}

/** Other tables may have the columns of an export too, and --key accepts any table. Null for an export. */
async function exportProblem(text: Text, layout: Layout, reader: RowReader, source: Source): Promise<string | null> {
  const others = reader.unused.map((column) => layout.header[column]!).filter((name) => name !== '');
  if (others.length > 0) return `it has the columns ${nameList(others)}`;
  const column = layout.names.indexOf('revision');
  // Only an export has columns such as value.name. Without them, a revision must prove the export.
  let isProven = layout.names.some((name) => /^value\.|Base64$/.test(name));
  let hasRevisions = false;
  try {
    for await (const rows of dataRows(text(), layout, source)) {
      for (const row of rows) {
        inRow(row, reader.check);
        const cell = row.cells[column]!.trim();
        hasRevisions ||= cell !== '';
        // A spreadsheet may have rounded the number to 2,54921E+14, or grouped its digits.
        isProven ||= isCairnRevision(
          Number(/e/i.test(cell) ? cell.replace(',', '.') : cell.replaceAll(/\.0+$|\D/g, '')),
        );
      }
    }
    return isProven || !hasRevisions ? null : 'its revisions come from another program';
  } catch (error) {
    if (error instanceof UsageError) return error.message;
    throw error;
  }
}

function listedNames(names: readonly string[], lists: readonly string[] = []): string[] {
  return lists.flatMap((list) => (columnOf(names, list) === -1 ? list.split(',') : list));
}

/** The first reading. Returns the types of the columns that are kept. */
async function checkRows(
  text: Text,
  layout: Layout,
  reader: RowReader,
  source: Source,
  options: ReadOptions,
): Promise<Map<number, ToJson>> {
  const { names, header, titles, headerLine } = layout;
  const given = givenTypes(layout, reader, options);
  const jsonColumns = [...given].filter(([, toJson]) => toJson !== asText);
  const numeric = listedNames(names, options.number).map((name) => typedColumn(name, 'number', layout, reader));
  const twice = numeric.filter((column) => given.has(column)).map((column) => names[column]!);
  if (twice.length > 0) throw new UsageError(`${nameList(twice)} cannot be in both --number and --text or --json`);
  const role = options.key === undefined ? 'value' : 'member';
  const columns = reader.typed.map((column) => ({
    column,
    type: new ColumnType(names[column]!, numeric.includes(column) ? 'number' : role, options.decimal),
  }));
  if (titles.length > 0) {
    const first = JSON.stringify(titles[0]!.cells.join(layout.delimiter).slice(0, 60));
    source.warn(
      'title',
      `the header is in line ${headerLine}. The rows above it are left out, beginning with ${first}`,
    );
  }
  const shapes = new RowShapes(layout, source);
  for await (const rows of dataRows(text(), layout, source)) {
    for (const row of rows) {
      // Skipped lines also affect the column types, so that a resumed import gets the same types.
      for (const { column, type } of columns) type.see(row.cells[column] ?? '', row.line);
      if (row.line < options.fromLine) continue;
      warnOfQuotes(row, reader, source);
      shapes.check(row);
      inRow(row, reader.check);
      for (const [column, toJson] of jsonColumns) inRow(row, (cells) => toJson(cells[column] ?? ''));
    }
  }
  shapes.finish();
  const unused = reader.unused.map((column) => header[column]!).filter((name) => name !== '');
  if (unused.length > 0)
    source.warn(
      'unused',
      `these columns are left out: ${nameList(unused)}. To store all columns in the value, pass --key '{key}'`,
    );
  const types = new Map<number, ToJson>();
  for (const { column, type } of columns) {
    // Spreadsheets write such columns behind the last one.
    if (header[column] === '' && type.isEmpty) continue;
    if (header[column] !== names[column]) {
      const why = header[column] === '' ? 'has no name' : 'has the name of an earlier one';
      source.warn(`name ${column}`, `column ${column + 1} ${why}, and is called ${JSON.stringify(names[column])}`);
    }
    const typeOptions = {
      isInKey: reader.inKey?.includes(column) === true,
      suspectsComma: layout.delimiter === ';',
      warn: (message: string) => source.warn(message, message),
    };
    types.set(column, given.get(column) ?? type.decide(typeOptions));
  }
  return types;
}

/** The types that --text and --json set, by column. */
function givenTypes(layout: Layout, reader: RowReader, options: ReadOptions): Map<number, ToJson> {
  const columnsOf = (flag: (typeof TYPE_FLAGS)[number]): number[] =>
    listedNames(layout.names, options[flag]).map((name) => typedColumn(name, flag, layout, reader));
  const types = new Map(columnsOf('text').map((column) => [column, asText]));
  for (const column of columnsOf('json')) {
    const name = layout.names[column]!;
    if (types.get(column) === asText) throw new UsageError(`${nameList([name])} cannot be in both --text and --json`);
    types.set(column, asJson(name));
  }
  return types;
}

function typedColumn(name: string, flag: string, { names }: Layout, { typed }: RowReader): number {
  const column = columnOf(names, name);
  if (typed.includes(column)) return column;
  if (typed.length === 0)
    throw new UsageError(`--${flag} has no effect on a file from \`cairn export\`, whose cells already have types`);
  const expected = nameList(typed.map((each) => names[each]!));
  throw new UsageError(`expected one of ${expected} for --${flag}, found ${JSON.stringify(name)}`);
}

/** Yields the rows below the header, without the repeated headers of concatenated files. */
async function* dataRows(chunks: AsyncIterable<Buffer>, layout: Layout, { warn }: Source): AsyncGenerator<DataRow[]> {
  const { header, headerLine } = layout;
  const isData = ({ line, cells }: Row): boolean => {
    // A table that was copied from Markdown ends with its fence.
    if (line <= headerLine || (cells.length === 1 && header.length > 1 && cells[0] === '```')) return false;
    if (!header.every((name, column) => cells[column]?.trim() === name)) return true;
    warn('header', `line ${line} repeats the header, and is left out. ${ONLY_ONCE}`);
    return false;
  };
  let count = 0;
  for await (const rows of readRows(chunks, layout))
    yield rows.filter(isData).map((row) => ({ number: ++count, ...row }));
}

function warnOfDataInHeader({ header, headerLine }: Layout, { warn }: Source): void {
  if (header.every((name) => (numberOf(name, 'point') ?? numberOf(name, 'comma')) === null)) return;
  warn('data', `line ${headerLine} is read as the header: ${nameList(header)}. If it is data, pass --columns`);
}

function warnOfQuotes({ line, cells, hasStrayQuote }: Row, { typed }: RowReader, { warn }: Source): void {
  if (hasStrayQuote) {
    warn(
      'quote',
      `line ${line}: a stray quote may have moved text into the next column. ${QUOTES_REMEDY}. ${ONLY_ONCE}`,
    );
  }
  if (typed.some((column) => hasApostrophe(cells[column] ?? ''))) {
    warn(
      'apostrophe',
      `line ${line}: the apostrophe in front of a cell is stored as part of the value, ` +
        `as this table is not from \`cairn export\`. ${ONLY_ONCE}`,
    );
  }
}

function inRow<Result>({ line, cells, number }: DataRow, read: FromRow<Result>): Result {
  try {
    return read(cells, number);
  } catch (error) {
    throw error instanceof UsageError ? new UsageError(`line ${line}: ${error.message}`, { cause: error }) : error;
  }
}
