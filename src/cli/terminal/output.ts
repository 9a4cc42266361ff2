import { isUtf8 } from 'node:buffer';
import { createRequire } from 'node:module';
import { inspect } from 'node:util';
import { wallMsAt, type ClockSteps } from '../../base/clock-steps.ts';
import { clusterClockSteps } from './cluster-times.ts';
import type { RawEntry } from '../../client/index.ts';
import { guard, ownSequence, type Stream } from './terminal-guard.ts';

export const OUTPUT_FORMATS = ['json', 'table', 'raw'] as const;
export type OutputFormat = (typeof OUTPUT_FORMATS)[number];

/** Data goes to stdout, messages to people go to stderr. */
export interface Terminal {
  readonly stdout: Stream;
  readonly stderr: Stream;
  readonly stdin: NodeJS.ReadableStream & { readonly isTTY?: boolean };
  readonly environment: Readonly<Record<string, string | undefined>>;
  /** The command may end the process. Absent in tests, which run many commands in one process. */
  readonly ownsProcess?: true;
}

export function say(terminal: Terminal, message: string): void {
  terminal.stderr.write(`${message}\n`);
}

/** Reports what is probably a mistake, but does not stop the command. */
export function warn(terminal: Terminal, message: string): void {
  say(terminal, `${colour(terminal, 'yellow', 'warning')}: ${message}`);
}

type Colour = 'red' | 'green' | 'yellow' | 'cyan';

/** Colours text for stderr, or for `stream`, if that is a terminal. */
export function colour(terminal: Terminal, name: Colour, text: string, stream: Stream = terminal.stderr): string {
  if (stream.isTTY !== true || terminal.environment['NO_COLOR']) return text;
  // Not `styleText`, which asks whether the stdout of the process is a terminal.
  const [begin, end] = inspect.colors[name];
  return ownSequence(stream, `\x1b[${begin}m`) + text + ownSequence(stream, `\x1b[${end}m`);
}

/** Waits until the reader takes more, so that a long range does not fill the memory. */
export async function write(terminal: Terminal, data: string | Uint8Array): Promise<void> {
  if (terminal.stdout.write(data)) return;
  await new Promise<void>((resolve) => terminal.stdout.once('drain', resolve));
}

/** Joins members that are JSON text already, which keeps every digit of a stored value. */
export function jsonObject(members: Readonly<Record<string, string | undefined>>): string {
  const parts = Object.entries(members).flatMap(([name, text]) =>
    text === undefined ? [] : `${JSON.stringify(name)}:${text}`,
  );
  return `{${parts.join(',')}}`;
}

export function textOf(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('utf8');
}

/** The members of the HTTP API: `key`, or `keyBase64` when it is not UTF-8. */
export function keyMembers(key: Uint8Array): Record<string, string> {
  if (isUtf8(key)) return { key: JSON.stringify(textOf(key)) };
  return { keyBase64: JSON.stringify(Buffer.from(key).toString('base64')) };
}

export function keyCell(key: Uint8Array): string {
  return isUtf8(key) ? textOf(key) : `${Buffer.from(key).toString('base64')} (base64)`;
}

/**
 * JSON is stored as it came. Its line breaks are only space, but would end a line of the output.
 */
export function valueMembers(entry: RawEntry): Record<string, string> {
  if (entry.contentType === 'application/json') return { value: textOf(entry.bytes).replaceAll(/[\r\n]/g, ' ') };
  return {
    valueBase64: JSON.stringify(Buffer.from(entry.bytes).toString('base64')),
    contentType: JSON.stringify(entry.contentType),
  };
}

export function entryMembers(entry: RawEntry): Record<string, string | undefined> {
  return {
    ...valueMembers(entry),
    revision: String(entry.revision),
    expiresAt: entry.expiresAt === undefined ? undefined : JSON.stringify(entry.expiresAt.toISOString()),
  };
}

/** The line that `cairn get` prints for a key. */
export function entryLine(key: Uint8Array, entry: RawEntry): string {
  return `${jsonObject({ ...keyMembers(key), ...entryMembers(entry), stalenessMs: entry.stalenessMs?.toString() })}\n`;
}

const LONGEST_CELL = 80;

/** Text for one line or cell: a dot stands for each control character, line separator or change of direction. */
export function printable(text: string): string {
  return text.replaceAll(/[\p{Cc}\u2028-\u202e\u2066-\u2069]/gu, '\u00b7');
}

/** A cell of `-o raw`. Text that would end the cell or the row is written as a JSON string. */
export function rawCell(text: string): string {
  return /[\t\n\r]/.test(text) ? JSON.stringify(text) : text;
}

