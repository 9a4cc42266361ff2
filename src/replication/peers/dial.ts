import { decodePeerFrame } from '../../encoding/codec/peer-protocol.ts';
import type { PeerFrameSplitter } from '../../encoding/codec/peer-frame.ts';
import type { Timer } from '../../ports/clock.ts';
import type { Connection } from '../../ports/network.ts';
import { checkHello, helloFields, type PeerAddress, type PeerIdentity, type Purpose } from './handshake.ts';
import type { PeerHost } from './host.ts';
import { PeerSocket, type SocketOwner } from './peer-socket.ts';
import { refusalOf, type Refusal } from './refusal.ts';

/**
 * How an attempt ends: a socket after both hellos, which needs a new owner at once, or a reason.
 */
export type DialOutcome = { readonly socket: PeerSocket; readonly peer: PeerIdentity } | { readonly failure: string };

/**
 * One attempt to connect to a node and exchange hellos. Calls `done` once, unless it is cancelled.
 */
export class Dial implements SocketOwner {
  readonly #host: PeerHost;
  readonly #nodeId: string;
  readonly #purpose: Purpose;
  readonly #done: (outcome: DialOutcome) => void;
  readonly #address: PeerAddress | undefined;
  /** The peer's machine, or a proxy, has accepted the connection. */
  isAccepted = false;
  /** A process has sent something. */
  isAnswered = false;
  #isDone = false;
  #hasHello = false;
  #socket: PeerSocket | null = null;
  #timer: Timer;

  constructor(host: PeerHost, nodeId: string, purpose: Purpose, done: (outcome: DialOutcome) => void) {
    this.#host = host;
    this.#nodeId = nodeId;
    this.#purpose = purpose;
    this.#done = done;
    const { connectTimeoutMs } = host.limits;
    this.#timer = this.#giveUpAfter(connectTimeoutMs, `no connection within ${connectTimeoutMs} ms`);
    const address = host.addressOf(nodeId);
    this.#address = address;
    if (address === undefined) {
      this.#finish({ failure: "the node's address is unknown" });
      return;
    }
    void host.network
      .connect(address.host, address.port, () => (this.isAccepted = true))
      .then(
        (stream) => this.#connected(stream),
        (error: unknown) => this.#finish({ failure: (error as Error).message }),
      );
  }

  /** The connection is not established yet. */
  get isConnecting(): boolean {
    return !this.#isDone && this.#socket === null;
  }

  /** Ends the attempt without a call of `done`. */
  cancel(): void {
    this.#finish(null);
  }

  giveUp(failure: string): void {
    this.#finish({ failure });
  }

  #connected(stream: Connection): void {
    if (this.#isDone) {
      stream.destroy();
      return;
    }
    const { clock, limits, self } = this.#host;
    this.isAccepted = true;
    this.#timer.cancel();
    this.#timer = this.#giveUpAfter(
      limits.helloTimeoutMs,
      `the peer sent no handshake within ${limits.helloTimeoutMs} ms`,
    );
    this.#socket = new PeerSocket(stream, clock, limits, this);
    this.#socket.writeFields({ hello: helloFields(self, this.#nodeId, this.#purpose) });
  }

  received(frames: PeerFrameSplitter): void {
    this.isAnswered = true;
    if (this.#hasHello) return;
    const { guard, self } = this.#host;
    let outcome: PeerIdentity | Refusal;
    try {
      if (!frames.next()) return;
      const { hello, refusal } = decodePeerFrame(frames.bytes, frames.start, frames.end);
      if (refusal) {
        this.#warn(refusal.code ?? '', `the peer refused: ${refusal.text ?? ''}`);
        this.#finish({ failure: refusal.text ?? 'refused' });
        if (refusal.code === 'removed') this.#host.listeners.onRemoved?.();
        if (refusal.code === 'split') this.#host.listeners.onSplit?.();
        return;
      }
      outcome = checkHello(hello, self, this.#socket!.certifiedNodes, this.#nodeId);
    } catch (error) {
      outcome = refusalOf(error);
    }
    this.#hasHello = true;
    // The guard has its own time limit.
    this.#timer.cancel();
    const peer = outcome;
    if ('code' in peer) this.#refuse(peer);
    else if (guard === undefined) this.#admit(peer, null);
    else guard.verify(peer, this.#address, (verdict) => this.#admit(peer, verdict));
  }

  #admit(peer: PeerIdentity, verdict: Refusal | null): void {
    if (this.#isDone) return;
    const refusal = verdict ?? this.#host.admit(peer);
    if (refusal !== null) {
      this.#refuse(refusal);
      return;
    }
    this.#socket!.frames.maxBodyBytes = this.#host.limits.maxFrameBytes;
    this.#finish({ socket: this.#socket!, peer });
  }

  #refuse(refusal: Refusal): void {
    this.#host.counters.refusedConnections++;
    this.#warn(refusal.code, refusal.text);
    this.#socket!.refuse(refusal);
  }

  closed(reason: string): void {
    this.#finish({ failure: reason });
  }

  #warn(code: string, text: string): void {
    const { warnings } = this.#host;
    const fields = { peer: this.#nodeId, address: this.#socket!.address, code, reason: text };
    warnings.warn(`dial ${this.#nodeId} ${code}`, fields, 'cannot connect to a peer');
  }

  /** After a process pause, pending input is read before the timeout applies (rule sockets-before-timers). */
  #giveUpAfter(delayMs: number, failure: string): Timer {
    let isCancelled = false;
    const { clock } = this.#host;
    const timer = clock.setTimer(delayMs, () =>
      clock.defer(() => {
        if (!isCancelled) this.#finish({ failure });
      }),
    );
    return {
      cancel: () => {
        isCancelled = true;
        timer.cancel();
      },
    };
  }

  #finish(outcome: DialOutcome | null): void {
    if (this.#isDone) return;
    this.#isDone = true;
    this.#timer.cancel();
    if (outcome === null || 'failure' in outcome) this.#socket?.destroy('given up');
    if (outcome !== null) this.#done(outcome);
  }
}
