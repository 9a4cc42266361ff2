// A worker thread that keeps both ports of a node as busy as it can. It counts its requests in shared memory.

import { randomBytes } from 'node:crypto';
import { workerData } from 'node:worker_threads';
import { FrameSplitter } from '../../src/encoding/codec/frame.ts';
import { Clients, framesOf, type Ports } from './clients.ts';

export interface Saturation {
  readonly ports: Ports;
  readonly ca: Uint8Array | null;
  /** The reads that were answered, and the writes that were acknowledged. */
  readonly reads: Int32Array;
  readonly writes: Int32Array;
}

const BINARY_READERS = 500;
const GETS_IN_FLIGHT = 200;
const HTTP_READERS = 200;
const HTTP_WRITERS = 64;
const VALUE_BYTES = 20_000;

const { ports, ca, reads, writes } = workerData as Saturation;
const clients = new Clients(ports, ca && Buffer.from(ca));

function repeatGets(gets: Buffer): void {
  const splitter = new FrameSplitter(Infinity);
  let missing = 1;
  const socket = clients.send([]).on('data', (chunk: Buffer) => {
    for (splitter.push(chunk); splitter.next(); missing--) reads[0]!++;
    if (missing > 0) return;
    missing = GETS_IN_FLIGHT;
    socket.write(gets);
  });
}

function repeatHttp(request: string, body: string, successes: Int32Array): void {
  const bytes = Buffer.from(`${request} HTTP/1.1\r\nHost: localhost\r\nContent-Length: ${body.length}\r\n\r\n${body}`);
  let response = '';
  const socket = clients.connect('http').on('data', (chunk: Buffer) => {
    response += chunk.toString();
    if (!response.endsWith('}')) return;
    if (response.startsWith('HTTP/1.1 200')) successes[0]!++;
    response = '';
    socket.write(bytes);
  });
  socket.write(bytes);
}

// The watch counts the number signs.
const body = JSON.stringify({ value: `#${randomBytes(VALUE_BYTES / 2).toString('hex')}` });
const gets = Buffer.concat(framesOf(GETS_IN_FLIGHT, () => ({ get: { key: Buffer.from('stored/0') } })));
for (let i = 0; i < HTTP_WRITERS; i++) repeatHttp(`PUT /api/v1/kv/written/${i}`, body, writes);
for (let i = 0; i < HTTP_READERS; i++) repeatHttp('GET /api/v1/kv/stored/0', '', reads);
for (let i = 0; i < BINARY_READERS; i++) repeatGets(gets);
