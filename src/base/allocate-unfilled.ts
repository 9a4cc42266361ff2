/** Filling fewer bytes costs less than the detour through a Buffer. */
const MIN_UNFILLED_BYTES = 8 << 10;

/**
 * Returns an array with its own memory, which may hold old data. The caller must expose only bytes that it has written.
 * The array is no Buffer, because hot loops are faster when they see only one class of arrays.
 */
export function allocateUnfilled(size: number): Uint8Array<ArrayBuffer> {
  return size < MIN_UNFILLED_BYTES ? new Uint8Array(size) : new Uint8Array(Buffer.allocUnsafeSlow(size).buffer);
}
