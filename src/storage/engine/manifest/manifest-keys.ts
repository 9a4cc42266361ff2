import { assert } from '../../../base/assert.ts';
import type { KeyId } from '../../../base/key-id.ts';
import { Keyring, type DirectoryKeys } from '../../../encoding/codec/keyring.ts';
import type { Random } from '../../../ports/random.ts';
import type { RecordEncryption } from './format.ts';

/** The keys and nonces of a directory's manifests. Without arguments all manifests are plain. */
export class ManifestKeys {
  readonly #keyring: Keyring;
  readonly #random: Random | undefined;

  constructor(keys?: DirectoryKeys, random?: Random) {
    this.#keyring = new Keyring(keys);
    this.#random = random;
  }

  get writingId(): KeyId {
    return this.#keyring.keys.writingId;
  }

  /** Throws `configuration` if the key is missing. */
  forKey(manifestNumber: number, keyId: KeyId): RecordEncryption {
    const cipher = this.#keyring.forReading('manifest', manifestNumber, keyId);
    assert(this.#random !== undefined, 'an engine with keys needs a source of nonces');
    return { cipher, random: this.#random };
  }
}
