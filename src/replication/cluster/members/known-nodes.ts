import { isOutOfSpace } from '../../../ports/disk.ts';
import { bugPlanted } from '../../../base/mutations.ts';
import { belowLowestReason } from '../../../base/versions.ts';
import { adoptCount, mustAdoptCount } from './founding-count.ts';
import type { Contact, NodeIdentity } from './node-identity.ts';
import { PeerBindings } from './peer-bindings.ts';
import type { PeerIdentity, PeerAddress } from '../../peers/handshake.ts';
import type { Refusal } from '../../peers/refusal.ts';
import { nonMemberReason, versionOf, wasRemoved, type ClusterMap, type NodeDescriptor } from './cluster-map.ts';
import type { ClusterVersion, ClusterVersionOptions } from './cluster-version.ts';

export interface KnownNodesOptions extends Pick<ClusterVersionOptions, 'dataDir' | 'disk' | 'logger'> {
  readonly identity: NodeIdentity;
  /** The peers that were known when this data directory was created. Those without an incarnation are founders. */
  readonly contacts: readonly Contact[];
  readonly version: ClusterVersion;
  /** This founder has adopted the partition count of another founder, and must be opened again. */
  readonly onReopen: () => void;
}

/**
 * Which nodes belong to the cluster, and their addresses. The map tells them. Until this node has
 * one, it uses `contacts`.
 *
 * A node that was away has an old map. Perhaps it can get the new one only from nodes that joined
 * since. So a peer that knows a newer map counts as a member, as only members ever get a map. A
 * node that lost its disk knows none (rule new-directory-new-member).
 */
export class KnownNodes {
  /** Called when a member has more partitions than this node. */
  onSplit: () => void = () => {};
  /** Whether no group of this node has a term, and hence no vote or entry. */
  isEmpty: () => boolean = () => false;
  readonly #options: KnownNodesOptions;
  #map: ClusterMap | null = null;
  #addresses: ReadonlyMap<string, PeerAddress>;
  /** Peers that know a newer map, by node id. */
  readonly #newer = new Map<string, PeerIdentity>();
  readonly #bindings: PeerBindings;
  #hasAdoptedCount = false;

  /** Reads which data directories this one has met. Throws a CorruptionError when it can't. */
  constructor(options: KnownNodesOptions) {
    const { disk, dataDir, identity } = options;
    const otherInitialMembers = identity.members.filter((nodeId) => nodeId !== identity.nodeId);
    this.#options = options;
    this.#bindings = new PeerBindings(disk, dataDir, otherInitialMembers);
    this.#addresses = new Map(options.contacts.map((contact) => [contact.nodeId, contact]));
  }

  get addresses(): ReadonlyMap<string, PeerAddress> {
    return this.#addresses;
  }

