import type { PutOrDelete } from '../../../client/index.ts';
import type { PutSpans } from '../../../encoding/codec/client-hot-codec.ts';
import type { Line } from './request-queue.ts';

/**
 * A put of JSON with a key of ASCII and no expiry, as nearly all lines of a file are. It only
 * points into a chunk of that file, from where key and value are copied into a request. Strings
 * and views for each line would cost more than parsing it.
 */
export class PlainLine implements Line, PutSpans {
  readonly number: number;
  readonly bytes: number;
  readonly key: Uint8Array;
  readonly keyStart: number;
  readonly keyLength: number;
  readonly value: Uint8Array;
  readonly valueStart: number;
  readonly valueLength: number;

  constructor(number: number, bytes: number, chunk: Uint8Array, spans: Omit<PutSpans, 'key' | 'value'>) {
    this.number = number;
    this.bytes = bytes;
    this.key = this.value = chunk;
    this.keyStart = spans.keyStart;
    this.keyLength = spans.keyLength;
    this.valueStart = spans.valueStart;
    this.valueLength = spans.valueLength;
  }

  get operation(): PutOrDelete {
    const chunk = Buffer.from(this.key.buffer, this.key.byteOffset, this.key.length);
    return {
      put: chunk.toString('latin1', this.keyStart, this.keyStart + this.keyLength),
      bytes: chunk.subarray(this.valueStart, this.valueStart + this.valueLength),
      contentType: 'application/json',
    };
  }
}

/** Null unless all lines are puts of JSON without expiry. */
export function spansOf(lines: readonly Line[]): PutSpans[] | null {
  const puts: PutSpans[] = [];
  for (const line of lines) {
    const put = line instanceof PlainLine ? line : spansOfOperation(line.operation);
    if (put === null) return null;
    puts.push(put);
  }
  return puts;
}

/** Null unless the operation is a put of JSON without expiry. */
export function spansOfOperation(operation: PutOrDelete): PutSpans | null {
  if (!('bytes' in operation) || operation.contentType !== 'application/json') return null;
  const { put, bytes: value, ttlSeconds, expiresAt } = operation;
  if (ttlSeconds !== undefined || expiresAt !== undefined || put.length === 0 || value.length === 0) return null;
  const key = typeof put === 'string' ? Buffer.from(put) : put;
  return { key, keyStart: 0, keyLength: key.length, value, valueStart: 0, valueLength: value.length };
}
