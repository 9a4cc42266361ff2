// A stolen bucket must reveal no key, value or password hash. So an encrypted backup is written and read through this
// wrapper, and the code that copies, merges and restores knows nothing of encryption (FORMAT.md).
//
// Encrypting a file of 32 MiB at once would block the main thread for too long. So a file is encrypted in pieces, in
// time slices. The derived key binds a piece to its file, and the associated data binds the piece to its position.
// Decryption therefore detects truncated, reordered and exchanged pieces.
import { CorruptionError } from '../../base/errors.ts';
import { keyIdText } from '../../base/key-id.ts';
import { ENVELOPE_BYTES, FileCipher } from '../../encoding/codec/cipher.ts';
import type { MasterKey } from '../../encoding/codec/encryption-keys.ts';
import type { BackupFile, BackupTarget } from '../../ports/backup-target.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Random } from '../../ports/random.ts';
import { quotedExcerpt } from './format/file-reader.ts';
import { LEASE, MARKER } from './format/names.ts';
import { markerAtHead, markerOf, type Owner } from './ownership.ts';
import { Slice } from '../../ports/slice.ts';

export const PIECE_BYTES = 256 << 10;
const STORED_PIECE_BYTES = PIECE_BYTES + ENVELOPE_BYTES;

export interface EncryptedTargetOptions {
  readonly owner: Owner;
  readonly key: MasterKey;
  readonly random: Random;
  readonly clock: Clock;
}

/** Encrypts all files but the marker and the lease. `list` reports the sizes as they are stored. */
export class EncryptedTarget implements BackupTarget {
  readonly address: string;
  readonly endpoint?: string;
  readonly #target: BackupTarget;
  readonly #options: EncryptedTargetOptions;
  /** Each file begins with a copy of the marker, because decryption needs the marker's id. */
  readonly #head: Buffer;

  constructor(target: BackupTarget, options: EncryptedTargetOptions) {
    this.address = target.address;
    if (target.endpoint !== undefined) this.endpoint = target.endpoint;
    this.#target = target;
    this.#options = options;
    this.#head = Buffer.concat([markerOf({ ...options.owner, keyId: options.key.id }), Buffer.from('\n')]);
  }

  list(prefix: string): Promise<readonly BackupFile[]> {
    return this.#target.list(prefix);
  }

  /** Rejects with `corruption` if the file was modified, or belongs to another backup. */
  async read(name: string): Promise<Uint8Array | null> {
    const stored = await this.#target.read(name);
    return stored === null || staysPlain(name) ? stored : this.#decrypt(name, stored);
  }

  async write(name: string, bytes: Uint8Array): Promise<void> {
    await this.#target.write(name, staysPlain(name) ? bytes : await this.#encrypt(name, bytes));
  }

  async create(name: string, bytes: Uint8Array): Promise<boolean> {
    return this.#target.create(name, staysPlain(name) ? bytes : await this.#encrypt(name, bytes));
  }

  remove(name: string): Promise<void> {
    return this.#target.remove(name);
  }

  async #encrypt(name: string, plain: Uint8Array): Promise<Uint8Array> {
    const head = this.#head;
    const cipher = this.#cipherOf(name);
    const count = Math.max(1, Math.ceil(plain.length / PIECE_BYTES));
    const stored = Buffer.allocUnsafeSlow(head.length + plain.length + count * ENVELOPE_BYTES);
    stored.set(head);
    const slice = new Slice(this.#options.clock);
    for (let i = 0; i < count; i++) {
      if (i > 0 && slice.isOver) await slice.turn();
      const piece = plain.subarray(i * PIECE_BYTES, (i + 1) * PIECE_BYTES);
      cipher.encrypt(piece, positionOf(i, count), this.#options.random, stored, head.length + i * STORED_PIECE_BYTES);
    }
    return stored;
  }

  async #decrypt(name: string, stored: Uint8Array): Promise<Uint8Array> {
    if (!this.#head.equals(stored.subarray(0, this.#head.length))) {
      const expected = `a file of this backup, encrypted with key ${keyIdText(this.#options.key.id)}`;
      const other = markerAtHead(stored);
      const found =
        other === null ? 'a file without the encryption header' : `a file that begins ${quotedExcerpt(other)}`;
      throw new CorruptionError(name, expected, found);
    }
    const cipher = this.#cipherOf(name);
    const pieces = stored.subarray(this.#head.length);
    const count = Math.max(1, Math.ceil(pieces.length / STORED_PIECE_BYTES));
    const plain = Buffer.allocUnsafeSlow(pieces.length);
    const slice = new Slice(this.#options.clock);
    for (let i = 0; i < count; i++) {
      if (i > 0 && slice.isOver) await slice.turn();
      const envelope = pieces.subarray(i * STORED_PIECE_BYTES, (i + 1) * STORED_PIECE_BYTES);
      plain.set(cipher.decrypt(envelope, positionOf(i, count), name), i * PIECE_BYTES);
    }
    return plain.subarray(0, pieces.length - count * ENVELOPE_BYTES);
  }

  #cipherOf(name: string): FileCipher {
    return new FileCipher(this.#options.key, this.#options.owner.id, `backup ${name}`);
  }
}

/** A node without the key must still be able to identify the backup's cluster and its current writer. */
function staysPlain(name: string): boolean {
  return name === MARKER || name === LEASE;
}

/** The associated data of a piece. */
function positionOf(index: number, count: number): Uint8Array {
  const position = Buffer.alloc(8);
  position.writeUInt32BE(index, 0);
  position.writeUInt32BE(count, 4);
  return position;
}
