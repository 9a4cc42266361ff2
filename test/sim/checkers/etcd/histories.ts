// Builds small histories of the etcd keyspace for the tests of its checkers.

import type { Call, Item, Outcome, Put, Request, Result } from '../../../../sim/checkers/etcd/calls.ts';
import { LeaseDeadlines } from '../../../../sim/checkers/etcd/leases.ts';
import { checkResponses } from '../../../../sim/checkers/etcd/responses.ts';
import { Timeline, type CommittedEntry } from '../../../../sim/checkers/etcd/timeline.ts';
import { checkWrites } from '../../../../sim/checkers/etcd/writes.ts';
import type { Row } from '../../../../sim/checkers/queries/written-entries.ts';
import { NO_ETCD_FIELDS, type EtcdFields } from '../../../../src/storage/lsm/record.ts';
import { USER_DATA } from '../../../../src/storage/lsm/row-key.ts';

type EntryRow = Omit<Row, 'revision'>;

export function row(key: string, payload: string | null, fields: Partial<EtcdFields> = {}): EntryRow {
  const etcd = { ...NO_ETCD_FIELDS, ...fields };
  return { namespace: USER_DATA, key, payload, isJson: true, expiresAt: Infinity, etcd };
}

/** An entry is appended after as many milliseconds as its revision says. */
export function entry(revision: number, ...rows: EntryRow[]): CommittedEntry {
  return { revision, appendedMs: revision, rows: rows.map((each) => ({ ...each, revision })) };
}

export const ENABLED: CommittedEntry = entry(10, row('state{etcd}', '{"compactRevision":10}'));

export function created(key: string, revision: number): Item {
  return { key, value: 'x', create: revision, mod: revision, version: 1, lease: 0n };
}

export function rowOf({ key, value, create, version, lease }: Item): EntryRow {
  return row(`{etcd}${key}`, value, { createRevision: create, version, lease });
}

export function put(key: string, lease = 0n): Put {
  return { kind: 'put', key, value: 'x', lease, withPrevious: false };
}

export function response(revision: number, result: Result): Outcome {
  return { kind: 'response', revision, result };
}

export function call(request: Request, outcome: Outcome = { kind: 'unknown' }, more: Partial<Call> = {}): Call {
  return { node: 'n1', request, outcome, sentMs: 0, floor: 10, ceiling: Infinity, historyFloor: 0, ...more };
}

export function check(log: readonly CommittedEntry[], calls: readonly Call[], fastestClock = 1): void {
  const timeline = new Timeline([ENABLED, ...log]);
  checkWrites(timeline, calls, new LeaseDeadlines(timeline, calls, fastestClock));
  checkResponses(timeline, calls);
}
