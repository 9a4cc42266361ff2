// The command that carries all writes of the etcd API. Each request becomes at most one entry, with its own revision.

import { CairnError, errorOrThrow, invalidRequest } from '../../../base/errors.ts';
import { ETCD_KEYS, etcdKindOf } from '../../../base/etcd-keys.ts';
import type { Principal } from '../../../base/principal.ts';
import type { Revision } from '../../../base/times.ts';
import type { EtcdWrite, KeySpan, TxnRequest } from '../../../encoding/codec/etcd-messages.ts';
import { decodeEtcd, encodeEtcd } from '../../../encoding/codec/etcd-protocol.ts';
import type { CommandSpec, KeyRights } from '../command-spec.ts';
import type { EtcdCommand, Outcome } from '../command.ts';
import { systemKey } from '../key.ts';
import { NOT_HERE, type NeedsFetch } from '../state.ts';
import { firstProblem } from '../write-limits.ts';
import { reservedChange } from './change.ts';
import { etcdError } from './errors.ts';
import { evaluateImportStep, importStepProblem, runRefusal } from './import.ts';
import {
  compactRevisionOf,
  etcdKeyOf,
  isEnabledBy,
  isOneKey,
  NO_VALUE,
  STATE_KEY,
  stateValue,
  userKeyOf,
  userRangeOf,
} from './layout.ts';
import { attachRefusal } from './lease-rights.ts';
import { grantLease, grantProblem, revokeLease } from './leases.ts';
import { restoreEtcdKey, restoreProblem, restoreRefusal } from './restore.ts';
import { TxnRun } from './txn-run.ts';
import { accessesOf, countPresent, txnProblem, usedValueBytes, type Access } from './validate.ts';
import { writeEtcdChanges, type EtcdEvaluation } from './write-changes.ts';

/** The default of etcd. `--max-value-mb` does not apply, because a Secret of Kubernetes can exceed 1 MiB. */
export const MAX_ETCD_REQUEST_BYTES = 1.5 * 2 ** 20;

export const ETCD_SPEC: CommandSpec<EtcdCommand> = {
  isLong: false,
  addsData: ({ write }) =>
    !write.revoke && !write.compact && (!write.txn || accessesOf(write.txn).some(({ kind }) => kind === 'put')),
  partition: ({ partition }) => partition,
  submit: (command, route, done) => route.write(command.partition, command, done),
  keys: ({ write }) => accessesIn(write).flatMap((span) => (isOneKey(span) ? [systemKey(userKeyOf(span.key))] : [])),
  bytes: ({ write }) => bytesOf(write),
  own: (command) => command,
  readsValue: () => true,
  usedValueBytes: ({ write: { txn } }, { bytes }) =>
    txn && etcdKindOf(bytes) === 'key' ? usedValueBytes(txn, etcdKeyOf(bytes)) : Infinity,

  rights({ write: { txn, compact, restore, importStep, writable = [] } }, user) {
    if (txn) return firstProblem(accessesOf(txn), (access) => accessRefusal(access, user));
    if (restore) return restoreRefusal(restore, user);
    // A user who may write no key at all has no use for a lease, and gets the refusal for the whole keyspace.
    if (compact || importStep || writable.length === 0) return user.rangeRefusal('write', ETCD_KEYS);
    return firstProblem(writable, (span) => spanRefusal('write', span, user));
  },

  validate({ write }, { maxValueBytes }) {
    const { txn, grant, revoke, compact, restore, importStep, importRun = '' } = write;
    const count = countPresent(txn, grant, revoke, compact, restore, importStep);
    if (count !== 1)
      return invalidRequest(`an etcd write must contain exactly one request, but this write has ${count}`);
    if (importStep) return importStepProblem(importStep, importRun);
    if (restore) return restoreProblem(restore, Math.max(MAX_ETCD_REQUEST_BYTES, maxValueBytes));
    const problem = (txn && txnProblem(txn)) ?? (grant && grantProblem(grant));
    return problem ?? (bytesOf(write) > MAX_ETCD_REQUEST_BYTES ? etcdError('request_too_large') : null);
  },

  evaluate(command, state, limits, revision, rows) {
    const outcome = evaluateWrite(command, { state, limits, revision, rows });
    return outcome === 'needs-fetch' || outcome instanceof CairnError ? outcome : { term: state.term, ...outcome };
  },

  encode: ({ write }) => ({ etcd: { message: encodeEtcd('EtcdWrite', write) } }),
  encodeAnswer: (answer, id) => ({ id, etcd: { message: encodeEtcd('EtcdResult', answer) } }),
  decodeAnswer: (_, { etcd }) => (etcd?.message ? decodeEtcd('EtcdResult', Buffer.from(etcd.message)) : null),
  plainAnswer: (_, revision) => ({ revision }),
  isPlainAnswer: ({ txn, isPartial }) => !txn && isPartial !== true,
};

