// Reads the text files of users in Node.js. encoding/import/text-decoder.ts describes the accepted encodings.
// Errors use `name` to say where the text comes from: a path, or "standard input".

import { readFileSync, statSync } from 'node:fs';
import { ChunkDecoder, encodingOf } from '../../encoding/import/text-decoder.ts';

/** The bytes are not text in a supported encoding. The message names the source, the line and the remedy. */
export class NotTextError extends Error {
  override readonly name = 'NotTextError';
}

/**
 * Reads a file that may be a pipe. Node.js resolves no symbolic links of modules while the last result of `stat`
 * describes a pipe or a socket. Under pnpm, a library would then load twice, or miss its dependencies. So this replaces
 * that result.
 */
export function readUserBytes(path: string): Buffer {
  const bytes = readFileSync(path);
  statSync('/');
  return bytes;
}

/**
 * Returns a function that reads a credential again, so that a long command survives its rotation. That function keeps
 * the last value while `read` throws, because a file may be half written. A pipe is never read a second time.
 */
export function rereader<T>(paths: readonly (string | undefined)[], last: T, read: () => T): () => T {
  const hasPipe = paths.some((path) => path && statSync(path, { throwIfNoEntry: false })?.isFile() === false);
  // `readUserBytes` gives the reason for this call.
  statSync('/');
  return () => {
    try {
      return hasPipe ? last : (last = read());
    } catch {
      return last;
    }
  };
}

/** The text of a file, as `decodeUserText` gives it. */
export function readTextFile(path: string): string {
  return decodeUserText(readUserBytes(path), path);
}

/**
 * Works like `decodeUserText`, for ASCII formats such as PEM. Invalid UTF-8 can occur only in the comments of such a
 * file, so it is replaced by U+FFFD and not rejected.
 */
export function decodeAsciiFormat(bytes: Uint8Array, name: string): string {
  return decodeUserText(encodingOf(bytes)?.name === 'UTF-8' ? Buffer.from(bufferOf(bytes).toString()) : bytes, name);
}

/**
 * The text, in which every line ends with \n, also one that ended with \r\n or \r. Throws a
 * NotTextError.
 */
export function decodeUserText(bytes: Uint8Array, name: string): string {
  return utf8Bytes(bytes, name).toString('utf8').replace(/\r\n?/g, '\n');
}

/**
 * The text in UTF-8, with its line ends as they are. UTF-8 is not copied. Throws a NotTextError.
 */
export function utf8Bytes(bytes: Uint8Array, name: string): Buffer {
  const [text = new Uint8Array()] = [...decoderOf(name, true).write(bytes, true)];
  return bufferOf(text);
}

/**
 * As `utf8Bytes`, for a stream. No chunk is empty or ends within a character. The text before a
 * wrong byte comes first, then the NotTextError.
 */
export function utf8Chunks(chunks: AsyncIterable<Uint8Array>, name: string): AsyncGenerator<Buffer> {
  return decodedChunks(chunks, decoderOf(name, true));
}

/**
 * Works like `utf8Chunks`, but bytes that are not UTF-8 pass. It is for a reader that checks the
 * lines that it uses.
 */
export function uncheckedUtf8Chunks(chunks: AsyncIterable<Uint8Array>, name: string): AsyncGenerator<Buffer> {
  return decodedChunks(chunks, decoderOf(name, false));
}

async function* decodedChunks(chunks: AsyncIterable<Uint8Array>, decoder: ChunkDecoder): AsyncGenerator<Buffer> {
  for await (const chunk of chunks) for (const text of decoder.write(chunk)) yield bufferOf(text);
  for (const text of decoder.end()) yield bufferOf(text);
}

function decoderOf(name: string, checksUtf8: boolean): ChunkDecoder {
  return new ChunkDecoder(
    (line, reason) =>
      new NotTextError(`${name}: ${line === null ? '' : `line ${line}: `}${reason}. Save the file as UTF-8`),
    checksUtf8,
  );
}

function bufferOf(bytes: Uint8Array): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}
