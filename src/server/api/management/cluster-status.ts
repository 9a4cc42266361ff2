import { offsetMsAt } from '../../../base/clock-steps.ts';
import type {
  ClusterStatus,
  MembersStatus,
  NodeEntry,
  ZoneStatus,
  NodeAnswers,
  NodeStatuses,
} from '../../../base/cluster-json.ts';
import { CairnError } from '../../../base/errors.ts';
import { peerWire } from '../../../encoding/codec/peer-protocol.ts';
import { withRoundTripsOf } from '../../../replication/cluster/zones/zone-status.ts';
import { jsonCodec, NOTHING, type Rpc } from '../../../replication/peers/rpc.ts';
import type { TokensInUse } from '../../../database/access/tokens-in-use.ts';
import type { NodeStatus } from '../../../database/service/service.ts';
import type { Splits } from '../../../database/splits/splits.ts';
import { encryptionProgress, usesEncryption } from './encryption-progress.ts';

/** A healthy node answers at once, and one that hangs must not delay the answer. */
export const ANSWER_MS = 1000;

export const STATUS: Rpc<null, ClusterStatus> = {
  number: peerWire.Rpc.STATUS,
  request: NOTHING,
  response: jsonCodec('the status of a node'),
};

export function clusterStatus(
  status: NodeStatus,
  isReady: boolean,
  members: MembersStatus | null,
  zones: ZoneStatus | null = null,
  splits?: Pick<Splits, 'status' | 'hasFixedCount' | 'space'>,
  tokens?: TokensInUse,
  lacksBackup = false,
): ClusterStatus {
  const { nodeId, storage } = status;
  // The status does not name the token, because its readers may lack the right to see users and their tokens.
  const token = tokens?.expiring()[0];
  const tableBytes = storage.levels.reduce((sum, { bytes }) => sum + bytes, 0);
  const ledBy = (id: string): number => status.partitions.filter(({ leader }) => leader === id).length;
  const zoneOf = (id: string): { zone?: string } => {
    const zone = zones?.items.find(({ nodes }) => nodes.includes(id));
    return zone === undefined ? {} : { zone: zone.name };
  };
  return {
    nodeId,
    clusterId: status.clusterId,
    ...(status.clusterVersion === undefined ? {} : { clusterVersion: status.clusterVersion }),
    revision: status.revision,
    members,
    ...(zones === null ? {} : { zones }),
    ...(splits && { splits: splits.status }),
    ...(lacksBackup && { lacksBackup }),
    nodes: [
      {
        id: nodeId,
        ...zoneOf(nodeId),
        state: isReady ? 'serving' : 'not_ready',
        ...(status.highestVersion === undefined ? {} : { highestVersion: status.highestVersion }),
        ...(status.encryption && { encryption: status.encryption }),
        ...(status.slow && { slow: status.slow }),
        ...(status.brokenLinks && { brokenLinks: status.brokenLinks }),
        version: status.version,
        ...(status.integrity && { integrity: status.integrity }),
        ...(status.clockSteps && {
          clockOffsetMs: offsetMsAt(status.clockSteps, status.revision),
          clockSteps: status.clockSteps,
        }),
        startedAt: new Date(status.startedAtMs).toISOString(),
        ...(splits && { hasFixedCount: splits.hasFixedCount }),
        ...(splits?.space && { splitSpace: splits.space }),
        ...(token && { tokenExpiresAt: new Date(token.expiresAtMs).toISOString() }),
        httpLibrary: status.httpLibrary,
        dataDir: status.dataDir,
        advertiseHost: status.advertiseHost,
        partitionsLed: ledBy(nodeId),
        sizeBytes: tableBytes + storage.logBytes,
        storage: { ...storage, tableBytes },
      },
      ...status.peers.map((peer): NodeEntry => ({
        id: peer.nodeId,
        ...zoneOf(peer.nodeId),
        state: peer.isUp ? 'connected' : 'not_reached',
        partitionsLed: ledBy(peer.nodeId),
        ...(peer.highestVersion === undefined ? {} : { highestVersion: peer.highestVersion }),
        ...(peer.encryption && { encryption: peer.encryption }),
        ...(peer.slow && { slow: peer.slow }),
        ...(peer.brokenLinks && { brokenLinks: peer.brokenLinks }),
        ...(peer.roundTripMs === null ? {} : { roundTripMs: peer.roundTripMs }),
        ...(peer.lastSeenAtMs !== undefined && { lastSeenAt: new Date(peer.lastSeenAtMs).toISOString() }),
      })),
    ],
    partitions: status.partitions.map((group) => ({
      partition: group.partition,
      leader: group.leader === '' ? null : group.leader,
      replicas: group.replicas,
      voters: group.voters,
      role: group.role,
      term: group.term,
      commitIndex: group.commitIndex,
      appliedIndex: group.appliedIndex,
      lag: group.commitIndex - group.appliedIndex,
      elections: { stood: group.electionsStood, won: group.electionsWon },
      ...(group.followers.length === 0
        ? {}
        : { followers: group.followers.map(({ nodeId: id, state, lagEntries: lag }) => ({ id, state, lag })) }),
    })),
  };
}

