import { CairnError } from '../../../base/errors.ts';
import type { PeerAddress } from '../../peers/handshake.ts';
import type { PeerTransport } from '../../peers/transport.ts';
import type { ClusterContext } from '../context.ts';
import type { Setting, Settings } from '../settings.ts';
import { CLUSTER_MAP, type ClusterMap, type NodeDescriptor } from './cluster-map.ts';
import type { ClusterVersion } from './cluster-version.ts';
import type { CopyGuard } from './copies/copy-guard.ts';
import type { KnownNodes } from './known-nodes.ts';
import type { LeaderCache } from './leader-cache.ts';
import { Membership } from './membership.ts';
import type { NodeIdentity } from './node-identity.ts';
import { nodeReport, REPORT } from './node-report.ts';
import { MEMBERSHIP } from './requests.ts';
import { Upgrade } from './upgrade.ts';
import { zoneWarnings } from './zone-warnings.ts';

/** When a node is silent for this long, other nodes get its replicas. */
const DEAD_AFTER_MS = 5 * 60_000;

export interface MembersOptions extends ClusterContext {
  readonly settings: Settings;
  readonly identity: NodeIdentity;
  readonly peers: PeerTransport;
  readonly version: ClusterVersion;
  readonly known: KnownNodes;
  readonly copies: CopyGuard;
  readonly directory: LeaderCache;
  /** Where other nodes reach this one. */
  readonly address: () => PeerAddress;
  readonly clientPort: () => number;
  /** '' or absent for none. */
  readonly zone?: string;
  readonly deadAfterMs?: number;
  readonly foundingPartitions: number;
  readonly prepareRemoval?: (epoch: number) => boolean;
  readonly onRemoved: () => void;
  readonly onMapChanged: () => void;
}

/**
 * Reads the cluster map that this node has, follows its changes, and serves the RPCs about members.
 */
export async function openMembers(
  options: MembersOptions,
): Promise<{ readonly membership: Membership; readonly upgrade: Upgrade; readonly clusterMap: Setting<ClusterMap> }> {
  const { nodeId, host, identity, settings, peers, known, zone = '', logger } = options;
  const warnOfZones = zoneWarnings(nodeId, zone, logger);
  const map = await settings.open(CLUSTER_MAP, (changed) => {
    known.mapChanged(changed);
    peers.refresh();
    warnOfZones(changed);
    options.onMapChanged();
  });
  const inZone = (name = ''): Pick<NodeDescriptor, 'zone'> => (name === '' ? {} : { zone: name });
  const descriptor = (): NodeDescriptor => ({
    nodeId,
    incarnation: identity.incarnation,
    ...options.address(),
    clientPort: options.clientPort(),
    ...inZone(zone),
  });
  const membership = new Membership({
    ...options,
    clusterId: identity.clusterId,
    partitions: host.groups.length,
    replicationFactor: identity.replicationFactor,
    map,
    descriptor,
    // The first map takes its zones from the hellos, so that zones are in effect from the start.
    initialMembers: () =>
      known.initialMembersMet(descriptor())?.map((node) => ({ ...node, ...inZone(peers.zoneOf(node.nodeId) ?? '') })) ??
      null,
    createdAt: identity.createdAt,
    hasAutomaticCount: identity.hasAutomaticCount,
    isUp: (other) => peers.isUp(other),
    deadAfterMs: options.deadAfterMs ?? DEAD_AFTER_MS,
  });
  const hasZones = (): boolean => zone !== '' || map.current?.nodes.some((node) => node.zone !== undefined) === true;
  peers.serve(REPORT, async () => nodeReport(host.groups, hasZones()));
  // A node that wants to join calls any node, which passes the request on to the leader.
  peers.serveJoining(MEMBERSHIP, async (request, hello) => {
    const { highestVersion } = hello;
    if (request.kind !== 'join') {
      throw new CairnError(
        'protocol_error',
        `a node that is not a member can only ask to join, so its request "${request.kind}" was rejected`,
      );
    }
    const response = await membership.request({ ...request, highestVersion, ...inZone(hello.zone) });
    return { ...response, formerAddresses: options.copies.formerAddresses };
  });
  return { membership, upgrade: new Upgrade({ ...options, map }), clusterMap: map };
}
