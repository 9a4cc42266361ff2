import type { HealthReport } from '../../base/slowness.ts';
import type { PeerFrameSplitter } from '../../encoding/codec/peer-frame.ts';
import { TAG, decodePeerFrame, peerWire } from '../../encoding/codec/peer-protocol.ts';
import { varintBytes, writeVarint, writeVarintField } from '../../encoding/codec/varint.ts';
import type { Connection } from '../../ports/network.ts';
import { NO_DATA } from '../raft/entry.ts';
import { FrameBuilder } from './frame-builder.ts';
import { FrameParts } from './frame-parts.ts';
import { FrameReader, type ReceivedRequest } from './frame-reader.ts';
import { checkHello, helloFields, type PeerIdentity } from './handshake.ts';
import { decodeHealth } from './health-codec.ts';
import { memberCaller, type PeerHello } from './hello-exchange.ts';
import type { Flushable, PeerHost } from './host.ts';
import { writeBytes } from './message-writer.ts';
import { PeerSocket, type SocketOwner } from './peer-socket.ts';
import { refusalOf, type Refusal } from './refusal.ts';

/** What an incoming connection needs from its transport. */
export interface IncomingHost extends PeerHost {
  /** Returns why the peer is rejected, or null to accept it. */
  admitIncoming(peer: PeerIdentity): Refusal | null;
  /** Both hellos are exchanged. A second connection of a node replaces the first. */
  accepted(link: IncomingLink, peer: PeerIdentity): void;
  /** The connection is a bulk stream from now on; its socket gets a new owner. */
  becameBulk(link: IncomingLink, peer: PeerIdentity, socket: PeerSocket): void;
  /** The other end belongs to no cluster yet and has a request. */
  becameJoin(link: IncomingLink, peer: PeerIdentity, socket: PeerSocket): void;
  gone(link: IncomingLink): void;
}

const MAX_RESPONSE_FIELDS_BYTES = 40;
const { ANSWERED, REFUSED, LOST } = peerWire.AnswerStatus;

/** A connection that a peer opened, with the peer's messages and requests. An error closes only this connection. */
export class IncomingLink implements SocketOwner, Flushable {
  readonly #host: IncomingHost;
  readonly #socket: PeerSocket;
  readonly #reader = new FrameReader();
  readonly #parts: FrameParts;
  readonly #frame = new FrameBuilder();
  #peer: PeerIdentity | null = null;
  /** True while the guard checks the hello. Further frames wait in the socket. */
  #isVerifying = false;
  #isAwake = false;
  #helloSweeps = 0;
  #openRequests = 0;
  #openBytes = 0;

  constructor(host: IncomingHost, stream: Connection) {
    this.#host = host;
    this.#parts = new FrameParts(host.limits.maxFrameBytes);
    this.#socket = new PeerSocket(stream, host.clock, host.limits, this);
  }

  /** The IP address from which the connection came. */
  get remoteHost(): string {
    return this.#socket.address.replace(/:\d+$/, '');
  }

  /** Null until its hello is accepted. */
  get peer(): PeerIdentity | null {
    return this.#peer;
  }

  get silentMs(): number {
    return this.#socket.silentMs;
  }

  refuse(refusal: Refusal): void {
    const fields = {
      peer: this.#peer?.nodeId,
      address: this.#socket.address,
      code: refusal.code,
      reason: refusal.text,
    };
    const who = this.#peer?.nodeId ?? this.remoteHost;
    this.#host.warnings.warn(`incoming ${who} ${refusal.code}`, fields, 'refused the connection of a peer');
    this.#host.counters.refusedConnections++;
    this.#socket.refuse(refusal);
  }

  destroy(reason: string): void {
    this.#socket.destroy(reason);
  }

