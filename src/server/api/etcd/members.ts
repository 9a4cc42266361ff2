// The cluster as clients of etcd see it: a *member* is a node with an etcd port. The cluster map does not store that
// port, so the members exchange their addresses, and remember the address of a member that is down.

import { createHash } from 'node:crypto';
import { CairnError, errorOrThrow } from '../../../base/errors.ts';
import { hostName, isAllAddresses } from '../../../base/host-name.ts';
import type { EtcdKeyspace } from '../../../database/etcd/keyspace.ts';
import type { Service } from '../../../database/service/service.ts';
import type { Member, ResponseHeader, StatusResponse } from '../../../encoding/codec/etcd-messages.ts';
import { peerWire } from '../../../encoding/codec/peer-protocol.ts';
import { addressText } from '../../../replication/cluster/members/members.ts';
import type { Membership } from '../../../replication/cluster/members/membership.ts';
import { jsonCodec, type Rpc } from '../../../replication/peers/rpc.ts';
import type { PeerTransport } from '../../../replication/peers/transport.ts';

export interface EtcdMembersOptions {
  readonly service: Pick<Service, 'nodeId' | 'status'>;
  readonly membership: Pick<Membership, 'map'>;
  readonly peers: Pick<PeerTransport, 'call' | 'serve' | 'isUp'>;
}

interface MemberAddress {
  readonly scheme: string;
  readonly host: string;
  readonly port: number;
}

const ADDRESS = jsonCodec<MemberAddress>('the address of an etcd port', ({ host }) => typeof host === 'string');
const ETCD_ADDRESS: Rpc<MemberAddress, MemberAddress> = {
  number: peerWire.Rpc.ETCD_ADDRESS,
  request: ADDRESS,
  response: ADDRESS,
};
const ASK_MS = 500;
/**
 * The port has the API and the JSON errors of etcd 3.5. Programs compare the patch number to avoid etcd's bugs:
 * Kubernetes requests the progress of watches from 3.5.13 on, and kubeadm raises its minimum with new releases.
 */
export const ETCD_VERSION = '3.5.99';

export class EtcdMembers {
  readonly #options: EtcdMembersOptions;
  readonly #keyspace: EtcdKeyspace;
  readonly #clusterId: bigint;
  readonly #memberId: bigint;
  /** Null for a node without an etcd port. */
  readonly #addresses: Map<string, MemberAddress | null>;

  /** A node that has reopened keeps the addresses of its `previous` members. */
  constructor(options: EtcdMembersOptions, keyspace: EtcdKeyspace, previous?: EtcdMembers) {
    this.#addresses = previous === undefined ? new Map() : previous.#addresses;
    this.#options = options;
    this.#keyspace = keyspace;
    this.#clusterId = idOf(options.service.status().clusterId);
    this.#memberId = this.#idOfNode(options.service.nodeId);
  }

  /** Makes this node a member. After a reopening, its address is known already. */
  start(own: MemberAddress = this.#addresses.get(this.#options.service.nodeId)!): void {
    const { service, peers } = this.#options;
    this.#addresses.set(service.nodeId, own);
    peers.serve(ETCD_ADDRESS, async (address, from) => {
      this.#addresses.set(from, address);
      return own;
    });
  }

  header(revision: number): ResponseHeader {
    return { clusterId: this.#clusterId, memberId: this.#memberId, revision, raftTerm: this.#keyspace.term };
  }

  /** A node with a replica responds even without a leader. The sizes are those of all data on this node. */
  async status(): Promise<StatusResponse> {
    const { revision, index } = await this.#keyspace.position(true);
    const { leader, group } = this.#keyspace;
    const { levels, memtableBytes } = this.#options.service.status().storage;
    const dbSize = levels.reduce((sum, { bytes }) => sum + bytes, memtableBytes);
    return {
      header: { revision },
      version: ETCD_VERSION,
      dbSize,
      dbSizeInUse: dbSize,
      leader: leader === null ? 0n : this.#idOfNode(leader),
      raftIndex: Math.max(index, group.raft.commitIndex),
      raftAppliedIndex: index,
      raftTerm: this.#keyspace.term,
      errors: leader === null ? ['etcdserver: no leader'] : [],
    };
  }

  /** A member that listens on all addresses and advertises none gets the host in `authority`, which the client used. */
  async list(authority: string): Promise<Member[]> {
    const { membership } = this.#options;
    // The keyspace of a new cluster can serve before the cluster map exists. A client would adopt an empty list.
    for (const backoff = this.#keyspace.backoff(); membership.map === null; await backoff.pause()) {
      if (backoff.areOver)
        throw new CairnError('unavailable', 'this node has not received the list of cluster members yet; retry');
    }
    const { nodes } = membership.map;
    await Promise.all(nodes.map(({ nodeId }) => this.#exchange(nodeId)));
    return nodes.flatMap((node) => {
      const address = this.#addresses.get(node.nodeId);
      if (!address) return [];
      const { scheme, host, port } = address;
      const reachable = isAllAddresses(host) ? `${hostName(authority) || 'localhost'}:${port}` : addressText(address);
      return {
        ID: this.#idOfNode(node.nodeId),
        name: node.nodeId,
        peerURLs: [`${scheme}://${addressText(node)}`],
        clientURLs: [`${scheme}://${reachable}`],
      };
    });
  }

  /** Learns the addresses of new nodes while those nodes are up. */
  greetNewNodes(): void {
    const nodes = this.#options.membership.map?.nodes ?? [];
    for (const { nodeId } of nodes) if (!this.#addresses.has(nodeId)) void this.#exchange(nodeId);
  }

  async #exchange(nodeId: string): Promise<void> {
    const { service, peers } = this.#options;
    if (nodeId === service.nodeId || !peers.isUp(nodeId)) return;
    try {
      this.#addresses.set(nodeId, await peers.call(ETCD_ADDRESS, nodeId, this.#addresses.get(service.nodeId)!, ASK_MS));
    } catch (error) {
      // A node without an etcd port does not serve this RPC.
      if (errorOrThrow(error).code === 'not_implemented') this.#addresses.set(nodeId, null);
    }
  }

  #idOfNode(nodeId: string): bigint {
    return idOf(`${this.#clusterId} ${nodeId}`);
  }
}

/** Ids have 63 bits, because some clients hold them in signed integers. */
function idOf(name: string): bigint {
  return createHash('sha256').update(name).digest().readBigUInt64BE() >> 1n;
}
