import type { Consumers } from '../../database/watch/consumer.ts';
import type { ClusterContext } from '../../replication/cluster/context.ts';
import type { Setting, Settings } from '../../replication/cluster/settings.ts';
import type { Sinks } from '../../ports/sink.ts';
import type { HistoryBegin } from '../../database/reads/history-begin.ts';
import type { ReadTimestamps } from '../../database/reads/timestamps/read-timestamps.ts';
import type { FeedCheckpoints } from './checkpoints.ts';
import type { FeedDefinitions } from './definition.ts';
import type { Access } from '../../database/access/access.ts';
import type { Service } from '../../database/service/service.ts';
import type { Watches } from '../../database/watch/watches.ts';
import type { FeedTuning } from './tuning.ts';

export interface FeedsOptions extends ClusterContext {
  readonly clusterId: string;
  readonly sinks: Sinks;
  readonly settings: Settings;
  readonly consumers: Consumers;
  readonly access: Pick<Access, 'known' | 'latest'>;
  readonly service: Service;
  readonly watches: Pick<Watches, 'open'>;
  readonly timestamps: ReadTimestamps;
  readonly historyBegin: HistoryBegin;
  readonly tuning?: { readonly feeds?: Partial<FeedTuning> };
}

/** The dependencies that all parts of the feeds on one node share. */
export interface FeedsContext extends Omit<FeedsOptions, 'tuning'> {
  readonly definitions: Setting<FeedDefinitions>;
  readonly checkpoints: Setting<FeedCheckpoints>;
  readonly tuning: FeedTuning;
}
