import type { Logger } from '../../base/logger.ts';
import type { Features } from '../../base/versions.ts';
import type { Engine } from '../../storage/engine/engine.ts';
import type { GroupHost } from '../groups/group-host.ts';
import type { RoundTrips } from '../peers/round-trips.ts';
import type { PeerCall } from '../peers/rpc.ts';
import type { PeerTransport } from '../peers/transport.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Random } from '../../ports/random.ts';
import type { QueuePool } from '../../ports/queue-pool.ts';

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
