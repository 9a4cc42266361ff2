// An overloaded server slows a closed loop down, and so never sees more requests than it can serve. This generator sends
// at a fixed rate, whatever the responses do. Its senders write prepared bytes, since it shares the cores with the nodes.
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import {
  decodeResponse,
  encodeRequestFrame,
  PROTOCOL_MAGIC,
  PROTOCOL_MAJOR,
  PROTOCOL_MINOR,
  type RequestFields,
} from '../../src/encoding/codec/client-protocol.ts';
import { FRAME_HEADER_BYTES } from '../../src/encoding/codec/frame.ts';
import { HTTP_PROTOCOL } from './socket-load.ts';

const TICK_MS = 5;
/** Together they may have more requests in flight than the queues of a node hold. */
const BINARY_CONNECTIONS_PER_NODE = 12;
const HTTP_CONNECTIONS_PER_NODE = 2500;
const OPENED_AT_ONCE = 100;
const PING = Buffer.from('GET /api/v1/kv/absent HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n');

/** A request that is `refused` was certainly not executed. A request that is `unsent` never left the generator. */
export type Result = 'succeeded' | 'refused' | 'failed' | 'unsent';
type OnResult = (result: Result) => void;

export interface Sender {
  send(onResult: OnResult): void;
  close(): void | Promise<void>;
}

export interface OpenLoadResult {
  /** The successes of the last two thirds of the time. The server's queues fill in the first third. */
  readonly perSecond: number;
  /** Each latency counts from when its request was due. */
  readonly latenciesMs: Readonly<Record<Result, readonly number[]>>;
}

export async function openLoad(sender: Sender, rate: number, seconds: number): Promise<OpenLoadResult> {
  const latenciesMs: Record<Result, number[]> = { succeeded: [], refused: [], failed: [], unsent: [] };
  const startMs = performance.now();
  const durationMs = seconds * 1000;
  const total = Math.round(rate * seconds);
  let [sent, ended, counted] = [0, 0, 0];
  while (ended < total) {
    const due = Math.min(total, ((performance.now() - startMs) / 1000) * rate);
    while (sent < due) {
      const dueMs = (sent++ / rate) * 1000;
      sender.send((result) => {
        const atMs = performance.now() - startMs;
        ended++;
        latenciesMs[result].push(atMs - dueMs);
        if (result === 'succeeded' && atMs > durationMs / 3 && atMs <= durationMs) counted++;
      });
    }
    await sleep(TICK_MS);
  }
  return { perSecond: counted / ((2 / 3) * seconds), latenciesMs };
}

/** The successes a second with a fixed number of requests in flight. */
export async function closedLoad(sender: Sender, inFlight: number, seconds: number): Promise<number> {
  const endMs = performance.now() + seconds * 1000;
  let successes = 0;
  const loop = async (): Promise<void> => {
    for (;;) {
      const result = await new Promise<Result>((resolve) => sender.send(resolve));
      if (performance.now() > endMs) return;
      if (result === 'succeeded') successes++;
    }
  };
  await Promise.all(Array.from({ length: inFlight }, loop));
  return successes / seconds;
}