  get others(): readonly string[] {
    const { nodeId: self } = this.#options.identity;
    return [...this.#addresses.keys()].filter((nodeId) => nodeId !== self);
  }

  /** The epoch of the newest map that names this node, or 0 if the cluster had none. */
  get mapEpoch(): number {
    return this.#map?.epoch ?? this.#options.identity.mapEpoch ?? 0;
  }

  /** This node has joined, and does not know yet the map that names it. */
  get isJoining(): boolean {
    return (this.#map?.epoch ?? 0) < (this.#options.identity.mapEpoch ?? 0);
  }

  /** The initial members that a new node has not connected to yet. */
  get missingMembers(): readonly string[] {
    return this.#bindings.missing;
  }

  /** The initial members, for the first cluster map. Null until all of them were met. */
  initialMembersMet(self: NodeDescriptor): NodeDescriptor[] | null {
    const { identity, contacts } = this.#options;
    const met = identity.members.flatMap((nodeId) => {
      if (nodeId === self.nodeId) return [self];
      const contact = contacts.find((each) => each.nodeId === nodeId);
      const incarnation = this.#bindings.incarnationOf(nodeId);
      if (contact === undefined || incarnation === undefined) return [];
      return [{ nodeId, incarnation, host: contact.host, port: contact.port, clientPort: 0 }];
    });
    return met.length === identity.members.length && met.length > 0 ? met : null;
  }

  /** Called when the peer has accepted this node's connection. */
  acceptedBy(nodeId: string): void {
    const { logger } = this.#options;
    try {
      if (this.#bindings.accepted(nodeId)) logger.info({}, 'all initial members have accepted this node');
    } catch (error) {
      if (!isOutOfSpace(error)) throw error;
      // The result still holds for this process. After a restart, the node must contact all members again.
      logger.warn(
        {},
        'all initial members have accepted this node, but the disk is too full to record that; after a restart, ' +
          'the node must reach all of them again',
      );
    }
  }

  mapChanged(map: ClusterMap): void {
    this.#map = map;
    this.#options.version.learn(versionOf(map));
    for (const [nodeId, { mapEpoch }] of this.#newer) if (mapEpoch <= map.epoch) this.#newer.delete(nodeId);
    this.#collect(map.nodes);
  }

  /** Why the peer is refused, or null. */
  admit(peer: PeerIdentity): Refusal | null {
    if (this.#map !== null && wasRemoved(this.#map, peer)) {
      return { code: 'removed', text: nonMemberReason(this.#map, peer)! };
    }
    return (
      this.#versionRefusal(peer) ?? this.#adoptionRefusal(peer) ?? this.#memberRefusal(peer) ?? this.#countRefusal(peer)
    );
  }

  /** Adopts the count of another founder if necessary, and then refuses all peers (rule founders-agree-on-the-count). */
  #adoptionRefusal(peer: PeerIdentity): Refusal | null {
    const { identity, disk, dataDir, logger, onReopen } = this.#options;
    if (!this.#hasAdoptedCount) {
      if (!this.#isStillFounding || !mustAdoptCount(peer, identity)) return null;
      if (!adoptCount(disk, dataDir)) return { code: 'not_admitted', text: this.#diskFullReason };
      this.#hasAdoptedCount = true;
      logger.info(
        { peer: peer.nodeId },
        `the new cluster starts with ${peer.partitions} partitions and without automatic splits, ` +
          'because a node has --partitions',
      );
      onReopen();
    }
    return { code: 'not_admitted', text: `node "${identity.nodeId}" is adopting the partition count of its cluster` };
  }

  /** Adopting a count deletes the log and the tables, so the record of the peers is not trusted alone. */
  get #isStillFounding(): boolean {
    const isUnbound = (nodeId: string): boolean => this.#bindings.incarnationOf(nodeId) === undefined;
    return this.missingMembers.some(isUnbound) && this.isEmpty();
  }

  /** The same group id names different keys before and after a split (rule one-count-for-a-node). */
  #countRefusal({ nodeId, partitions }: PeerIdentity): Refusal | null {
    const { identity } = this.#options;
    if (partitions === undefined || partitions === identity.partitions) return null;
    const text =
      `node "${identity.nodeId}" has ${identity.partitions} partitions, and node "${nodeId}" has ${partitions}: ` +
      (this.missingMembers.length > 0
        ? 'they connect when one of them has adopted the count of the other'
        : 'they connect when both have finished the split. A node whose directory was set back to before the split ' +
          'cannot finish it: remove that node, and let it join with an empty directory');
    if (partitions < identity.partitions) return { code: 'split', text };
    this.onSplit();
    return { code: 'before_split', text };
  }

  #memberRefusal(peer: PeerIdentity): Refusal | null {
    const reason = this.#map === null ? this.#nonContactReason(peer) : nonMemberReason(this.#map, peer);
    if (reason === null) return null;
    if (peer.mapEpoch <= this.mapEpoch) return { code: 'not_admitted', text: reason };
    if (peer.address.port > 0 && this.#newer.get(peer.nodeId)?.mapEpoch !== peer.mapEpoch) {
      this.#newer.set(peer.nodeId, peer);
      this.#collect(this.#map?.nodes ?? this.#options.contacts);
    }
    return null;
  }

  #versionRefusal({ nodeId, highestVersion, clusterVersion }: PeerIdentity): Refusal | null {
    const { version } = this.#options;
    // The peer's release may run a higher version, but the peer writes and sends as its cluster version says.
    const outdated = belowLowestReason(`node "${nodeId}"`, clusterVersion);
    if (outdated !== null && !bugPlanted('version-old-peer-admitted')) return { code: 'version', text: outdated };
    const isNewInitialMember =
      this.#map === null && this.missingMembers.includes(nodeId) && this.#bindings.incarnationOf(nodeId) === undefined;
    if (isNewInitialMember && !version.meetInitialMember(clusterVersion)) {
      return { code: 'not_admitted', text: this.#diskFullReason };
    }
    const text = bugPlanted('version-hello-unchecked') ? null : version.tooOldReason(nodeId, highestVersion);
    return text === null ? null : { code: 'version', text };
  }

  get #diskFullReason(): string {
    return `the disk of node "${this.#options.identity.nodeId}" is full, so the node cannot record new peers; free some space`;
  }

  #nonContactReason(peer: PeerIdentity): string | null {
    const contact = this.#options.contacts.find(({ nodeId }) => nodeId === peer.nodeId);
    if (contact === undefined) return `node "${peer.nodeId}" is not a member of this cluster`;
    if (contact.incarnation === '') return this.#bind(peer);
    if (contact.incarnation === peer.incarnation) return null;
    return (
      `node "${peer.nodeId}" had another data directory (expected directory id ${contact.incarnation}, ` +
      `found ${peer.incarnation})`
    );
  }

  /** Records the peer's data directory. Returns a reason if it differs from the recorded directory, or else null. */
  #bind({ nodeId, incarnation }: PeerIdentity): string | null {
    try {
      return this.#bindings.bind(nodeId, incarnation);
    } catch (error) {
      if (!isOutOfSpace(error)) throw error;
      return this.#diskFullReason;
    }
  }

  #collect(nodes: readonly (PeerAddress & { readonly nodeId: string })[]): void {
    const addresses = new Map<string, PeerAddress>(nodes.map((node) => [node.nodeId, node]));
    for (const [nodeId, { address }] of this.#newer) addresses.set(nodeId, address);
    this.#addresses = addresses;
  }
}
