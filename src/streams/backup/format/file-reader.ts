import { CairnError, CorruptionError } from '../../../base/errors.ts';
import { parseJsonText } from '../../../base/parse-json.ts';
import type { BackupTarget, Compressor } from '../../../ports/backup-target.ts';
import { parseAnyLine, type LinePut, type OperationLine } from './line-reader.ts';
import { UsualPutReader } from './usual-put.ts';

const LINE_FEED = 0x0a;
/** Items are passed on in pages of at most this size, because a promise for each item costs more than parsing it. */
export const PAGE_ITEMS = 1000;

/** A line of a backup. Its key and value may be views of the whole decompressed file. */
export interface PastItem {
  readonly key: Buffer;
  readonly revision: number;
  /** Null: the key was deleted. */
  readonly value: PastValue | null;
}

export type PastValue = Pick<LinePut, 'bytes' | 'contentType' | 'expiresAt'> & Pick<OperationLine, 'etcd'>;

export interface ReaderOptions {
  readonly target: Pick<BackupTarget, 'read'>;
  readonly compressor: Pick<Compressor, 'gunzip'>;
}

/**
 * The items of files, in their order. Up to `maxAhead` files are read at the same time, and the next file is
 * decompressed while the caller works. Each error names its file.
 */
export async function* readFiles(
  files: readonly { readonly name: string }[],
  options: ReaderOptions,
  maxAhead: number,
): AsyncGenerator<{ readonly name: string; readonly pages: Iterable<PastItem[]> }, void, undefined> {
  const ahead: Promise<Uint8Array>[] = [];
  let next = 0;
  const load = async (name: string): Promise<Uint8Array> => {
    while (next < files.length && ahead.length < maxAhead) {
      ahead.push(awaitedLater(readBackupFile(files[next++]!.name, options)));
    }
    return unpack(name, await ahead.shift()!, options);
  };
  let loading: Promise<Uint8Array> | undefined;
  for (const [i, { name }] of files.entries()) {
    const bytes = await (loading ?? load(name));
    if (i + 1 < files.length) loading = awaitedLater(load(files[i + 1]!.name));
    yield { name, pages: pagesOf(name, bytes) };
  }
}

/** Prevents an unhandled rejection until the promise is awaited. */
function awaitedLater<T>(promise: Promise<T>): Promise<T> {
  promise.catch(() => undefined);
  return promise;
}

/** Returns the key of the last line. No other line is parsed, because this runs on a node's main thread. */
export async function readLastKey(name: string, options: ReaderOptions): Promise<Uint8Array> {
  const bytes = await unpack(name, await readBackupFile(name, options), options);
  const text = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  return itemOf(lineOf(`${name}, last line`, text.subarray(text.lastIndexOf(LINE_FEED, -2) + 1, -1))).key;
}

export async function readBackupFile(name: string, { target }: Pick<ReaderOptions, 'target'>): Promise<Uint8Array> {
  return (await target.read(name)) ?? missing(name);
}

export function missing(name: string): never {
  throw new CorruptionError(name, 'a file', 'none');
}

/** Parses a JSON file. Throws `corruption`. */
export function jsonOf(bytes: Uint8Array, name: string): Readonly<Record<string, unknown>> {
  const object = objectIn(bytes);
  if (object === null) throw new CorruptionError(name, 'a JSON object', quotedExcerpt(bytes));
  return object;
}

/** Returns null if the bytes are not a JSON object. */
export function objectIn(bytes: Uint8Array): Readonly<Record<string, unknown>> | null {
  try {
    const value: unknown = parseJsonText(Buffer.from(bytes).toString());
    return typeof value === 'object' ? (value as Readonly<Record<string, unknown>> | null) : null;
  } catch {
    return null;
  }
}

/** Quotes the first characters of a text, for an error message. */
export function quotedExcerpt(bytes: Uint8Array): string {
  return JSON.stringify(Buffer.from(bytes).toString().slice(0, 100));
}

export async function unpack(name: string, packed: Uint8Array, { compressor }: ReaderOptions): Promise<Uint8Array> {
  try {
    return await compressor.gunzip(packed);
  } catch (error) {
    throw damaged(name, error);
  }
}

function* pagesOf(name: string, bytes: Uint8Array): Generator<PastItem[], void, undefined> {
  const text = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  const usual = new UsualPutReader();
  const page: PastItem[] = [];
  for (let start = 0, number = 1; start < text.length; number++) {
    const end = text.indexOf(LINE_FEED, start);
    if (end === -1) throw new CorruptionError(name, `a line feed after line ${number}`, 'the end of the file');
    if (usual.read(text, start, end) && usual.revision > 0) page.push(usualItemOf(text, usual));
    else page.push(itemOf(lineOf(`${name}, line ${number}`, text.subarray(start, end))));
    start = end + 1;
    if (page.length === PAGE_ITEMS || start === text.length) yield page.splice(0);
  }
}

function usualItemOf(text: Buffer, line: UsualPutReader): PastItem {
  const key = text.subarray(line.keyStart, line.keyStart + line.keyLength);
  const bytes = text.subarray(line.valueStart, line.valueStart + line.valueLength);
  return { key, revision: line.revision, value: { bytes, contentType: 'application/json' } };
}

function itemOf({ operation, revision, etcd }: OperationLine): PastItem {
  if ('delete' in operation) return { key: Buffer.from(operation.delete), revision, value: null };
  const { put, bytes, contentType, expiresAt } = operation;
  const value = expiresAt === undefined ? { bytes, contentType } : { bytes, contentType, expiresAt };
  return { key: Buffer.from(put), revision, value: etcd === undefined ? value : { ...value, etcd } };
}

function lineOf(where: string, text: Buffer): OperationLine {
  let line: ReturnType<typeof parseAnyLine>;
  try {
    line = parseAnyLine(text);
  } catch (error) {
    throw damaged(where, error);
  }
  if ('operation' in line && Number.isSafeInteger(line.revision) && line.revision > 0) return line;
  throw new CorruptionError(where, 'a put or delete with its revision', quotedExcerpt(text));
}

function damaged(where: string, error: unknown): unknown {
  if (!(error instanceof CairnError)) return error;
  return new CairnError('corruption', `${where}: ${error.message}`, { cause: error });
}
