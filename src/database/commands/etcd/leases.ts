// The changes of leases that go into the log. Their deadlines are in the leader's memory (database/etcd/leases/).

import { compareBytes } from '../../../base/bytes.ts';
import { CairnError, invalidRequest } from '../../../base/errors.ts';
import { covers, disjoint } from '../../../base/key-ranges.ts';
import type { Principal } from '../../../base/principal.ts';
import type { KeySpan, LeaseGrantRequest, LeaseId } from '../../../encoding/codec/etcd-messages.ts';
import { NO_ETCD_FIELDS } from '../../../storage/lsm/record.ts';
import { ATTACHMENTS } from '../../../storage/lsm/row-key.ts';
import type { Outcome } from '../command.ts';
import { systemKey } from '../key.ts';
import { NOT_HERE, payloadOf, type NeedsFetch } from '../state.ts';
import { reservedChange, type EtcdChange } from './change.ts';
import { etcdError } from './errors.ts';
import { attachmentsOf, isOpenEnded, leaseKeyOf, leaseValue, NO_LEASE, userRangeOf } from './layout.ts';
import { FOREIGN_KEY } from './lease-rights.ts';
import { writeEtcdChanges, type EtcdEvaluation } from './write-changes.ts';

/** A shorter lease could expire during an ordinary election. etcd has the same limits by default. */
export const MIN_LEASE_SECONDS = 2;
export const MAX_LEASE_SECONDS = 9_000_000_000;
/** Bounds the leader's memory. The list of all leases fits into the 4 MiB that gRPC clients accept by default. */
export const MAX_LEASES = 250_000;

export function grantProblem({ ID, TTL }: LeaseGrantRequest): CairnError | null {
  if (TTL > MAX_LEASE_SECONDS) return etcdError('ttl_too_large');
  if (ID !== NO_LEASE && TTL >= MIN_LEASE_SECONDS) return null;
  return invalidRequest(
    `a lease needs an id and a ttl of at least ${MIN_LEASE_SECONDS} s, but the request has the id ${ID} and ${TTL} s`,
  );
}

export function grantLease(
  { ID, TTL }: LeaseGrantRequest,
  owner: Principal | undefined,
  evaluation: EtcdEvaluation,
): Outcome | NeedsFetch {
  const key = leaseKeyOf(ID);
  const stored = evaluation.state.read(key);
  if (stored === NOT_HERE) return 'needs-fetch';
  if (stored !== null) return etcdError('lease_exists');
  if ((evaluation.limits.leaseCount?.() ?? 0) >= MAX_LEASES) {
    const advice = 'revoke some leases, or attach several keys to one lease';
    return new CairnError('too_large', `the keyspace may have at most ${MAX_LEASES} leases; ${advice}`);
  }
  return (
    writeEtcdChanges([reservedChange(key, leaseValue(TTL, owner))], evaluation) ?? { revision: evaluation.revision }
  );
}

/**
 * Deletes a lease and its keys, all of which must be `writable`. If the keys do not fit into one entry, it deletes some
 * keys and responds with `isPartial`. The lease then gets the ttl 0, so that every leader rejects its keep-alives and
 * deletes its remaining keys (rule ended-leases-stay-ended).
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
  const ranges = disjoint(writable.map(userRangeOf));
  if (!keys.every((key) => covers(ranges, key))) return FOREIGN_KEY;
  const changes = keys.map((key): EtcdChange => ({
    key: systemKey(key),
    value: null,
    fields: NO_ETCD_FIELDS,
    previousLease: id,
  }));
  if (attachments.isWhole) changes.push(reservedChange(leaseKey, null));
  // The leader checks no rights, so it must not delete keys whose rights are unchecked here.
  const mayDeleteAll = attachments.isWhole || writable.some((span) => span.key.length === 0 && isOpenEnded(span));
  const ending = mayDeleteAll ? [reservedChange(leaseKey, leaseValue(0))] : [];
  for (let count = changes.length; ; count >>>= 1) {
    const isPartial = !attachments.isWhole || count < changes.length;
    const problem = writeEtcdChanges(isPartial ? changes.slice(0, count).concat(ending) : changes, evaluation);
    if (problem === null) return { revision, isPartial };
    if (count <= 1) return problem;
  }
}
