// The changes of leases that go into the log. Their deadlines are in the leader's memory (database/etcd/).

import { compareBytes } from '../../../base/bytes.js';
import { CairnError, invalidRequest } from '../../../base/errors.js';
import type { KeySpan, LeaseGrantRequest, LeaseId } from '../../../encoding/codec/etcd-messages.js';
import { NO_ETCD_FIELDS } from '../../../storage/lsm/record.js';
import { ATTACHMENTS } from '../../../storage/lsm/row-key.js';
import type { Outcome } from '../command.js';
import { systemKey } from '../key.js';
import { NOT_HERE, payloadOf, type NeedsFetch } from '../state.js';
import { reservedChange, type EtcdChange } from './change.js';
import { etcdError } from './errors.js';
import { attachmentsOf, etcdKeyOf, leaseKeyOf, leaseValue, NO_LEASE } from './layout.js';
import { spanHas } from './validate.js';
import { writeEtcdChanges, type EtcdEvaluation } from './write-changes.js';

/** A shorter lease could expire during an ordinary election. etcd has the same limits by default. */
export const MIN_LEASE_SECONDS = 2;
export const MAX_LEASE_SECONDS = 9_000_000_000;

export function grantProblem({ ID, TTL }: LeaseGrantRequest): CairnError | null {
  if (TTL > MAX_LEASE_SECONDS) return etcdError('ttl_too_large');
  if (ID !== NO_LEASE && TTL >= MIN_LEASE_SECONDS) return null;
  return invalidRequest(`expected a lease with an id and at least ${MIN_LEASE_SECONDS} s, found ${ID} with ${TTL} s`);
}

export function grantLease({ ID, TTL }: LeaseGrantRequest, evaluation: EtcdEvaluation): Outcome | NeedsFetch {
  const key = leaseKeyOf(ID);
  const stored = evaluation.state.read(key);
  if (stored === NOT_HERE) return 'needs-fetch';
  if (stored !== null) return etcdError('lease_exists');
  return writeEtcdChanges([reservedChange(key, leaseValue(TTL))], evaluation) ?? { revision: evaluation.revision };
}

/**
 * Deletes a lease and its keys, all of which must be `writable`. If the keys do not fit into one entry, it deletes some
 * keys, keeps the lease, and responds with `isPartial`. Otherwise such a lease could never expire.
 */
export function revokeLease(
  id: LeaseId,
  writable: readonly KeySpan[],
  evaluation: EtcdEvaluation,
): Outcome | NeedsFetch {
  const { state, revision } = evaluation;
  const leaseKey = leaseKeyOf(id);
  const lease = state.read(leaseKey);
  if (lease === null) return etcdError('lease_not_found');
  const attachments = state.readRange({ namespace: ATTACHMENTS, ...attachmentsOf(id), withValues: true });
  if (lease === NOT_HERE || attachments === 'needs-fetch') return 'needs-fetch';
  const keys = attachments.rows.map(payloadOf).sort(compareBytes);
  if (!keys.every((key) => writable.some((span) => spanHas(span, etcdKeyOf(key))))) {
    return new CairnError('forbidden', 'the lease has a key that this user may not write');
  }
  const changes = keys.map((key): EtcdChange => ({
    key: systemKey(key),
    value: null,
    fields: NO_ETCD_FIELDS,
    previousLease: id,
  }));
  if (attachments.isWhole) changes.push(reservedChange(leaseKey, null));
  for (let count = changes.length; ; count >>>= 1) {
    const problem = writeEtcdChanges(changes.slice(0, count), evaluation);
    if (problem === null) return { revision, isPartial: !attachments.isWhole || count < changes.length };
    if (count === 1) return problem;
  }
}
