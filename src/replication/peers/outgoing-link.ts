import { CairnError } from '../../base/errors.ts';
import { detour, failpoint } from '../../base/failpoints.ts';
import type { PooledBuffer } from '../../base/pooled-buffer.ts';
import type { PeerFrameSplitter } from '../../encoding/codec/peer-frame.ts';
import { MAX_FRAME_ITEMS, TAG, type PeerFrameFields } from '../../encoding/codec/peer-protocol.ts';
import { varintBytes, writeVarint, writeVarintField } from '../../encoding/codec/varint.ts';
import type { AppendMessage, CommitMessage, Message } from '../raft/message.ts';
import { backOffMs } from '../../ports/backoff.ts';
import type { Timer } from '../../ports/clock.ts';
import { packAppend } from './append-packer.ts';
import { Dial, type DialOutcome } from './dial.ts';
import { FrameBuilder } from './frame-builder.ts';
import { FrameQueue } from './frame-queue.ts';
import { FrameReader } from './frame-reader.ts';
import type { PeerIdentity, PeerAddress } from './handshake.ts';
import { encodeHealth } from './health-codec.ts';
import { HeartbeatPacker, MAX_ROW_BYTES } from './heartbeat-packer.ts';
import type { Flushable, PeerHost } from './host.ts';
import { Jitter } from './jitter.ts';
import { writeBytes, writeMessage, type SingleMessage } from './message-writer.ts';
import type { PeerSocket, SocketOwner } from './peer-socket.ts';
import { PendingRequests, notDelivered } from './pending-requests.ts';
import { refusalOf, type Refusal } from './refusal.ts';
import { RoundTripSamples } from './round-trips.ts';
import type { Rpc } from './rpc.ts';
import type { PeerState } from './stats.ts';

const MAX_REQUEST_FIELDS_BYTES = 40;
/** A peer is suspected after this many ping intervals without a sign of life. By then, a pong is overdue. */
const SUSPECT_AFTER_PINGS = 1.4;
/** After a lost connection, a live peer's machine accepts the next one within this many sweeps and round trips. */
const REDIAL = { sweeps: 2, roundTrips: 4 };

/**
 * This node's own connection to one peer. It carries all that this node sends there, and only
 * responses and pongs come back. The peer has its own connection for the other direction: see
 * PEER-PROTOCOL.md, "Connections".
 */
export class OutgoingLink implements SocketOwner, Flushable {
  readonly nodeId: string;
  readonly address: PeerAddress;
  readonly jitter: Jitter = new Jitter();
  /** No process has answered the last dial. */
  isUnanswered = false;
  readonly #host: PeerHost;
  /** Where the peer was when it last connected to this node. */
  #announcedAddresses: readonly PeerAddress[] = [];
  /** Failed connection attempts since the peer last connected to this node. */
  #misses = 0;
  #dial: Dial | null = null;
  #retry: Timer | null = null;
  /** Failures since the last long-lived connection. Determines the backoff. */
  #failures = 0;
  /** The sweeps that the dial after a lost connection has left until the peer counts as unreachable. */
  #redialSweeps = 0;
  #isClosed = false;
  #lastSeenAtMs: number | null = null;
  /** This and the fields below belong to the current connection. */
  #socket: PeerSocket | null = null;
  #peer: PeerIdentity | null = null;
  #upSinceMs = 0;
  #requests: PendingRequests;
  readonly #frame = new FrameBuilder();
  /** Frames that wait for the network, mostly with appends and requests. */
  readonly #queue: FrameQueue;
  /** Messages that bypass the queue. */
  readonly #urgent = new FrameBuilder();
  readonly #heartbeats = new HeartbeatPacker();
  readonly #reader = new FrameReader();
  /** An estimate of the bytes in the socket and the queue. The exact number is read only near a limit. */
  #bufferedBytes = 0;
  #isAwake = false;
  #noticeTimer: Timer | null = null;
  #pingId = 0;
  #pingSentMs = 0;
  #isPingUnderWay = false;
  #roundTrips: RoundTripSamples;

  constructor(host: PeerHost, nodeId: string, address: PeerAddress) {
    this.#host = host;
    this.nodeId = nodeId;
    this.address = address;
    this.#queue = new FrameQueue(host.limits.partBytes);
    this.#requests = new PendingRequests(nodeId, host.counters);
    this.#roundTrips = new RoundTripSamples(host.limits.nearMs);
  }