export function nodeStatuses(answers: NodeAnswers<ClusterStatus>): NodeStatuses {
  const [own, ...others] = answers.items;
  const otherZones = others.flatMap(({ zones }) => zones ?? []);
  const nodes = [
    ...answers.items.map(({ nodeId, nodes }) => ({ id: nodeId, encryption: nodes[0]?.encryption })),
    ...answers.unreachable.map(({ id }) => ({ id })),
  ].toSorted((a, b) => (a.id < b.id ? -1 : 1));
  return {
    ...answers,
    ...(own?.zones && { zones: withRoundTripsOf(own.zones, otherZones) }),
    ...(usesEncryption(nodes) && { encryption: encryptionProgress(nodes) }),
  };
}

/** Adds the encryption status of each node that has keys. A cluster without keys needs no request. */
export async function withEncryptionOfAll(
  status: ClusterStatus,
  ask: (nodeId: string, timeoutMs: number) => Promise<ClusterStatus>,
): Promise<ClusterStatus> {
  const complete = async (node: NodeEntry): Promise<NodeEntry> => {
    if (node.state !== 'connected' || node.encryption !== undefined) return node;
    const answer = await ask(node.id, ANSWER_MS).catch(() => null);
    const encryption = answer?.nodes[0]?.encryption;
    return encryption === undefined ? node : { ...node, encryption };
  };
  return { ...status, nodes: await Promise.all(status.nodes.map(complete)) };
}

/** Asks all other nodes that `status` names. `own` is the answer of this node. */
export async function askAllNodes<Answer extends { readonly nodeId: string }>(
  status: ClusterStatus,
  own: Answer | Promise<Answer>,
  ask: (nodeId: string, timeoutMs: number) => Promise<Answer>,
  timeoutMs = ANSWER_MS,
): Promise<NodeAnswers<Answer>> {
  const others = status.nodes.filter(({ id }) => id !== status.nodeId);
  const [first, outcomes] = await Promise.all([own, Promise.allSettled(others.map(({ id }) => ask(id, timeoutMs)))]);
  return {
    items: [first, ...outcomes.flatMap((outcome) => (outcome.status === 'fulfilled' ? [outcome.value] : []))],
    unreachable: outcomes.flatMap((outcome, i) =>
      outcome.status === 'rejected'
        ? [{ id: others[i]!.id, reason: reasonOf(outcome.reason as Error, timeoutMs) }]
        : [],
    ),
  };
}

function reasonOf(error: Error, timeoutMs: number): string {
  // The message of a lost request is written for writes, whose outcome would be unknown.
  if (error instanceof CairnError && error.code === 'deadline_exceeded') return `no answer within ${timeoutMs} ms`;
  return error.message;
}
