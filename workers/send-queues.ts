// Samples the send queues of all sockets until it gets a message. src/platform/network/send-queues.ts gives the reason.

import { closeSync, openSync, readSync } from 'node:fs';
import { parentPort } from 'node:worker_threads';
import { assert } from '../src/base/assert.ts';
import type { SendQueues } from '../src/platform/network/send-queues.ts';

/** The systemd unit hides /proc/net, but not the folder of the process. */
const TABLES = ['/proc/self/net/tcp', '/proc/self/net/tcp6'];
/** Captures the local port, the remote port and the send queue, which are hexadecimal. */
const TABLE_ROW = /^ *\d+: \w+:(\w{4}) \w+:(\w{4}) \w\w (?!0{8})(\w{8}):/gm;
const CHUNK = Buffer.allocUnsafeSlow(64 << 10);
const MIN_PAUSE_MS = 100;
/** With very many sockets, the pauses are longer, so that sampling takes about this share of a core at most. */
const MAX_TIME_SHARE = 1 / 10;

const port = parentPort;
assert(port !== null, 'workers/send-queues.ts runs in a worker thread');

const sample = (): void => {
  const startedMs = performance.now();
  port.postMessage(readQueues());
  setTimeout(sample, Math.max(MIN_PAUSE_MS, (performance.now() - startedMs) / MAX_TIME_SHARE)).unref();
};
port.once('message', () => port.close());
sample();

/** Clients on different hosts may have the same port. Their queues are added, so both get credit for any progress. */
function readQueues(): SendQueues {
  const queues = new Map<string, number>();
  for (const [, local, remote, bytes] of TABLES.flatMap((path) => [...busyRowsOf(path)])) {
    const ports = `${Number.parseInt(local!, 16)} ${Number.parseInt(remote!, 16)}`;
    queues.set(ports, (queues.get(ports) ?? 0) + Number.parseInt(bytes!, 16));
  }
  return queues;
}

/** A table has 150 bytes for each socket of the machine, so this thread's small heap gets only a chunk at a time. */
function* busyRowsOf(path: string): Generator<RegExpExecArray> {
  let file: number | undefined;
  try {
    file = openSync(path, 'r');
    let rest = '';
    for (let length = readSync(file, CHUNK); length > 0; length = readSync(file, CHUNK)) {
      const text = rest + CHUNK.toString('latin1', 0, length);
      const end = text.lastIndexOf('\n') + 1;
      yield* text.slice(0, end).matchAll(TABLE_ROW);
      rest = text.slice(end);
    }
  } catch {
    // A sandbox may hide the tables, and a machine without IPv6 has only the first.
  } finally {
    if (file !== undefined) closeSync(file);
  }
}
