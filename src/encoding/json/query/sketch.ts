// Quantiles within 1 %, by logarithmic buckets as in DDSketch (Masson, Rim and Lee, 2019).
//
// The bucket of a number follows from its sign, its decimal exponent and its first four digits. No logarithm is
// computed, so all spellings of a number agree, and 1e-999999 is handled as accurately as 1. Each bucket also keeps its
// least and greatest number. So the quantile of few distinct numbers is one of them, and never a number outside of
// their range.
import type { ByteWriter } from '../../codec/items/byte-writer.ts';
import type { VarintReader } from '../../codec/varint.ts';
import { decimal } from '../decimal.ts';
import { NumberParts } from '../../codec/number-parts.ts';
import { textAt } from '../filter/values.ts';
import { exponentTooLarge, MAX_EXPONENT, numberText } from './number-text.ts';
import { type Measure, MEASURE_BYTES, readSigned, writeSigned, writeUnsigned } from './partial.ts';
import { beginsNumber } from './short-number.ts';

/** A number is represented by its *lead*: its first 15 digits, which a double holds exactly. */
const LEAD_DIGITS = 15;
/** The fourth of these digits has this weight. */
const FOURTH_DIGIT = 1e11;
const SLOTS = 256;
const BUCKET_BYTES = 24;

/**
 * The slot of the first four digits. A slot spans at most 1.8 %, so its middle is within 0.9 % of
 * each number in it, and within 0.95 % after it is rounded to four digits.
 */
const SLOT_OF = new Uint8Array(10_000);
for (let first = 1000, slot = 0; first < SLOT_OF.length; slot++) {
  const next = first + Math.floor((first * 17) / 1000) + 1;
  SLOT_OF.fill(slot, first, next);
  first = next;
}

// The three numbers of a bucket. The least and the greatest are leads, without a sign.
const COUNT = 0;
const LEAST = 1;
const GREATEST = 2;

const parts = new NumberParts();

export class Sketch implements Measure {
  bytes = MEASURE_BYTES;
  #zeros = 0;
  /** From `(magnitude * SLOTS + slot) * 2`, plus 1 if negative, to a position in `#buckets`. */
  readonly #positions = new Map<number, number>();
  readonly #buckets: number[] = [];

  add(bytes: Uint8Array, start: number, end: number): void {
    if (!beginsNumber(bytes[start]!)) return;
    parts.read(bytes, start, end);
    if (parts.sign === 0) {
      this.#zeros++;
      return;
    }
    if (Math.abs(parts.magnitude) > MAX_EXPONENT) throw exponentTooLarge(textAt(bytes, start, end));
    let lead = 0;
    for (let i = 0; i < LEAD_DIGITS; i++) lead = lead * 10 + (i < parts.digits ? parts.digit(i) : 0);
    const slot = SLOT_OF[Math.floor(lead / FOURTH_DIGIT)]!;
    const at = this.#positionOf((parts.magnitude * SLOTS + slot) * 2 + (parts.sign < 0 ? 1 : 0));
    const buckets = this.#buckets;
    buckets[at + COUNT]!++;
    buckets[at + LEAST] = Math.min(buckets[at + LEAST]!, lead);
    buckets[at + GREATEST] = Math.max(buckets[at + GREATEST]!, lead);
  }

  clear(): void {
    this.bytes = MEASURE_BYTES;
    this.#zeros = this.#buckets.length = 0;
    this.#positions.clear();
  }

  write(writer: ByteWriter): void {
    writeUnsigned(writer, this.#zeros);
    writeUnsigned(writer, this.#positions.size);
    const buckets = this.#buckets;
    for (const [id, at] of this.#positions) {
      writeSigned(writer, id);
      writeUnsigned(writer, buckets[at + COUNT]!);
      writeUnsigned(writer, buckets[at + LEAST]!);
      writeUnsigned(writer, buckets[at + GREATEST]! - buckets[at + LEAST]!);
    }
  }

  merge(reader: VarintReader): void {
    this.#zeros += reader.varint();
    const buckets = this.#buckets;
    for (let left = reader.varint(); left > 0; left--) {
      const at = this.#positionOf(readSigned(reader));
      buckets[at + COUNT]! += reader.varint();
      const least = reader.varint();
      buckets[at + LEAST] = Math.min(buckets[at + LEAST]!, least);
      buckets[at + GREATEST] = Math.max(buckets[at + GREATEST]!, least + reader.varint());
    }
  }

  /** The nearest rank: the least number that is not below a share `q` of all numbers. */
  quantileJson(q: number): string {
    const ids = Float64Array.from(this.#positions.keys()).sort();
    const countOf = (id: number): number => this.#buckets[this.#positions.get(id)! + COUNT]!;
    const total = ids.reduce((sum, id) => sum + countOf(id), this.#zeros);
    if (total === 0) return 'null';
    let rank = rankOf(q, total);
    for (const id of ids.filter(isNegative).reverse()) {
      if (rank <= countOf(id)) return this.#numberIn(id, countOf(id) + 1 - rank);
      rank -= countOf(id);
    }
    rank -= this.#zeros;
    for (const id of ids) {
      if (rank <= 0) break;
      if (isNegative(id)) continue;
      if (rank <= countOf(id)) return this.#numberIn(id, rank);
      rank -= countOf(id);
    }
    return '0';
  }

  #positionOf(id: number): number {
    const found = this.#positions.get(id);
    if (found !== undefined) return found;
    const at = this.#buckets.length;
    this.#positions.set(id, at);
    this.#buckets.push(0, Infinity, 0);
    this.bytes += BUCKET_BYTES;
    return at;
  }

  /** `rank` counts the numbers of the bucket from 1, away from zero. */
  #numberIn(id: number, rank: number): string {
    const at = this.#positions.get(id)!;
    const [least, greatest] = [this.#buckets[at + LEAST]!, this.#buckets[at + GREATEST]!];
    const middle = Math.floor((least + greatest + FOURTH_DIGIT) / (2 * FOURTH_DIGIT)) * FOURTH_DIGIT;
    const estimate = Math.min(Math.max(middle, least), greatest);
    const lead = rank === 1 ? least : rank === this.#buckets[at + COUNT] ? greatest : estimate;
    const magnitude = Math.floor(id / (2 * SLOTS));
    return numberText(decimal(`${isNegative(id) ? '-' : ''}${lead}e${magnitude - LEAD_DIGITS}`));
  }
}

function isNegative(id: number): boolean {
  return id % 2 !== 0;
}

/** Computes in decimals: in doubles, 0.07 of 100 is more than 7. */
function rankOf(q: number, total: number): number {
  const { digits, exponent } = decimal(String(q));
  const divisor = 10n ** BigInt(Math.max(0, -exponent));
  return Math.max(1, Number((BigInt(digits) * BigInt(total) + divisor - 1n) / divisor));
}