  /** Sends the queued output, then closes. */
  close(reason: string): void {
    this.flush();
    const logPosition = this.#host.guard?.logPosition ?? 0;
    if (this.#peer !== null && logPosition > 0) this.#socket.writeFields({ pong: { logPosition } });
    const isDrained = this.#openRequests === 0;
    this.#socket.finish(isDrained ? { refusal: { code: 'drained', text: reason } } : null, reason);
  }

  closed(): void {
    if (this.#peer !== null) this.#host.unlinked(this.#peer);
    this.#frame.clear();
    this.#host.gone(this);
  }

  sweep(): void {
    this.#socket.sweep();
    const { helloTimeoutMs, sweepMs } = this.#host.limits;
    if (this.#peer !== null || ++this.#helloSweeps * sweepMs < helloTimeoutMs) return;
    this.refuse({ code: 'late', text: `the peer sent no handshake within ${helloTimeoutMs} ms` });
  }

  // --- Input ---

  received(frames: PeerFrameSplitter): void {
    if (this.#peer === null) {
      if (!this.#isVerifying) this.#receiveHello(frames);
      return;
    }
    const reader = this.#reader;
    const { counters } = this.#host;
    const nodeId = this.#peer.nodeId;
    let health: HealthReport | null = null;
    let fault: Refusal | null = null;
    try {
      while (frames.next()) {
        reader.read(frames.bytes, frames.start, frames.end);
        const whole = reader.part === null ? null : this.#parts.add(reader.part);
        if (whole !== null) reader.read(whole, 0, whole.length);
        counters.receivedFrames++;
        counters.receivedBytes += frames.end - frames.start;
        if (reader.rare?.health) health = decodeHealth(reader.rare.health);
        const refusal = reader.rare?.refusal;
        if (refusal) this.#socket.destroy(refusal.text ?? 'refused');
      }
    } catch (error) {
      fault = refusalOf(error);
    }
    if (health !== null) this.#host.listeners.onHealth?.(nodeId, health);
    // Messages that were fully decoded before an error are still delivered.
    const messages = reader.takeMessages();
    if (messages.length > 0) {
      counters.receivedMessages += messages.length;
      this.#host.listeners.onMessages(this.#peer, messages);
    }
    const requests = reader.takeRequests();
    for (const request of requests) this.#request(nodeId, request);
    if (reader.ping > 0) {
      const { self, guard } = this.#host;
      this.#socket.writeFields({
        pong: { id: reader.ping, clock: self.wallClock, logPosition: guard?.logPosition ?? null },
      });
      reader.ping = 0;
    }
    reader.responses.length = 0;
    if (fault !== null) this.refuse(fault);
  }

  #receiveHello(frames: PeerFrameSplitter): void {
    const { guard, self } = this.#host;
    let checked: PeerIdentity | Refusal;
    let caller: PeerHello | null = null;
    try {
      if (!frames.next()) return;
      const { hello } = decodePeerFrame(frames.bytes, frames.start, frames.end);
      checked = checkHello(hello, self, this.#socket.certifiedNodes);
      if (hello) caller = memberCaller(hello, self, this.#socket);
    } catch (error) {
      checked = refusalOf(error);
    }
    if (caller !== null) this.#host.listeners.onMemberCall?.(caller);
    if ('purpose' in checked && checked.purpose === 'join') {
      this.#socket.writeFields({ hello: helloFields(self, checked.nodeId, 'join') });
      this.#host.becameJoin(this, checked, this.#socket);
      if (this.#socket.isOpen) this.#socket.owner.received(frames);
      return;
    }
    if ('code' in checked) this.refuse(checked);
    else if (guard === undefined) this.#admit(checked, null);
    else {
      const peer = checked;
      this.#isVerifying = true;
      this.#socket.pause();
      guard.verify(peer, undefined, (verdict) => {
        if (!this.#socket.isOpen) return;
        this.#socket.resume();
        this.#admit(peer, verdict);
      });
    }
  }

  #admit(peer: PeerIdentity, verdict: Refusal | null): void {
    const { limits, self } = this.#host;
    const { frames } = this.#socket;
    const refusal = verdict ?? this.#host.admitIncoming(peer);
    if (refusal !== null) {
      this.refuse(refusal);
      return;
    }
    this.#peer = peer;
    this.#host.linked(peer);
    frames.maxBodyBytes = limits.maxFrameBytes;
    this.#socket.writeFields({ hello: helloFields(self, peer.nodeId, peer.purpose) });
    if (peer.purpose === 'bulk') this.#host.becameBulk(this, peer, this.#socket);
    else this.#host.accepted(this, peer);
    if (this.#socket.isOpen) this.#socket.owner.received(frames);
  }

  // --- Requests ---

  #request(nodeId: string, request: ReceivedRequest): void {
    const { counters, limits } = this.#host;
    const { id, body } = request;
    counters.receivedRequests++;
    const isFull = this.#openRequests >= limits.maxRequests || this.#openBytes >= limits.maxQueuedBytes;
    if (isFull || this.#room <= 0) {
      this.#respond(id, NO_DATA, REFUSED);
      return;
    }
    this.#openRequests++;
    this.#openBytes += body.length;
    this.#host.handle(nodeId, request, (response) => {
      this.#openRequests--;
      this.#openBytes -= body.length;
      const fits = response.body.length <= Math.min(this.#room, limits.maxFrameBytes / 2);
      if (!fits) counters.lostAnswers++;
      this.#respond(id, fits ? response.body : NO_DATA, fits ? response.status : LOST);
    });
  }

  get #room(): number {
    return this.#host.limits.maxQueuedBytes - this.#socket.bufferedBytes - this.#frame.at;
  }

  #respond(id: number, body: Uint8Array, status: number): void {
    if (!this.#socket.isOpen) return;
    const frame = this.#frame;
    frame.items++;
    frame.reserve(MAX_RESPONSE_FIELDS_BYTES + body.length);
    const { bytes } = frame;
    const bodyField = body.length === 0 ? 0 : 1 + varintBytes(body.length) + body.length;
    bytes[frame.at] = TAG.frame.answers;
    let at = writeVarint(bytes, frame.at + 1, 1 + varintBytes(id) + bodyField + (status === ANSWERED ? 0 : 2));
    at = writeVarintField(bytes, at, TAG.answer.id, id);
    at = writeBytes(bytes, at, TAG.answer.body, body);
    frame.at = writeVarintField(bytes, at, TAG.answer.status, status);
    if (frame.at >= this.#host.limits.frameTargetBytes) {
      this.flush();
    } else if (!this.#isAwake) {
      this.#isAwake = true;
      this.#host.wake(this);
    }
  }

  flush(): void {
    this.#isAwake = false;
    const frame = this.#frame.take();
    if (frame === null) return;
    this.#host.counters.sentFrames++;
    this.#host.counters.sentBytes += frame.at;
    this.#socket.writeAndRelease(frame);
  }
}
