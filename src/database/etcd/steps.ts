import { CairnError } from '../../base/errors.ts';
import { ETCD_STATE, etcdKindOf } from '../../base/etcd-keys.ts';
import type { Group } from '../../replication/groups/group.ts';
import { CLUSTER_DATA } from '../../storage/lsm/row-key.ts';
import type { Outcome } from '../commands/command.ts';
import { reservedChange } from '../commands/etcd/change.ts';
import { firstKeyOrLease } from '../commands/etcd/import.ts';
import { isEnabledBy, NO_VALUE, STATE_KEY, stateValue } from '../commands/etcd/layout.ts';
import { writeEtcdChanges } from '../commands/etcd/write-changes.ts';
import { systemKey } from '../commands/key.ts';
import { NOT_HERE, type NeedsFetch } from '../commands/state.ts';
import type { LeaderLocks } from '../transactions/leader-locks.ts';
import { Step, type Evaluation } from '../writes/step.ts';

/**
 * Enables the keyspace, if it has no keys. The check and the change are one entry of the keyspace's own partition, so no
 * key without etcd's fields can slip in. The keyspace begins compacted, which hides the history of earlier keys.
 */
export class EnableStep extends Step {
  override readonly changesUserKeys = true;
  readonly #locks: Pick<LeaderLocks, 'lockedKeys'>;

  constructor(locks: Pick<LeaderLocks, 'lockedKeys'>) {
    super();
    this.#locks = locks;
  }

  override refusal(group: Group): CairnError | null {
    const isLocked = this.#locks.lockedKeys(group).some((key) => etcdKindOf(key) !== null);
    return isLocked ? new CairnError('not_ready', 'a transaction has locked a key of the etcd keyspace; retry') : null;
  }

  evaluate(evaluation: Evaluation): Outcome | NeedsFetch {
    const { state, revision } = evaluation;
    const stored = state.read(STATE_KEY);
    if (stored === NOT_HERE) return 'needs-fetch';
    if (stored !== null) return isEnabledBy(stored) ? { revision: state.revision } : notEmpty(ETCD_STATE);
    const key = firstKeyOrLease(state);
    if (key !== null) return key === 'needs-fetch' ? key : notEmpty(key);
    return writeEtcdChanges([reservedChange(STATE_KEY, stateValue(revision))], evaluation) ?? { revision };
  }
}

function notEmpty(key: Uint8Array): CairnError {
  const expected = 'the etcd API reserves "state{etcd}" and the keys under "{etcd}" and "leases{etcd}"';
  const found = JSON.stringify(Buffer.from(key).toString().slice(0, 200));
  return new CairnError(
    'precondition_failed',
    `${expected}, but the cluster has ${found}; move or delete these keys first`,
  );
}

const HEARTBEAT_KEY = systemKey(Buffer.from('etcd-heartbeat'));

/** Raises the revision of the keyspace without changing a key, so that this revision stays in the history window. */
export class HeartbeatStep extends Step {
  evaluate({ rows, revision }: Evaluation): Outcome {
    rows.put(CLUSTER_DATA, HEARTBEAT_KEY, NO_VALUE, 0, '');
    return { revision };
  }
}