export function spanRefusal(right: 'read' | 'write', span: KeySpan, user: KeyRights): CairnError | null {
  return isOneKey(span) ? user.keyRefusal(right, userKeyOf(span.key)) : user.rangeRefusal(right, userRangeOf(span));
}

function accessRefusal(access: Access, user: KeyRights): CairnError | null {
  const refusal = access.isRevealing ? spanRefusal('read', access, user) : null;
  return refusal ?? (access.kind === 'read' ? null : spanRefusal('write', access, user));
}

function accessesIn({ txn, restore }: EtcdWrite): readonly Access[] {
  if (txn) return accessesOf(txn);
  if (!restore) return [];
  return [{ kind: 'put', key: restore.key, rangeEnd: NO_VALUE, isRevealing: true, valueBytes: restore.value.length }];
}

function bytesOf(write: EtcdWrite): number {
  let bytes = 0;
  for (const { key, rangeEnd, valueBytes } of accessesIn(write)) bytes += key.length + rangeEnd.length + valueBytes;
  for (const { key, rangeEnd } of write.writable ?? []) bytes += key.length + rangeEnd.length;
  return bytes;
}

function evaluateWrite({ write, user }: EtcdCommand, evaluation: EtcdEvaluation): Outcome | NeedsFetch {
  const { txn, grant, revoke, compact, restore, importStep, importRun = '', writable = [] } = write;
  const stored = evaluation.state.read(STATE_KEY);
  if (stored === NOT_HERE) return 'needs-fetch';
  if (!isEnabledBy(stored)) return etcdError('not_enabled');
  if (importStep) return evaluateImportStep(importStep, importRun, stored, evaluation);
  const refusal = runRefusal(importRun, stored);
  if (refusal !== null) return refusal;
  if (txn) return evaluateTxn(txn, write, user, evaluation);
  if (restore) return restoreEtcdKey(restore, evaluation);
  if (grant) return grantLease(grant, user, evaluation);
  if (revoke) return revokeLease(revoke.ID, writable, evaluation);
  return evaluateCompact(compact!.revision, compactRevisionOf(stored), evaluation);
}

function evaluateTxn(
  request: TxnRequest,
  { maxResponseBytes, ignoresCompaction = false }: EtcdWrite,
  user: Principal | undefined,
  evaluation: EtcdEvaluation,
): Outcome | NeedsFetch {
  const { state, revision } = evaluation;
  const run = new TxnRun(state, revision, maxResponseBytes || Infinity, ignoresCompaction);
  try {
    const txn = run.txn(request);
    if (!run.isComplete) return 'needs-fetch';
    if (run.revisionProblem !== null) return run.revisionProblem;
    const refusal = user === undefined ? null : attachRefusal(run.changes, user, evaluation);
    if (refusal !== null) return refusal;
    const violation = firstProblem(run.changes, ({ key, value }) => value && state.violation(key, value));
    return violation ?? writeEtcdChanges(run.changes, evaluation) ?? { revision: txn.header.revision, txn };
  } catch (error) {
    const problem = errorOrThrow(error);
    return run.isComplete ? problem : 'needs-fetch';
  }
}

/** Compact only stores its revision. The versions below that revision leave with the history window. */
function evaluateCompact(wanted: Revision, compacted: Revision, evaluation: EtcdEvaluation): Outcome {
  const { state, revision } = evaluation;
  if (wanted <= compacted) return etcdError('compacted', { minRevision: compacted });
  if (wanted > state.logRevision()) return etcdError('future_revision');
  return writeEtcdChanges([reservedChange(STATE_KEY, stateValue(wanted))], evaluation) ?? { revision };
}
