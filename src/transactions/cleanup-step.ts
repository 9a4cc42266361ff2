import type { RowWriter } from '../groups/rows.js';
import { TRANSACTIONS, type Revision } from '../lsm/row-key.js';
import type { Outcome } from '../commands/command.js';
import type { State } from '../commands/state.js';
import type { WriteLimits } from '../commands/write-limits.js';
import type { Step } from '../writes/step.js';
import type { Attempt } from './attempt.js';
import { recordKey } from './records.js';

/** Deletes decisions that no partition has a lock of any more. */
export class CleanupStep implements Step {
  readonly kind = 'step';
  readonly above = 0;
  readonly keys = [];
  readonly age = null;
  readonly patienceMs = 0;
  readonly #attempts: readonly Attempt[];

  constructor(attempts: readonly Attempt[]) {
    this.#attempts = attempts;
  }

  refusal(): null {
    return null;
  }

  evaluate(_state: State, _limits: WriteLimits, revision: Revision, rows: RowWriter): Outcome {
    deleteCommitRecords(this.#attempts, rows);
    return { revision };
  }

  appended(): void {}
}

export function deleteCommitRecords(attempts: readonly Attempt[], rows: RowWriter): void {
  for (const attempt of attempts) rows.delete(TRANSACTIONS, recordKey('decision', attempt.home, attempt));
}
