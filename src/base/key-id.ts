/** Names a key for encryption at rest, and tells nothing about it: 4 bytes, read as big endian. */
export type KeyId = number;

/** Stands for no encryption. No key has this id. */
export const PLAIN: KeyId = 0;

/** The id as users see it: 8 hex digits, or `plain`. */
export function keyIdText(id: KeyId): string {
  return id === PLAIN ? 'plain' : id.toString(16).padStart(8, '0');
}

/** Null if `keyIdText` gives this text for no id. */
export function parseKeyId(name: string): KeyId | null {
  if (name === 'plain') return PLAIN;
  return /^[0-9a-f]{8}$/.test(name) ? Number.parseInt(name, 16) || null : null;
}

export function readKeyId(bytes: Uint8Array, at: number): KeyId {
  return ((bytes[at]! << 24) | (bytes[at + 1]! << 16) | (bytes[at + 2]! << 8) | bytes[at + 3]!) >>> 0;
}

export function writeKeyId(bytes: Uint8Array, at: number, id: KeyId): void {
  for (let i = 0; i < 4; i++) bytes[at + i] = id >>> (24 - 8 * i);
}
