import { SmallMap } from '../../base/small-map.ts';
import type { RowWriter } from '../../replication/groups/rows.ts';
import { TRANSACTIONS } from '../../storage/lsm/row-key.ts';
import type { Outcome } from '../commands/command.ts';
import { Step, type Evaluation } from '../writes/step.ts';
import { ATTEMPTS, type Attempt } from './attempt.ts';
import { recordKey } from './records.ts';

interface OfPrimary {
  readonly attempts: SmallMap<Attempt, Attempt>;
  readonly sinceMs: number;
}

const NONE: readonly Attempt[] = [];

/**
 * Commit records that no participant needs any more, until an entry of their primary partition
 * deletes them. If that entry is lost, the participants are notified again, and they come back
 * here. They wait for the next commit in that partition, because an entry of their own costs more
 * than the deletions in it.
 */
export class CleanupQueue {
  readonly #byPrimary: (OfPrimary | undefined)[] = [];

  add(attempt: Attempt, nowMs: number): void {
    const own = (this.#byPrimary[attempt.primary] ??= { attempts: new SmallMap(ATTEMPTS), sinceMs: nowMs });
    own.attempts.set(attempt, attempt);
  }

  of(primary: number): readonly Attempt[] {
    return this.#byPrimary[primary]?.attempts.values ?? NONE;
  }

  /** When the first of them was added, or Infinity if there is none. */
  sinceMs(primary: number): number {
    return this.#byPrimary[primary]?.sinceMs ?? Infinity;
  }

  /** The list that `of` has returned stays as it is. */
  clear(primary: number): void {
    this.#byPrimary[primary] = undefined;
  }
}

/** Deletes commit records whose intents are all resolved. */
export class CleanupStep extends Step {
  readonly #attempts: readonly Attempt[];

  constructor(attempts: readonly Attempt[]) {
    super();
    this.#attempts = attempts;
  }

  evaluate({ revision, rows }: Evaluation): Outcome {
    deleteCommitRecords(this.#attempts, rows);
    return { revision };
  }
}

export function deleteCommitRecords(attempts: readonly Attempt[], rows: RowWriter): void {
  for (const attempt of attempts) rows.delete(TRANSACTIONS, recordKey('commit-record', attempt.primary, attempt));
}
