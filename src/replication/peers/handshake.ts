import type { Revision } from '../../base/times.ts';
import { UNNAMED_VERSION } from '../../base/versions.ts';
import { PEER_MAGIC, PEER_MAJOR, type HelloFields } from '../../encoding/codec/peer-protocol.ts';
import { certifiesNode } from '../../ports/network.ts';
import { currentRun, lineageOf, type Lineage } from './lineage.ts';
import type { Refusal } from './refusal.ts';

/** What a node tells its peers about itself. */
export interface PeerSelf {
  readonly nodeId: string;
  readonly clusterId: string;
  /** The random id of the data directory. */
  readonly incarnation: string;
  /** The epoch of the newest cluster map that the node knows, or 0. */
  readonly mapEpoch: number;
  /** Where other nodes reach it. Port 0 if unknown. */
  readonly address: PeerAddress;
  /** '' or absent for none. */
  readonly zone?: string;
  /** It was started with keys for encryption at rest. */
  readonly hasKeys?: boolean;
  /** Its wall clock, or 0 if unknown. */
  readonly wallClock: Revision;
  /** The highest cluster version that it can run. */
  readonly highestVersion: number;
  /** The cluster version that it knows. */
  readonly clusterVersion: number;
  readonly lineage?: Lineage | undefined;
  /** Its number of partitions. Absent if it has joined no cluster yet. */
  readonly partitions?: number | undefined;
}

/**
 * `raft` carries messages, requests and responses, `bulk` one stream of bytes, and `join` one
 * request of a node that belongs to no cluster yet.
 */
export type Purpose = 'raft' | 'bulk' | 'join';

export interface PeerAddress {
  readonly host: string;
  readonly port: number;
}

/** The other end of a connection, as its hello says. */
export interface PeerIdentity extends Omit<PeerSelf, 'clusterId' | 'wallClock'> {
  readonly purpose: Purpose;
}

const MAX_ID_CHARS = 256;
/** Every release refuses a hello with its own identity with this text, by which a copy detects its original. */
export const OWN_IDENTITY = 'the connection leads back to its own node';

export function isSameAddress(a: PeerAddress, b: PeerAddress): boolean {
  return a.host === b.host && a.port === b.port;
}

/** Compares two hellos of one data directory. Processes without a lineage differ only in their addresses. */
export function isSameProcess(a: PeerIdentity, b: PeerIdentity): boolean {
  return currentRun(a.lineage)?.id === currentRun(b.lineage)?.id && isSameAddress(a.address, b.address);
}

export function helloFields(self: PeerSelf, toNodeId: string, purpose: Purpose): HelloFields {
  const { lineage } = self;
  return {
    magic: PEER_MAGIC,
    versionMajor: PEER_MAJOR,
    versionMinor: self.highestVersion,
    clusterId: self.clusterId,
    nodeId: self.nodeId,
    incarnation: self.incarnation,
    toNodeId,
    purpose,
    mapEpoch: self.mapEpoch,
    host: self.address.host,
    port: self.address.port,
    zone: self.zone || null,
    hasKeys: self.hasKeys || null,
    partitions: self.partitions ?? null,
    clusterVersion: self.clusterVersion,
    ...(lineage && {
      runs: [...lineage.runs],
      acceptedRuns: [...lineage.accepted],
      formerAddresses: [...lineage.formerAddresses],
    }),
  };
}

/**
 * The sender of a hello, or why it is refused. `certifiedNodes` are the ids in its TLS certificate.
 * `dialed` is the node that this end wanted to reach.
 */
export function checkHello(
  hello: HelloFields | null | undefined,
  self: PeerSelf,
  certifiedNodes: readonly string[] | undefined,
  dialed?: string,
): PeerIdentity | Refusal {
  if (!hello || hello.magic !== PEER_MAGIC) {
    return {
      code: 'magic',
      text: 'the other end does not speak the peer protocol; check that the address names a --peer-port',
    };
  }
  const { versionMajor, versionMinor, clusterId, nodeId, incarnation, toNodeId, purpose } = hello;
  if (versionMajor !== PEER_MAJOR) {
    const found = `${versionMajor ?? 0}.${versionMinor ?? 0}`;
    return { code: 'version', text: `expected peer protocol ${PEER_MAJOR}.x, found ${found}` };
  }
  const isJoining = purpose === 'join';
  if (clusterId !== self.clusterId && !isJoining) {
    return {
      code: 'cluster',
      text:
        `the nodes belong to different clusters: expected a node of cluster ${self.clusterId}, ` +
        `found a node of cluster ${clusterId || 'none'}`,
    };
  }
  if (!nodeId || !incarnation || nodeId.length > MAX_ID_CHARS || incarnation.length > MAX_ID_CHARS) {
    return {
      code: 'protocol',
      text:
        "the peer's handshake is invalid: " +
        `its node id and data directory id must have 1 to ${MAX_ID_CHARS} characters`,
    };
  }
  if (certifiedNodes !== undefined && !certifiesNode(certifiedNodes, nodeId)) {
    const found = certifiedNodes.length === 0 ? 'one that names no node' : `one for ${certifiedNodes.join(', ')}`;
    return {
      code: 'certificate',
      text:
        `the peer's TLS certificate does not match its name: expected a certificate for node ${nodeId}, ` +
        `found ${found}`,
    };
  }
  if (nodeId === self.nodeId) {
    const same = incarnation === self.incarnation;
    return {
      code: 'self',
      text: same ? OWN_IDENTITY : `another node has the id ${nodeId}; give each node its own --node-id`,
    };
  }
  if (dialed !== undefined && nodeId !== dialed) {
    return { code: 'wrong_node', text: `expected node ${dialed} at this address, found ${nodeId}` };
  }
  if (toNodeId !== self.nodeId && !isJoining) {
    return {
      code: 'wrong_node',
      text: `this address belongs to node ${self.nodeId}, but the peer called node ${toNodeId || 'none'}`,
    };
  }
  if (purpose !== 'raft' && purpose !== 'bulk' && purpose !== 'join') {
    return {
      code: 'purpose',
      text: "the peer's handshake is invalid: expected the purpose raft, bulk or join, " + `found ${purpose || 'none'}`,
    };
  }
  const address = { host: hello.host ?? '', port: hello.port ?? 0 };
  if (address.host.length > MAX_ID_CHARS || address.port > 65_535) {
    return {
      code: 'protocol',
      text: "the peer's handshake has the " + `invalid address ${address.host.slice(0, 50)}:${address.port}`,
    };
  }
  const { zone } = hello;
  if (zone && zone.length > MAX_ID_CHARS) {
    return {
      code: 'protocol',
      text:
        `the peer's handshake is invalid: expected a zone of at most ${MAX_ID_CHARS} characters, ` +
        `found ${zone.length}`,
    };
  }
  const lineage = lineageOf(hello);
  return {
    nodeId,
    incarnation,
    purpose,
    mapEpoch: hello.mapEpoch ?? 0,
    address,
    ...(zone ? { zone } : {}),
    ...(hello.hasKeys ? { hasKeys: true } : {}),
    ...(hello.partitions ? { partitions: hello.partitions } : {}),
    ...(lineage && { lineage }),
    highestVersion: versionMinor ?? 0,
    clusterVersion: hello.clusterVersion || UNNAMED_VERSION,
  };
}
