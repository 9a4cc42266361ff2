// While `cairn etcd import` fills the keyspace, the keyspace is *closed*: it serves no client, and no lease expires.
// Its state then names one *run* of that command, and only writes that name the same run are accepted. So a forgotten
// run can change neither the work of a later run nor a keyspace that is in use (rule etcd-imports-are-exclusive).

import { CairnError, invalidRequest } from '../../../base/errors.ts';
import { ETCD_KEYS, ETCD_LEASES } from '../../../base/etcd-keys.ts';
import { IMPORT_ACTION, type ImportStep } from '../../../encoding/codec/etcd-messages.ts';
import { USER_DATA } from '../../../storage/lsm/row-key.ts';
import type { Outcome } from '../command.ts';
import type { NeedsFetch, State, Version } from '../state.ts';
import { reservedChange } from './change.ts';
import { etcdError } from './errors.ts';
import { importOf, STATE_KEY, stateValue } from './layout.ts';
import { writeEtcdChanges, type EtcdEvaluation } from './write-changes.ts';

const ID = /^[\da-f]{1,32}$/;

export function importStepProblem({ action, source }: ImportStep, run: string): CairnError | null {
  const isValid =
    action === IMPORT_ACTION.begin ? ID.test(source) : action === IMPORT_ACTION.abort || action === IMPORT_ACTION.open;
  return isValid && ID.test(run)
    ? null
    : invalidRequest(
        'invalid etcd import request: the action is unknown, ' +
          'or the id of the run or of the source cluster is missing or malformed',
      );
}

/** `stored` is the state of the keyspace. `run` is empty for the write of a client. */
export function runRefusal(run: string, stored: Version): CairnError | null {
  if (run === (importOf(stored)?.run ?? '')) return null;
  return etcdError(run === '' ? 'importing' : 'import_replaced');
}

/** Each step also compacts, so that no client can read a revision of the incomplete copy. */
export function evaluateImportStep(
  step: ImportStep,
  run: string,
  stored: Version,
  evaluation: EtcdEvaluation,
): Outcome | NeedsFetch {
  const { state, revision } = evaluation;
  const opens = step.action === IMPORT_ACTION.open;
  const refusal = opens ? runRefusal(run, stored) : newRunRefusal(step, stored, state);
  if (refusal !== null) return refusal;
  if (step.sourceRevision >= revision) {
    return conflict(
      `cannot import from etcd: its revision ${step.sourceRevision} must be below this cluster's revision ${revision}`,
    );
  }
  const value = stateValue(revision, opens ? undefined : { source: importOf(stored)?.source ?? step.source, run });
  return writeEtcdChanges([reservedChange(STATE_KEY, value)], evaluation) ?? { revision };
}

function newRunRefusal({ action, source }: ImportStep, stored: Version, state: State): CairnError | NeedsFetch | null {
  const unfinished = importOf(stored);
  if (action === IMPORT_ACTION.abort) return unfinished ? null : conflict('there is no unfinished import');
  if (unfinished !== null) {
    if (unfinished.source === source) return null;
    const problem =
      `an import from the etcd cluster ${unfinished.source} is unfinished, ` + `but --from names the cluster ${source}`;
    return conflict(`${problem}; correct --from, or discard that import with \`cairn etcd import --abort\``);
  }
  const key = firstKeyOrLease(state);
  if (key === null || key === 'needs-fetch') return key;
  return conflict('the etcd keyspace already has keys or leases; an import never changes a keyspace in use');
}

/** Returns a user key, or null if the keyspace is empty. */
export function firstKeyOrLease(state: State): Uint8Array | NeedsFetch | null {
  for (const keys of [ETCD_KEYS, ETCD_LEASES]) {
    const range = state.readRange({ namespace: USER_DATA, ...keys, withValues: false });
    if (range === 'needs-fetch') return range;
    if (range.rows.length > 0 || !range.isWhole) return range.rows[0]?.key ?? keys.startKey;
  }
  return null;
}

function conflict(message: string): CairnError {
  return new CairnError('precondition_failed', message);
}
