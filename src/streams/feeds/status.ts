import type { Identity } from '../../database/access/identity.ts';
import { errorOrThrow } from '../../base/errors.ts';
import type { FeedJson } from '../../base/feed-json.ts';
import { shownAddress } from '../../base/sink-address.ts';
import type { Revision } from '../../base/times.ts';
import { parseFilterText } from '../../encoding/json/filter/parse-filter.ts';
import { checkpointOf, lagMs, positionOf, type Checkpoint } from './checkpoints.ts';
import type { Feed } from './definition.ts';
import type { FeedsResponse } from './requests.ts';
import { prefixRefusal, feedUserOf } from './rights.ts';
import { showSink, type ShownSink } from './sinks/sink-spec.ts';

/** A feed as users see it. It has no secrets. */
export interface FeedStatus extends Omit<FeedJson, 'sink' | 'filter'> {
  readonly sink: ShownSink;
  /** JSON text. */
  readonly filter?: string;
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
/** An error that an earlier release has stored begins with the webhook's URL, including its path. */
const URL_IN_ERROR = /^https?:\/\/\S+?(?=:? )/gi;

/** Without a report from the job owner, the status and the lag are based on the stored checkpoint. */
export function feedStatusOf(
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
    ...(error !== null && { error: error.replaceAll(URL_IN_ERROR, shownAddress) }),
    ...(halt === null && report?.failedBatch && { failedBatch: report.failedBatch }),
    run,
    prefix,
    ...(filter !== null && { filter, ...warningOf(filter) }),
    sink: showSink(feed.sink),
    prev,
    keysOnly,
    maxBytes,
    user: feedUserOf(feed),
    node: owner?.node ?? null,
  };
}

/** A stored filter keeps its meaning, even if a new feed could not have it. */
function warningOf(filter: string): Pick<FeedJson, 'warning'> {
  try {
    parseFilterText(filter);
    return {};
  } catch (error) {
    return { warning: `${errorOrThrow(error).message}. To correct the filter, create the feed again` };
  }
}

/** Hides the keys of a failed batch from a user who has the right `feeds`, but may not read the feed's prefix. */
export function shownTo(by: Identity | null, status: FeedStatus): FeedStatus {
  if (by === null || status.failedBatch === undefined || prefixRefusal(by, status) === null) return status;
  return { ...status, failedBatch: { ...status.failedBatch, keys: [] } };
}
