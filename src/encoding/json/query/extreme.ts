import type { ByteWriter } from '../../codec/items/byte-writer.ts';
import type { VarintReader } from '../../codec/varint.ts';
import { decimal } from '../decimal.ts';
import { compareAsText, compareValues, stringAt, textAt } from '../filter/values.ts';
import { numberText } from './number-text.ts';
import { type Measure, MEASURE_BYTES, writeSized, writeUnsigned } from './partial.ts';
import { beginsNumber } from './short-number.ts';

const QUOTE = 0x22;
/** Room for a printed double or a timestamp. */
const SHORT_BYTES = 32;

/** The least or greatest number or string, for `$min` and `$max`. Numbers come before strings. */
export class Extreme implements Measure {
  /** The size is that of the longest value seen, so that it does not depend on the order of the values. */
  bytes = MEASURE_BYTES;
  readonly #direction: 1 | -1;
  /** The stored text of the best value so far. It is made canonical at the end. */
  #best = new Uint8Array(SHORT_BYTES);
  #length = 0;

  /** -1 keeps the least value. */
  constructor(direction: 1 | -1) {
    this.#direction = direction;
  }

  add(bytes: Uint8Array, start: number, end: number): void {
    if (bytes[start] !== QUOTE && !beginsNumber(bytes[start]!)) return;
    const length = end - start;
    this.bytes = Math.max(this.bytes, MEASURE_BYTES - SHORT_BYTES + length);
    if (this.#length > 0 && this.#direction * this.#compareToBest(bytes, start, end) <= 0) return;
    if (length > this.#best.length) this.#best = new Uint8Array(length);
    for (let i = 0; i < length; i++) this.#best[i] = bytes[start + i]!;
    this.#length = length;
  }

  write(writer: ByteWriter): void {
    writeUnsigned(writer, this.bytes);
    writeSized(writer, this.#best, this.#length);
  }

  merge(reader: VarintReader): void {
    this.bytes = Math.max(this.bytes, reader.varint());
    const start = reader.skip(reader.varint());
    if (reader.at > start) this.add(reader.bytes, start, reader.at);
  }

  clear(): void {
    this.bytes = MEASURE_BYTES;
    this.#length = 0;
    if (this.#best.length > SHORT_BYTES) this.#best = new Uint8Array(SHORT_BYTES);
  }

  json(): string {
    if (this.#length === 0) return 'null';
    if (this.#best[0] === QUOTE) return JSON.stringify(stringAt(this.#best, 0, this.#length));
    return numberText(decimal(textAt(this.#best, 0, this.#length)));
  }

  /** The text decides between equal instants, so that the result does not depend on the order of the values. */
  #compareToBest(bytes: Uint8Array, start: number, end: number): number {
    const order = compareValues(bytes, start, end, this.#best, 0, this.#length);
    return order !== 0 || bytes[start] !== QUOTE
      ? order
      : compareAsText(bytes, start, end, this.#best, 0, this.#length);
  }
}
