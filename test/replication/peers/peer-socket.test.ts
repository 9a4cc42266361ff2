import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prng } from '../../../sim/prng.ts';
import { DEFAULT_PEER_LIMITS } from '../../../src/replication/peers/limits.ts';
import { PeerSocket } from '../../../src/replication/peers/peer-socket.ts';
import type { Connection } from '../../../src/ports/network.ts';
import { Scheduler } from '../../../sim/ports/scheduler.ts';
import { SimClock } from '../../../sim/ports/sim-clock.ts';

const SWEEPS = DEFAULT_PEER_LIMITS.silentMs / DEFAULT_PEER_LIMITS.sweepMs;
const FRAME = new Uint8Array(100);

/** The system takes bytes when the test says so; nobody answers. */
class Stream implements Connection {
  readonly peer = 'peer';
  bufferedBytes = 0;
  onData = (): void => undefined;
  onDrain = (): void => undefined;
  onEnd = (): void => undefined;
  onClose = (): void => undefined;

  write(bytes: Uint8Array): void {
    this.bufferedBytes += bytes.length;
  }

  take(bytes: number): void {
    this.bufferedBytes -= bytes;
    if (this.bufferedBytes === 0) this.onDrain();
  }

  pause(): void {}
  resume(): void {}
  end(): void {}
  destroy(): void {}
}

function open(): { readonly stream: Stream; readonly socket: PeerSocket } {
  const stream = new Stream();
  const owner = { received: () => undefined, drained: () => undefined, closed: () => undefined };
  const clock = new SimClock(new Scheduler(new Prng(1)));
  return { stream, socket: new PeerSocket(stream, clock, DEFAULT_PEER_LIMITS, owner) };
}

test('a peer is gone when it is silent, though this node goes on sending and its own system takes all of it', () => {
  const { stream, socket } = open();
  for (let i = 0; i <= SWEEPS; i++) {
    socket.write(FRAME);
    socket.sweep();
    stream.take(stream.bufferedBytes);
  }
  assert.equal(socket.isOpen, false);
});

test('a peer that takes some of a backlog lives', () => {
  const { stream, socket } = open();
  for (let i = 0; i < 10 * SWEEPS; i++) socket.write(FRAME);
  for (let i = 0; i < 5 * SWEEPS; i++) {
    socket.sweep();
    stream.take(FRAME.length);
  }
  assert.equal(socket.isOpen, true);
});
