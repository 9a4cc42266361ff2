import { PLAIN } from '../../../src/base/key-id.ts';
import { KEY_BYTES, masterKey, type MasterKey } from '../../../src/encoding/codec/encryption-keys.ts';
import type { DirectoryKeys } from '../../../src/encoding/codec/keyring.ts';

/** The same key for the same number, from 0 to 255. */
export function testKey(n: number): MasterKey {
  return masterKey(Uint8Array.from({ length: KEY_BYTES }, (_, i) => n + 7 * i));
}

/** The first one writes. */
export function directoryKeys(first: MasterKey | 'plain', ...others: MasterKey[]): DirectoryKeys {
  const incarnation = '0123456789abcdef'.repeat(2);
  if (first === 'plain') return { writingId: PLAIN, keys: others, incarnation };
  return { writingId: first.id, keys: [first, ...others], incarnation };
}
