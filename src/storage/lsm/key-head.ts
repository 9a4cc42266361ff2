/**
 * Four bytes of a key from `at` on, as a signed integer that sorts like them. Bytes after `end`
 * count as zeros, so different keys may have the same head.
 */
export function keyHead(key: Uint8Array, at: number, end: number): number {
  if (at + 4 <= end) {
    return ((key[at]! << 24) | (key[at + 1]! << 16) | (key[at + 2]! << 8) | key[at + 3]!) ^ 0x8000_0000;
  }
  let head = 0;
  for (let i = at; i < at + 4; i++) head = (head << 8) | (i < end ? key[i]! : 0);
  return head ^ 0x8000_0000;
}
