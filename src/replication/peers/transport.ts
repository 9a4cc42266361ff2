// The transport between nodes: Raft messages, RPCs and bulk streams (PEER-PROTOCOL.md).
//
// After splits, a node runs dozens of Raft groups. A connection or a packet for each would cost more than
// their work. So each node has one outgoing connection to each peer, with mTLS if it is configured, and
// all that a loop turn sends there leaves in one frame. Queues are bounded. A Raft message that
// does not fit is dropped, and a request fails with an error that says whether it may have been
// executed.

import { assert } from '../../base/assert.ts';
import { CairnError } from '../../base/errors.ts';
import type { Logger } from '../../base/logger.ts';
import type { Revision } from '../../base/times.ts';
import { HIGHEST_VERSION } from '../../base/versions.ts';
import { isDirectoryOf, type DataDirectory } from '../raft/configuration.ts';
import type { Message } from '../raft/message.ts';
import type { Clock, Timer } from '../../ports/clock.ts';
import type { Connection, Listener, Network } from '../../ports/network.ts';
import type { Random } from '../../ports/random.ts';
import { Bandwidth } from './bandwidth.ts';
import { BulkReceiver, type BulkHandler } from './bulk-receiver.ts';
import { BulkSender } from './bulk-sender.ts';
import { ThrottledWarnings } from './throttled-warnings.ts';
import { Dial } from './dial.ts';
import { isSameProcess, type PeerIdentity, type PeerSelf, type PeerAddress } from './handshake.ts';
import type { Flushable, LinkListeners, ProcessGuard } from './host.ts';
import { IncomingLink, type IncomingHost } from './incoming-link.ts';
import { DEFAULT_PEER_LIMITS, type PeerLimits } from './limits.ts';
import { OutgoingLink } from './outgoing-link.ts';
import type { PeerSocket } from './peer-socket.ts';
import { notDelivered } from './pending-requests.ts';
import { RequestReceiver } from './request-receiver.ts';
import type { Refusal } from './refusal.ts';
import { PeerRequests, type Handler, type ReceivedCall, type Rpc, type WireResponse } from './rpc.ts';
import { newCounters, type PeerStats } from './stats.ts';

const NOWHERE: PeerAddress = { host: '', port: 0 };

export interface PeerTransportOptions extends Pick<
  PeerSelf,
  'nodeId' | 'clusterId' | 'incarnation' | 'zone' | 'hasKeys' | 'partitions'
> {
  readonly network: Network;
  readonly clock: Clock;
  readonly random: Random;
  /** The hello names this epoch and this address. Without the options it names none. */
  readonly mapEpoch?: () => number;
  readonly advertised?: () => PeerAddress;
  /** The versions in the hello. By default both are the highest version of this release. */
  readonly version?: { readonly highest: number; readonly current: number };
  /** Where to listen; port 0 picks a free one. */
  readonly host: string;
  readonly port: number;
  /**
   * The current addresses of the nodes, with or without this one. Called often. Connections to
   * nodes that are no longer in it are closed.
   */
  readonly addresses: () => ReadonlyMap<string, PeerAddress>;
  /** Fallback addresses to try if a node is unreachable at its address. */
  readonly otherAddresses?: (nodeId: string) => readonly PeerAddress[];
  /**
   * Why the peer is refused, or null. Called when it connects, and again while it is connected. It can compare
   * incarnations with those that the cluster knows. Without it, all nodes with an address are accepted.
   */
  readonly admit?: (peer: PeerIdentity) => Refusal | null;
  /** Without a guard, every process with a member's identity counts as that member. */
  readonly guard?: ProcessGuard;
  readonly logger: Logger;
  readonly limits?: Partial<PeerLimits>;
}

/** The callbacks for input from other nodes, which are passed to `listen`. */
export interface PeerListeners extends LinkListeners {
  /** Called at the end of a loop turn, before its frames leave. What is sent now shares them. */
  readonly beforeSending?: () => void;
  /** Called when a request handler fails with a fatal error, which must end the process. */
  readonly onFatal: (error: Error) => void;
  /** Without it bulk streams are refused. */
  readonly onBulk?: BulkHandler;
  /** Reads this node's wall clock for its pongs. Without it they carry none. */
  readonly wallClock?: () => Revision;
}

/**
 * Carries messages between the nodes of a cluster. Each node connects to each other one and sends
 * on the connection that it made itself (OutgoingLink). It receives on those that others made
 * (IncomingLink). Messages may be lost at any time, but are never damaged. On one connection
 * appends stay in order; other messages may pass them.
 */