  /** Who is at the other end; null while there is no connection. */
  get peer(): PeerIdentity | null {
    return this.#peer;
  }

  get isUp(): boolean {
    return this.#socket !== null;
  }

  /** The wall time of the last sign of life on a lost connection. Null while connected, and before the first loss. */
  get lastSeenAtMs(): number | null {
    return this.isUp ? null : this.#lastSeenAtMs;
  }

  get isSuspected(): boolean {
    return this.#socket !== null && this.#socket.silentMs >= SUSPECT_AFTER_PINGS * this.#host.limits.pingIntervalMs;
  }

  get roundTripMs(): number | null {
    return this.#roundTrips.medianMs;
  }

  /** The round-trip time that is added to timeouts. */
  get travelMs(): number {
    return this.#roundTrips.travelMs;
  }

  get fastestMs(): number {
    return this.#roundTrips.fastestMs;
  }

  get state(): PeerState {
    return {
      nodeId: this.nodeId,
      up: this.isUp,
      roundTripMs: this.roundTripMs,
      queuedBytes: this.#pendingBytes + this.#waitingBytes,
      requests: this.#requests.size,
    };
  }

  /**
   * The address for the next attempt. Failed attempts cycle through all known addresses, because the cluster map cannot
   * contain a moved peer's new address until other nodes have reached it there.
   */
  get dialAddress(): PeerAddress | undefined {
    const known = [...this.#announcedAddresses, this.address, ...this.#host.otherAddressesOf(this.nodeId)];
    const addresses = known.filter((address) => this.#host.guard?.mayCall(this.nodeId, address) ?? true);
    return addresses.length === 0 ? undefined : addresses[this.#misses % addresses.length];
  }

  // --- The connection ---

  /** Connects now, unless there is an attempt or a connection. */
  connect(): void {
    if (this.#isClosed || this.#dial !== null || this.#socket !== null) return;
    this.#retry?.cancel();
    this.#retry = null;
    if (this.dialAddress === undefined) this.#connectLater();
    else this.#dial = new Dial(this.#host, this.nodeId, 'raft', (outcome) => this.#dialed(outcome));
  }

  /**
   * Called when the peer has connected to this node, which shows that it is reachable at the address in its hello. A
   * pending attempt is restarted, because it could wait a second or more for a TCP retransmission.
   *
   * The next choice is `remoteHost`, from which the connection came. After a container has restarted, DNS caches can
   * resolve its name to its former address for half a minute.
   */
  peerCalled({ address }: PeerIdentity, remoteHost: string): void {
    const hosts = address.port > 0 ? [...new Set([address.host, remoteHost])] : [];
    this.#announcedAddresses = hosts.map((host) => ({ host, port: address.port }));
    this.#misses = 0;
    this.isUnanswered = false;
    if (this.#dial?.isConnecting === true) {
      this.#dial.cancel();
      this.#dial = null;
    }
    this.connect();
  }

  #dialed(outcome: DialOutcome): void {
    this.isUnanswered = this.#dial?.isAnswered === false;
    this.#dial = null;
    this.#redialSweeps = 0;
    if ('failure' in outcome) {
      this.#misses++;
      this.#connectLater();
      this.#host.checkPeer(this.nodeId);
      return;
    }
    const { socket, peer } = outcome;
    this.#socket = socket;
    this.#peer = peer;
    this.#bufferedBytes = 0;
    this.#upSinceMs = this.#host.clock.monotonicMs();
    this.#requests = new PendingRequests(this.nodeId, this.#host.counters);
    socket.owner = this;
    failpoint('peers-connected');
    this.#host.linked(peer);
    this.#ping();
    this.#host.listeners.onPeerUp(this.nodeId);
    if (socket.isOpen) this.received(socket.frames);
  }

  #connectLater(): void {
    if (this.#isClosed) return;
    const { clock, limits, random } = this.#host;
    const delayMs = backOffMs(random, limits.minBackOffMs, limits.maxBackOffMs, ++this.#failures);
    this.#retry = clock.setTimer(delayMs, () => this.connect());
  }

  /** Sends the queued output, then closes without reconnecting. */
  close(reason: string): void {
    this.#isClosed = true;
    this.#dial?.cancel();
    this.#dial = null;
    this.#retry?.cancel();
    this.#noticeTimer?.cancel();
    this.#noticeTimer = null;
    this.flush();
    if (this.#socket !== null) this.#queue.drain(this.#socket);
    this.#socket?.finish(null, reason);
  }

  closed(reason: string): void {
    const { clock, counters, limits } = this.#host;
    const peer = this.#peer!;
    const upMs = clock.monotonicMs() - this.#upSinceMs;
    this.#redialSweeps = 1 + REDIAL.sweeps + Math.ceil((REDIAL.roundTrips * this.travelMs) / limits.sweepMs);
    this.#lastSeenAtMs = clock.wallMs() - this.#socket!.silentMs;
    this.#socket = null;
    this.#peer = null;
    this.#frame.clear();
    this.#queue.clear();
    this.#urgent.clear();
    this.#heartbeats.clear();
    this.#isPingUnderWay = false;
    this.#roundTrips = new RoundTripSamples(limits.nearMs);
    counters.lostConnections++;
    if (upMs >= limits.healthyMs) this.#failures = 0;
    // Only a new attempt tells a crash from a reset connection. A peer that drops each connection gets the backoff.
    if (upMs >= limits.pingIntervalMs) this.connect();
    else this.#connectLater();
    this.#host.unlinked(peer);
    this.#requests.fail(reason);
    this.#host.listeners.onPeerDown(this.nodeId, reason);
  }

  /** Gives up the requests whose deadline has passed at `expiredMs`. */
  sweep(expiredMs: number): void {
    this.#requests.expire(expiredMs);
    if (this.#redialSweeps > 0 && --this.#redialSweeps === 0 && this.#dial?.isAccepted === false) {
      this.isUnanswered = true;
      this.#host.checkPeer(this.nodeId);
    }
    if (this.#isPingUnderWay) this.jitter.waited(this.#host.clock.monotonicMs() - this.#pingSentMs, false);
    if (this.#socket?.sweep() === true) this.#ping();
  }

  abandonRepeatable(): void {
    this.#requests.expire(-Infinity, true);
  }

  #ping(): void {
    if (!this.#isPingUnderWay) {
      this.#isPingUnderWay = true;
      this.#pingId++;
      this.jitter.pinged(!this.#queue.isEmpty);
      this.#pingSentMs = this.#host.clock.monotonicMs();
    }
    this.#socket!.writeFields({ ping: { id: this.#pingId }, ...this.#healthFields() });
  }

  announceHealth(): void {
    this.#socket?.writeFields(this.#healthFields());
  }

  #healthFields(): PeerFrameFields {
    const report = this.#host.listeners.health?.();
    return report === undefined ? {} : { health: encodeHealth(report) };
  }

  // --- Output ---

  /** Drops the message if there is no connection or the queue is full. */
  send(message: Message): void {
    if (this.#socket === null) {
      this.#host.counters.droppedMessages++;
      return;
    }
    const { limits } = this.#host;
    const { type } = message;
    if (type === 'heartbeat' || type === 'heartbeat_reply' || type === 'append_reply') {
      if (this.#room(limits.maxQueuedBytes) < MAX_ROW_BYTES) {
        this.#overflow();
        return;
      }
      this.#heartbeats.add(message);
    } else {
      const room = this.#room(type === 'append' || type === 'tail' ? this.#bulkyLimit : limits.maxQueuedBytes);
      const isFull = detour('peers-queue-full');
      if (isFull || !this.#write(message, Math.min(room, limits.maxFrameBytes / 2))) {
        this.#overflow();
        return;
      }
    }
    this.#host.counters.sentMessages++;
    if (type === 'commit') this.#wakeLater();
    else this.#wakeOrFlush();
  }

  #write(message: SingleMessage | AppendMessage | CommitMessage, room: number): boolean {
    const { type } = message;
    if (type === 'append' || type === 'commit') return packAppend(this.#frame, message, room);
    return writeMessage(this.#queue.isEmpty || !isUrgent(message) ? this.#frame : this.#urgent, message, room);
  }

  /** A commit notice is not urgent. It is sent with the next frame, or alone after a short delay. */
  #wakeLater(): void {
    this.#noticeTimer ??= this.#host.clock.setTimer(this.#host.limits.noticeDelayMs, () => {
      this.#noticeTimer = null;
      if (this.#socket !== null && this.#frame.items > 0) this.#wakeOrFlush();
    });
  }

  /** Sends a request, and rejects as a `PeerCall` does. */
  call<Request, Response>(rpc: Rpc<Request, Response>, request: Request, timeoutMs: number): Promise<Response> {
    const { clock, counters } = this.#host;
    const body = rpc.request.encode(request);
    const problem = this.#problemOf(body.length + MAX_REQUEST_FIELDS_BYTES);
    if (problem !== null) {
      counters.refusedRequests++;
      return Promise.reject(problem);
    }
    return new Promise((resolve, reject) => {
      const sentMs = clock.monotonicMs();
      const deadlineMs = sentMs + timeoutMs + this.travelMs;
      const onResponse = (response: Uint8Array): void => {
        this.#roundTrips.responded(clock.monotonicMs() - sentMs);
        try {
          resolve(rpc.response.decode(response));
        } catch (error) {
          reject(error);
        }
      };
      const id = this.#requests.add({ deadlineMs, isRepeatable: rpc.isRepeatable === true, onResponse, reject });
      this.#writeRequest(id, rpc.number, body, Math.max(1, Math.ceil(timeoutMs)));
      counters.sentRequests++;
      this.#wakeOrFlush();
    });
  }

  /** Why a request of this size cannot be sent now; null if it can. */
  #problemOf(size: number): CairnError | null {
    const { maxFrameBytes, maxRequests } = this.#host.limits;
    if (this.#socket === null) return notDelivered(this.nodeId, 'there is no connection');
    // A retry cannot help a request that exceeds even the empty queue.
    const maxBytes = Math.min(maxFrameBytes / 2, this.#bulkyLimit);
    if (size > maxBytes) {
      return new CairnError(
        'too_large',
        `the request is too large to send to another node: expected at most ${maxBytes} bytes, found ${size}`,
      );
    }
    const isFull = this.#requests.size >= maxRequests || size > this.#room(this.#bulkyLimit);
    return isFull || detour('peers-queue-full') ? notDelivered(this.nodeId, 'its send queue is full') : null;
  }

  #writeRequest(id: number, rpc: number, body: Uint8Array, timeoutMs: number): void {
    const frame = this.#frame;
    frame.items++;
    frame.reserve(MAX_REQUEST_FIELDS_BYTES + body.length);
    const { bytes } = frame;
    const bodyField = body.length === 0 ? 0 : 1 + varintBytes(body.length) + body.length;
    bytes[frame.at] = TAG.frame.requests;
    const fieldsBytes = 2 + varintBytes(id) + bodyField + varintBytes(timeoutMs) + 1 + varintBytes(rpc);
    let at = writeVarint(bytes, frame.at + 1, fieldsBytes);
    at = writeVarintField(bytes, at, TAG.request.id, id);
    at = writeBytes(bytes, at, TAG.request.body, body);
    at = writeVarintField(bytes, at, TAG.request.timeoutMs, timeoutMs);
    frame.at = writeVarintField(bytes, at, TAG.request.rpc, rpc);
  }

  get #pendingBytes(): number {
    return this.#frame.at + this.#urgent.at + this.#heartbeats.maxBytes;
  }

  get #waitingBytes(): number {
    return this.#queue.bytes + (this.#socket?.bufferedBytes ?? 0);
  }

  get #bulkyLimit(): number {
    return (this.#host.limits.maxQueuedBytes / 8) * 7;
  }

  #room(limit: number): number {
    const { frameTargetBytes } = this.#host.limits;
    // Far from the limit an estimate is enough.
    if (limit - this.#bufferedBytes - this.#pendingBytes <= frameTargetBytes) {
      this.#bufferedBytes = this.#waitingBytes;
    }
    return limit - this.#bufferedBytes - this.#pendingBytes;
  }

  #overflow(): void {
    this.#host.counters.droppedMessages++;
    this.#host.counters.overflowedMessages++;
    const fields = { peer: this.nodeId, queuedBytes: this.#waitingBytes };
    this.#host.warnings.warn(
      `overflow ${this.nodeId}`,
      fields,
      'dropped messages to a slow peer, because its send queue is full',
    );
  }

  #wakeOrFlush(): void {
    const isFull = this.#frame.items >= MAX_FRAME_ITEMS / 2;
    if (isFull || this.#pendingBytes >= this.#host.limits.frameTargetBytes) {
      this.flush();
    } else if (!this.#isAwake) {
      this.#isAwake = true;
      this.#host.wake(this);
    }
  }

