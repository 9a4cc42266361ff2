import type { CairnError } from '../../base/errors.ts';
import type { Revision } from '../../base/times.ts';
import type { Group } from '../../replication/groups/group.ts';
import type { Raft } from '../../replication/raft/raft.ts';

export interface ConfirmationWaiter {
  /** Called after the confirmation has succeeded or failed. It may be called again for the same confirmation. */
  confirmationEnded(): void;
}

/**
 * The proof that a replica has applied every write that was acknowledged before some gets arrived. All gets of one
 * partition and one round share it. A get is tried again with `options` once the confirmation has ended.
 */
export class ReadConfirmation {
  readonly group: Group;
  /** When the first of the gets arrived, by the monotonic clock. */
  readonly beganMs: number;
  readonly options: { readonly at: 0; readonly confirmation: ReadConfirmation } = { at: 0, confirmation: this };
  isPending = true;
  error: CairnError | null = null;
  /** The gets judge expiry at this timestamp. No request that ended before they arrived has used a later timestamp. */
  timestamp: Revision = 0;
  /** The clocks of a quorum stay above this timestamp, so a key that has expired by then stays expired. */
  bound: Revision = 0;
  #raft: Raft | null = null;
  readonly #waiters: ConfirmationWaiter[] = [];
  #ended: Promise<void> | null = null;

  constructor(group: Group, beganMs: number) {
    this.group = group;
    this.beganMs = beganMs;
  }

  /** False after a failure, and after the confirmed replica has left this node. */
  get isValid(): boolean {
    return this.#raft === this.group.raft;
  }

  /** Call it only while the confirmation is pending. */
  wait(waiter: ConfirmationWaiter): void {
    const waiters = this.#waiters;
    if (waiters.length === 0 || waiters[waiters.length - 1] !== waiter) waiters.push(waiter);
  }

  /** Call it only while the confirmation is pending. The promise never rejects. */
  ended(): Promise<void> {
    return (this.#ended ??= new Promise((confirmationEnded) => this.wait({ confirmationEnded })));
  }

  succeed(raft: Raft, timestamp: Revision, bound: Revision): void {
    this.#raft = raft;
    this.timestamp = timestamp;
    this.bound = bound;
    this.#end();
  }

  fail(error: CairnError): void {
    this.error = error;
    this.#end();
  }

  #end(): void {
    this.isPending = false;
    for (const waiter of this.#waiters.splice(0)) waiter.confirmationEnded();
  }
}
