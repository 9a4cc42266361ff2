// The fields of a partial result. README.md has the format.
import type { ByteWriter } from '../../codec/items/byte-writer.ts';
import { MAX_VARINT_BYTES, type VarintReader, writeVarint } from '../../codec/varint.ts';

/** The running state of one `compute` result in one group. The state is independent of the order of the values. */
export interface Measure {
  /**
   * The size charged against the limit of the groups. It never decreases and is independent of the order of the values,
   * so the limit rejects an aggregate either under all plans or under none.
   */
  readonly bytes: number;
  /** Adds one JSON value. Values of unsupported types are ignored. */
  add(bytes: Uint8Array, start: number, end: number): void;
  write(writer: ByteWriter): void;
  /** Merges the state that another measure has serialized with `write`. */
  merge(reader: VarintReader): void;
  /** Forgets all values. Only this lowers `bytes`. */
  clear(): void;
}

/** The base size of a measure, which is enough for ordinary numbers. */
export const MEASURE_BYTES = 80;

export function writeUnsigned(writer: ByteWriter, value: number): void {
  writer.length = writeVarint(writer.room(MAX_VARINT_BYTES), writer.length, value);
}

/** Zigzag encoding of a whole number whose magnitude is below 2^52. */
export function writeSigned(writer: ByteWriter, value: number): void {
  writeUnsigned(writer, value < 0 ? -2 * value - 1 : 2 * value);
}

export function readSigned(reader: VarintReader): number {
  const value = reader.varint();
  return value % 2 === 0 ? value / 2 : -(value + 1) / 2;
}

export function writeSized(writer: ByteWriter, bytes: Uint8Array, length = bytes.length): void {
  writeUnsigned(writer, length);
  writer.bytes(bytes, 0, length);
}
