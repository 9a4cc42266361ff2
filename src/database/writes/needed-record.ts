import { copyBytes } from '../../base/bytes.js';
import type { FoundRecord } from '../../storage/engine/point-read.js';
import { recordPayloadStart } from '../../storage/lsm/record.js';
import { USER_DATA } from '../../storage/lsm/row-key.js';
import type { Key } from '../commands/key.js';
import { workSpecOf, type Work } from './step.js';

/** A record up to this size is kept whole, which saves the search through a transaction. */
const SMALL_RECORD_BYTES = 1024;

/**
 * Returns what the evaluation of `work` needs of a record that was read from disk. A delete or a
 * condition needs only the revision and the header. Without this, a batch that deletes 10,000
 * values of 1 MiB would hold all of them in memory at once.
 */
export function neededRecord(work: Work, key: Key, namespace: number, found: FoundRecord | null): FoundRecord | null {
  if (found === null || namespace !== USER_DATA) return found;
  const { record, revision } = found;
  if (record.length <= SMALL_RECORD_BYTES || workSpecOf(work).readsValue(work, key)) return found;
  return { record: copyBytes(record, 0, recordPayloadStart(record, 0, record.length)), revision };
}
