// `cairn restore --prefix --at` makes keys what they were at a past revision. During an import, the etcd keyspace was
// an incomplete copy, so restoring that revision would delete the keys that the import copied later.

import { ETCD_STATE } from '../../../base/etcd-keys.ts';
import { AuthError, ConflictError, type CairnClient } from '../../../client/index.ts';
import { timeOf, warn, type Terminal } from '../../terminal/output.ts';

/** The start of `stateValue` during an import. Before the keyspace was enabled, the key could have any value. */
const IMPORTING = /^\{"compactRevision":\d+,"import":/;

/** Rejects if an import was unfinished at the revision `at`. Only warns if the user lacks the right to find out. */
export async function checkNoImportAt(terminal: Terminal, client: CairnClient, at: number): Promise<void> {
  const unfinished = `an import of etcd was unfinished at ${timeOf(at)}`;
  const state = await client.getRaw(ETCD_STATE, { at }).catch((error: unknown) => {
    if (!(error instanceof AuthError) || error.code !== 'forbidden') throw error;
    const problem =
      'you lack the right to read the key "state{etcd}", ' + `so the restore cannot check whether ${unfinished}`;
    warn(terminal, `${problem}. If so, the restore deletes the keys that were imported later`);
    return null;
  });
  if (state === null || !IMPORTING.test(Buffer.from(state.bytes).toString())) return;
  const remedy = 'Nothing was changed. Choose a time after the import with --at, or other keys with --prefix';
  throw new ConflictError('precondition_failed', `${unfinished}, so its keys were incomplete. ${remedy}`, 'refused');
}