export class PeerTransport implements IncomingHost {
  readonly network: Network;
  readonly clock: Clock;
  readonly random: Random;
  readonly self: PeerSelf;
  readonly limits: PeerLimits;
  readonly warnings: ThrottledWarnings;
  readonly guard: ProcessGuard | undefined;
  readonly counters = newCounters();
  /** Each sweep renews `longestMs`. */
  readonly roundTrips = {
    toMs: (nodeId: string): number => this.#outgoing.get(nodeId)?.travelMs ?? 0,
    fastestMs: (nodeId: string): number => this.#outgoing.get(nodeId)?.fastestMs ?? Infinity,
    longestMs: 0,
  };
  readonly #options: PeerTransportOptions;
  readonly #bandwidth: Bandwidth;
  #listener: Listener | null = null;
  /** Null until `listen` is called. No input arrives before that. */
  #listeners: PeerListeners | null = null;
  readonly #outgoing = new Map<string, OutgoingLink>();
  readonly #incoming = new Set<IncomingLink>();
  /** The newest incoming connection of each node. */
  readonly #accepted = new Map<string, IncomingLink>();
  readonly #handlers = new PeerRequests();
  /** Handlers for requests from nodes that have not joined a cluster yet. */
  readonly #joinHandlers = new PeerRequests<PeerIdentity>();
  readonly #bulkReceivers = new Set<BulkReceiver>();
  readonly #joins = new Set<RequestReceiver>();
  readonly #bulkSenders = new Set<BulkSender>();
  readonly #bulkDials = new Set<Dial>();
  /** By node: the data directory that its open connections belong to, and how many they are. */
  readonly #incarnations = new Map<string, { readonly incarnation: string; links: number }>();
  #awake: Flushable[] = [];
  #sweepTimer: Timer | null = null;
  #sweptMs = 0;
  #isClosed = false;

  constructor(options: PeerTransportOptions) {
    this.#options = options;
    this.network = options.network;
    this.clock = options.clock;
    this.random = options.random;
    this.guard = options.guard;
    const { nodeId, clusterId, incarnation, mapEpoch, advertised, version } = options;
    const wallClock = (): Revision => this.#listeners?.wallClock?.() ?? 0;
    this.self = {
      nodeId,
      clusterId,
      incarnation,
      zone: options.zone ?? '',
      hasKeys: options.hasKeys ?? false,
      partitions: options.partitions,
      get mapEpoch() {
        return mapEpoch?.() ?? 0;
      },
      get address() {
        return advertised?.() ?? NOWHERE;
      },
      get wallClock() {
        return wallClock();
      },
      get lineage() {
        return options.guard?.lineage;
      },
      highestVersion: version?.highest ?? HIGHEST_VERSION,
      get clusterVersion() {
        return version?.current ?? HIGHEST_VERSION;
      },
    };
    this.limits = { ...DEFAULT_PEER_LIMITS, ...options.limits };
    this.warnings = new ThrottledWarnings(options.logger, options.clock);
    this.#bandwidth = new Bandwidth(options.clock, this.limits.bulkBytesPerSecond);
  }