/** Lines of `-o raw`, with tabs between their cells. */
export function rawRows(rows: readonly (readonly string[])[]): string {
  return rows.map((row) => `${row.map(rawCell).join('\t')}\n`).join('');
}

let stringWidth: typeof import('string-width').default | undefined;

/** The columns that text takes in a terminal. Most text is ASCII, so the library is loaded only for other text. */
function widthOf(text: string): number {
  if (!/[^ -~]/.test(text)) return text.length;
  stringWidth ??= (createRequire(import.meta.url)('string-width') as typeof import('string-width')).default;
  return stringWidth(text);
}

/** The start of a line that fits into so many columns. Combining marks count too, so that the length is bounded. */
export function clipToWidth(line: string, columns: number): string {
  let end = 0;
  for (const character of line) {
    columns -= Math.max(1, widthOf(character));
    if (columns < 0) break;
    end += character.length;
  }
  return line.slice(0, end);
}

/** Text that fits into a line of a terminal. */
export function cell(text: string): string {
  const clean = printable(text);
  return clipToWidth(clean, LONGEST_CELL) === clean ? clean : `${clipToWidth(clean, LONGEST_CELL - 1)}\u2026`;
}

/** Text in left-aligned columns below a header. */
export function table(header: readonly string[], rows: readonly (readonly string[])[]): string {
  const lines = [header.map(printable), ...rows.map((row) => row.map(cell))];
  const widths = header.map((_, column) => Math.max(...lines.map((line) => widthOf(line[column] ?? ''))));
  const padded = lines.map((line) => line.map((text, i) => text + ' '.repeat(widths[i]! - widthOf(text))));
  return padded.map((line) => `${line.join('  ').trimEnd()}\n`).join('');
}

/**
 * Prints a result in the format of `-o`: `answer` as JSON, the rows as a table, or `raw`. By
 * default that is the rows with tabs between their cells.
 */
export function writeRows(
  terminal: Terminal,
  output: OutputFormat,
  answer: unknown,
  header: readonly string[],
  rows: readonly (readonly string[])[],
  raw = rawRows(rows),
): Promise<void> {
  if (output === 'json') return write(terminal, `${JSON.stringify(answer)}\n`);
  return write(terminal, output === 'table' ? table(header, rows) : raw);
}

/** Prints one result with a column for each member. `-o raw` prints the first member alone. */
export function writeRecord(
  terminal: Terminal,
  output: OutputFormat,
  record: Readonly<Record<string, number | boolean>>,
  key?: Uint8Array,
): Promise<void> {
  const cells = Object.values(record).map(String);
  const header = Object.keys(record).map((name) => name.toUpperCase());
  if (key === undefined) return writeRows(terminal, output, record, header, [cells], `${cells[0]}\n`);
  const name = isUtf8(key) ? { key: textOf(key) } : { keyBase64: Buffer.from(key).toString('base64') };
  return writeRows(
    terminal,
    output,
    { ...name, ...record },
    ['KEY', ...header],
    [[keyCell(key), ...cells]],
    `${cells[0]}\n`,
  );
}

/** When something with this revision was written. */
export function timeOf(revision: number, clockSteps: ClockSteps = clusterClockSteps()): string {
  return new Date(wallMsAt(clockSteps, revision)).toISOString();
}

export function valueCell(entry: RawEntry): string {
  return entry.contentType === 'application/json'
    ? textOf(entry.bytes)
    : `${entry.bytes.length} bytes of ${entry.contentType}`;
}

/** Works like `rawRows`, but shows tabs and line breaks within a cell as dots. */
export function tabbed(rows: readonly (readonly string[])[]): string {
  return rows.map((row) => `${row.map(printable).join('\t')}\n`).join('');
}

/** Formats a line for each label and its text, with the texts aligned. */
export function labelled(facts: readonly (readonly [label: string, text: string])[]): string {
  const width = Math.max(...facts.map(([label]) => label.length));
  return facts.map(([label, text]) => `${label.padEnd(width)}  ${printable(text)}\n`).join('');
}

/** Reports a change with a message. `-o json` also prints the response, which is JSON text. */
export async function writeOutcome(
  terminal: Terminal,
  output: OutputFormat,
  json: string,
  message: string,
): Promise<void> {
  if (output === 'json') await write(terminal, `${json}\n`);
  say(terminal, message);
}

export function guardTerminal(terminal: Terminal): Terminal {
  return { ...terminal, stdout: guard(terminal.stdout), stderr: guard(terminal.stderr) };
}
