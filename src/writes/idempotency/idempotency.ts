import { CairnError } from '../../base/errors.js';
import { featuresOf, HIGHEST_VERSION, type Features } from '../../base/versions.js';
import type { Group } from '../../groups/group.js';
import type { RowWriter } from '../../groups/rows.js';
import type { Revision } from '../../lsm/row-key.js';
import { specOf } from '../../commands/command-table.js';
import type { Command, Outcome, Retry } from '../../commands/command.js';
import type { NeedsFetch, State } from '../../commands/state.js';
import { tooLarge, type WriteLimits } from '../../commands/write-limits.js';
import { IdempotencyKeys } from './idempotency-keys.js';
import { withFewViolations } from './recorded-answer.js';
import { Sessions } from './sessions.js';

/** The rows of most writes and their records have no more beside the key and the value. */
const RECORD_BYTES = 128;

/** What an answer is recorded with. */
export interface Evaluation {
  readonly group: Group;
  readonly state: State;
  readonly limits: WriteLimits;
  /** Of the entry. */
  readonly revision: Revision;
  readonly rows: RowWriter;
}

/**
 * Makes repeated writes take effect once. The answer of a write is a row in the entry of the write, so
 * both are there or neither is (rule retries-meet-their-record).
 */
export class Idempotency {
  readonly #keys: IdempotencyKeys;
  readonly #sessions = new Sessions();

  constructor(partitionCount: number, features: Features = featuresOf(HIGHEST_VERSION)) {
    this.#keys = new IdempotencyKeys(partitionCount, features);
  }

  /** As `evaluate` for a command. */
  evaluate(command: Command, retry: Retry, evaluation: Evaluation): Outcome | NeedsFetch {
    const { state, limits, revision, rows, group } = evaluation;
    const before = this.answerOf(command, retry, group, state);
    if (before !== null) return before;
    const spec = specOf(command);
    // Room for the record too, so that a large value is not copied once more.
    if (command.kind === 'put') rows.reserve(spec.bytes(command) + command.contentType.length + RECORD_BYTES);
    const evaluated = spec.evaluate(command, state, limits, revision, rows);
    if (evaluated === 'needs-fetch') return evaluated;
    const isTooLarge = rows.length > limits.maxEntryBytes;
    const outcome = isTooLarge ? tooLarge(rows.length, limits.maxEntryBytes) : evaluated;
    if (isTooLarge) rows.clear();
    return this.record(command, retry, outcome, evaluation);
  }

  /** What was answered before, or null for a request that is new. */
  answerOf(command: Command, retry: Retry, group: Group, state: State): Outcome | NeedsFetch | null {
    return retry.by === 'session'
      ? this.#sessions.answerOf(command, retry, group, state)
      : this.#keys.answerOf(command, retry, state);
  }

  /**
   * Adds the row for an outcome, and returns what to answer: the same as later. It may be another error.
   * Then `rows` is empty.
   */
  record(command: Command, retry: Retry, outcome: Outcome, evaluation: Evaluation): Outcome | NeedsFetch {
    if (retry.by === 'key') {
      const refusal = this.#keys.record(command, retry, outcome, evaluation);
      return refusal ?? (outcome instanceof CairnError ? withFewViolations(outcome) : outcome);
    }
    this.#sessions.record(command, retry, outcome, evaluation);
    return outcome;
  }
}
