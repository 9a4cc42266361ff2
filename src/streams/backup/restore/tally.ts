import { createHash } from 'node:crypto';
import type { PastValue } from '../format/file-reader.ts';

const BUCKET_MS = 60_000;
/** Sums stay exact below 2^53. */
const SUM_LIMIT = 2 ** 48;
const SUM_BYTES = 6;

const ZERO = { count: 0, low: 0, high: 0 };
type Sum = typeof ZERO;

function plus(a: Sum, b: Sum): Sum {
  return { count: a.count + b.count, low: (a.low + b.low) % SUM_LIMIT, high: (a.high + b.high) % SUM_LIMIT };
}

/**
 * An order-independent count and checksum of keys and values. Expiring keys are summed separately for each minute of
 * expiry, because they may have expired when the other side of the comparison is read.
 */
export class Tally {
  readonly #sums = new Map<number, Sum>();

  add(key: Uint8Array, { bytes, contentType, expiresAt }: PastValue): void {
    const endMs = expiresAt?.getTime() ?? Infinity;
    const head = `${key.length} ${contentType} ${endMs} `;
    const hash = createHash('sha1').update(head).update(key).update(bytes).digest();
    const bucket = Math.floor(endMs / BUCKET_MS);
    const sum = { count: 1, low: hash.readUIntBE(0, SUM_BYTES), high: hash.readUIntBE(SUM_BYTES, SUM_BYTES) };
    this.#sums.set(bucket, plus(this.#sums.get(bucket) ?? ZERO, sum));
  }

  /** Returns the count and checksum of the keys that do not expire before the end of the minute after `nowMs`. */
  at(nowMs: number): { readonly count: number; readonly checksum: string } {
    const first = Math.floor(nowMs / BUCKET_MS) + 2;
    const total = [...this.#sums].reduce((all, [bucket, sum]) => (bucket < first ? all : plus(all, sum)), ZERO);
    const checksum = [total.high, total.low].map((sum) => sum.toString(16).padStart(2 * SUM_BYTES, '0')).join('');
    return { count: total.count, checksum };
  }
}
