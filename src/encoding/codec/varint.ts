import { CorruptionError } from '../../base/errors.ts';

/**
 * LEB128: 7 bits a byte, lowest first, the top bit set on all but the last. Values are integers in
 * [0, 2^53). Bit operators have only 32 bits, so larger values need arithmetic.
 */
export const MAX_VARINT_BYTES = 8;

export function varintBytes(value: number): number {
  let bytes = 1;
  for (let rest = value; rest >= 0x80; rest = Math.floor(rest / 0x80)) bytes++;
  return bytes;
}

/** Writes `value` and returns the offset after it. */
export function writeVarint(target: Uint8Array, offset: number, value: number): number {
  let at = offset;
  let rest = value;
  while (rest >= 0x8000_0000) {
    target[at++] = (rest & 0x7f) | 0x80;
    rest = Math.floor(rest / 0x80);
  }
  while (rest >= 0x80) {
    target[at++] = (rest & 0x7f) | 0x80;
    rest >>>= 7;
  }
  target[at++] = rest;
  return at;
}

/** The size of a protobuf field with a tag of one byte. Protobuf omits a field whose value or length is 0. */
export function varintFieldBytes(value: number): number {
  return value === 0 ? 0 : 1 + varintBytes(value);
}

export function bytesFieldBytes(length: number): number {
  return varintFieldBytes(length) + length;
}

/** Writes such a field, or the tag and the length of a field of bytes. Returns the offset after the varint. */
export function writeVarintField(target: Uint8Array, offset: number, tag: number, value: number): number {
  if (value === 0) return offset;
  target[offset] = tag;
  return writeVarint(target, offset + 1, value);
}

/** Reads varints and checks all bounds. Every overrun is a CorruptionError that names `where`. */
export class VarintReader {
  readonly bytes: Uint8Array;
  readonly end: number;
  readonly where: string;
  at: number;

  constructor(bytes: Uint8Array, start: number, end: number, where: string) {
    this.bytes = bytes;
    this.at = start;
    this.end = end;
    this.where = where;
  }

  varint(): number {
    let value = 0;
    let scale = 1;
    for (let i = 0; i < MAX_VARINT_BYTES; i++) {
      if (this.at >= this.end) throw new CorruptionError(this.where, 'the rest of a varint', 'the end');
      const byte = this.bytes[this.at++]!;
      value += (byte & 0x7f) * scale;
      if (byte < 0x80) {
        if (value > Number.MAX_SAFE_INTEGER) break;
        return value;
      }
      scale *= 0x80;
    }
    throw new CorruptionError(this.where, 'a varint below 2^53', 'a larger one');
  }

  /** Skips `length` bytes and returns where they start. */
  skip(length: number): number {
    const start = this.at;
    if (length > this.end - start) {
      throw new CorruptionError(this.where, `${length} more bytes`, `${this.end - start}`);
    }
    this.at = start + length;
    return start;
  }
}
