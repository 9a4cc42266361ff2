import type { FailedBatchJson } from '../../base/feed-json.js';
import type { JobRequest } from '../../replication/cluster/jobs.js';
import { jsonRpc } from '../../replication/cluster/leader-rpc.js';
import type { Versioned } from '../../replication/cluster/settings.js';
import { peerWire } from '../../encoding/codec/peer-protocol.js';
import type { Rpc } from '../../replication/peers/rpc.js';
import { isCheckpoint, type Checkpoint } from './checkpoints.js';

/** What the owner knows about a feed now. */
export interface FeedReport extends Checkpoint {
  /** The sink has confirmed all that the watch has found. */
  readonly isIdle: boolean;
  /** Earlier releases neither send nor read it. */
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

/** The requests of the job. They have no definitions, so no secrets: each node has its own copy. */
export const FEEDS: Rpc<FeedsRequest, FeedsResponse> = jsonRpc<FeedsRequest, FeedsResponse>(
  peerWire.Rpc.FEEDS,
  'feeds',
  {
    progress: () => true,
    find: () => true,
    skip: ({ feedId, batchId }) => typeof feedId === 'string' && typeof batchId === 'string',
  },
  ({ node, feeds }) => typeof node === 'string' && Array.isArray(feeds) && feeds.every(isCheckpoint),
);
