// The checker of the rule update-one-changes-one-key. Each claim writes the id of its call into the job, so the rows of
// committed entries tell which keys a call has changed, even if its client has had no answer.

import { REVISIONS_PER_MS } from '../../src/base/times.ts';
import { InvariantViolation } from './invariant-violation.ts';
import type { RowHistory } from './queries/row-history.ts';

/** The records of retries expire after a day, which passes at once if a clock is that far ahead. */
const RETENTION = 23 * 3_600_000 * REVISIONS_PER_MS;

export interface Job {
  readonly due: number;
  /** The id of the call that has claimed the job. */
  readonly by?: number;
}

/** The answer to one attempt of a call, which asks for an unclaimed job that is due at `now`. */
export interface ClaimAnswer {
  readonly id: number;
  readonly now: number;
  readonly revision: number;
  readonly job: { readonly key: string; readonly value: string } | null;
  /** The jobs whose puts were answered before the call's first attempt began. */
  readonly earlierJobs: readonly string[];
}

/** Throws an InvariantViolation. A call that is retried across a forced promotion may claim twice. */
export function checkClaims(
  prefix: string,
  history: RowHistory,
  answers: readonly ClaimAnswer[],
  mayRepeat: boolean,
): void {
  const rows = history.keysUnder(prefix).flatMap((key) => history.versionsOf(key));
  const claims = rows.filter(({ payload }) => jobOf(payload).by !== undefined).sort((a, b) => a.revision - b.revision);
  for (const [key, ofKey] of Map.groupBy(claims, (claim) => claim.key))
    if (ofKey.length > 1) throw broken(`${key} was claimed as ${ofKey[0]!.payload} and as ${ofKey[1]!.payload}`);
  const revisions = rows.map(({ revision }) => revision);
  if (mayRepeat || Math.max(...revisions) - Math.min(...revisions) > RETENTION) return;

  const byCall = Map.groupBy(claims, ({ payload }) => jobOf(payload).by);
  for (const [id, ofCall] of byCall)
    if (ofCall.length > 1) throw broken(`call ${id} has claimed ${ofCall[0]!.key} and ${ofCall[1]!.key}`);
  for (const { id, now, revision, job, earlierJobs } of answers) {
    const claim = byCall.get(id)?.[0];
    const isReturned =
      job === null
        ? claim === undefined
        : claim?.key === job.key && claim.payload === job.value && claim.revision === revision;
    if (!isReturned)
      throw broken(
        `call ${id} has returned ${JSON.stringify(job)} @${revision}, but has written ${JSON.stringify(claim)}`,
      );
    if (job !== null && jobOf(job.value).due > now) throw broken(`call ${id} has claimed ${job.key} before it was due`);
    if (job !== null) continue;
    // The revision of a recorded null may be below that of a claim in another partition, so only the last state counts.
    const left = earlierJobs.find((key) => {
      const { due, by } = jobOf(history.versionsOf(key).at(-1)!.payload);
      return due <= now && by === undefined;
    });
    if (left !== undefined) throw broken(`call ${id} has returned null although ${left} was left`);
  }
}

function jobOf(payload: string | null): Job {
  return JSON.parse(payload!) as Job;
}

function broken(problem: string): InvariantViolation {
  return new InvariantViolation('update-one-changes-one-key', problem);
}
