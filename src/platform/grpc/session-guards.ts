// `node:http2` keeps some dead connections open, and breaks some healthy connections. These functions correct both.

import type { Http2Session, Http2Stream } from 'node:http2';
import type { Socket } from 'node:net';
import type { GrpcLimits } from './limits.ts';

/**
 * Beyond its limit for cancelled streams, nghttp2 sends GOAWAY with an error, and some clients then fail all their
 * calls. After a graceful GOAWAY, that limit does not apply: open calls continue, and new calls use a new connection.
 * So the session sends a graceful GOAWAY at half the limit. The other half is for cancellations of streams that have
 * already closed, which Node.js does not report. Returns the function to call for each stream.
 */
export function limitCancellations(session: Http2Session, limits: GrpcLimits): (stream: Http2Stream) => void {
  const { resetBurst, resetsPerSecond } = limits;
  let recentCount = 0;
  let countedAtMs = 0;
  const count = (): void => {
    const nowMs = performance.now();
    const forgiven = ((nowMs - countedAtMs) / 1000) * (resetsPerSecond / 2);
    recentCount = Math.max(0, recentCount - forgiven) + 1;
    countedAtMs = nowMs;
    if (recentCount > resetBurst / 2) session.close();
  };
  // `aborted` is emitted before nghttp2 reads the next frame, but not for a stream whose last message is being sent.
  function closed(this: Http2Stream): void {
    if (this.rstCode !== 0 && !this.aborted) count();
  }
  return (stream) => void stream.on('aborted', count).on('close', closed);
}

/**
 * After a write has failed, a TLS socket never completes the next write, and `node:http2` reads nothing during a write.
 * So no event reports the reset, but the kernel no longer knows the peer. `remoteAddress` would return a cached value.
 */
export function wasReset(socket: Socket): boolean {
  const { _handle: handle } = socket as { _handle?: { getpeername?(address: object): number } | null };
  return (handle?.getpeername?.({}) ?? 0) < 0;
}

/** Closes the connection of a dead client. TCP's keep-alive notices neither a hanging process nor a proxy's client. */
export function startPings(session: Http2Session, socket: Socket, intervalMs: number): NodeJS.Timeout {
  let isWaiting = false;
  const responded = (error: Error | null): void => {
    if (error === null) isWaiting = false;
  };
  const ping = (): void => {
    if (isWaiting || session.destroyed) return void socket.destroy();
    isWaiting = true;
    // After GOAWAY, Node.js sends no PING, but calls may stay open. A client must acknowledge SETTINGS too.
    if (session.closed) session.settings({}, responded);
    else session.ping(responded);
  };
  return setInterval(ping, intervalMs).unref();
}
