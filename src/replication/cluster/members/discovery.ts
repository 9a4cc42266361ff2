// An orchestrator gives all nodes the same command, at the first start and ever after. A node with an empty data
// directory must then find out whether it forms a new cluster or joins an existing cluster. Silence proves nothing,
// because names resolve late and nodes restart. So the node joins as soon as one listed node reports a cluster map,
// and forms a cluster only if every listed node reports that it has none (rule discovery-is-unanimous).

import { HIGHEST_VERSION, LOWEST_VERSION } from '../../../base/versions.ts';
import { sleep } from '../../../ports/backoff.ts';
import type { Network } from '../../../ports/network.ts';
import { randomHex } from '../../../ports/random.ts';
import type { PeerSelf } from '../../peers/handshake.ts';
import { requestHello, respondWithHello, type PeerHello } from '../../peers/hello-exchange.ts';
import { ThrottledWarnings } from '../../peers/throttled-warnings.ts';
import type { ClusterContext } from '../context.ts';
import { addressText, type Member } from './members.ts';

const POLL_INTERVAL_MS = 500;

export interface DiscoveryOptions extends Pick<ClusterContext, 'clock' | 'random' | 'logger'> {
  readonly network: Network;
  /** The address on which this node listens for peers. */
  readonly host: string;
  readonly peerPort: number;
  readonly own: Member;
  readonly others: readonly Member[];
  /** The id of the cluster that this node would form. Nodes with different lists have different ids. */
  readonly clusterId: string;
  /** Ends the wait for the other nodes. */
  readonly stopSignal?: AbortSignal | undefined;
}

/** Waits without a time limit, because the first start needs all nodes at the same time. Writes nothing. */
export async function discoverCluster(options: DiscoveryOptions): Promise<'exists' | 'new'> {
  const { network, host, peerPort, others, clock, logger, stopSignal } = options;
  const self = emptyNode(options);
  const warnings = new ThrottledWarnings(logger, clock);
  const listener = await network.listen(host, peerPort, (connection) => void respondWithHello(connection, clock, self));
  try {
    for (;;) {
      stopSignal?.throwIfAborted();
      const responses = await Promise.all(others.map((other) => ask(options, self, other)));
      if (responses.some((response) => typeof response !== 'string' && response.mapEpoch > 0)) return 'exists';
      const reasons = responses.map((response) => reasonToWait(response, self));
      if (reasons.every((reason) => reason === null)) return 'new';
      for (const [i, reason] of reasons.entries()) {
        if (reason !== null) logWait(warnings, others[i]!, reason);
      }
      await sleep(clock, POLL_INTERVAL_MS);
    }
  } finally {
    await listener.close();
  }
}

function emptyNode({ own, clusterId, random }: DiscoveryOptions): PeerSelf {
  return {
    nodeId: own.nodeId,
    clusterId,
    incarnation: randomHex(random, 16),
    mapEpoch: 0,
    address: own,
    wallClock: 0,
    highestVersion: HIGHEST_VERSION,
    clusterVersion: LOWEST_VERSION,
  };
}

function ask({ network, clock }: DiscoveryOptions, self: PeerSelf, other: Member): Promise<PeerHello | string> {
  return network.connect(other.host, other.port).then(
    (connection) => requestHello(connection, clock, self, other.nodeId),
    (error: Error) => error.message,
  );
}

/** Returns null if the other node would form the same cluster. */
function reasonToWait(response: PeerHello | string, { clusterId }: PeerSelf): string | null {
  if (typeof response === 'string') return response;
  if (response.clusterId === clusterId) return null;
  return (
    'that node has a different --discover, --partitions or --replication-factor; ' +
    'restart all nodes with the same options'
  );
}

function logWait(warnings: ThrottledWarnings, other: Member, reason: string): void {
  const fields = { peer: other.nodeId, address: addressText(other), reason };
  const rule =
    'a node with an empty data directory must reach one node of a running cluster, or all nodes of a new cluster';
  warnings.warn(`${other.nodeId} ${reason}`, fields, `waiting for node ${other.nodeId}: ${rule}`);
}
