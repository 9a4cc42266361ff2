import { requireNative } from '../../base/native-module.ts';

const { crc32c: nativeCrc32c } = requireNative('@node-rs/crc32') as typeof import('@node-rs/crc32');

/** Up to this length the tables are faster than a native call (bench/micro/table.ts). */
const SHORT_BYTES = 256;
/** The Castagnoli polynomial, bits reversed (RFC 3720, appendix B.4). */
const POLYNOMIAL = 0x82f63b78;

/** Slicing-by-4 tables: the effect of a byte on the checksum when 0, 1, 2 or 3 more bytes follow. */
const [LAST, THIRD, SECOND, FIRST] = makeTables();

function makeTables(): readonly [Int32Array, Int32Array, Int32Array, Int32Array] {
  const last = new Int32Array(256);
  for (let byte = 0; byte < 256; byte++) {
    let value = byte;
    for (let bit = 0; bit < 8; bit++) value = (value & 1) === 0 ? value >>> 1 : (value >>> 1) ^ POLYNOMIAL;
    last[byte] = value;
  }
  const withByteBehind = (table: Int32Array): Int32Array => table.map((value) => last[value & 0xff]! ^ (value >>> 8));
  const third = withByteBehind(last);
  const second = withByteBehind(third);
  return [last, third, second, withByteBehind(second)];
}

/**
 * CRC32C of `bytes` as an unsigned 32-bit integer. `bytes` may be shared memory. `initial` is the
 * checksum of the bytes before: `crc32c(b, crc32c(a))` is the checksum of a followed by b.
 */
export function crc32c(bytes: Uint8Array, initial = 0): number {
  return bytes.length > SHORT_BYTES ? nativeCrc32c(bytes, initial) : shortCrc32c(bytes, initial);
}

function shortCrc32c(bytes: Uint8Array, initial: number): number {
  let value = ~initial;
  let at = 0;
  for (const end = bytes.length & ~3; at < end; at += 4) {
    value ^= bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24);
    value = FIRST[value & 0xff]! ^ SECOND[(value >>> 8) & 0xff]! ^ THIRD[(value >>> 16) & 0xff]! ^ LAST[value >>> 24]!;
  }
  for (; at < bytes.length; at++) value = LAST[(value ^ bytes[at]!) & 0xff]! ^ (value >>> 8);
  return ~value >>> 0;
}

/**
 * Returns a copy of `bytes` with one byte changed, so that its CRC32C is `checksum`, or null if no such change exists.
 * Wider damage passes as one byte with a probability of `bytes.length` in 16 million.
 */
export function correctOneByte(bytes: Uint8Array, checksum: number): Uint8Array | null {
  // The CRC is linear, so the difference is the CRC of the changed bits. Undoing its steps leads back to these bits.
  let difference = crc32c(bytes) ^ checksum;
  for (let at = bytes.length - 1; at >= 0; at--) {
    for (let bit = 0; bit < 8; bit++)
      difference = difference < 0 ? ((difference ^ POLYNOMIAL) << 1) | 1 : difference << 1;
    if (difference >>> 8 === 0) return Uint8Array.from(bytes, (byte, i) => (i === at ? byte ^ difference : byte));
  }
  return null;
}
