import { without, type KeyRange } from '../../../base/key-ranges.js';
import type { CairnClient } from '../../../client/index.js';
import { missingRight } from '../../connect/missing-right.js';
import { keyCell } from '../../terminal/output.js';
import { firstToWrite, type Past, type WriteOptions } from './write-past.js';

export interface RestoreNeeds extends Pick<WriteOptions, 'beganAt' | 'isSameCluster'> {
  readonly span: KeyRange;
  readonly setsSchemas: boolean;
  readonly createsIndexes: boolean;
  /** The names of the other cluster settings that the restore replaces. */
  readonly others: readonly string[];
  readonly open: (span: KeyRange) => Promise<Past>;
}

/**
 * Throws if the user lacks the right for a step of the restore. The key range may include keys that the user may not
 * write, as long as these keys need no change.
 */
export async function checkRestoreRights(client: CairnClient, needs: RestoreNeeds): Promise<void> {
  const { write, isAdmin } = await client.rights();
  if (needs.setsSchemas && !isAdmin) throw missingRight('admin', 'set schemas (--no-schemas leaves them out)');
  if (needs.createsIndexes && !isAdmin) throw missingRight('admin', 'create indexes (--no-indexes leaves them out)');
  if (needs.others.length > 0 && !isAdmin) throw missingRight('admin', `set ${needs.others.join(', ')}`);
  for (const forbidden of without(needs.span, write)) {
    const key = await firstToWrite(client, await needs.open(forbidden), needs);
    if (key !== null) throw missingRight('write', `write the key ${JSON.stringify(keyCell(key))}`);
  }
}
