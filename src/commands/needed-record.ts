import { compareBytes, copyBytes } from '../base/bytes.js';
import type { FoundRecord } from '../engine/point-read.js';
import { recordPayloadStart } from '../lsm/record.js';
import { USER_DATA } from '../lsm/row-key.js';
import type { Txn, TxnOperation } from './command.js';
import type { Key } from './key.js';
import type { Work } from '../writes/step.js';

/** A record up to this size is kept whole, which saves the search through a transaction. */
const SMALL_RECORD_BYTES = 1024;

/**
 * Returns what the evaluation of `work` needs of a record that was read from disk. A delete or a condition
 * needs only the revision and the header. Without this, a batch that deletes 10,000 values of 1 MiB would
 * hold all of them in memory at once.
 */
export function neededRecord(work: Work, key: Key, namespace: number, found: FoundRecord | null): FoundRecord | null {
  if (found === null || namespace !== USER_DATA) return found;
  const { record, revision } = found;
  if (record.length <= SMALL_RECORD_BYTES || readsValue(work, key)) return found;
  return { record: copyBytes(record, 0, recordPayloadStart(record, 0, record.length)), revision };
}

function readsValue(work: Work, key: Key): boolean {
  switch (work.kind) {
    case 'put':
    case 'delete':
    case 'batch':
      return false;
    case 'patch':
      return true;
    case 'txn':
      return txnReadsValue(work, key);
    case 'step':
      return work.txn === undefined || txnReadsValue(work.txn, key);
  }
}

function txnReadsValue({ compares, success, failure }: Txn, { bytes }: Key): boolean {
  const isSame = (other: Key): boolean => compareBytes(other.bytes, bytes) === 0;
  const reads = ({ kind, key }: TxnOperation): boolean => kind !== 'put' && kind !== 'delete' && isSame(key);
  return (
    compares.some(({ target, key }) => target === 'value' && isSame(key)) || success.some(reads) || failure.some(reads)
  );
}
