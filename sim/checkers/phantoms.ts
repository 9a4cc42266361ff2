import { InvariantViolation } from './invariant-violation.ts';
import type { Row } from './queries/written-entries.ts';

/** The response to a transaction that has compared one range. Keys are bytes as latin1. */
export interface ComparedRange {
  readonly startKey: string;
  readonly endKey: string | null;
  readonly since: number;
  /** The revision of the response. */
  readonly revision: number;
  readonly succeeded: boolean;
}

/**
 * Checks rule compared-ranges-stay against the users' rows in all committed entries. A comparison must hold exactly if
 * nothing has changed in its range between the read and the commit. The tombstone of a key that was already absent, as
 * after a put and a delete in one transaction, may count as a change or not.
 */
export function checkPhantoms(answers: readonly ComparedRange[], rows: readonly Row[]): void {
  const ordered = rows.toSorted((a, b) => a.revision - b.revision);
  for (const answer of answers) {
    const change = firstChange(answer, ordered);
    if (answer.succeeded === (change === null)) continue;
    const range = JSON.stringify([answer.startKey, answer.endKey]);
    const found = change === null ? 'has changed, but nothing has happened there' : `is unchanged, but ${change}`;
    throw new InvariantViolation(
      'compared-ranges-stay',
      `a transaction at ${answer.revision} has found that the range ${range}, since ${answer.since}, ${found}`,
    );
  }
}

function firstChange(
  { startKey, endKey, since, revision, succeeded }: ComparedRange,
  ordered: readonly Row[],
): string | null {
  const seen = new Map<string, Row>();
  for (const row of ordered) {
    if (row.key < startKey || (endKey !== null && row.key >= endKey)) continue;
    const before = seen.get(row.key);
    const staysAbsent = row.payload === null && (!before || before.payload === null || before.expiresAt <= since);
    if (row.revision <= since) seen.set(row.key, row);
    else if (row.revision <= revision && !(succeeded && staysAbsent))
      return `${JSON.stringify(row.key)} was written at ${row.revision}`;
  }
  const expired = [...seen.values()].find(({ expiresAt }) => expiresAt > since && expiresAt <= revision);
  return expired === undefined ? null : `${JSON.stringify(expired.key)} has expired at ${expired.expiresAt}`;
}
