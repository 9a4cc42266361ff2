// What gRPC adds to HTTP/2: a prefix before each message, a timeout in the headers, and a status in the trailers.

import { gunzip, gunzipSync } from 'node:zlib';
import { CairnError } from '../../base/errors.ts';
import type { GrpcFailure } from '../../ports/grpc.ts';

/** One byte that tells whether the message is compressed, and its length as 32 bits, big-endian. */
const PREFIX_BYTES = 5;
const NO_BYTES: Buffer = Buffer.alloc(0);
const UNITS_MS: Readonly<Record<string, number>> = { H: 3_600_000, M: 60_000, S: 1000, m: 1, u: 1e-3, n: 1e-6 };
/** Clients accept 8 KiB of trailers, and percent-encoding can triple a text. */
const MAX_STATUS_TEXT_BYTES = 1024;
const SMALL_INFLATE_CHUNK_BYTES = 1024;

export function withPrefix(message: Uint8Array): Buffer {
  return startOfMessage(message, message.length);
}

/** Returns the prefix of a message of `length` bytes, followed by its first bytes. */
export function startOfMessage(first: Uint8Array, length: number): Buffer {
  const bytes = Buffer.allocUnsafe(PREFIX_BYTES + first.length);
  bytes[0] = 0;
  bytes.writeUInt32BE(length, 1);
  bytes.set(first, PREFIX_BYTES);
  return bytes;
}

/** Splits the bytes of a call into messages. A message that arrives in one chunk is not copied. */
export class MessageSplitter {
  /** True if the message that `next` has returned last must be inflated. */
  wasCompressed = false;
  #bytes = NO_BYTES;
  #start = 0;
  #end = 0;

  get pendingBytes(): number {
    return this.#end - this.#start;
  }

  get allocatedBytes(): number {
    return this.#bytes.length;
  }

  /** The size of the next message with its prefix, or 0 if that size is unknown. */
  get announcedBytes(): number {
    return this.pendingBytes < PREFIX_BYTES ? 0 : PREFIX_BYTES + this.#bytes.readUInt32BE(this.#start + 1);
  }

  /** Makes room for this many pending bytes. */
  reserve(bytes: number): void {
    if (this.#start + bytes <= this.#bytes.length) return;
    const grown = Buffer.allocUnsafe(bytes);
    this.#use(grown, this.#bytes.copy(grown, 0, this.#start, this.#end));
  }

  push(chunk: Buffer): void {
    const { pendingBytes } = this;
    if (pendingBytes === 0) return this.#use(chunk, chunk.length);
    if (this.#end + chunk.length > this.#bytes.length) this.reserve(2 * pendingBytes + chunk.length);
    this.#end += chunk.copy(this.#bytes, this.#end);
  }

  /** Returns null if the next message is incomplete. A message that is too large is rejected by its prefix. */
  next(maxBytes: number): Buffer | CairnError | null {
    if (this.pendingBytes < PREFIX_BYTES) return null;
    const flag = this.#bytes[this.#start]!;
    if (flag > 1)
      return new CairnError(
        'protocol_error',
        `malformed gRPC message: expected a compression flag of 0 or 1, found ${flag}`,
      );
    this.wasCompressed = flag === 1;
    const length = this.#bytes.readUInt32BE(this.#start + 1);
    if (length > maxBytes) {
      return new CairnError('too_large', `expected a message of at most ${maxBytes} bytes, found ${length}`);
    }
    const end = this.#start + PREFIX_BYTES + length;
    if (end > this.#end) return null;
    const message = this.#bytes.subarray(end - length, end);
    this.skip(PREFIX_BYTES + length);
    return message;
  }

  protected get pending(): Buffer {
    return this.#bytes.subarray(this.#start, this.#end);
  }

  protected skip(bytes: number): void {
    this.#start += bytes;
    if (this.#start === this.#end) this.clear();
  }

  clear(): void {
    this.#use(NO_BYTES, 0);
  }

  #use(bytes: Buffer, end: number): void {
    this.#bytes = bytes;
    this.#start = 0;
    this.#end = end;
  }
}

/** Inflates a message at once. Returns null if it exceeds `maxBytes`, or has a fault that `inflate` must report. */
export function tryInflateSmall(message: Buffer, encoding: string, maxBytes: number): Buffer | null {
  if (encoding !== 'gzip' || message.length > maxBytes) return null;
  try {
    return gunzipSync(message, { maxOutputLength: maxBytes, chunkSize: SMALL_INFLATE_CHUNK_BYTES });
  } catch {
    return null;
  }
}

/** Inflates a message outside the main thread, and stops at `maxBytes`. `encoding` is the header `grpc-encoding`. */
export async function inflate(message: Buffer, encoding: string, maxBytes: number): Promise<Buffer | CairnError> {
  if (encoding !== 'gzip') {
    return new CairnError('not_implemented', 'the compression of this message is not supported; use gzip or none');
  }
  return new Promise((resolve) => {
    gunzip(message, { maxOutputLength: maxBytes }, (error, inflated) => {
      // A small result is a view of a larger buffer.
      if (error === null) resolve(Buffer.from(inflated));
      else if (error instanceof RangeError)
        resolve(
          new CairnError('too_large', `the gRPC message exceeds the limit of ${maxBytes} bytes after decompression`),
        );
      else resolve(new CairnError('protocol_error', `the message is not valid gzip: ${error.message}`));
    });
  });
}

/** Parses `grpc-timeout`. Returns Infinity if the header is absent or malformed. */
export function timeoutMsOf(header: string): number {
  return /^\d{1,8}[HMSmun]$/.test(header) ? Number(header.slice(0, -1)) * UNITS_MS[header.at(-1)!]! : Infinity;
}

export function trailersOf({ code, message, detail }: GrpcFailure): Record<string, string> {
  return {
    'grpc-status': String(code),
    'grpc-message': percentEncoded(message),
    ...(detail !== undefined && { 'cairn-detail': percentEncoded(detail) }),
  };
}

/** A header may neither begin nor end with a space. */
export function percentEncoded(text: string): string {
  const bytes = Buffer.from(text).toString('latin1', 0, MAX_STATUS_TEXT_BYTES);
  return bytes.replace(/[^ -$&-~]|^ | $/g, (byte) => `%${Buffer.from(byte, 'latin1').toString('hex').toUpperCase()}`);
}
