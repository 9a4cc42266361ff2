// Linux reports a full socket as writable only when a third of its send buffer, up to 1.4 MB, is free. Until then, a
// client that reads steadily looks like a client that has stopped. The length of the socket's send queue shows the
// difference. Node.js has no call for that length, so it is read from the kernel's tables of sockets.
//
// Such a table comes in reads of 4 KiB, and each asynchronous read would wait for a turn of a busy event loop. The
// reads are therefore synchronous. They need no disk, and happen only before a client may be disconnected.

import { readFileSync } from 'node:fs';
import { isIPv4, type Socket } from 'node:net';

/** Captures the local port, the remote port and the send queue, which are hexadecimal. */
const TABLE_ROW = /^ *\d+: \w+:(\w{4}) \w+:(\w{4}) \w\w (?!0{8})(\w{8}):/gm;
/** All sockets that are checked together share one sample. */
const MIN_SAMPLE_AGE_MS = 100;
/** With very many sockets, a sample is used for longer, so that sampling takes at most this share of the time. */
const MAX_TIME_SHARE = 1 / 10;

/** By the path of the table. */
const samples = new Map<string, { readonly queues: ReadonlyMap<number, number>; readonly untilMs: number }>();

/** Returns the bytes that the other end has not acknowledged, or 0 if the system does not tell. */
export function sendQueueBytes({ localAddress = '', localPort = 0, remotePort = 0 }: Socket): number {
  // The systemd unit hides /proc/net, but not the folder of the process.
  const path = isIPv4(localAddress) ? '/proc/self/net/tcp' : '/proc/self/net/tcp6';
  const nowMs = performance.now();
  if (nowMs >= (samples.get(path)?.untilMs ?? 0)) {
    const queues = queuesIn(readTable(path));
    samples.set(path, {
      queues,
      untilMs: nowMs + Math.max(MIN_SAMPLE_AGE_MS, (performance.now() - nowMs) / MAX_TIME_SHARE),
    });
  }
  return samples.get(path)!.queues.get(portPair(localPort, remotePort)) ?? 0;
}

function readTable(path: string): string {
  try {
    return readFileSync(path, 'latin1');
  } catch {
    // Only Linux has these tables, and a sandbox may hide them.
    return '';
  }
}

/** Clients on different hosts may have the same port. Their queues are added, so both get credit for any progress. */
function queuesIn(table: string): ReadonlyMap<number, number> {
  const queues = new Map<number, number>();
  for (const [, local, remote, bytes] of table.matchAll(TABLE_ROW)) {
    const pair = portPair(Number.parseInt(local!, 16), Number.parseInt(remote!, 16));
    queues.set(pair, (queues.get(pair) ?? 0) + Number.parseInt(bytes!, 16));
  }
  return queues;
}

function portPair(localPort: number, remotePort: number): number {
  return localPort * 0x1_0000 + remotePort;
}