  flush(): void {
    this.#isAwake = false;
    const socket = this.#socket;
    if (socket === null) return;
    const waits = this.#mustWait();
    this.#heartbeats.writeTo(waits ? this.#urgent : this.#frame);
    const urgent = this.#urgent.take();
    if (urgent !== null) {
      this.#count(urgent);
      socket.writeAndRelease(urgent);
    }
    const frame = this.#frame.take();
    if (frame === null) return;
    this.#requests.allSent();
    this.#count(frame);
    if (waits) {
      this.#queue.push(frame);
      this.#queue.pump(socket);
    } else socket.writeAndRelease(frame);
  }

  /**
   * Whether the frame must go through the queue: with what the socket holds, it exceeds one part.
   */
  #mustWait(): boolean {
    if (!this.#queue.isEmpty) return true;
    const { partBytes } = this.#host.limits;
    const pendingBytes = this.#frame.at;
    if (this.#bufferedBytes + pendingBytes > partBytes) this.#bufferedBytes = this.#socket!.bufferedBytes;
    return this.#bufferedBytes + pendingBytes > partBytes;
  }

  #count({ at: frameBytes }: PooledBuffer): void {
    this.#bufferedBytes += frameBytes;
    this.#host.counters.sentFrames++;
    this.#host.counters.sentBytes += frameBytes;
  }

