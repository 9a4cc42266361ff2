import { compareRanges, readUint32, readUint53, writeUint32, writeUint53 } from '../../../base/bytes.ts';
import { CairnError, CorruptionError } from '../../../base/errors.ts';
import { keyIdText, PLAIN, readKeyId, writeKeyId, type KeyId } from '../../../base/key-id.ts';
import { formatsText, readsFormat } from '../../../base/versions.ts';
import { locationChecksum } from './block-codec.ts';
import {
  ENCRYPTED_TABLE_VERSION,
  FOOTER_BYTES,
  FOOTER_CHECKSUM_AT,
  FOOTER_FILE_NUMBER_AT,
  FOOTER_FILTER_AT,
  FOOTER_INDEX_AT,
  FOOTER_KEY_ID_AT,
  FOOTER_MAGIC_AT,
  FOOTER_PROPERTIES_AT,
  FOOTER_VERSION_AT,
  PLAIN_TABLE_VERSION,
  TABLE_MAGIC,
  type BlockHandle,
} from './format.ts';

export interface Footer {
  /** Its size is 0 when the table has no filter. */
  readonly filter: BlockHandle;
  readonly index: BlockHandle;
  readonly properties: BlockHandle;
  /** The key of all blocks, or PLAIN. */
  readonly keyId: KeyId;
}

export function encodeFooter(fileNumber: number, offset: number, footer: Footer): Uint8Array {
  const bytes = new Uint8Array(FOOTER_BYTES);
  writeHandle(bytes, FOOTER_FILTER_AT, footer.filter);
  writeHandle(bytes, FOOTER_INDEX_AT, footer.index);
  writeHandle(bytes, FOOTER_PROPERTIES_AT, footer.properties);
  writeUint53(bytes, FOOTER_FILE_NUMBER_AT, fileNumber);
  writeKeyId(bytes, FOOTER_KEY_ID_AT, footer.keyId);
  writeUint32(bytes, FOOTER_VERSION_AT, versionOf(footer.keyId));
  writeUint32(bytes, FOOTER_CHECKSUM_AT, locationChecksum(fileNumber, offset, bytes.subarray(0, FOOTER_CHECKSUM_AT)));
  bytes.set(TABLE_MAGIC, FOOTER_MAGIC_AT);
  return bytes;
}

/** `bytes` are the last FOOTER_BYTES of a file of `sizeBytes`. */
export function parseFooter(fileNumber: number, sizeBytes: number, bytes: Uint8Array): Footer {
  const where = `table ${fileNumber}, footer`;
  if (sizeBytes < FOOTER_BYTES || bytes.length !== FOOTER_BYTES) {
    throw new CorruptionError(where, `${FOOTER_BYTES} bytes at the end of the file`, `${bytes.length} of ${sizeBytes}`);
  }
  if (compareRanges(bytes, FOOTER_MAGIC_AT, TABLE_MAGIC.length, TABLE_MAGIC, 0, TABLE_MAGIC.length) !== 0) {
    const found = Buffer.from(bytes.subarray(FOOTER_MAGIC_AT)).toString('hex');
    throw new CorruptionError(where, 'the magic "CairnSST"', `bytes ${found}`);
  }
  const offset = sizeBytes - FOOTER_BYTES;
  const expected = readUint32(bytes, FOOTER_CHECKSUM_AT);
  const found = locationChecksum(fileNumber, offset, bytes.subarray(0, FOOTER_CHECKSUM_AT));
  if (found !== expected) {
    const writtenAs = readUint53(bytes, FOOTER_FILE_NUMBER_AT);
    const what = `${found.toString(16)} (the footer names table ${writtenAs})`;
    throw new CorruptionError(where, `CRC32C ${expected.toString(16)}`, what);
  }
  const version = readUint32(bytes, FOOTER_VERSION_AT);
  if (!readsFormat('table', version)) {
    throw new CairnError(
      'configuration',
      `${where}: expected format version ${formatsText('table')}, found ${version}; a newer Cairn wrote this table`,
    );
  }
  const keyId = readKeyId(bytes, FOOTER_KEY_ID_AT);
  if (version !== versionOf(keyId)) {
    throw new CorruptionError(where, `format version ${versionOf(keyId)} with key ${keyIdText(keyId)}`, `${version}`);
  }
  const footer = {
    filter: readHandle(bytes, FOOTER_FILTER_AT),
    index: readHandle(bytes, FOOTER_INDEX_AT),
    properties: readHandle(bytes, FOOTER_PROPERTIES_AT),
    keyId,
  };
  const filterEnd = footer.filter.offset + footer.filter.sizeBytes;
  const indexEnd = footer.index.offset + footer.index.sizeBytes;
  const propertiesEnd = footer.properties.offset + footer.properties.sizeBytes;
  if (footer.index.offset !== filterEnd || footer.properties.offset !== indexEnd || propertiesEnd !== offset) {
    const layout = `ends ${filterEnd}, ${indexEnd}, ${propertiesEnd}`;
    throw new CorruptionError(where, `filter, index and properties to be contiguous up to ${offset}`, layout);
  }
  return footer;
}

function versionOf(keyId: KeyId): number {
  return keyId === PLAIN ? PLAIN_TABLE_VERSION : ENCRYPTED_TABLE_VERSION;
}

function writeHandle(bytes: Uint8Array, at: number, handle: BlockHandle): void {
  writeUint53(bytes, at, handle.offset);
  writeUint32(bytes, at + 8, handle.sizeBytes);
}

function readHandle(bytes: Uint8Array, at: number): BlockHandle {
  return { offset: readUint53(bytes, at), sizeBytes: readUint32(bytes, at + 8) };
}
