// The fields of a partial result. README.md has the format.
import type { ByteWriter } from '../../codec/items/byte-writer.js';
import { MAX_VARINT_BYTES, type VarintReader, writeVarint } from '../../codec/varint.js';

/** What one group keeps for a result of `compute`. Its state depends on no order of the values. */
export interface Measure {
  /**
   * What counts towards the size of the groups. It never falls, and it is the same for every order
   * of the values. So the limit refuses an aggregate under all plans or under none.
   */
  readonly bytes: number;
  /** Takes one JSON value. Values of types that it does not use change nothing. */
  add(bytes: Uint8Array, start: number, end: number): void;
  write(writer: ByteWriter): void;
  /** Takes what `write` of another measure has written. */
  merge(reader: VarintReader): void;
}

/** The size of a measure that has met only ordinary numbers. */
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

export function writeBytes(writer: ByteWriter, bytes: Uint8Array, length = bytes.length): void {
  writeUnsigned(writer, length);
  writer.bytes(bytes, 0, length);
}
