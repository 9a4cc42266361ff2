import type { CorruptionError } from '../../../base/errors.ts';
import type { Revision } from '../../../base/times.ts';
import { LATEST, REVISION_TRAILER_BYTES, writeRevisionTrailer } from '../../lsm/row-key.ts';
import { ROWS_ONLY, type TableProperties } from '../../lsm/table/properties.ts';
import { TableIndex } from '../../lsm/table/table-index.ts';
import { TableReader, type BlockSource } from '../../lsm/table/table-reader.ts';
import type { TableFile } from '../../lsm/version/table-file.ts';

/**
 * A reader for a table that cannot be opened. It has no filter, and one block that covers the table's whole range in the
 * manifest. Loading that block fails, so no read path needs a special case (rule holes-hide-older-versions). Workers
 * fail too, because a block of 0 bytes is never valid.
 */
export function lostTableReader(file: TableFile, error: CorruptionError): TableReader {
  const { fileNumber, sizeBytes, smallestRow } = file;
  const separators = {
    keys: smallestRow,
    keyEnds: Uint32Array.of(smallestRow.length),
    revisions: Float64Array.of(LATEST),
  };
  const index = TableIndex.of(separators, Float64Array.of(0, 0));
  const source: BlockSource = {
    getCached: () => undefined,
    load: (_table, _block, _kind, receiver) => receiver.loadFailed(error),
  };
  const meta = { fileNumber, cipher: null, sizeBytes, properties: propertiesOf(file), index };
  return new TableReader({ ...meta, filter: new Uint8Array(0), filterError: undefined }, source);
}

function propertiesOf(file: TableFile): TableProperties {
  return {
    entryCount: file.entryCount,
    rowCount: file.entryCount,
    tombstoneCount: 0,
    expiringCount: 0,
    blockCount: 1,
    rawBytes: file.sizeBytes,
    dataBytes: 0,
    minRevision: file.smallestRevision,
    maxRevision: file.largestRevision,
    earliestGarbageRevision: LATEST,
    quarterGarbageRevision: LATEST,
    filterKind: ROWS_ONLY,
    keyPrefixDepth: 0,
    smallest: internalKey(file.smallestRow, file.largestRevision),
    largest: internalKey(file.largestRow, file.smallestRevision),
  };
}

function internalKey(row: Uint8Array, revision: Revision): Uint8Array {
  const key = new Uint8Array(row.length + REVISION_TRAILER_BYTES);
  key.set(row);
  writeRevisionTrailer(key, row.length, revision);
  return key;
}
