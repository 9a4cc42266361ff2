import type { FailedBatchJson } from '../../base/feed-json.ts';
import type { JobRequest } from '../../replication/cluster/jobs.ts';
import { jsonRpc } from '../../replication/cluster/leader-rpc.ts';
import type { Versioned } from '../../replication/cluster/settings.ts';
import { peerWire } from '../../encoding/codec/peer-protocol.ts';
import type { Rpc } from '../../replication/peers/rpc.ts';
import { isCheckpoint, type Checkpoint } from './checkpoints.ts';

/** The job owner's current view of a feed. */
export interface FeedReport extends Checkpoint {
  /** True if the sink has confirmed every change that the watch has delivered. */
  readonly isIdle: boolean;
  readonly failedBatch?: FailedBatchJson | null;
}

export interface SkipRequest {
  readonly kind: 'skip';
  readonly feedId: string;
  readonly batchId: string;
}

export type FeedsRequest = JobRequest<Versioned> | SkipRequest;

export interface FeedsResponse {
  readonly node: string;
  readonly feeds: readonly FeedReport[];
}

/** The requests of the feeds job. They contain no secrets, because each node has its own copy of the definitions. */
export const FEEDS_RPC: Rpc<FeedsRequest, FeedsResponse> = jsonRpc<FeedsRequest, FeedsResponse>(
  peerWire.Rpc.FEEDS,
  'feeds',
  {
    progress: () => true,
    find: () => true,
    skip: ({ feedId, batchId }) => typeof feedId === 'string' && typeof batchId === 'string',
  },
  ({ node, feeds }) => typeof node === 'string' && Array.isArray(feeds) && feeds.every(isCheckpoint),
);
