import { createHash } from 'node:crypto';
import type { PastValue } from './past-state.js';

const BUCKET_MS = 60_000;
/** Sums stay exact below 2^53. */
const SUM_LIMIT = 2 ** 48;
const SUM_BYTES = 6;

interface Sum {
  count: number;
  low: number;
  high: number;
}

/**
 * A count and a checksum of keys and values, in any order. What expires has sums of its own for each
 * minute, as it may be gone when the other side is read.
 */
export class Tally {
  readonly #sums = new Map<number, Sum>();

  add(key: Uint8Array, { bytes, contentType, expiresAt }: PastValue): void {
    const endMs = expiresAt?.getTime() ?? Infinity;
    const head = `${key.length} ${contentType} ${endMs} `;
    const hash = createHash('sha1').update(head).update(key).update(bytes).digest();
    const bucket = Math.floor(endMs / BUCKET_MS);
    let sum = this.#sums.get(bucket);
    if (sum === undefined) this.#sums.set(bucket, (sum = { count: 0, low: 0, high: 0 }));
    sum.count++;
    sum.low = (sum.low + hash.readUIntBE(0, SUM_BYTES)) % SUM_LIMIT;
    sum.high = (sum.high + hash.readUIntBE(SUM_BYTES, SUM_BYTES)) % SUM_LIMIT;
  }

  /** Sums up the keys that are still there a minute after `nowMs`. */
  at(nowMs: number): { readonly count: number; readonly checksum: string } {
    const first = Math.floor(nowMs / BUCKET_MS) + 2;
    const total: Sum = { count: 0, low: 0, high: 0 };
    for (const [bucket, { count, low, high }] of this.#sums) {
      if (bucket < first) continue;
      total.count += count;
      total.low = (total.low + low) % SUM_LIMIT;
      total.high = (total.high + high) % SUM_LIMIT;
    }
    const checksum = [total.high, total.low].map((sum) => sum.toString(16).padStart(2 * SUM_BYTES, '0')).join('');
    return { count: total.count, checksum };
  }
}
