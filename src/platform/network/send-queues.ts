// Linux reports a full socket as writable only when a third of its send buffer, up to 1.4 MB, is free. Until then, a
// client that reads steadily looks like a client that has stopped. The length of the socket's send queue shows the
// difference. Node.js has no call for that length, so it is read from the kernel's tables of sockets.

import { readFile } from 'node:fs/promises';
import { isIPv4, type Socket } from 'node:net';

/** Captures the local port, the remote port and the send queue, which are hexadecimal. */
const TABLE_ROW = /^ *\d+: \w+:(\w{4}) \w+:(\w{4}) \w\w (?!0{8})(\w{8}):/gm;

/** The reads in progress, by path. All sockets that are checked at the same time share one read. */
const reads = new Map<string, Promise<ReadonlyMap<number, number>>>();

/** Resolves with the bytes that the other end has not acknowledged, or with 0 if the system does not tell. */
export async function sendQueueBytes({ localAddress = '', localPort = 0, remotePort = 0 }: Socket): Promise<number> {
  const path = isIPv4(localAddress) ? '/proc/net/tcp' : '/proc/net/tcp6';
  if (!reads.has(path)) reads.set(path, readQueues(path));
  return (await reads.get(path)!).get(portPair(localPort, remotePort)) ?? 0;
}

/** Clients on different hosts may have the same port. Their queues are added, so both get credit for any progress. */
async function readQueues(path: string): Promise<ReadonlyMap<number, number>> {
  const table = await readFile(path, 'latin1').catch(() => '');
  reads.delete(path);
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
