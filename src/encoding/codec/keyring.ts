import { CairnError } from '../../base/errors.ts';
import { keyIdText, PLAIN, type KeyId } from '../../base/key-id.ts';
import { FileCipher } from './cipher.ts';
import { NO_KEYS, type KeyList } from './encryption-keys.ts';

/** The keys of one data directory. Plain data, so that it can be sent to a thread. */
export interface DirectoryKeys extends KeyList {
  /** From identity.json. Used as the salt, so that each data directory has different file keys. */
  readonly incarnation: string;
}

export const NO_DIRECTORY_KEYS: DirectoryKeys = { ...NO_KEYS, incarnation: '' };

export type EncryptedKind = 'table' | 'log' | 'manifest';

/** The number of ciphers that a thread caches. Deriving a cipher takes as long as decrypting two blocks. */
const MAX_CACHED_CIPHERS = 4096;

/** Gives one thread the ciphers of a data directory's files. */
export class Keyring {
  readonly keys: DirectoryKeys;
  readonly #ciphers = new Map<string, FileCipher>();

  constructor(keys: DirectoryKeys = NO_DIRECTORY_KEYS) {
    this.keys = keys;
  }

  /** The cipher for a new file. Null if new files are plain. */
  forWriting(kind: EncryptedKind, fileNumber: number): FileCipher | null {
    const { writingId } = this.keys;
    return writingId === PLAIN ? null : this.forReading(kind, fileNumber, writingId);
  }

  /**
   * The cipher of an existing file. The caller has verified the checksum over `keyId`, so a missing key is not
   * corruption, and throws `configuration` (rule wrong-key-is-not-damage).
   */
  forReading(kind: EncryptedKind, fileNumber: number, keyId: KeyId): FileCipher {
    const name = `${kind} ${fileNumber} ${keyId}`;
    let cipher = this.#ciphers.get(name);
    if (cipher === undefined) {
      const key = this.keys.keys.find(({ id }) => id === keyId);
      if (key === undefined) throw missingKeys(`${kind} ${fileNumber}`, [keyId], this.keys);
      cipher = new FileCipher(key, this.keys.incarnation, `${kind} ${fileNumber}`);
      if (this.#ciphers.size === MAX_CACHED_CIPHERS) this.#ciphers.clear();
      this.#ciphers.set(name, cipher);
    }
    return cipher;
  }
}

export function missingKeys(what: string, needed: readonly KeyId[], { keys }: KeyList): CairnError {
  const found = keys.length === 0 ? 'no key' : keysText(keys.map(({ id }) => id));
  const missing = keysText(needed.filter((id) => keys.every((key) => key.id !== id)));
  // A node reads one list of keys, so a second file or command would not help.
  const remedy =
    keys.length === 0
      ? 'pass the missing keys with --encryption-key-file or --encryption-key-command'
      : `append ${missing} to the same key file, or to the output of the key command`;
  return new CairnError(
    'configuration',
    `${what} is encrypted: expected ${keysText(needed)}, found ${found}; ${remedy}`,
  );
}

function keysText(ids: readonly KeyId[]): string {
  return `${ids.length === 1 ? 'key' : 'keys'} ${ids.map(keyIdText).join(', ')}`;
}
