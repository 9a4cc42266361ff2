/**
 * Turns a file into items: unpacks and decodes it, recognises its format, reads it, and checks what
 * holds for all formats.
 */
import { stat } from 'node:fs/promises';
import { uncheckedUtf8Chunks, utf8Chunks } from '../../../../platform/disk/user-text.ts';
import { UsageError } from '../../../exit-code.ts';
import { sourceName, unpacked } from '../../../input/input.ts';
import { keyBytesOf } from '../operation-sender.ts';
import { keyCell, say, warn, type Terminal } from '../../../terminal/output.ts';
import { ExpiredItems } from './expired-items.ts';
import { extendedJsonStep } from './extended-json.ts';
import { positionText, type Format, type Item, type ReadOptions, type Source } from './format.ts';
import { FORMATS, type FormatName } from './formats.ts';
import type { ImportProgress } from './import-progress.ts';
import { HEAD_BYTES, isPlainlyLines, recognise } from './recognise.ts';
import { MAX_SEEN_KEYS, SeenKeys } from './seen-keys.ts';
import { wrappedListWarning } from './wrapped-list.ts';

export interface ItemOptions extends ReadOptions {
  readonly format?: FormatName;
  readonly duplicates?: 'error' | 'last';
}

export interface Reading {
  /** Suppresses messages and warnings, because the file will be read again. */
  readonly isQuiet?: boolean;
  /** Yields expired items as the file has them (expired-items.ts). */
  readonly isVerbatim?: boolean;
  readonly progress?: ImportProgress;
}

/** The options that only some formats have. */
export const FORMAT_OPTIONS = [...new Set(Object.values<Format>(FORMATS).flatMap(({ options }) => options))];

/** Yields the items before a mistake, some at a time, then throws. `file`: `-` for stdin. */
export async function* readItems(
  terminal: Terminal,
  file: string,
  options: ItemOptions,
  { isQuiet = false, isVerbatim = false, progress }: Reading = {},
): AsyncGenerator<readonly Item[]> {
  const name = sourceName(file);
  const text = uncheckedUtf8Chunks(unpacked(file, terminal, progress?.onRead), name);
  try {
    const { head, chunks } = await withHead(text);
    const formatName = options.format ?? recognise(head, options);
    const format: Format = FORMATS[formatName];
    refuseOtherOptions(format, options);
    // JSON lines and arrays say themselves what their keys are.
    const isGuess = options.format === undefined && formatName !== 'lines' && formatName !== 'array';
    const sayReadAs = (title: string): void => void (isQuiet || say(terminal, `reading ${name} as ${title}`));
    if (isGuess) sayReadAs(`${format.title} (--format ${formatName})`);
    const warned = new Set<string>();
    const isFile = file !== '-' && (await stat(file)).isFile();
    const source: Source = {
      // A wrong byte in a line that is left out does not matter. The scanner checks the other
      // lines.
      chunks: formatName === 'lines' && options.fromLine > 1 ? chunks : utf8Chunks(chunks, name),
      again: isFile ? () => utf8Chunks(unpacked(file, terminal), name) : null,
      sayReadAs,
      warn(kind, message) {
        if (isQuiet || warned.has(kind)) return;
        warned.add(kind);
        progress?.stop();
        warn(terminal, message);
      },
    };
    const wrapped = options.format === undefined ? wrappedListWarning(head, formatName, options) : null;
    if (wrapped !== null) source.warn('wrapped list', wrapped);
    const { duplicates = options.key === undefined ? 'last' : 'error' } = options;
    const seen = duplicates === 'error' ? new SeenKeys() : null;
    const convert = extendedJsonStep(options, source);
    const readAgain = (): AsyncIterable<readonly Item[]> =>
      readItems(terminal, file, { ...options, fromLine: 1 }, { isQuiet: true, isVerbatim: true });
    const expired = isVerbatim
      ? null
      : new ExpiredItems(isFile ? readAgain : null, options.fromLine, seen === null, source);
    for await (const read of format.read(source, options)) {
      const wanted = (Array.isArray(read) ? read : [read]).filter(({ number }) => number >= options.fromLine);
      const converted = convert === null ? wanted : wanted.map(convert);
      const items = expired === null ? converted : await expired.resolve(converted);
      if (seen === null) yield items;
      else yield* untilDuplicate(seen, items, source);
    }
  } finally {
    await text.return(undefined);
  }
}

/** Returns the first bytes of a text, and a stream of the whole text. The stream throws any deferred read error. */
async function withHead(text: AsyncGenerator<Buffer>): Promise<{ head: Buffer; chunks: AsyncIterable<Buffer> }> {
  const parts: Buffer[] = [];
  let failure: Error | null = null;
  try {
    for (let bytes = 0; bytes < HEAD_BYTES && !(parts.length === 1 && isPlainlyLines(parts[0]!));) {
      const next = await text.next();
      if (next.done === true) break;
      parts.push(next.value);
      bytes += next.value.length;
    }
  } catch (error) {
    if (parts.length === 0) throw error;
    failure = error as Error;
  }
  async function* chunks(): AsyncGenerator<Buffer> {
    yield* parts;
    if (failure !== null) throw failure;
    yield* text;
  }
  return { head: Buffer.concat(parts), chunks: chunks() };
}

function refuseOtherOptions(format: Format, options: ReadOptions): void {
  const other = FORMAT_OPTIONS.find((name) => options[name] !== undefined && !format.options.includes(name));
  if (other === undefined) return;
  const flag = other.replaceAll(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
  throw new UsageError(`--${flag} has no effect on ${format.title}. Leave it out, or name another --format`);
}

function* untilDuplicate(seen: SeenKeys, items: readonly Item[], source: Source): Generator<readonly Item[]> {
  let count = 0;
  try {
    for (; count < items.length; count++) refuseDuplicate(seen, items[count]!, source);
  } catch (error) {
    yield items.slice(0, count);
    throw error;
  }
  yield items;
}

function refuseDuplicate(seen: SeenKeys, item: Item, source: Source): void {
  const key = keyBytesOf(item.operation);
  const wasFull = seen.isFull;
  const earlier = seen.add(key, item.number);
  if (earlier !== null) {
    throw new UsageError(
      `${positionText(item)}: the key ${JSON.stringify(keyCell(key))} already appears in line ${earlier}. ` +
        "Make the keys unique with another member in --key or with the record's number, {#row}, " +
        'or keep the last value with --duplicates last',
    );
  }
  if (seen.isFull && !wasFull) {
    source.warn(
      'seen',
      `${positionText(item)}: the file has too many keys to remember them all, ` +
        `so further keys are checked for duplicates only against the first ${MAX_SEEN_KEYS}`,
    );
  }
}