  /** Listens, then connects to the other nodes. Rejects with a NetworkError if the port is in use. */
  async listen(listeners: PeerListeners): Promise<void> {
    assert(this.#listeners === null && !this.#isClosed, 'a transport listens once');
    this.#listeners = listeners;
    const { host, port } = this.#options;
    const listener = await this.network.listen(host, port, (stream) => this.#incomingConnection(stream));
    if (this.#isClosed) {
      await listener.close();
      return;
    }
    this.#listener = listener;
    this.refresh();
    this.#sweepLater();
  }

  /** The port that the transport listens on. Before `listen`, the configured port. */
  get port(): number {
    return this.#listener?.port ?? this.#options.port;
  }

  // --- Sending ---

  /**
   * Sends at the end of this loop turn. Drops the message if the node is not connected, is too
   * slow, or has another data directory now (rule one-member-one-directory).
   */
  send(to: DataDirectory, message: Message): void {
    const link = this.#outgoing.get(to.nodeId);
    const peer = link?.peer ?? null;
    if (link === undefined || peer === null || !isDirectoryOf(to, peer)) this.counters.droppedMessages++;
    else link.send(message);
  }

  /** Sends a request, and rejects like a `PeerCall`. A timeout can be reported up to twice `sweepMs` late. */
  call<Request, Response>(
    rpc: Rpc<Request, Response>,
    nodeId: string,
    request: Request,
    timeoutMs: number,
  ): Promise<Response> {
    const link = this.#outgoing.get(nodeId);
    if (link !== undefined) return link.call(rpc, request, timeoutMs);
    this.counters.refusedRequests++;
    return Promise.reject(notDelivered(nodeId, "the node's address is unknown"));
  }

  /** Serves this RPC from now on. */
  serve<Request, Response>(rpc: Rpc<Request, Response>, handler: Handler<Request, Response>): void {
    this.#handlers.serve(rpc, handler);
  }

  /**
   * Does what `serve` does, for nodes that belong to no cluster yet. `admit` has not seen their
   * hello, so the handler gets it.
   */
  serveJoining<Request, Response>(
    rpc: Rpc<Request, Response>,
    handler: Handler<Request, Response, PeerIdentity>,
  ): void {
    this.#joinHandlers.serve(rpc, handler);
  }

  /** Sends what was queued in this loop turn now. */
  flush(): void {
    const awake = this.#awake;
    this.#awake = [];
    for (const link of awake) link.flush();
  }

  /** Opens a bulk stream over a connection of its own. Rejects with `unavailable`. */
  openBulk(to: DataDirectory, header: Uint8Array): Promise<BulkSender> {
    const { nodeId } = to;
    const failed = (why: string): CairnError =>
      new CairnError('unavailable', `cannot start a snapshot transfer to node ${nodeId}: ${why}`);
    if (this.#isClosed) return Promise.reject(failed('this node is shutting down'));
    if (this.addressOf(nodeId) === undefined) return Promise.reject(failed("the node's address is unknown"));
    if (header.length > this.limits.maxFrameBytes / 2) {
      return Promise.reject(
        new CairnError('too_large', `the header of a snapshot transfer is too large: ${header.length} bytes`),
      );
    }
    return new Promise((resolve, reject) => {
      const dial = new Dial(this, nodeId, 'bulk', (outcome) => {
        this.#bulkDials.delete(dial);
        if ('failure' in outcome) {
          reject(failed(outcome.failure));
          return;
        }
        if (!isDirectoryOf(to, outcome.peer)) {
          outcome.socket.destroy(
            'the peer has a different data directory than the member that the snapshot is meant for',
          );
          reject(failed('the node has another data directory now'));
          return;
        }
        const closed = (ended: BulkSender): void => void this.#bulkSenders.delete(ended);
        const sender = new BulkSender(this, this.#bandwidth, outcome.peer, outcome.socket, header, closed);
        if (outcome.socket.isOpen) this.#bulkSenders.add(sender);
        resolve(sender);
      });
      this.#bulkDials.add(dial);
    });
  }

  /** Whether there is a connection to send on. */
  isUp(nodeId: string): boolean {
    return this.#outgoing.get(nodeId)?.isUp ?? false;
  }

  /** Whether the connection to the node is still open, but the node has stopped responding. */
  isSuspected(nodeId: string): boolean {
    return this.#outgoing.get(nodeId)?.isSuspected ?? false;
  }

  /** The other nodes whose addresses are known. */
  get peerIds(): readonly string[] {
    return [...this.#outgoing.keys()];
  }

  /** Whether the node is connected and responds. */
  isResponding(nodeId: string): boolean {
    return this.isUp(nodeId) && !this.isSuspected(nodeId);
  }

  /** The jitter that most of this node's links reach. The bad network of one peer does not raise it. */
  get jitterMs(): number {
    const jitters = [...this.#outgoing.values()].map(({ jitter }) => jitter.ms);
    return jitters.length < 2 ? 0 : jitters.sort((a, b) => a - b)[(jitters.length - 1) >> 1]!;
  }

  announceHealth(): void {
    for (const link of this.#outgoing.values()) link.announceHealth();
  }

  /** The highest cluster version that the node can run; null while there is no connection to it. */
  highestVersionOf(nodeId: string): number | null {
    return this.#outgoing.get(nodeId)?.peer?.highestVersion ?? null;
  }

  /** The zone in the node's hello; null if it has none, or while there is no connection to it. */
  zoneOf(nodeId: string): string | null {
    return this.#outgoing.get(nodeId)?.peer?.zone ?? null;
  }

  /** Whether the node's hello says that it has keys for encryption at rest. */
  hasKeys(nodeId: string): boolean {
    return this.#outgoing.get(nodeId)?.peer?.hasKeys ?? false;
  }

  /** The median of the last pings; null until measured. */
  roundTripMs(nodeId: string): number | null {
    return this.#outgoing.get(nodeId)?.roundTripMs ?? null;
  }

  /** Null while the node is connected, and if it never was. */
  lastSeenAtMs(nodeId: string): number | null {
    return this.#outgoing.get(nodeId)?.lastSeenAtMs ?? null;
  }

  stats(): PeerStats {
    return {
      ...this.counters,
      peers: [...this.#outgoing.values()].map(({ state }) => state),
      incomingConnections: this.#incoming.size,
      bulkStreams: this.#bulkReceivers.size + this.#bulkSenders.size,
    };
  }

  // --- Lifecycle ---

  /** Applies changes of the addresses at once instead of at the next sweep. */
  refresh(): void {
    if (this.#isClosed || this.#listener === null) return;
    const addresses = this.#options.addresses();
    for (const [nodeId, link] of this.#outgoing) {
      const address = addresses.get(nodeId);
      if (address?.host === link.address.host && address.port === link.address.port) continue;
      this.#outgoing.delete(nodeId);
      link.close(
        address === undefined ? "the peer's address is no longer known" : 'the peer has moved to another address',
      );
    }
    for (const [nodeId, address] of addresses) {
      if (nodeId === this.self.nodeId || this.#outgoing.has(nodeId)) continue;
      const link = new OutgoingLink(this, nodeId, address);
      this.#outgoing.set(nodeId, link);
      link.connect();
    }
    for (const link of this.#incoming) {
      const refusal = link.peer === null ? null : this.#unwanted(link.peer);
      if (refusal !== null) link.refuse(refusal);
    }
  }

  /** Sends the queued output, then closes all connections. Requests without a response are rejected. */
  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#sweepTimer?.cancel();
    for (const link of this.#outgoing.values()) link.close('this node is shutting down');
    for (const link of this.#incoming) link.close('this node is shutting down');
    for (const join of this.#joins) join.destroy('this node is shutting down');
    for (const dial of this.#bulkDials) dial.giveUp('this node is shutting down');
    for (const bulk of [...this.#bulkSenders, ...this.#bulkReceivers]) bulk.destroy('this node is shutting down');
    await this.#listener?.close();
  }

  #sweepLater(): void {
    // Sockets that are ready are read before a time-out is checked (rule sockets-before-timers).
    this.#sweepTimer = this.clock.setTimer(this.limits.sweepMs, () => this.clock.defer(() => this.#sweep()));
  }

  #sweep(): void {
    if (this.#isClosed) return;
    const nowMs = this.clock.monotonicMs();
    // After a pause a response may still lie in the socket. So a request times out only if its
    // deadline had passed at the previous sweep.
    let longestMs = 0;
    for (const link of this.#outgoing.values()) {
      link.sweep(this.#sweptMs);
      longestMs = Math.max(longestMs, link.travelMs);
    }
    this.roundTrips.longestMs = longestMs;
    this.#sweptMs = nowMs;
    for (const link of this.#incoming) link.sweep();
    for (const [nodeId, { silentMs }] of this.#accepted) {
      if (silentMs >= this.limits.goneMs + this.roundTrips.toMs(nodeId)) this.#reportGone(nodeId);
    }
    for (const bulk of this.#bulkSenders) bulk.sweep();
    for (const bulk of this.#bulkReceivers) bulk.sweep();
    for (const join of this.#joins) join.sweep();
    this.refresh();
    this.#sweepLater();
  }

  #incomingConnection(stream: Connection): void {
    const link = new IncomingLink(this, stream);
    this.#incoming.add(link);
    if (this.#isClosed) link.destroy('this node is shutting down');
    else if (this.#incoming.size + this.#joins.size > this.limits.maxConnections) {
      link.refuse({ code: 'busy', text: `the limit of ${this.limits.maxConnections} peer connections is reached` });
    }
  }

  // --- For the connections ---

  get listeners(): PeerListeners {
    return this.#listeners!;
  }

  addressOf(nodeId: string): PeerAddress | undefined {
    return this.#outgoing.get(nodeId)?.dialAddress;
  }

  otherAddressesOf(nodeId: string): readonly PeerAddress[] {
    return this.#options.otherAddresses?.(nodeId) ?? [];
  }

  admit(peer: PeerIdentity): Refusal | null {
    const { nodeId, incarnation } = peer;
    const unwanted = this.#unwanted(peer);
    if (unwanted !== null) return unwanted;
    const present = this.#incarnations.get(nodeId);
    if (present !== undefined && present.incarnation !== incarnation) {
      const text =
        `node ${nodeId} is already connected with data directory ${present.incarnation}, ` +
        `but this peer has ${incarnation}`;
      return { code: 'incarnation', text };
    }
    const connected = this.#outgoing.get(nodeId)?.peer ?? null;
    if (this.guard !== undefined && connected !== null && !isSameProcess(connected, peer)) {
      return { code: 'incarnation', text: `another process of node ${nodeId} is still connected` };
    }
    return null;
  }

  admitIncoming(peer: PeerIdentity): Refusal | null {
    if (peer.purpose === 'bulk') {
      const { maxBulkStreams } = this.limits;
      if (this.listeners.onBulk === undefined)
        return { code: 'purpose', text: 'this node does not accept snapshot transfers' };
      if (this.#bulkReceivers.size >= maxBulkStreams) {
        return { code: 'busy', text: `the limit of ${maxBulkStreams} snapshot transfers is reached` };
      }
    }
    return this.admit(peer);
  }

  #unwanted(peer: PeerIdentity): Refusal | null {
    const { addresses, admit } = this.#options;
    if (admit !== undefined) return admit(peer);
    if (addresses().has(peer.nodeId)) return null;
    return { code: 'not_admitted', text: `node ${peer.nodeId} is not a member of this cluster` };
  }

  linked(peer: PeerIdentity): void {
    const { nodeId, incarnation } = peer;
    this.guard?.linked(peer);
    this.#incarnations.getOrInsert(nodeId, { incarnation, links: 0 }).links++;
  }

  unlinked({ nodeId }: PeerIdentity): void {
    const present = this.#incarnations.get(nodeId);
    if (present !== undefined && --present.links === 0) this.#incarnations.delete(nodeId);
  }

  accepted(link: IncomingLink, peer: PeerIdentity): void {
    const { nodeId } = peer;
    const earlier = this.#accepted.get(nodeId);
    this.#accepted.set(nodeId, link);
    earlier?.destroy('the peer has opened a new connection');
    this.#outgoing.get(nodeId)?.peerCalled(peer, link.remoteHost);
  }

  becameBulk(link: IncomingLink, peer: PeerIdentity, socket: PeerSocket): void {
    this.#incoming.delete(link);
    const gone = (ended: BulkReceiver): void => void this.#bulkReceivers.delete(ended);
    const receiver = new BulkReceiver(this, peer, socket, this.listeners.onBulk!, gone);
    this.#bulkReceivers.add(receiver);
  }

  becameJoin(link: IncomingLink, peer: PeerIdentity, socket: PeerSocket): void {
    this.#incoming.delete(link);
    const handle = async (request: ReceivedCall): Promise<WireResponse> => this.#joinHandlers.handle(request, peer);
    const join = new RequestReceiver(socket, handle, () => void this.#joins.delete(join));
    this.#joins.add(join);
  }

  gone(link: IncomingLink): void {
    this.#incoming.delete(link);
    const nodeId = link.peer?.nodeId;
    if (nodeId === undefined || this.#accepted.get(nodeId) !== link) return;
    this.#accepted.delete(nodeId);
    this.checkPeer(nodeId);
  }

  checkPeer(nodeId: string): void {
    if (this.#outgoing.get(nodeId)?.isUnanswered === true && !this.#accepted.has(nodeId)) this.#reportGone(nodeId);
  }

  /** A node that has lost all its peers is probably the one that has failed. */
  #reportGone(nodeId: string): void {
    const hasOtherPeer = this.peerIds.some((other) => other !== nodeId && this.isResponding(other));
    if (!hasOtherPeer || this.#isClosed) return;
    this.listeners.onPeerGone?.(nodeId);
    this.#outgoing.get(nodeId)?.abandonRepeatable();
  }

  wake(link: Flushable): void {
    if (this.#awake.push(link) === 1) this.clock.defer(this.#endTurn);
  }

  readonly #endTurn = (): void => {
    if (this.#awake.length === 0) return;
    this.#listeners?.beforeSending?.();
    this.flush();
  };

  handle(nodeId: string, request: ReceivedCall, respond: (response: WireResponse) => void): void {
    this.#handlers.handle(request, nodeId).then(respond, this.listeners.onFatal);
  }
}
