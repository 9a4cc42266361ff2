// A checkpoint records how far a feed has delivered. Checkpoints change every second, so they have their own setting,
// apart from the filters and secrets of the definitions.
//
// A former job owner may still report a position at any time. The sink has confirmed that position, but perhaps for a
// run that a replay has ended, or for a deleted feed of the same name. So a checkpoint names its feed by id and run,
// applies only to that run, and never moves back (rule feeds-are-fenced).
import { REVISIONS_PER_MS, type Revision } from '../../base/times.ts';
import { defineSetting, type SettingDefinition, type Versioned } from '../../replication/cluster/settings.ts';
import type { Feed, FeedDefinitions } from './definition.ts';

/** The position up to which the sink has confirmed a run. */
export interface Position {
  /** The sink has all changes up to this revision. It also advances while nothing changes. */
  readonly revision: Revision;
  /** The revision of the last batch. The name of the next file begins with it. */
  readonly batchRevision: Revision;
  /** The next key of the initial state to send, in hex. Null if no state remains to be sent. */
  readonly stateFrom: string | null;
}

export interface Checkpoint extends Pick<Feed, 'name' | 'id' | 'run'> {
  readonly position: Position;
  /** The error of the last attempt, or null if that attempt succeeded. */
  readonly error: string | null;
}

export interface FeedCheckpoints extends Versioned {
  /** The epoch of the definitions that the last writer knew. */
  readonly definitionsEpoch: number;
  readonly feeds: readonly Checkpoint[];
}

export const FEED_CHECKPOINTS: SettingDefinition<FeedCheckpoints> = defineSetting<FeedCheckpoints>({
  name: 'feed-checkpoints',
  expected: 'the checkpoints of feeds',
  isValid: ({ definitionsEpoch, feeds }) => Number.isSafeInteger(definitionsEpoch) && feeds.every(isCheckpoint),
  backup: false,
});

export function isCheckpoint({ id, run, position }: Checkpoint): boolean {
  return typeof id === 'string' && [run, position.revision, position.batchRevision].every(Number.isSafeInteger);
}

/** Finds the checkpoint of the feed's current run. */
export function checkpointOf<T extends Checkpoint>(feed: Feed, all: readonly T[] = []): T | undefined {
  return all.find(({ id, run }) => id === feed.id && run === feed.run);
}

/** Returns the furthest position of the feed's current run in any of the lists, or else the start of the run. */
export function positionOf(feed: Feed, ...lists: (readonly Checkpoint[] | undefined)[]): Position {
  let furthest: Position = { revision: feed.from, batchRevision: feed.from, stateFrom: feed.initial ? '' : null };
  for (const list of lists) {
    const found = checkpointOf(feed, list)?.position;
    if (found !== undefined && isAhead(found, furthest)) furthest = found;
  }
  return furthest;
}

/** Compares two positions of one run. */
export function isAhead(a: Position, b: Position): boolean {
  if (b.stateFrom !== null) return a.stateFrom === null || a.stateFrom > b.stateFrom;
  return a.stateFrom === null && a.revision > b.revision;
}

export function lagMs({ revision }: Pick<Position, 'revision'>, now: Revision): number {
  return Math.max(0, (now - revision) / REVISIONS_PER_MS);
}

/** Merges the job owner's reports into the stored checkpoints. Returns null if there is nothing to store. */
export function withReports(
  stored: FeedCheckpoints | null,
  definitions: FeedDefinitions,
  reports: readonly Checkpoint[],
): Omit<FeedCheckpoints, 'epoch'> | null {
  // With outdated definitions, this node would drop the checkpoints of newer feeds and runs.
  if (definitions.epoch < (stored?.definitionsEpoch ?? 0)) return null;
  const feeds = definitions.feeds.map((feed): Checkpoint => {
    const { name, id, run } = feed;
    const position = positionOf(feed, stored?.feeds, reports);
    const report = checkpointOf(feed, reports);
    const newest =
      report === undefined || isAhead(position, report.position) ? checkpointOf(feed, stored?.feeds) : report;
    return { name, id, run, position, error: newest?.error ?? null };
  });
  const isSame = JSON.stringify(feeds) === JSON.stringify(stored?.feeds ?? []);
  return isSame ? null : { definitionsEpoch: definitions.epoch, feeds };
}
