/**
 * The stored form of a table's blocks (FORMAT.md): compressed, then encrypted, then checksummed.
 * The checksum comes last, so that a reader tells damage from a wrong key.
 */
import { readUint32, writeUint32, writeUint53 } from '../../../base/bytes.ts';
import { assert } from '../../../base/assert.ts';
import { CorruptionError } from '../../../base/errors.ts';
import { keyIdText, PLAIN, type KeyId } from '../../../base/key-id.ts';
import { ENVELOPE_BYTES, type FileCipher } from '../../../encoding/codec/cipher.ts';
import { crc32c } from '../../../encoding/codec/crc32c.ts';
import { Keyring, type DirectoryKeys } from '../../../encoding/codec/keyring.ts';
import { lz4Compress, lz4Decompress } from '../../../encoding/codec/lz4.ts';
import type { Lz4Decoder } from '../../../encoding/codec/lz4-decoder.ts';
import type { Random } from '../../../ports/random.ts';
import { Block } from './block.ts';
import { expandedBlockBytes, expandValues } from './compressed-values.ts';
import { isWorthCompressing } from './compression-backoff.ts';
import {
  BLOCK_ENCRYPTED,
  BLOCK_TRAILER_BYTES,
  blockName,
  COMPRESSION_LZ4,
  COMPRESSION_NONE,
  COMPRESSION_VALUES,
  MAX_BLOCK_BYTES,
  type Compression,
} from './format.ts';

/** What a writer needs to encrypt new tables. They stay plain if `keys` says so. */
export interface TableEncryption {
  readonly keys: DirectoryKeys;
  /** Gives the nonces. */
  readonly random: Random;
}

/** What a reader needs to decode the blocks of one table. */
export interface TableIdentity {
  readonly fileNumber: number;
  /** Null for a plain table. */
  readonly cipher: FileCipher | null;
}

const location = new Uint8Array(16);
const associated = new Uint8Array(9);

/** `keyId` comes from the table's footer. Throws `configuration` when the keyring lacks that key. */
export function tableIdentity(keyring: Keyring, fileNumber: number, keyId: KeyId): TableIdentity {
  return { fileNumber, cipher: keyId === PLAIN ? null : keyring.forReading('table', fileNumber, keyId) };
}

/** The checksum also covers file number and offset, which detects misdirected writes and reads. */
export function locationChecksum(fileNumber: number, offset: number, bytes: Uint8Array): number {
  writeUint53(location, 0, fileNumber);
  writeUint53(location, 8, offset);
  return crc32c(bytes, crc32c(location));
}

/** Encodes the blocks of one new table. */
export class BlockEncoder {
  readonly #fileNumber: number;
  readonly #encryption: { readonly cipher: FileCipher; readonly random: Random } | null;

  constructor(fileNumber: number, encryption: TableEncryption | null) {
    this.#fileNumber = fileNumber;
    const cipher = encryption && new Keyring(encryption.keys).forWriting('table', fileNumber);
    this.#encryption = encryption && cipher && { cipher, random: encryption.random };
  }

  get keyId(): KeyId {
    return this.#encryption?.cipher.keyId ?? PLAIN;
  }

