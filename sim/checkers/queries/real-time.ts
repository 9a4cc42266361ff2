import { InvariantViolation } from '../invariant-violation.ts';
import { describe, shownKey, type Answer } from './answers.ts';
import { asBytes, type RowHistory } from './row-history.ts';

const RULE = 'reads-are-linearizable';

/** A client was told that it has changed the key. */
export interface AnsweredWrite {
  readonly key: string;
  readonly revision: number;
  /** The whole value, if the client has sent it. Null for a delete. */
  readonly payload?: string | null;
  readonly invoked: number;
  readonly returned: number;
}

/** The model is built from the logs. This ties it to what clients were told. */
export function checkWritesKept(writes: readonly AnsweredWrite[], values: RowHistory): void {
  for (const { key, revision, payload } of writes) {
    const row = values.newest(asBytes(key), revision);
    if (row?.revision === revision && (payload === undefined || row.payload === payload)) continue;
    throw new InvariantViolation('answered-is-durable', `no log has the write of ${shownKey(key)} @${revision}`);
  }
}

/**
 * Throws unless the revisions that the cluster chose for queries are strictly serializable. A query sees each
 * write that was answered before it began, none that began after its answer, and no older state than a query
 * that was answered before it began.
 */
export function checkRealTime(all: readonly Answer[], writes: readonly AnsweredWrite[], values: RowHistory): void {
  const answers = all.filter(({ question }) => question.request.at === undefined);
  for (const answer of answers) {
    const problem = writeProblem(answer, writes) ?? earlierAnswerProblem(answer, answers, values);
    if (problem !== null) throw new InvariantViolation(RULE, `${describe(answer)} ${problem}`);
  }
}

function writeProblem(answer: Answer, writes: readonly AnsweredWrite[]): string | null {
  for (const { key, revision, invoked, returned } of writes) {
    if (!key.startsWith(answer.question.request.prefix)) continue;
    const isSeen = revision <= answer.revision;
    if (!isSeen && returned < answer.invoked) return `misses the earlier write of ${shownKey(key)} @${revision}`;
    if (isSeen && invoked > answer.returned) return `is above the later write of ${shownKey(key)} @${revision}`;
  }
  return null;
}

/** Revisions of different partitions need not rise with time, so only a different state is wrong. */
function earlierAnswerProblem(answer: Answer, answers: readonly Answer[], values: RowHistory): string | null {
  for (const earlier of answers) {
    if (earlier.returned > answer.invoked || earlier.revision <= answer.revision) continue;
    const changed = values
      .keysUnder(asBytes(answer.question.request.prefix))
      .filter((key) => key.startsWith(asBytes(earlier.question.request.prefix)))
      .find((key) => values.find(key, answer.revision) !== values.find(key, earlier.revision));
    if (changed !== undefined) return `shows an older ${shownKey(changed)} than a query before it @${earlier.revision}`;
  }
  return null;
}