/** Sends the requests in a cycle to all ports in turn. A request is unsent if all connections of its port are busy. */
export async function httpSender(ports: readonly number[], requests: readonly Buffer[]): Promise<Sender> {
  const buffer = Buffer.allocUnsafe(64 << 10);
  const idle = ports.map((): Socket[] => []);
  const pending = new Map<Socket, OnResult>();
  let sent = 0;

  function send(socket: Socket, request: Buffer, onResult: OnResult): void {
    pending.set(socket, onResult);
    socket.write(request);
  }

  function open(index: number): Socket {
    let partial: Buffer | null = null;
    const end = (result: Result): void => {
      const onResult = pending.get(socket);
      pending.delete(socket);
      onResult?.(result);
    };
    const callback = (bytes: number): boolean => {
      const chunk = buffer.subarray(0, bytes);
      const response = partial === null ? chunk : Buffer.concat([partial, chunk]);
      partial = response.length < (HTTP_PROTOCOL.answerBytes(response) ?? Infinity) ? Buffer.from(response) : null;
      if (partial !== null) return true;
      idle[index]!.push(socket);
      const status = response.toString('latin1', 9, 12);
      end(status === '200' ? 'succeeded' : status === '503' ? 'refused' : 'failed');
      return true;
    };
    const socket = connect({ host: '127.0.0.1', port: ports[index]!, noDelay: true, onread: { buffer, callback } });
    return socket.on('error', () => undefined).on('close', () => end('failed'));
  }

  // Each connection has served a request, as in the pool of a load balancer.
  for (const [index, sockets] of idle.entries()) {
    const openOne = (resolve: OnResult): void => send(open(index), PING, resolve);
    for (let count = 0; count < HTTP_CONNECTIONS_PER_NODE; count += OPENED_AT_ONCE) {
      await Promise.all(Array.from({ length: OPENED_AT_ONCE }, () => new Promise(openOne)));
    }
    if (sockets.length < HTTP_CONNECTIONS_PER_NODE) throw new Error('could not open all connections; raise ulimit -n');
  }
  return {
    send(onResult) {
      const index = sent % ports.length;
      const request = requests[sent++ % requests.length]!;
      const socket = idle[index]!.shift();
      if (socket === undefined) onResult('unsent');
      else send(socket.writable ? socket : open(index), request, onResult);
    },
    close: () => idle.flat().forEach((socket) => socket.destroy()),
  };
}

/** Sends the frames of `framesOf` in a cycle. There must be more frames than requests in flight. */
export async function binarySender(ports: readonly number[], frames: readonly Uint8Array[]): Promise<Sender> {
  const pending = new Map<number, OnResult>();
  let sent = 0;
  let ticks = 0;

  async function open(port: number): Promise<Socket> {
    const socket = connect({ host: '127.0.0.1', port, noDelay: true });
    const hello = { magic: PROTOCOL_MAGIC, versionMajor: PROTOCOL_MAJOR, versionMinor: PROTOCOL_MINOR };
    socket.write(encodeRequestFrame({ id: 1, hello }));
    await once(socket, 'data');
    let input: Buffer = Buffer.alloc(0);
    return socket.on('data', (chunk: Buffer) => {
      input = input.length === 0 ? chunk : Buffer.concat([input, chunk]);
      while (input.length >= FRAME_HEADER_BYTES && input.length >= FRAME_HEADER_BYTES + input.readUInt32LE()) {
        const end = FRAME_HEADER_BYTES + input.readUInt32LE();
        const { id, error } = decodeResponse(input, FRAME_HEADER_BYTES, end);
        input = input.subarray(end);
        pending.get(id)!(error ? (error.code === 'overloaded' ? 'refused' : 'failed') : 'succeeded');
        pending.delete(id);
      }
    });
  }

  const count = BINARY_CONNECTIONS_PER_NODE * ports.length;
  const sockets = await Promise.all(Array.from({ length: count }, (_, i) => open(ports[i % ports.length]!)));
  return {
    send(onResult) {
      // The requests of one tick leave in one write, as those of a client do.
      const socket = sockets[ticks % count]!;
      if (socket.writableCorked === 0) {
        socket.cork();
        setImmediate(() => {
          ticks++;
          socket.uncork();
        });
      }
      while (pending.has((sent % frames.length) + 1)) sent++;
      const index = sent++ % frames.length;
      pending.set(index + 1, onResult);
      socket.write(frames[index]!);
    },
    close: () => sockets.forEach((socket) => socket.destroy()),
  };
}

export function framesOf(requests: readonly RequestFields[]): Uint8Array[] {
  return requests.map((request, i) => encodeRequestFrame({ id: i + 1, ...request }));
}
