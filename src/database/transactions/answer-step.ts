import type { CairnError } from '../../base/errors.ts';
import type { Outcome, Retry, Txn } from '../commands/command.ts';
import type { Idempotency } from '../writes/idempotency/idempotency.ts';
import type { NeedsFetch } from '../commands/state.ts';
import { Step, type Evaluation } from '../writes/step.ts';

/** The outcome of an `AnswerStep` for a transaction that was not answered before. */
export const NOT_ANSWERED: Outcome = { revision: 0 };

export interface AnswerStepOptions {
  readonly txn: Txn;
  readonly retry: Retry;
  readonly idempotency: Idempotency;
  /** This is recorded as the answer if there is none. */
  readonly refusal: CairnError | null;
}

/** Finds the recorded answer to a repeated transaction, in one of its partitions. */
export class AnswerStep extends Step {
  readonly #options: AnswerStepOptions;

  constructor(options: AnswerStepOptions) {
    super();
    this.#options = options;
  }

  evaluate(evaluation: Evaluation): Outcome | NeedsFetch {
    const { txn, retry, idempotency, refusal } = this.#options;
    const before = idempotency.answerOf(txn, retry, evaluation.group, evaluation.state);
    if (before !== null) return before;
    if (refusal === null) return NOT_ANSWERED;
    return idempotency.record(txn, retry, refusal, evaluation);
  }
}
