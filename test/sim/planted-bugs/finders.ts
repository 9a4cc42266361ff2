// A planted bug proves something only while a test finds it. This module knows the tests of each bug, its finders.
// Most finders plant their bug themselves, and so have its name in their source. The others are ordinary tests, which
// `npm run sim:bugs` runs a second time with the bug.
import fs from 'node:fs';
import path from 'node:path';
import type { Mutation } from '../../../src/base/mutations.ts';
import { projectRoot } from '../../tidy/source-tree.ts';

/** For each bug, a unique part of the title of an ordinary test that fails with the bug. */
const FAILING_TESTS: Readonly<Partial<Record<Mutation, string>>> = {
  'cluster-answer-before-commit': 'a log that can not write answers everything in time',
  'cluster-full-log-spins': 'an entry that finds the log full asks for another turn',
  'cluster-commit-hint-ahead': 'a restarted leader does not apply a write',
  'cluster-read-without-round': 'a ReadIndex round on a slow follower',
  'cluster-read-before-applied': 'a ReadIndex round on a slow follower',
  'cluster-snapshot-in-pieces': 'a snapshot whose chunk arrives in several pieces',
  'cluster-instant-below-writes': 'below what was written or read is answered at once',
  'cluster-instant-of-one-node': 'where a leader has given a later revision',
  'cluster-scan-before-applied': 'what other replicas have is not taken to be here',
  'cluster-past-without-round': 'reads that meet expired versions at a time ask once',
  'cluster-clock-not-raised': 'a ReadIndex round binds the clock of a follower',
  'cluster-clock-uncapped': 'a clock that jumps ahead while the node runs is not followed',
  'engine-slow-reader-waited-for': 'a slow reader holds up a snapshot for some seconds',
  'membership-gone-unsettled': 'only the leader reports a replica as removed',
  'replica-serves-before-own-entry': 'a new leader evaluates a condition only after',
  'replica-overlay-ignored': 'keys with the same hash are told apart',
  'replica-replaced-answered': 'the overlay dies with its term',
  'routing-unknown-retried': 'a write whose answer was lost is unknown and never sent again',
  'server-stale-bound-late': 'the age of a state counts from when its round was asked for',
  'server-refusal-before-commit': 'a condition that fails on an uncommitted write',
  'idempotency-key-not-asked': 'a write that is sent again gets the same answer from any node',
  'txn-attempt-outlives-term': 'neither an aborted attempt nor one of an earlier term commits',
  'txn-given-up-after-deciding': 'reports the outcome of an attempt, and only when it is committed',
  'txn-earlier-leader-answers': 'reports the outcome of an attempt, and only when it is committed',
  'txn-outcome-before-commit': 'reports the outcome of an attempt, and only when it is committed',
  'txn-compared-key-not-locked': 'two transactions that each compare the key that the other writes',
  'txn-home-ignores-locks': 'two transactions that each compare the key that the other writes',
  'txn-lock-counts-early': 'when a commit record is written, its intents are committed',
  'txn-write-ignores-lock': 'a put to a locked key waits until the transaction has its revision',
  'txn-decided-below-locks': 'the revision of a commit record is above its intents',
  'txn-late-lock-counts': 'rows are stored at the revision of the transaction',
  'txn-written-at-end': 'rows are stored at the revision of the transaction',
  'txn-decided-after-expiry': 'nothing commits on a value that has expired since',
  'txn-question-binds-nothing': 'an attempt that was called open commits above the read timestamp',
  'txn-over-means-never': 'a reader that hears "over"',
  'txn-home-not-held': 'a read of one partition repeats its round',
  'txn-forgotten-early': 'a commit record stays until an unreachable partition',
  'txn-waits-in-a-circle': 'with wait-die, many transactions of the same keys',
  'txn-lock-after-snapshot-lost': 'while the intents of a new snapshot are read',
  'txn-ended-lock-trusted': 'the resolve of an intent counts only in the term of the leader',
  'watch-unconfirmed': 'a watch on a node that is cut off does not advance',
  'watch-entry-revision': 'a watch waits for an open transaction, then delivers',
  'watch-begins-late': 'a new watch delivers a change that was applied but not yet resolved',
  'watch-unsorted': 'a resumed watch merges writes and expiries',
  'watch-gap-behind-state': 'the changes of a watch begin at the revision of its initial state',
};

/** Each of these files plants all bugs whose names begin with the word. */
const FILE_OF_FAMILY: Readonly<Record<string, string>> = {
  raft: 'replication/raft/mutations.sim.test.ts',
  upgrade: 'server/node/format-1/upgrade.sim.test.ts',
};

export interface Finder {
  /** The path of a test file, relative to test/. */
  readonly file: string;
  /** A part of the title of the test that must fail with the bug. Null if the file plants the bug itself. */
  readonly title: string | null;
}

/** Returns the source of each test file, by its path relative to test/. */
export function readTests(): Map<string, string> {
  const folder = path.join(projectRoot(), 'test');
  const files = fs
    .readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.test.ts'));
  return new Map(files.map((file) => [file, fs.readFileSync(path.join(folder, file), 'utf8')]));
}

/** Returns no finder if the bug's title in `FAILING_TESTS` occurs in no file, or in several files. */
export function findersOf(bug: Mutation, tests: ReadonlyMap<string, string>): Finder[] {
  const filesWith = (text: string): string[] => [...tests.keys()].filter((file) => tests.get(file)!.includes(text));
  const title = FAILING_TESTS[bug];
  if (title !== undefined) {
    const files = filesWith(title);
    return files.length === 1 ? [{ file: files[0]!, title }] : [];
  }
  const family = FILE_OF_FAMILY[bug.split('-')[0]!];
  if (family !== undefined) return tests.has(family) ? [{ file: family, title: null }] : [];
  return filesWith(`'${bug}'`).map((file) => ({ file, title: null }));
}
