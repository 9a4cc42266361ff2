import type { CairnError } from '../base/errors.js';
import type { Group } from '../groups/group.js';
import type { RowWriter } from '../groups/rows.js';
import type { Revision } from '../lsm/row-key.js';
import type { Outcome, Retry } from '../commands/command.js';
import type { Txn } from '../commands/txn.js';
import type { Idempotency } from '../writes/idempotency/idempotency.js';
import type { NeedsFetch, State } from '../commands/state.js';
import type { Step } from '../writes/step.js';
import type { WriteLimits } from '../commands/write-limits.js';

/** The outcome of an `AnswerStep` for a transaction that was not answered before. */
export const NOT_ANSWERED: Outcome = { revision: 0 };

export interface AnswerStepOptions {
  readonly group: Group;
  readonly txn: Txn;
  readonly retry: Retry;
  readonly retries: Idempotency;
  /** Recorded as the answer if there is none. */
  readonly refusal: CairnError | null;
}

/** Finds the first answer to a transaction that comes again, in its home. */
export class AnswerStep implements Step {
  readonly kind = 'step';
  readonly above = 0;
  readonly keys = [];
  readonly age = null;
  readonly patienceMs = 0;
  readonly #options: AnswerStepOptions;

  constructor(options: AnswerStepOptions) {
    this.#options = options;
  }

  refusal(): null {
    return null;
  }

  evaluate(state: State, limits: WriteLimits, revision: Revision, rows: RowWriter): Outcome | NeedsFetch {
    const { group, txn, retry, retries, refusal } = this.#options;
    const before = retries.answerOf(txn, retry, group, state);
    if (before !== null) return before;
    if (refusal === null) return NOT_ANSWERED;
    return retries.record(txn, retry, refusal, { group, state, limits, revision, rows });
  }

  appended(): void {}
}
