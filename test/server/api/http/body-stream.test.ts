import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { test } from 'node:test';
import {
  BodyStream,
  MAX_SLOW_STREAMS,
  STREAM_PIECE_BYTES,
} from '../../../../src/server/api/http/response/body-stream.ts';
import type { Exchange } from '../../../../src/server/api/http/exchange.ts';

const HEADERS = `text/plain\r\nX: ${'x'.repeat(5000)}`;

/**
 * A response that keeps the rules of uWebSockets.js, over a socket that is full exactly when the test
 * wants. With a real socket that is left to chance.
 */
class StrictResponse {
  readonly written: Buffer[] = [];
  /** Written, and not taken by the socket. */
  bufferedBytes = 0;
  timeoutRestarts = 0;
  #roomBytes = 0;
  /** The route's handler runs in a cork. */
  isInHandler = true;
  #corkedBytes = 0;
  #onWritable = (): boolean => true;

  cork(write: () => void): void {
    assert.ok(!this.isInHandler, "a cork within the handler's has no buffer of its own");
    write();
    this.bufferedBytes += this.#corkedBytes;
    this.#corkedBytes = 0;
    this.#flush();
  }

  writeHeader(_name: string, value: string): void {
    this.#corkedBytes += value.length;
  }

  /** Only bytes that an earlier cork has left make it false. */
  write(chunk: Uint8Array): boolean {
    this.#flush();
    this.written.push(Buffer.from(chunk));
    this.#corkedBytes += chunk.length;
    return this.bufferedBytes === 0;
  }

  onWritable(handler: () => boolean): void {
    this.#onWritable = handler;
  }

  pause(): void {}

  resume(): void {
    this.timeoutRestarts++;
  }

  /** The client reads. That alone sends nothing. */
  read(bytes: number): void {
    this.#roomBytes += bytes;
    if (this.bufferedBytes > 0) this.#onWritable();
  }

  #flush(): void {
    const taken = Math.min(this.#roomBytes, this.bufferedBytes);
    this.#roomBytes -= taken;
    this.bufferedBytes -= taken;
  }
}

test('wherever the socket gets full, little is buffered, and the last bytes leave without another send', async () => {
  const body = Buffer.from(randomBytes(50_000).toString('hex'));
  for (const readBytes of [1000, 16_000, 17_000, 40_000, 104_000, 200_000]) {
    const response = new StrictResponse();
    const deferred: (() => void)[] = [];
    const context = { clock: { defer: (callback: () => void) => deferred.push(callback), setTimer() {} } };
    const exchange = { isOpen: true, response, context, sendsPart() {} } as unknown as Exchange;
    const sent = new BodyStream(exchange, { begin: () => HEADERS, filler: Buffer.from('\n') }).send(body);
    response.isInHandler = false;
    for (const callback of deferred) callback();
    for (let i = 0; i < 200; i++) {
      assert.ok(response.bufferedBytes <= 3 * STREAM_PIECE_BYTES, `${response.bufferedBytes} bytes are buffered`);
      response.read(readBytes);
    }
    await sent;
    assert.equal(response.bufferedBytes, 0);
    assert.ok(Buffer.concat(response.written).toString().trimEnd() === body.toString());
  }
});

test("only a limited number of stalled streams outlast the server's timeout", () => {
  const pending = new Set<() => void>();
  const setTimer = (_delayMs: number, callback: () => void) => {
    pending.add(callback);
    return { cancel: () => pending.delete(callback) };
  };
  const runPending = (): void => {
    for (const callback of Array.from(pending)) if (pending.delete(callback)) callback();
  };
  const clock = { setTimer, defer: (callback: () => void) => setTimer(0, callback) };
  const context = { clock, slowStreams: new Set() };
  const body = Buffer.alloc(STREAM_PIECE_BYTES + 1);
  const streams = Array.from({ length: MAX_SLOW_STREAMS + 2 }, () => {
    const response = Object.assign(new StrictResponse(), { isInHandler: false });
    const exchange = { isOpen: true, response, context, sendsPart() {} } as unknown as Exchange;
    void new BodyStream(exchange, { begin: () => HEADERS }).send(body);
    return { response, exchange };
  });
  const lastRestarts = (): number[] => streams.slice(-3).map(({ response }) => response.timeoutRestarts);
  runPending();
  runPending();
  assert.deepEqual(lastRestarts(), [1, 0, 0]);

  streams[0]!.exchange.onAborted!();
  streams[1]!.response.read(Infinity);
  runPending();
  assert.deepEqual(lastRestarts(), [2, 1, 1]);
});
