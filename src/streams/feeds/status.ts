import type { Identity } from '../../database/access/identity.js';
import type { FailedBatchJson } from '../../base/feed-json.js';
import type { Revision } from '../../base/times.js';
import { checkpointOf, lagMs, positionOf, type Checkpoint } from './checkpoints.js';
import type { Feed } from './definition.js';
import type { FeedsResponse } from './requests.js';
import { prefixRefusal, userOf } from './rights.js';
import { showSink } from './sinks/sink-spec.js';

export type FeedState = 'running' | 'retrying' | 'paused' | 'lost';

/** A feed as users see it. It has no secrets. */
export interface FeedStatus extends Pick<Feed, 'name' | 'run' | 'prefix' | 'prev' | 'keysOnly' | 'maxBytes'> {
  readonly state: FeedState;
  /** The sink has confirmed everything up to this revision. 0 until it has the whole initial state. */
  readonly revision: Revision;
  /** An upper bound on the age of the oldest change that the sink has not confirmed. */
  readonly lagSeconds: number;
  readonly error?: string;
  readonly failedBatch?: FailedBatchJson;
  readonly sink: ReturnType<typeof showSink>;
  /** JSON text. */
  readonly filter?: string;
  readonly user: string | null;
  /** The owner of the job. Null if it was not asked, or did not answer. */
  readonly node: string | null;
}

/** What one node has done for a feed since it started. */
export interface FeedCounters {
  readonly name: string;
  /** Batches that the sink has confirmed, with their changes and uncompressed bytes. */
  batches: number;
  changes: number;
  bytes: number;
  /** Attempts to read or to deliver that have failed. */
  failures: number;
  /** Changes in the batches that users have skipped. */
  skipped: number;
}

/** An idle watch advances in steps. An idle feed reports no lag unless its last step is older than this. */
const IDLE_STEP_MS = 3000;

/** Without a report from the job owner, the status and the lag are based on the stored checkpoint. */
export function statusOf(
  feed: Feed,
  stored: readonly Checkpoint[] | undefined,
  owner: FeedsResponse | null,
  now: Revision,
): FeedStatus {
  const { name, run, prefix, filter, prev, keysOnly, maxBytes, halt } = feed;
  const report = checkpointOf(feed, owner?.feeds);
  const position = positionOf(feed, stored, owner?.feeds);
  const error = (halt ?? report ?? checkpointOf(feed, stored))?.error ?? null;
  const behindMs = lagMs(position, now);
  const isCurrent = halt === null && report?.isIdle === true && behindMs < IDLE_STEP_MS;
  return {
    name,
    state: halt?.state ?? (error === null ? 'running' : 'retrying'),
    revision: position.stateFrom === null ? position.revision : 0,
    lagSeconds: isCurrent ? 0 : Math.round(behindMs / 100) / 10,
    ...(error !== null && { error }),
    ...(halt === null && report?.failedBatch && { failedBatch: report.failedBatch }),
    run,
    prefix,
    ...(filter !== null && { filter }),
    sink: showSink(feed.sink),
    prev,
    keysOnly,
    maxBytes,
    user: userOf(feed),
    node: owner?.node ?? null,
  };
}

/** The right `feeds` shows every feed, but keys need the right to read them. */
export function shownTo(by: Identity | null, status: FeedStatus): FeedStatus {
  if (by === null || status.failedBatch === undefined || prefixRefusal(by, status) === null) return status;
  return { ...status, failedBatch: { ...status.failedBatch, keys: [] } };
}
