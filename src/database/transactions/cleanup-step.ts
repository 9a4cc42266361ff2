import type { RowWriter } from '../../replication/groups/rows.js';
import { TRANSACTIONS } from '../../storage/lsm/row-key.js';
import type { Outcome } from '../commands/command.js';
import { Step, type Evaluation } from '../writes/step.js';
import type { Attempt } from './attempt.js';
import { recordKey } from './records.js';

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
  for (const attempt of attempts) rows.delete(TRANSACTIONS, recordKey('decision', attempt.primary, attempt));
}
