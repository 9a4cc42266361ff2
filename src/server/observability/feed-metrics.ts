// One node delivers a feed, and that node changes. If only it reported the lag, an alert would end
// with each takeover, and would stay silent while no node delivers. So every node reports lag and
// state, from the stored checkpoint. Only the counters are a node's own work.
//
// The name of a feed is a label. Its prefix, its sink and its error are not: the right `metrics`
// does not allow to know them.

import { FEED_STATES } from '../../base/feed-json.ts';
import type { Feeds } from '../../streams/feeds/feeds.ts';
import type { FeedCounters } from '../../streams/feeds/status.ts';
import type { Metrics } from './metrics.ts';

const LABELS = ['cluster_id', 'feed'];

export function observeFeeds(metrics: Metrics, clusterId: string, feeds: Pick<Feeds, 'known' | 'counters'>): void {
  const labelsOf = (feed: string): Record<string, string> => ({ cluster_id: clusterId, feed });
  const lag =
    'How far a feed is behind: seconds since the time up to which its sink has confirmed all changes; ' +
    'reported by every node';
  metrics.gauge('cairn_feed_lag_seconds', lag, LABELS, () =>
    feeds.known.map(({ name, lagSeconds }) => ({ labels: labelsOf(name), value: lagSeconds })),
  );
  const states =
    'The state of a feed as this node knows it: 1 for the current state, which is running, retrying, paused or lost';
  metrics.gauge('cairn_feed_state', states, [...LABELS, 'state'], () =>
    feeds.known.flatMap((feed) =>
      FEED_STATES.map((state) => ({ labels: { ...labelsOf(feed.name), state }, value: Number(state === feed.state) })),
    ),
  );
  const failing = '1 while this node knows of an error that keeps a feed from delivering; 0 if a user has paused it';
  metrics.gauge('cairn_feed_failing', failing, LABELS, () =>
    feeds.known.map(({ name, error }) => ({ labels: labelsOf(name), value: Number(error !== undefined) })),
  );
  const count = (name: string, help: string, counter: Exclude<keyof FeedCounters, 'name'>): void =>
    metrics.counter(name, help, LABELS, () =>
      feeds.counters.map((counts) => ({ labels: labelsOf(counts.name), value: counts[counter] })),
    );
  count('cairn_feed_batches_total', 'Batches or files of a feed that this node has delivered', 'batches');
  count('cairn_feed_changes_total', 'Changes of a feed that this node has delivered', 'changes');
  count('cairn_feed_bytes_total', 'Bytes of a feed that this node has delivered, before compression', 'bytes');
  count('cairn_feed_failures_total', 'Failed attempts of this node to deliver a batch of a feed', 'failures');
  count(
    'cairn_feed_skipped_changes_total',
    'Changes of a feed that this node has skipped at the request of a user',
    'skipped',
  );
}
