// A call that waits for memory holds one flow-control window, so a crowd of calls needs narrow windows. But a narrow
// window costs a large message a round trip for each 64 KiB. `node:http2` cannot widen the window of a single call: it
// can only change the windows of all calls of a connection, with SETTINGS.
//
// So a connection has wide windows only while it receives a large message that has its memory, and none of its calls is
// paused. When a call pauses, the windows become narrow again. Until the client learns that, it can send one window of
// the connection. The connection holds a permit until those bytes are read, and the permits bound that memory.

import type { Http2Session } from 'node:http2';
import type { Readable } from 'node:stream';
import type { GrpcLimits } from './limits.ts';

/** The wide windows of all connections together may hold this part of the memory budget, in addition to the budget. */
const WIDE_WINDOWS_SHARE = 1 / 4;
const OVERRUN_CHECK_MS = 5;

/** 'large' means that the call reads a message which exceeds a narrow window. */
export type ReadState = 'normal' | 'large' | 'paused';

/** What the connections of one server share. */
export interface WindowHost {
  readonly limits: GrpcLimits;
  wideWindowPermits: number;
}

export function maxWideConnections(budgetBytes: number, limits: GrpcLimits): number {
  return Math.max(1, Math.floor((budgetBytes * WIDE_WINDOWS_SHARE) / limits.connectionWindowBytes));
}

/** The windows of the calls of one HTTP/2 connection. Must be closed. */
export class CallWindows {
  readonly #host: WindowHost;
  readonly #session: Http2Session;
  readonly #large = new Set<Readable>();
  readonly #paused = new Set<Readable>();
  /** 'narrowing' lasts until the client has acknowledged the narrow windows. */
  #width: 'narrow' | 'wide' | 'narrowing' = 'narrow';
  #hasPermit = false;
  #overrunChecks: NodeJS.Timeout | undefined;

  constructor(host: WindowHost, session: Http2Session) {
    this.#host = host;
    this.#session = session;
  }

  /** A call repeats 'large' with each chunk, because a permit may have become free. Its last state is 'normal'. */
  report(stream: Readable, state: ReadState): void {
    if (state === 'large') this.#large.add(stream);
    else this.#large.delete(stream);
    if (state === 'paused') this.#paused.add(stream);
    else this.#paused.delete(stream);
    this.#update();
  }

  close(): void {
    clearInterval(this.#overrunChecks);
    this.#releasePermit();
  }

  #update(): void {
    if (this.#session.destroyed) return;
    const hasPaused = this.#paused.size > 0;
    const wantsWide = this.#large.size > 0 && !hasPaused;
    if (this.#width === 'wide' && !wantsWide) this.#narrow();
    if (this.#width === 'narrowing' && hasPaused) {
      this.#overrunChecks ??= setInterval(() => this.#checkOverrun(), OVERRUN_CHECK_MS).unref();
    }
    if (this.#width !== 'narrow') return;
    if (wantsWide) this.#tryWiden();
    else if (!hasPaused) this.#releasePermit();
  }

  #tryWiden(): void {
    if (!this.#hasPermit) {
      if (this.#host.wideWindowPermits === 0) return;
      this.#host.wideWindowPermits--;
      this.#hasPermit = true;
    }
    this.#width = 'wide';
    this.#session.settings({ initialWindowSize: this.#host.limits.connectionWindowBytes });
  }

  #narrow(): void {
    this.#width = 'narrowing';
    this.#session.settings({ initialWindowSize: this.#host.limits.callWindowBytes }, () => {
      this.#checkOverrun();
      clearInterval(this.#overrunChecks);
      this.#overrunChecks = undefined;
      this.#width = 'narrow';
      this.#update();
    });
  }

  #releasePermit(): void {
    if (this.#hasPermit) this.#host.wideWindowPermits++;
    this.#hasPermit = false;
  }

  /** nghttp2 enforces the narrow windows only after the acknowledgement, which a faulty client may never send. */
  #checkOverrun(): void {
    const { callWindowBytes, connectionWindowBytes } = this.#host.limits;
    let excessBytes = 0;
    // A paused stream still fills its buffer, whose last chunk may be as large as a window.
    for (const { readableLength, readableHighWaterMark } of this.#paused) {
      excessBytes += Math.max(0, readableLength - readableHighWaterMark - 2 * callWindowBytes);
    }
    if (excessBytes > connectionWindowBytes) this.#session.destroy();
  }
}
