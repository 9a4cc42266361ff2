import type { Logger } from '../../base/logger.js';
import type { Features } from '../../base/versions.js';
import type { Engine } from '../../storage/engine/engine.js';
import type { GroupHost } from '../groups/group-host.js';
import type { RoundTrips } from '../peers/round-trips.js';
import type { PeerCall } from '../peers/rpc.js';
import type { PeerTransport } from '../peers/transport.js';
import type { Clock } from '../../ports/clock.js';
import type { Random } from '../../ports/random.js';
import type { QueuePool } from '../../ports/queue-pool.js';

/** The dependencies that a node passes to each of its features. */
export interface ClusterContext {
  readonly nodeId: string;
  readonly host: GroupHost;
  readonly engine: Engine;
  /** What the cluster version allows. */
  readonly features: Features;
  /** The ids of the other nodes of the cluster. */
  readonly others: () => readonly string[];
  /** Calls another node. */
  readonly ask: PeerCall;
  /** For timeouts of work that waits for other nodes. `ask` adds its own round trip by itself. */
  readonly roundTrips: RoundTrips;
  /** Registers the handler of an RPC that other nodes call. */
  readonly serve: PeerTransport['serve'];
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly requestTimeoutMs: number;
  /** The memory that the node's queues of requests share. */
  readonly queuePool: QueuePool;
}
