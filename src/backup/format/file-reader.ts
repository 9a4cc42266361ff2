import { CairnError, CorruptionError } from '../../base/errors.js';
import type { BackupTarget, Compressor } from '../../ports/backup-target.js';
import { parseLine, type OperationLine } from './line-reader.js';

const LINE_FEED = 0x0a;

export interface ReaderOptions {
  readonly place: Pick<BackupTarget, 'read'>;
  readonly compressor: Pick<Compressor, 'gunzip'>;
}

/** The lines of files, in their order. `mostAhead`: how many are read at the same time. Each error names its file. */
export async function* readFiles(
  files: readonly { readonly name: string }[],
  options: ReaderOptions,
  mostAhead: number,
): AsyncGenerator<{ readonly name: string; readonly lines: Iterable<OperationLine> }, void, undefined> {
  const ahead: Promise<Uint8Array>[] = [];
  let next = 0;
  for (const { name } of files) {
    while (next < files.length && ahead.length < mostAhead) {
      const packed = readFile(files[next++]!.name, options);
      // It is awaited later. Until then its error must not count as unhandled.
      packed.catch(() => undefined);
      ahead.push(packed);
    }
    const bytes = await unpack(name, await ahead.shift()!, options);
    yield { name, lines: linesOf(name, bytes) };
  }
}

/** The key of the last line. Reads no other, as a node does this on its main thread. */
export async function lastKeyOf(name: string, options: ReaderOptions): Promise<Uint8Array> {
  const bytes = await unpack(name, await readFile(name, options), options);
  const text = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  const { operation } = lineOf(`${name}, last line`, text.subarray(text.lastIndexOf(LINE_FEED, -2) + 1, -1));
  return Buffer.from('delete' in operation ? operation.delete : operation.put);
}

export async function readFile(name: string, { place }: ReaderOptions): Promise<Uint8Array> {
  const packed = await place.read(name);
  if (packed === null) throw new CorruptionError(name, 'a file', 'none');
  return packed;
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
    if (end === -1) throw new CorruptionError(name, `a line feed behind line ${number}`, 'the end of the file');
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
  throw new CorruptionError(where, 'a put or delete with its revision', JSON.stringify(text.toString().slice(0, 100)));
}

function damaged(where: string, error: unknown): unknown {
  if (!(error instanceof CairnError)) return error;
  return new CairnError('corruption', `${where}: ${error.message}`, { cause: error });
}
