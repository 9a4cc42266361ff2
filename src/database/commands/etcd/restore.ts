// A restore writes an etcd key with the create_revision, version and lease that the key has in a backup. The lease need
// not exist yet: a restore grants its leases last, so that none of them expires while the restore runs.

import { compareBytes } from '../../../base/bytes.ts';
import { invalidRequest, type CairnError } from '../../../base/errors.ts';
import { ETCD_KEYS } from '../../../base/etcd-keys.ts';
import type { RestoredKey } from '../../../encoding/codec/etcd-messages.ts';
import { jsonProblem } from '../../../encoding/codec/json-scan.ts';
import { recordContentType, recordEtcdFields } from '../../../storage/lsm/record.ts';
import type { KeyRights } from '../command-spec.ts';
import type { Outcome } from '../command.ts';
import { failureOf } from '../condition.ts';
import { systemKey } from '../key.ts';
import { NOT_HERE, payloadOf, type NeedsFetch, type Version } from '../state.ts';
import { contentTypeProblem, keyLengthProblem, valueProblem } from '../write-limits.ts';
import { etcdError } from './errors.ts';
import { NO_LEASE, userKeyOf } from './layout.ts';
import { writeEtcdChanges, type EtcdEvaluation } from './write-changes.ts';

/** Marks a restored version, whose fields do not tell whether the key existed before. No Txn reaches this position. */
export const RESTORED_POSITION = 0xffff;

/** A chosen create_revision could overtake the keys of other users in a lock, so the write needs the whole keyspace. */
export function restoreRefusal({ key, isDry }: RestoredKey, user: KeyRights): CairnError | null {
  return user.keyRefusal('read', userKeyOf(key)) ?? (isDry ? null : user.rangeRefusal('write', ETCD_KEYS));
}

export function restoreProblem(restored: RestoredKey, maxValueBytes: number): CairnError | null {
  const { key, value, contentType, createRevision, version } = restored;
  if (key.length === 0) return etcdError('empty_key');
  if (createRevision < 1 || version < 1) {
    return invalidRequest(
      `a restored etcd key needs a create_revision and a version above 0, but has ${createRevision} and ${version}`,
    );
  }
  return (
    keyLengthProblem(ETCD_KEYS.startKey.length + key.length) ??
    valueProblem(value.length, maxValueBytes) ??
    (contentType === '' ? jsonProblem(value, 0, value.length) : contentTypeProblem(contentType))
  );
}

export function restoreEtcdKey(restored: RestoredKey, evaluation: EtcdEvaluation): Outcome | NeedsFetch {
  const { state, revision } = evaluation;
  const { createRevision, version, lease, unchangedSince, isDry } = restored;
  const key = systemKey(userKeyOf(restored.key));
  const stored = state.read(key);
  if (stored === NOT_HERE) return 'needs-fetch';
  if (stored !== null && isSame(stored, restored)) return { revision: state.revision, isSame: true };
  const failure = unchangedSince > 0 ? failureOf({ unchangedSince }, stored, state) : null;
  if (failure !== null) return failure;
  if (createRevision > revision) return etcdError('future_revision');
  if (isDry) return { revision: state.revision };
  const previousLease = stored === null ? NO_LEASE : recordEtcdFields(stored.bytes, stored.recordStart).lease;
  const fields = { createRevision, version, lease, position: RESTORED_POSITION };
  const change = { key, value: restored, fields, previousLease };
  return state.violation(key, restored) ?? writeEtcdChanges([change], evaluation) ?? { revision };
}

function isSame(stored: Version, restored: RestoredKey): boolean {
  const { createRevision, version, lease } = recordEtcdFields(stored.bytes, stored.recordStart);
  return (
    createRevision === restored.createRevision &&
    version === restored.version &&
    lease === restored.lease &&
    recordContentType(stored.bytes, stored.recordStart) === restored.contentType &&
    compareBytes(payloadOf(stored), restored.value) === 0
  );
}
