import type { JobRequest } from '../cluster/jobs.js';
import { jsonRpc } from '../cluster/leader-rpc.js';
import type { Versioned } from '../cluster/settings.js';
import { peerWire } from '../codec/peer-protocol.js';
import type { Rpc } from '../peers/rpc.js';
import { isCheckpoint, type Checkpoint } from './checkpoints.js';

/** What the owner knows about a feed now. */
export interface FeedReport extends Checkpoint {
  /** The sink has confirmed all that the watch has found. */
  readonly isIdle: boolean;
}

export interface FeedsResponse {
  readonly node: string;
  readonly feeds: readonly FeedReport[];
}

/** The requests of the job. They have no definitions, so no secrets: each node has its own copy. */
export const FEEDS: Rpc<JobRequest<Versioned>, FeedsResponse> = jsonRpc<JobRequest<Versioned>, FeedsResponse>(
  peerWire.Rpc.FEEDS,
  'feeds',
  { progress: () => true, find: () => true },
  ({ node, feeds }) => typeof node === 'string' && Array.isArray(feeds) && feeds.every(isCheckpoint),
);
