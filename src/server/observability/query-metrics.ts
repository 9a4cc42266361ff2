import type { Indexes } from '../../database/indexes/indexes.ts';
import type { Queries } from '../../database/queries/queries.ts';
import { samplesBy } from './durations.ts';
import type { Metrics } from './metrics.ts';

export function observeQueries(metrics: Metrics, { stats }: Pick<Queries, 'stats'>): void {
  const answered = 'Pages of queries and aggregates that this node has answered, by plan: scan or index';
  metrics.counter('cairn_queries_total', answered, ['plan'], () =>
    samplesBy('plan', { scan: stats.byScan, index: stats.byIndex }),
  );
  const running = 'Queries and aggregates of clients of this node that are in progress';
  metrics.gaugeOf('cairn_queries_running', running, () => stats.running);
  const examined = 'Keys that queries and aggregates have read on this node, including reads on behalf of other nodes';
  metrics.counterOf('cairn_query_examined_keys_total', examined, () => stats.examined);
  const timeouts = 'Queries and aggregates that have passed their timeout';
  metrics.counterOf('cairn_query_timeouts_total', timeouts, () => stats.timeouts);
  const replans = 'Query pages that were planned again, because a replica could not read the chosen index';
  metrics.counterOf('cairn_query_replans_total', replans, () => stats.replans);
}

/** No label has the name of an index: the right `metrics` does not allow to know it. */
export function observeIndexes(metrics: Metrics, indexes: Pick<Indexes, 'known' | 'stats'>): void {
  metrics.gaugeOf('cairn_indexes', 'Secondary indexes of the cluster', () => indexes.known.length);
  const tasks = 'Unfinished index builds and removals, counted for each partition that this node leads';
  metrics.gauge('cairn_index_tasks', tasks, ['kind'], () =>
    samplesBy('kind', { build: indexes.stats.building, removal: indexes.stats.removing }),
  );
  const rows = 'Index rows written or deleted in the partitions that this node leads';
  metrics.counterOf('cairn_index_rows_written_total', rows, () => indexes.stats.rowsWritten);
}
