// The checker of the rule forced-promotion-keeps-its-mark.
//
// A forced promotion forks the history: the old source may go on, and so does the new one. Each of
// the two lines is a branch. An answer must fit one branch as a whole, and the state of its node says
// which one.
//
// A rewind forks the history too. No node's state tells these branches apart, so the time of the answer does.

import type { MirrorState } from '../../../src/streams/mirror/state.ts';
import { InvariantViolation } from '../invariant-violation.ts';
import { RowHistory } from '../queries/row-history.ts';

export const KEEPS_ITS_MARK = 'forced-promotion-keeps-its-mark';

/** What a forced promotion has reported. */
export interface Fork {
  /** Of the history that it begins. */
  readonly historyId: string;
  readonly mark: number;
  /** The lowest revision that the new source shows. Its users' writes are above it. */
  readonly floor: number;
  /** False if it admits that some partitions may have later changes. */
  readonly isExact: boolean;
}

export interface Branch {
  /** Null unless a forced promotion begins the branch. */
  readonly fork: Fork | null;
  /** The time of the rewind that begins the branch. */
  readonly rewoundMs?: number;
  /** It must have the rows of all committed transactions. */
  readonly history: RowHistory;
}

/** What a node knows of its cluster at one moment. */
export type Standpoint = Pick<MirrorState, 'history' | 'mark'>;

/**
 * The branch that a node shows of the source at the time `atMs`. A mirror that has taken a new history shows the
 * old one until its copy ends. A source has no mark.
 */
export function branchOf(branches: readonly Branch[], { history, mark }: Standpoint, atMs: number): number {
  const ids = history === null ? [] : [history, ...history.ancestors].map(({ id }) => id);
  return branches.findLastIndex(({ fork, rewoundMs = -Infinity }) =>
    fork === null ? atMs >= rewoundMs : ids.includes(fork.historyId) && (mark?.revision ?? Infinity) >= fork.floor,
  );
}

/** Each branch must begin with the values and expiry times that the one before had at the mark. */
export function checkForks(branches: readonly Branch[]): void {
  for (const [i, { fork, history }] of branches.entries()) {
    if (fork?.isExact !== true) continue;
    const before = branches[i - 1]!.history;
    for (const key of new Set([...before.keysUnder(''), ...history.keysUnder('')])) {
      const atMark = before.find(key, fork.mark);
      const expected = atMark !== null && atMark.expiresAt > fork.floor ? atMark : null;
      const found = history.find(key, fork.floor);
      if (expected?.payload === found?.payload && expected?.expiresAt === found?.expiresAt) continue;
      const [wanted, shown] = [expected, found].map((row) => (row === null ? 'absent' : `as @${row.revision}`));
      const problem = `expected ${key} ${wanted} after the promotion at the mark ${fork.mark}, found it ${shown}`;
      throw new InvariantViolation(KEEPS_ITS_MARK, problem);
    }
  }
}

/** Leaves out the rows that a forced promotion has discarded, and the rows at its floor with which it has undone them. */
export function withoutDiscardedRows(history: RowHistory, fork: Fork | null): RowHistory {
  if (fork === null) return history;
  const kept = new RowHistory();
  for (const row of history.keysUnder('').flatMap((key) => history.versionsOf(key)))
    if (row.revision <= fork.mark || row.revision > fork.floor) kept.add(row);
  return kept;
}

/** The history below the floor has rows that no longer count, so no read and no watch may begin there. */
export function checkFloor({ fork }: Branch, what: string, revision: number): void {
  if (fork === null || revision >= fork.floor) return;
  const problem = `${what} begins @${revision}, below the floor ${fork.floor} of the promotion`;
  throw new InvariantViolation(KEEPS_ITS_MARK, problem);
}
