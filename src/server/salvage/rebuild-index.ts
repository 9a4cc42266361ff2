// A table whose index or footer is lost, as in a truncated file, still has its data blocks. They begin at offset 0, and
// each ends with its own checksum. So the first offset at which the checksum matches is the end of a block.
import { compareBytes, readUint32 } from '../../base/bytes.ts';
import { PLAIN, readKeyId } from '../../base/key-id.ts';
import { crc32c } from '../../encoding/codec/crc32c.ts';
import type { Keyring } from '../../encoding/codec/keyring.ts';
import { LATEST } from '../../storage/lsm/row-key.ts';
import { locationChecksum, tableIdentity, type TableIdentity } from '../../storage/lsm/table/block-codec.ts';
import { BlockCursor } from '../../storage/lsm/table/block-cursor.ts';
import { BLOCK_ENCRYPTED, BLOCK_TRAILER_BYTES, COMPRESSION_VALUES } from '../../storage/lsm/table/format.ts';
import { TableIndex, TableIndexBuilder } from '../../storage/lsm/table/table-index.ts';
import { readBlock } from '../../storage/lsm/table/table-reader.ts';
import type { TableFile } from '../../storage/lsm/version/table-file.ts';

export interface RebuiltIndex extends TableIdentity {
  readonly index: TableIndex;
  /** The row key of the last entry that was found. */
  readonly lastRow: Uint8Array;
}

/** Indexes the blocks before the first damaged block. Returns null if there are none. */
export function rebuildIndex(
  { fileNumber, entryCount }: TableFile,
  bytes: Uint8Array,
  keyring: Keyring,
): RebuiltIndex | null {
  const builder = new TableIndexBuilder();
  const cursor = new BlockCursor();
  let identity: TableIdentity | null = null;
  let lastRow: Uint8Array = new Uint8Array(0);
  for (let offset = 0, entries = 0; entries < entryCount;) {
    const stored = storedBlockAt(fileNumber, bytes, offset);
    if (stored === null) break;
    const isEncrypted = (stored.at(-BLOCK_TRAILER_BYTES)! & BLOCK_ENCRYPTED) !== 0;
    identity ??= tableIdentity(keyring, fileNumber, isEncrypted ? readKeyId(stored, 0) : PLAIN);
    cursor.reset(readBlock(identity, { offset, sizeBytes: stored.length }, stored));
    cursor.seekToFirst();
    const firstRow = rowKeyAt(cursor);
    builder.add(firstRow, compareBytes(firstRow, lastRow) === 0 ? cursor.revision : LATEST, stored.length);
    do entries++;
    while (cursor.next());
    lastRow = rowKeyAt(cursor);
    offset += stored.length;
  }
  return (
    identity && { ...identity, index: TableIndex.decode(builder.finish(), builder.count, 'rebuilt index'), lastRow }
  );
}

/** Returns a copy. */
function rowKeyAt({ key, keyStart, keyLength }: BlockCursor): Uint8Array {
  return Buffer.from(key.subarray(keyStart, keyStart + keyLength));
}

function storedBlockAt(fileNumber: number, bytes: Uint8Array, offset: number): Uint8Array | null {
  let checksum = locationChecksum(fileNumber, offset, new Uint8Array(0));
  let checkedEnd = offset;
  for (let trailer = offset + 1; trailer + BLOCK_TRAILER_BYTES <= bytes.length; trailer++) {
    // A trailer begins with a known encoding.
    if ((bytes[trailer]! & ~BLOCK_ENCRYPTED) > COMPRESSION_VALUES) continue;
    checksum = crc32c(bytes.subarray(checkedEnd, trailer + 1), checksum);
    checkedEnd = trailer + 1;
    if (checksum === readUint32(bytes, checkedEnd)) return bytes.subarray(offset, trailer + BLOCK_TRAILER_BYTES);
  }
  return null;
}
