import { CairnError } from '../../../base/errors.ts';
import type { Outcome } from '../../commands/command.ts';
import { etcdError } from '../../commands/etcd/errors.ts';
import { ALL_ETCD_KEYS, leaseIdOfName, leaseKeyOf } from '../../commands/etcd/layout.ts';
import { revokeLease } from '../../commands/etcd/leases.ts';
import { NOT_HERE, type NeedsFetch } from '../../commands/state.ts';
import { Step, type Evaluation } from '../../writes/step.ts';
import type { Lease } from './deadlines.ts';

/**
 * Deletes an overdue lease and its keys. While the step waits for the disk, the lease may be renewed, or be revoked and
 * granted again, and the term may end. So each evaluation checks all of this again (rule leases-last-their-ttl).
 */
export class ExpiryStep extends Step {
  override readonly changesUserKeys = true;
  readonly #lease: Lease;
  readonly #isOverdue: () => boolean;

  constructor(lease: Lease, isOverdue: () => boolean) {
    super();
    this.#lease = lease;
    this.#isOverdue = isOverdue;
  }

  override refusal(): CairnError | null {
    return this.#isOverdue()
      ? null
      : new CairnError(
          'precondition_failed',
          'the lease was not deleted, because it was renewed just before its expiry',
        );
  }

  evaluate(evaluation: Evaluation): Outcome | NeedsFetch {
    const id = leaseIdOfName(this.#lease.name);
    const stored = evaluation.state.read(leaseKeyOf(id));
    if (stored === NOT_HERE) return 'needs-fetch';
    if (stored?.revision !== this.#lease.revision) return etcdError('lease_not_found');
    return revokeLease(id, [ALL_ETCD_KEYS], evaluation);
  }

  override appended(): void {
    this.#lease.isEnding = true;
  }
}
