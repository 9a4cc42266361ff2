/**
 * Looks at disks as a thief would, without keys and without the product's decoders.
 *
 * Clients put MARK into their keys and values. LZ4 and the shared prefixes of a table shorten only what they have seen
 * before in the same block, so each plain block with such a key shows the mark once. An envelope is known by the id of
 * a key at its beginning, which the nonce follows (src/encoding/codec/FORMAT.md).
 */
import { keyIdText, PLAIN, type KeyId } from '../../src/base/key-id.ts';
import { ENVELOPE_BYTES } from '../../src/encoding/codec/cipher.ts';
import { MANIFEST_RECORD_HEADER_BYTES } from '../../src/storage/engine/manifest/format.ts';
import { FIRST_RECORD_OFFSET, RECORD_ALIGNMENT_BYTES, RECORD_HEADER_BYTES } from '../../src/storage/log/format.ts';
import type { EncryptionStatus } from '../../src/base/encryption-status.ts';
import type { SimDisk } from '../ports/sim-disk.ts';
import { InvariantViolation } from './invariant-violation.ts';

/** No part of it repeats, and it is too long to appear in ciphertext by chance. */
export const MARK = 'QzXwJyKv';
const ID_AND_NONCE_BYTES = 16;

export class EncryptedDisks {
  readonly #keyNames: readonly string[];
  /** By key id and nonce in hex. */
  readonly #envelopes = new Map<string, { readonly where: string; readonly record: Buffer | null }>();

  constructor(keyIds: readonly KeyId[]) {
    this.#keyNames = keyIds.map(keyIdText);
  }

  get envelopeCount(): number {
    return this.#envelopes.size;
  }

  /** To be called for every write to every disk. Finds a nonce that any of them has had before. */
  written(owner: string, path: string, offset: number, bytes: Uint8Array): InvariantViolation | null {
    // The ballast is filled with random bytes, which can contain the 4 bytes of a key id by chance. An envelope that
    // reaches the ballast from another file is still found, because it was noted when that file was written.
    if (path.includes('/cairn.ballast')) return null;
    for (const key of this.#keyNames) {
      for (const { at, head } of envelopesIn(bytes, key)) {
        // The header of a log segment names its key too.
        if (path.includes('/log/') && offset + at < FIRST_RECORD_OFFSET) continue;
        // Four bytes of a ciphertext equal a key's id in about one run of some hundred.
        if (path.includes('/log/') && (offset + at) % RECORD_ALIGNMENT_BYTES !== RECORD_HEADER_BYTES) continue;
        const where = `${path} of ${owner} at ${offset + at}`;
        // A start writes the last records of a manifest again as they are, which reveals nothing.
        const record = path.includes('/MANIFEST-') ? manifestRecordAt(bufferOf(bytes), at) : null;
        const before = this.#envelopes.get(head);
        if (before !== undefined && !(record !== null && before.record?.equals(record) === true)) {
          const what = `${where} has the key and the nonce of ${before.where}`;
          return new InvariantViolation('nonces-never-repeat', what);
        }
        this.#envelopes.set(head, { where, record });
      }
    }
    return null;
  }

  /** Finds bytes that the node's status denies, also those that only a crash would bring back. */
  search(owner: string, disk: SimDisk, { key, neededKeys, bytesLeft }: EncryptionStatus): InvariantViolation | null {
    const denied = this.#keyNames.filter((name) => name !== key && (bytesLeft === 0 || !neededKeys.includes(name)));
    const deniesPlain = bytesLeft === 0 && key !== keyIdText(PLAIN);
    const found = (path: string, what: string): InvariantViolation => {
      const status = `key ${key}, needs [${neededKeys.join(', ')}] and has ${bytesLeft} bytes left`;
      return new InvariantViolation('no-plain-byte-stays', `${owner} has ${status}, but ${path} has ${what}`);
    };
    for (const { path, bytes } of disk.remains()) {
      const markAt = deniesPlain ? bufferOf(bytes).indexOf(MARK) : -1;
      if (markAt !== -1) return found(path, `a user's bytes in plain at ${markAt}`);
      for (const name of denied) {
        const old = envelopesIn(bytes, name).find(({ head }) => this.#envelopes.has(head));
        if (old !== undefined) return found(path, `bytes under key ${name} at ${old.at}`);
      }
    }
    return null;
  }
}

function envelopesIn(bytes: Uint8Array, key: string): { readonly at: number; readonly head: string }[] {
  const [buffer, id] = [bufferOf(bytes), Buffer.from(key, 'hex')];
  const found = [];
  for (
    let at = buffer.indexOf(id);
    at !== -1 && at + ENVELOPE_BYTES <= buffer.length;
    at = buffer.indexOf(id, at + 1)
  ) {
    found.push({ at, head: buffer.toString('hex', at, at + ID_AND_NONCE_BYTES) });
  }
  return found;
}

/** A copy of the envelope. The record's header before it begins with its length. */
function manifestRecordAt(bytes: Buffer, at: number): Buffer | null {
  if (at < MANIFEST_RECORD_HEADER_BYTES) return null;
  return Buffer.from(bytes.subarray(at, at + bytes.readUInt32LE(at - MANIFEST_RECORD_HEADER_BYTES)));
}

function bufferOf({ buffer, byteOffset, length }: Uint8Array): Buffer {
  return Buffer.from(buffer, byteOffset, length);
}
