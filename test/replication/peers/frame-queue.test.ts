import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prng } from '../../../sim/prng.ts';
import { FrameParts, type FramePart } from '../../../src/replication/peers/frame-parts.ts';
import { FrameQueue } from '../../../src/replication/peers/frame-queue.ts';
import { FrameReader } from '../../../src/replication/peers/frame-reader.ts';
import { PooledBuffer } from '../../../src/base/pooled-buffer.ts';
import { encodePeerFrame, PeerFrameSplitter } from '../../../src/encoding/codec/peer-frame.ts';

const PART_BYTES = 100;

/** A socket whose system takes everything when the test says so. */
class Socket {
  readonly written: Uint8Array[] = [];
  bufferedBytes = 0;

  write(bytes: Uint8Array): void {
    this.written.push(bytes.slice());
    this.bufferedBytes += bytes.length;
  }
}

/** The bodies of the frames that were written, with long ones put together. */
function received(socket: Socket): string[] {
  const splitter = new PeerFrameSplitter(10 * PART_BYTES);
  const reader = new FrameReader();
  const parts = new FrameParts(10_000);
  const bodies: string[] = [];
  for (const chunk of socket.written) splitter.push(chunk);
  while (splitter.next()) {
    const { bytes, start, end } = splitter;
    reader.read(bytes, start, end);
    const body = reader.part === null ? bytes.subarray(start, end) : parts.add(reader.part);
    if (body !== null) bodies.push(Buffer.from(body).toString('hex'));
  }
  return bodies;
}

/** Of a body that is a field which no version knows. */
function bodyOf(prng: Prng, length: number): Uint8Array {
  const data = new Uint8Array(length).fill(prng.below(256));
  return Buffer.concat([Buffer.from([0xfa, 0x01, 0x80 | (length & 0x7f), length >> 7]), data]);
}

test('frames of any length come out of the queue as they went in, and what passes them stays whole', () => {
  for (let seed = 1; seed <= 50; seed++) {
    const prng = new Prng(seed);
    const queue = new FrameQueue(PART_BYTES);
    const socket = new Socket();
    const queued: string[] = [];
    const urgent: string[] = [];
    for (let i = 0; i < 20 || !queue.isEmpty; i++) {
      if (i < 20) {
        const body = bodyOf(prng, prng.between(1, 5 * PART_BYTES));
        queued.push(Buffer.from(body).toString('hex'));
        const frame = new PooledBuffer();
        frame.append(encodePeerFrame(body));
        queue.push(frame);
      }
      if (prng.chance(0.5)) {
        const body = bodyOf(prng, 5);
        urgent.push(Buffer.from(body).toString('hex'));
        socket.write(encodePeerFrame(body));
      }
      if (prng.chance(0.5)) socket.bufferedBytes = 0;
      queue.pump(socket);
      assert.ok(socket.bufferedBytes < 4 * PART_BYTES, 'the socket holds little');
    }
    assert.equal(queue.bytes, 0);
    const bodies = received(socket);
    assert.equal(bodies.length, queued.length + urgent.length);
    const isUrgent = (body: string): boolean => body.length === urgent[0]?.length;
    assert.deepEqual(
      bodies.filter((body) => !isUrgent(body)),
      queued.filter((body) => !isUrgent(body)),
    );
  }
});

test('parts that do not belong together are refused', () => {
  const data = new Uint8Array(10);
  const refused: readonly (readonly FramePart[])[] = [
    [{ totalBytes: 0, data }],
    [
      { totalBytes: 20, data },
      { totalBytes: 20, data },
    ],
    [{ totalBytes: 5, data }],
    [{ totalBytes: 1001, data }],
    [{ totalBytes: 20, data: new Uint8Array() }],
  ];
  for (const parts of refused) {
    const whole = new FrameParts(1000);
    assert.throws(() => parts.map((part) => whole.add(part)), { code: 'protocol_error' });
  }
});
