import { CairnError, CorruptionError } from '../../../base/errors.js';
import type { BackupTarget, Compressor } from '../../../ports/backup-target.js';
import { parseLine, type OperationLine } from './line-reader.js';

const LINE_FEED = 0x0a;

export interface ReaderOptions {
  readonly target: Pick<BackupTarget, 'read'>;
  readonly compressor: Pick<Compressor, 'gunzip'>;
}

/**
 * The lines of files, in their order. Up to `maxAhead` are read at the same time. Each error names
 * its file.
 */
export async function* readFiles(
  files: readonly { readonly name: string }[],
  options: ReaderOptions,
  maxAhead: number,
): AsyncGenerator<{ readonly name: string; readonly lines: Iterable<OperationLine> }, void, undefined> {
  const ahead: Promise<Uint8Array>[] = [];
  let next = 0;
  for (const { name } of files) {
    while (next < files.length && ahead.length < maxAhead) {
      const packed = readFile(files[next++]!.name, options);
      // The promise is awaited later. This handler prevents an unhandled rejection until then.
      packed.catch(() => undefined);
      ahead.push(packed);
    }
    const bytes = await unpack(name, await ahead.shift()!, options);
    yield { name, lines: linesOf(name, bytes) };
  }
}

/** Returns the key of the last line. No other line is parsed, because this runs on a node's main thread. */
export async function lastKeyOf(name: string, options: ReaderOptions): Promise<Uint8Array> {
  const bytes = await unpack(name, await readFile(name, options), options);
  const text = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  const { operation } = lineOf(`${name}, last line`, text.subarray(text.lastIndexOf(LINE_FEED, -2) + 1, -1));
  return Buffer.from('delete' in operation ? operation.delete : operation.put);
}

export async function readFile(name: string, { target }: Pick<ReaderOptions, 'target'>): Promise<Uint8Array> {
  return (await target.read(name)) ?? missing(name);
}

export function missing(name: string): never {
  throw new CorruptionError(name, 'a file', 'none');
}

/** Parses a JSON file. Throws `corruption`. */
export function jsonOf(bytes: Uint8Array, name: string): Readonly<Record<string, unknown>> {
  const object = objectIn(bytes);
  if (object === null) throw new CorruptionError(name, 'a JSON object', excerpt(bytes));
  return object;
}

/** Returns null if the bytes are not a JSON object. */
export function objectIn(bytes: Uint8Array): Readonly<Record<string, unknown>> | null {
  try {
    const value: unknown = JSON.parse(Buffer.from(bytes).toString());
    return typeof value === 'object' ? (value as Readonly<Record<string, unknown>> | null) : null;
  } catch {
    return null;
  }
}

/** Quotes the first characters of a text, for an error message. */
export function excerpt(bytes: Uint8Array): string {
  return JSON.stringify(Buffer.from(bytes).toString().slice(0, 100));
}

export async function unpack(name: string, packed: Uint8Array, { compressor }: ReaderOptions): Promise<Uint8Array> {
  try {
    return await compressor.gunzip(packed);
  } catch (error) {
    throw damaged(name, error);
  }
}

function* linesOf(name: string, bytes: Uint8Array): Generator<OperationLine, void, undefined> {
  const text = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  let number = 0;
  for (let start = 0; start < text.length;) {
    number++;
    const end = text.indexOf(LINE_FEED, start);
    if (end === -1) throw new CorruptionError(name, `a line feed after line ${number}`, 'the end of the file');
    yield lineOf(`${name}, line ${number}`, text.subarray(start, end));
    start = end + 1;
  }
}

function lineOf(where: string, text: Buffer): OperationLine {
  let line: ReturnType<typeof parseLine>;
  try {
    line = parseLine(text);
  } catch (error) {
    throw damaged(where, error);
  }
  if ('operation' in line && Number.isSafeInteger(line.revision) && line.revision > 0) return line;
  throw new CorruptionError(where, 'a put or delete with its revision', excerpt(text));
}

function damaged(where: string, error: unknown): unknown {
  if (!(error instanceof CairnError)) return error;
  return new CairnError('corruption', `${where}: ${error.message}`, { cause: error });
}
