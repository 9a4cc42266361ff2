// Compares what feeds and backups have taken out of a source with one branch of its history. That
// history has every committed row, so each comparison is exact. Each function returns what is wrong, or null.

import { revisionToMs } from '../../../src/base/times.ts';
import { modelMatches } from '../queries/filter-model.ts';
import type { BackupClaim, Restored } from '../backups.ts';
import type { FeedFolder } from '../feed-files.ts';
import { receive, type FeedRun } from '../feeds.ts';
import { isRaw, shorten } from '../operation.ts';
import type { RowHistory } from '../queries/row-history.ts';
import type { Row } from '../queries/written-entries.ts';
import { isInRange } from '../scan.ts';
import type { Watched } from '../watched.ts';
import { eventsOf } from './source-history.ts';

const ETCD_FIELDS = ['createRevision', 'version', 'lease'] as const;

type Range = Pick<Watched, 'startKey' | 'endKey'>;

/** A change or an item. */
interface Fact {
  readonly kind?: string;
  readonly key: string;
  readonly revision: number;
  readonly value: string | null;
}

export function findInFeedRun(run: FeedRun, history: RowHistory): string | null {
  const { story, problem } = receive(run);
  const found = problem ?? (story && findInStory(story, history));
  return found && `${run.name}: ${found}`;
}

export function findInStory(story: Watched, history: RowHistory): string | null {
  return findInState(story, history) ?? findInEvents(story, history);
}

function findInState(story: Watched, history: RowHistory): string | null {
  if (story.state === undefined) return null;
  const rows = history
    .liveUnder('', story.from)
    .filter((row) => isInRange(row.key, story) && matches(story, row.payload));
  return difference(`the state @${story.from}`, rows.map(factOf), story.state);
}

function findInEvents(story: Watched, history: RowHistory): string | null {
  const { from, told, events } = story;
  const before = ({ key, revision }: Fact): string | null => history.find(key, revision - 1)?.payload ?? null;
  for (const [i, event] of events.entries()) {
    if (event.revision < (events[i - 1]?.revision ?? 0)) return `${describe(event)} is out of order`;
    if (event.revision <= event.toldBefore) return `${describe(event)} came after a status @${event.toldBefore}`;
    if (event.previous !== undefined && event.previous !== before(event)) {
      return `${describe(event)} has a wrong previous value`;
    }
  }
  const changes = keysIn(story, history).flatMap((key) => eventsOf(history, key));
  const expected = changes.flatMap((change): Fact[] => {
    if (change.revision <= from) return [];
    if (matches(story, change.value)) return [change];
    if (!matches(story, before(change))) return [];
    return [change.kind === 'put' ? { ...change, kind: 'leave', value: null } : change];
  });
  return difference(`the run from @${from} to @${told}`, expected, events, ({ revision }) => revision <= told);
}

export function findInFeedFolder(folder: FeedFolder, history: RowHistory): string | null {
  const rows = rowsIn(folder, history);
  const between = (from: number, to: number): Row[] => rows.filter(({ revision }) => revision > from && revision <= to);
  let reach = folder.since;
  for (const { from, to, changes } of folder.files) {
    const file = `${folder.name}: the file from @${from} to @${to}`;
    if (from > reach) return `${file} leaves a gap behind @${reach}`;
    reach = Math.max(reach, to);
    const problem = difference(file, between(from, to).map(factOf), changes);
    if (problem !== null) return problem;
  }
  return difference(
    `${folder.name}, whose status was @${folder.claimed},`,
    between(reach, folder.claimed).map(factOf),
    [],
  );
}

/** A restore may also have values that have expired by its revision. */
export function findInRestore({ at, items }: Restored, history: RowHistory): string | null {
  const rows = history.keysUnder('').flatMap((key) => history.newest(key, at) ?? []);
  const isLive = ({ key }: Fact): boolean => history.find(key, at) !== null;
  const problem = difference(`the restore @${at}`, rows.map(factOf), items, isLive);
  if (problem !== null) return problem;
  for (const item of items) {
    const { expiresAt, etcd } = history.newest(item.key, at)!;
    const field = ETCD_FIELDS.find((name) => item.etcd?.[name] !== etcd?.[name]);
    if (field !== undefined)
      return `${describe(item)} has the ${field} ${item.etcd?.[field]}, expected ${etcd?.[field]}`;
    const expectedMs = expiresAt === Infinity ? 0 : revisionToMs(expiresAt);
    if (item.expiresAtMs !== expectedMs)
      return `${describe(item)} expires at ${item.expiresAtMs} ms, expected ${expectedMs}`;
  }
  return null;
}

export function findInClaims(claims: readonly BackupClaim[], history: RowHistory): string | null {
  const rows = rowsIn({ startKey: '', endKey: null }, history);
  for (const { untilMs, reach } of claims) {
    const missed = rows.find(({ revision }) => revision > reach && revisionToMs(revision) < untilMs);
    if (missed === undefined) continue;
    const files = `the files end @${reach}, before ${describe(factOf(missed))}`;
    return `a node said that all before ${untilMs} ms can be restored, but ${files}`;
  }
  return null;
}

/** All that is found must be expected, and found once. All that is expected and due must be found. */
function difference(
  what: string,
  expected: readonly Fact[],
  found: readonly Fact[],
  isDue: (fact: Fact) => boolean = () => true,
): string | null {
  const missing = new Map(expected.map((fact) => [idOf(fact), fact]));
  const stray = found.find((fact) => !missing.delete(idOf(fact)));
  if (stray !== undefined) return `${what} has ${describe(stray)}, which the source does not have there`;
  const lacking = [...missing.values()].find(isDue);
  return lacking === undefined ? null : `${what} lacks ${describe(lacking)}`;
}

function matches({ filter }: Watched, value: string | null): boolean {
  return filter === undefined || (value !== null && !isRaw(value) && modelMatches(filter, value));
}

function keysIn(range: Range, history: RowHistory): string[] {
  return history.keysUnder('').filter((key) => isInRange(key, range));
}

function rowsIn(range: Range, history: RowHistory): Row[] {
  return keysIn(range, history).flatMap((key) => history.versionsOf(key));
}

/** A write of a value that has expired already counts as a deletion. */
function factOf({ key, revision, payload, expiresAt }: Row): Fact {
  return { key, revision, value: expiresAt <= revision ? null : payload };
}

function idOf({ kind = '', key, revision, value }: Fact): string {
  return `${kind} ${key} ${revision} ${value}`;
}

function describe({ kind, key, revision, value }: Fact): string {
  return `${kind === undefined ? '' : `${kind} `}${key} = ${shorten(value ?? 'nothing')} @${revision}`;
}
