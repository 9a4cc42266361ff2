import type { Revision } from '../../base/times.ts';
import { firstProblem } from '../commands/write-limits.ts';
import type { Group } from '../../replication/groups/group.ts';
import { Coordinator, type CoordinatorOptions } from './coordinator.ts';
import type { LeaderLocks } from './leader-locks.ts';
import { IntentGate } from './intent-gate.ts';
import type { OpenRecords } from './open-records.ts';
import { Outcomes, type OutcomesOptions } from './outcomes.ts';
import { Participants } from './participants.ts';

export type TransactionsOptions = Omit<CoordinatorOptions & OutcomesOptions, 'participants' | 'outcomes' | 'local'>;

/** Puts together what two-phase commit needs on one node. */
export class Transactions {
  readonly records: OpenRecords;
  readonly locks: LeaderLocks;
  readonly coordinator: Coordinator;
  readonly participants: Participants;
  readonly outcomes: Outcomes;
  readonly gate: IntentGate;

  constructor(options: TransactionsOptions) {
    this.records = options.records;
    this.locks = options.locks;
    this.outcomes = new Outcomes({
      ...options,
      local: (attempt, readTimestamp) => this.coordinator.outcomeOf(attempt, readTimestamp),
    });
    const parts = { ...options, outcomes: this.outcomes };
    this.participants = new Participants(parts);
    this.coordinator = new Coordinator({ ...parts, participants: this.participants });
    this.gate = new IntentGate({ ...parts, resolve: (request) => this.participants.resolve(request) });
  }

  /** Whether the log of this leader may end with an unresolved intent. */
  mayHaveIntents({ partition }: Group): boolean {
    return !this.records.isRead(partition) || this.locks.isLocked(partition);
  }

  /** The primary partitions of the intents that may write, which these groups have at or below `revision`. */
  primariesOf(groups: readonly Group[], revision: Revision): readonly number[] {
    const refusal = firstProblem(groups, ({ partition }) => this.records.refusal(partition));
    if (refusal !== null) throw refusal;
    if (this.records.intentCount === 0) return [];
    const primaries = groups.flatMap(({ partition }) =>
      this.records
        .of(partition)
        .intents.values.flatMap((intent) =>
          intent.revision <= revision && intent.mayWrite ? [intent.attempt.primary] : [],
        ),
    );
    return [...new Set(primaries)];
  }

  close(): void {
    this.coordinator.queue.rejectWaiting();
    this.participants.close();
    this.records.close();
  }
}