  /** What the stored form adds to a block that is not compressed. */
  get overheadBytes(): number {
    return (this.#encryption === null ? 0 : ENVELOPE_BYTES) + BLOCK_TRAILER_BYTES;
  }

  /**
   * The stored form of a block that will be at `offset` of its file: a view of `target` if that is large enough. `raw`
   * may be the start of `target`. Blocks above MAX_BLOCK_BYTES are not compressed, because readers refuse larger
   * declared sizes. The filter or the index of a large table can exceed that size. COMPRESSION_LZ4 is only tried,
   * whereas COMPRESSION_VALUES describes `raw`.
   */
  encode(offset: number, raw: Uint8Array, compression: Compression, target?: Uint8Array): Uint8Array {
    assert(raw.length > 0, 'an empty block');
    let payload = raw;
    let encoding: number = compression === COMPRESSION_LZ4 ? COMPRESSION_NONE : compression;
    if (compression === COMPRESSION_LZ4 && raw.length <= MAX_BLOCK_BYTES) {
      const packed = lz4Compress(raw);
      if (isWorthCompressing(raw.length, packed.length)) {
        payload = packed;
        encoding = COMPRESSION_LZ4;
      }
    }
    const storedBytes = payload.length + this.overheadBytes;
    const trailerAt = storedBytes - BLOCK_TRAILER_BYTES;
    const fits = target !== undefined && storedBytes <= target.length;
    const stored = fits ? target.subarray(0, storedBytes) : new Uint8Array(storedBytes);
    if (this.#encryption === null) {
      stored.set(payload);
    } else {
      const { cipher, random } = this.#encryption;
      encoding |= BLOCK_ENCRYPTED;
      // The cipher can't work in place.
      if (payload === raw && raw.buffer === stored.buffer) payload = raw.slice();
      cipher.encrypt(payload, associatedData(offset, encoding), random, stored);
    }
    stored[trailerAt] = encoding;
    writeUint32(stored, trailerAt + 1, locationChecksum(this.#fileNumber, offset, stored.subarray(0, trailerAt + 1)));
    return stored;
  }
}

/**
 * The contents of the stored block `bytes`, trailer included. It verifies the checksum first (rule
 * checksum-before-decompressing). Contents that were stored plain and uncompressed are a view of
 * `bytes`. With a `decoder`, compressed contents may be a view of the decoder's output. Without
 * `expandsValues`, the contents may have compressed records (compressed-values.ts).
 */
export function decodeBlock(
  table: TableIdentity,
  offset: number,
  bytes: Uint8Array,
  decoder?: Lz4Decoder,
  expandsValues = true,
): Uint8Array {
  return decodeBlockUpTo(Infinity, table, offset, bytes, decoder, expandsValues)!;
}

/**
 * Returns null, and decompresses nothing, if the contents exceed `maxBytes`. A reader with limited memory cannot tell
 * that from the stored size, which may be 255 times smaller.
 */
export function decodeBlockUpTo(
  maxBytes: number,
  table: TableIdentity,
  offset: number,
  bytes: Uint8Array,
  decoder?: Lz4Decoder,
  expandsValues = true,
): Uint8Array | null {
  const where = (): string => blockName(table.fileNumber, offset);
  const payload = verifiedPayload(table, offset, bytes);
  const stored = compressionOf(bytes);
  const compression = stored === COMPRESSION_VALUES && !expandsValues ? COMPRESSION_NONE : stored;
  if (maxBytes < Infinity && decodedBytes(payload, compression, where) > maxBytes) return null;
  switch (compression) {
    case COMPRESSION_NONE:
      return payload;
    case COMPRESSION_LZ4:
      return decoder?.decompress(payload) ?? lz4Decompress(payload, MAX_BLOCK_BYTES, where());
    case COMPRESSION_VALUES:
      return expandValues(payload, where(), decoder);
    default:
      throw new CorruptionError(where(), 'a known compression (0, 1 or 2)', `${compression}`);
  }
}

/** The compression that a stored block declares. Only `verifiedPayload` verifies it. */
export function compressionOf(bytes: Uint8Array): number {
  return bytes[bytes.length - BLOCK_TRAILER_BYTES]! & ~BLOCK_ENCRYPTED;
}

/** Verifies and decrypts a stored block. The result may still be compressed. */
export function verifiedPayload({ fileNumber, cipher }: TableIdentity, offset: number, bytes: Uint8Array): Uint8Array {
  const where = (): string => blockName(fileNumber, offset);
  const trailerAt = bytes.length - BLOCK_TRAILER_BYTES;
  if (trailerAt <= 0) {
    throw new CorruptionError(where(), `more than ${BLOCK_TRAILER_BYTES} bytes`, `${bytes.length}`);
  }
  const expected = readUint32(bytes, trailerAt + 1);
  const found = locationChecksum(fileNumber, offset, bytes.subarray(0, trailerAt + 1));
  if (found !== expected) {
    throw new CorruptionError(where(), `CRC32C ${expected.toString(16)}`, found.toString(16));
  }
  const encoding = bytes[trailerAt]!;
  const isEncrypted = (encoding & BLOCK_ENCRYPTED) !== 0;
  let payload = bytes.subarray(0, trailerAt);
  if (cipher !== null) {
    // Anybody can compute a checksum, so a plain block could have been put here without the key.
    if (!isEncrypted)
      throw new CorruptionError(where(), `a block under key ${keyIdText(cipher.keyId)}`, 'an unencrypted block');
    payload = cipher.decrypt(payload, associatedData(offset, encoding), where());
  } else if (isEncrypted) {
    throw new CorruptionError(where(), 'an unencrypted block, because the footer names no key', 'an encrypted block');
  }
  return payload;
}

function decodedBytes(payload: Uint8Array, compression: number, where: () => string): number {
  if (compression === COMPRESSION_VALUES) return expandedBlockBytes(new Block(payload, where()));
  return compression === COMPRESSION_LZ4 ? readUint32(payload, 0) : payload.length;
}

/** Binds a block to its offset and encoding. The file's key binds it to its table. Valid until the next call. */
function associatedData(offset: number, encoding: number): Uint8Array {
  writeUint53(associated, 0, offset);
  associated[8] = encoding;
  return associated;
}
