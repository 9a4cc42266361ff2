// A timer for each request or connection would cost more than a GET. So a connection only counts
// what it does, and one periodic sweep finds out for how long a counter has stood still.

import type { Connection } from '../../../ports/network.ts';
import type { TcpLimits } from './limits.ts';

/** Measures how long something has waited without progress, to the precision of a sweep. */
class Stall {
  #counter = 0;
  #sinceMs: number;

  constructor(nowMs: number) {
    this.#sinceMs = nowMs;
  }

  durationMs(nowMs: number, waits: boolean, counter: number): number {
    if (!waits || counter !== this.#counter) {
      this.#counter = counter;
      this.#sinceMs = nowMs;
    }
    return nowMs - this.#sinceMs;
  }
}

/** The timeouts of one connection. Each method also records the progress since its last call. */
export class ConnectionTimeouts {
  /** Allows a longer write timeout. A socket shows progress only after a whole write, which may have megabytes. */
  isLinkSlow = false;
  readonly #limits: TcpLimits;
  readonly #openedMs: number;
  readonly #output: Stall;
  readonly #sendQueue: Stall;
  readonly #frame: Stall;
  readonly #idle: Stall;
  #linger: Stall | null = null;

  constructor(limits: TcpLimits, nowMs: number) {
    this.#limits = limits;
    this.#openedMs = nowMs;
    this.#output = new Stall(nowMs);
    this.#sendQueue = new Stall(nowMs);
    this.#frame = new Stall(nowMs);
    this.#idle = new Stall(nowMs);
  }

  isHelloLate(nowMs: number): boolean {
    return nowMs - this.#openedMs >= this.#limits.helloTimeoutMs;
  }

  isOutputStalled(
    nowMs: number,
    bufferedBytes: number,
    writtenBytes: number,
    socket: Pick<Connection, 'sendQueueBytes'>,
  ): boolean {
    const timeoutMs = this.isLinkSlow ? this.#limits.mirrorWriteTimeoutMs : this.#limits.writeTimeoutMs;
    const stalledMs = this.#output.durationMs(nowMs, bufferedBytes > 0, writtenBytes - bufferedBytes);
    // A slow reader completes no write for long. Its send queue shows its progress, but is expensive to read.
    const isSuspect = stalledMs >= timeoutMs / 2;
    const unreadMs = this.#sendQueue.durationMs(nowMs, isSuspect, isSuspect ? (socket.sendQueueBytes?.() ?? 0) : 0);
    return stalledMs >= timeoutMs && unreadMs >= timeoutMs / 2;
  }

  /** How long a stream may wait for credits. A client on a slow link sends no credits until its pages have arrived. */
  streamTimeoutMs(bufferedBytes: number): number {
    return this.isLinkSlow && bufferedBytes > 0 ? Infinity : this.#limits.rangeTimeoutMs;
  }

  isFrameStalled(nowMs: number, awaitsRest: boolean, framesRead: number): boolean {
    return this.#frame.durationMs(nowMs, awaitsRest, framesRead) >= this.#limits.frameTimeoutMs;
  }

  isIdleTooLong(nowMs: number, isIdle: boolean): boolean {
    return this.#idle.durationMs(nowMs, isIdle, 0) >= this.#limits.idleTimeoutMs;
  }

  /**
   * A closing connection stays while the client still reads its responses, and `lingerMs` longer.
   */
  hasLingered(nowMs: number, isClientReading: boolean): boolean {
    this.#linger ??= new Stall(nowMs);
    return this.#linger.durationMs(nowMs, !isClientReading, 0) >= this.#limits.lingerMs;
  }
}
