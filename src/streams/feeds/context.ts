import type { Consumers } from '../../database/watch/consumer.js';
import type { ClusterContext } from '../../replication/cluster/context.js';
import type { Setting, Settings } from '../../replication/cluster/settings.js';
import type { Sinks } from '../../ports/sink.js';
import type { HistoryBegin } from '../../database/reads/history-begin.js';
import type { ReadTimestamps } from '../../database/reads/timestamps/read-timestamps.js';
import type { FeedCheckpoints } from './checkpoints.js';
import type { FeedDefinitions } from './definition.js';
import type { Access } from '../../database/access/access.js';
import type { Service } from '../../database/service/service.js';
import type { Watches } from '../../database/watch/watches.js';
import type { FeedTuning } from './tuning.js';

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
