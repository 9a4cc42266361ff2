import { CairnError } from '../../../base/errors.ts';
import { HIGHEST_VERSION, LOWEST_VERSION } from '../../../base/versions.ts';
import { Backoff } from '../../../ports/backoff.ts';
import type { SyncDisk } from '../../../ports/disk.ts';
import type { Network } from '../../../ports/network.ts';
import type { PeerAddress } from '../../peers/handshake.ts';
import type { ClusterContext } from '../context.ts';
import { versionOf } from './cluster-map.ts';
import {
  acceptsPartitionsOption,
  atVersion,
  createIdentity,
  writeIdentity,
  type NodeIdentity,
} from './node-identity.ts';
import { callSeed } from '../../peers/seed-call.ts';
import { MEMBERSHIP, type ClusterResponse } from './requests.ts';

/** How long to try, as the nodes of the cluster may be starting too. */
const TIMEOUT_MS = 60_000;
const ANSWER_MS = 15_000;
const FIRST_PAUSE_MS = 100;
const LAST_PAUSE_MS = 2_000;

export interface JoinClusterOptions extends Pick<ClusterContext, 'nodeId' | 'clock' | 'random' | 'logger'> {
  /** Any nodes of the cluster. */
  readonly addresses: readonly PeerAddress[];
  readonly dataDir: string;
  /** Where the others reach this node. */
  readonly own: PeerAddress;
  /** '' or absent for none. */
  readonly zone?: string;
  /** 0 if not configured. Otherwise these must fit the cluster's values. */
  readonly partitions: number;
  readonly replicationFactor: number;
  /** The highest cluster version that this node can run. */
  readonly highestVersion?: number;
  /** The identity in the directory, if an earlier attempt was interrupted. */
  readonly known: NodeIdentity | null;
  readonly disk: SyncDisk;
  readonly network: Network;
  /** Ends the attempts. */
  readonly stopSignal?: AbortSignal | undefined;
}

/** The cluster has refused the node, or has not responded. */
export class JoinNotAccepted extends CairnError {
  constructor(reason: string) {
    super('configuration', `cannot join: ${reason}`);
  }
}

/**
 * Makes an empty data directory a member of a running cluster. It writes the incarnation to disk
 * before it sends it, so an interrupted attempt can be repeated. Rejects with `configuration` if
 * the cluster refuses the node, or if nobody answers for a minute.
 */
export async function joinCluster(options: JoinClusterOptions): Promise<void> {
  const { nodeId, dataDir, own, known, disk, random, clock, logger } = options;
  const unjoined = { nodeId, partitions: 0, replicationFactor: 0, members: [], clusterId: '' };
  // Use the lowest version until the node has joined, so that an older release can still open the directory.
  const identity = known ?? atVersion(createIdentity(unjoined, random, clock), LOWEST_VERSION);
  if (known === null) writeIdentity(disk, dataDir, identity);
  const { incarnation } = identity;
  const answer = await askUntilAnswered(options, incarnation);
  const { foundingPartitions } = answer;
  if (!acceptsPartitionsOption(answer, options.partitions))
    refuseOther('partitions', options.partitions, answer.partitions);
  refuseOther('replication-factor', options.replicationFactor, answer.replicationFactor);
  const { clusterId, partitions, replicationFactor, map, formerAddresses = [] } = answer;
  const contacts = map.nodes.map((node) => ({
    nodeId: node.nodeId,
    incarnation: node.incarnation,
    host: node.host,
    port: node.port,
  }));
  writeIdentity(disk, dataDir, {
    ...atVersion(identity, versionOf(map)),
    clusterId,
    partitions,
    ...(foundingPartitions !== undefined && { foundingPartitions }),
    replicationFactor,
    contacts,
    mapEpoch: map.epoch,
    ...(formerAddresses.length > 0 && { formerAddresses }),
  });
  logger.info({ clusterId, nodes: contacts.length, address: `${own.host}:${own.port}` }, 'joined the cluster');
}

async function askUntilAnswered(
  {
    addresses,
    nodeId,
    own,
    zone = '',
    network,
    clock,
    logger,
    stopSignal,
    highestVersion = HIGHEST_VERSION,
  }: JoinClusterOptions,
  incarnation: string,
): Promise<ClusterResponse> {
  // The node tells its client port later, when that is open.
  const { host, port } = own;
  const request = { kind: 'join', nodeId, incarnation, host, port, clientPort: 0 } as const;
  const versions = { highestVersion, clusterVersion: LOWEST_VERSION };
  const self = { nodeId, clusterId: '', incarnation, mapEpoch: 0, address: own, zone, wallClock: 0, ...versions };
  const backoff = new Backoff(clock, TIMEOUT_MS, FIRST_PAUSE_MS, LAST_PAUSE_MS);
  for (;;) {
    const reasons: string[] = [];
    for (const address of addresses) {
      stopSignal?.throwIfAborted();
      try {
        const options = { network, clock, self, timeoutMs: ANSWER_MS };
        return (await callSeed(options, address, MEMBERSHIP, request)) as ClusterResponse;
      } catch (error) {
        if (!(error instanceof CairnError)) throw error;
        if (error.code === 'membership_refused') throw new JoinNotAccepted(error.message);
        reasons.push(error.message);
      }
    }
    const text = reasons.join('; ');
    if (backoff.areOver) {
      throw new JoinNotAccepted(`no node of the cluster has accepted this node: ${text}`);
    }
    logger.info({ reason: text }, "waiting for a node of the cluster to accept this node's request to join");
    await backoff.pause();
  }
}

function refuseOther(flag: string, configured: number, found: number): void {
  if (configured === 0 || configured === found) return;
  throw new CairnError(
    'configuration',
    `--${flag} ${configured}: the cluster has ${found}; leave the option out to use the cluster's value`,
  );
}
