/**
 * Encrypts the blocks and records of one file with AES-256-GCM (FORMAT.md).
 *
 * A nonce that is used twice under one key reveals both plaintexts, and lets others forge tags. A counter or an offset
 * could repeat: a record is written again after a full disk, a file number is used again after a crash, and a data
 * directory may be copied. Random bytes can repeat too: two clones of a running machine continue with the same state of
 * OpenSSL's generator, which notices only a `fork`. So a nonce is an HMAC of random bytes and of the plaintext, like
 * the synthetic IV of the SIV modes. Clones then share a nonce only if their whole envelopes are equal
 * (rule nonces-never-repeat). Such nonces are safe for 2^32 messages under one key. Each file therefore has its own
 * key, and stays far below that.
 *
 * A call of node:crypto costs more than encrypting 4 KiB, so callers encrypt whole blocks and never
 * single entries.
 */
import { createCipheriv, createDecipheriv, createHmac, createSecretKey, hkdfSync, type KeyObject } from 'node:crypto';
import { writeUint32 } from '../../base/bytes.ts';
import { CorruptionError } from '../../base/errors.ts';
import { keyIdText, readKeyId, writeKeyId, type KeyId } from '../../base/key-id.ts';
import { bugPlanted } from '../../base/mutations.ts';
import type { Random } from '../../ports/random.ts';
import { KEY_BYTES, type MasterKey } from './encryption-keys.ts';

const ALGORITHM = 'aes-256-gcm';
const NONCE_AT = 4;
const CIPHERTEXT_AT = 16;
const NONCE_BYTES = CIPHERTEXT_AT - NONCE_AT;
const TAG_BYTES = 16;
/** What encryption adds to a text: the key id, the nonce and the tag. */
export const ENVELOPE_BYTES = CIPHERTEXT_AT + TAG_BYTES;

/** Holds the first input of the HMAC, and then its result. A new Buffer for each would cost a fifth more. */
const SCRATCH = Buffer.allocUnsafeSlow(NONCE_BYTES + 4);
const NONCE = SCRATCH.subarray(0, NONCE_BYTES);

export class FileCipher {
  readonly keyId: KeyId;
  readonly #key: KeyObject;
  readonly #nonceKey: KeyObject;

  /** `salt` names the data directory or the backup, and `file` the file in it. */
  constructor(master: MasterKey, salt: string, file: string) {
    this.keyId = master.id;
    const derived = new Uint8Array(hkdfSync('sha256', master.secret, salt, `cairn ${file}`, 2 * KEY_BYTES));
    this.#key = createSecretKey(derived.subarray(0, KEY_BYTES));
    this.#nonceKey = createSecretKey(derived.subarray(KEY_BYTES));
  }

  /**
   * Writes the envelope of `plain`, which is ENVELOPE_BYTES longer, to `target` from `at` on. They may
   * not overlap. `associated` is not stored, but `decrypt` needs the same bytes.
   */
  encrypt(plain: Uint8Array, associated: Uint8Array, random: Random, target: Uint8Array, at = 0): void {
    writeKeyId(target, at, this.keyId);
    const nonce = this.#nonceOf(plain, associated, random);
    if (bugPlanted('cipher-nonce-repeats')) nonce.fill(plain.length % 4);
    target.set(nonce, at + NONCE_AT);
    const cipher = createCipheriv(ALGORITHM, this.#key, nonce);
    cipher.setAAD(associated);
    target.set(cipher.update(plain), at + CIPHERTEXT_AT);
    cipher.final();
    target.set(cipher.getAuthTag(), at + CIPHERTEXT_AT + plain.length);
  }

  /** The result is valid until the next call. */
  #nonceOf(plain: Uint8Array, associated: Uint8Array, random: Random): Uint8Array {
    for (let i = 0; i < NONCE_BYTES; i += 4) writeUint32(SCRATCH, i, random.uint32());
    writeUint32(SCRATCH, NONCE_BYTES, associated.length);
    const hmac = createHmac('sha256', this.#nonceKey).update(SCRATCH).update(associated).update(plain);
    NONCE.write(hmac.digest('binary'), 'binary');
    return NONCE;
  }

  /** Decrypts an envelope into a new buffer. Throws a CorruptionError that names `where`. */
  decrypt(envelope: Uint8Array, associated: Uint8Array, where: string): Uint8Array {
    const keyId = keyIdOfEnvelope(envelope, where);
    if (keyId !== this.keyId)
      throw new CorruptionError(where, `key ${keyIdText(this.keyId)}`, `key ${keyIdText(keyId)}`);
    const tagAt = envelope.length - TAG_BYTES;
    const decipher = createDecipheriv(ALGORITHM, this.#key, envelope.subarray(NONCE_AT, CIPHERTEXT_AT));
    decipher.setAAD(associated);
    decipher.setAuthTag(envelope.subarray(tagAt));
    const plain = decipher.update(envelope.subarray(CIPHERTEXT_AT, tagAt));
    try {
      decipher.final();
    } catch {
      throw new CorruptionError(where, `the AES-GCM tag of key ${keyIdText(keyId)}`, 'another one');
    }
    // Hot loops over the result are faster when all arrays have one class.
    return new Uint8Array(plain.buffer, plain.byteOffset, plain.length);
  }
}

export function keyIdOfEnvelope(envelope: Uint8Array, where: string): KeyId {
  if (envelope.length < ENVELOPE_BYTES) {
    throw new CorruptionError(where, `at least ${ENVELOPE_BYTES} encrypted bytes`, `${envelope.length}`);
  }
  return readKeyId(envelope, 0);
}
