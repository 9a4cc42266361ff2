// `Buffer.from(bytes.buffer, ...)` allocates a view, and moves a small array from V8's heap to memory of its own. For keys
// and the names of members, that costs several times as much as decoding them. So short texts are copied instead.

const SCRATCH = Buffer.allocUnsafeSlow(64);
/** V8 joins strings up to this length by copying, which is cheaper than a call into Node.js. */
const MAX_JOINED_BYTES = 12;

/** Returns the same text as `Buffer.toString`. */
export function decodeText(bytes: Uint8Array, encoding: 'utf8' | 'latin1', start = 0, end = bytes.length): string {
  const length = end - start;
  if (length > SCRATCH.length) return Buffer.from(bytes.buffer, bytes.byteOffset + start, length).toString(encoding);
  if (length <= MAX_JOINED_BYTES) {
    let ascii = '';
    for (let i = start; i < end && bytes[i]! < 0x80; i++) ascii += String.fromCharCode(bytes[i]!);
    if (ascii.length === length) return ascii;
  }
  for (let i = 0; i < length; i++) SCRATCH[i] = bytes[start + i]!;
  return SCRATCH.toString(encoding, 0, length);
}