  drained(): void {
    this.#queue.pump(this.#socket!);
    this.#bufferedBytes = this.#queue.bytes;
  }

  // --- Input ---

  received(frames: PeerFrameSplitter): void {
    const reader = this.#reader;
    const socket = this.#socket!;
    let fault: Refusal | null = null;
    let refusal: { code?: string | null; text?: string | null } | null = null;
    try {
      while (refusal === null && frames.next()) {
        reader.read(frames.bytes, frames.start, frames.end);
        refusal = reader.rare?.refusal ?? null;
      }
    } catch (error) {
      fault = refusalOf(error);
    }
    if (reader.logPosition > 0) {
      this.#host.guard?.reported(this.#peer!, reader.logPosition);
      reader.logPosition = 0;
    }
    // Messages and requests never come on a connection that this end made.
    reader.messages.length = 0;
    reader.requests.length = 0;
    // Responses that were fully decoded before an error are still delivered.
    for (const response of reader.takeResponses()) this.#requests.onResponse(response);
    if (reader.pong === this.#pingId && this.#isPingUnderWay) this.#ponged();
    if (fault !== null) {
      this.#host.counters.refusedConnections++;
      this.#warn(fault.code, fault.text);
      socket.refuse(fault);
    } else if (refusal?.code === 'drained') {
      this.#requests.drained(refusal.text ?? '');
      socket.destroy('the peer is shutting down');
    } else if (refusal !== null) {
      this.#warn(refusal.code ?? '', `the peer refused: ${refusal.text ?? ''}`);
      socket.destroy(refusal.text ?? 'refused');
    }
  }

  #ponged(): void {
    this.#isPingUnderWay = false;
    if (this.#reader.pongClock > 0) this.#host.listeners.onClock?.(this.nodeId, this.#reader.pongClock);
    const tookMs = this.#host.clock.monotonicMs() - this.#pingSentMs;
    this.#roundTrips.add(tookMs);
    this.jitter.waited(tookMs, true);
  }

  #warn(code: string, text: string): void {
    const fields = { peer: this.nodeId, code, reason: text };
    this.#host.warnings.warn(`outgoing ${this.nodeId} ${code}`, fields, 'the connection to a peer ended');
  }
}

/** Appends and commit notices must keep their order. Other messages don't depend on each other. */
function isUrgent({ type }: Message): boolean {
  return type !== 'append' && type !== 'tail' && type !== 'commit' && type !== 'snapshot';
}
