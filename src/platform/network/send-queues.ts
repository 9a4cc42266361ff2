// Linux reports a full socket as writable only when a third of its send buffer, up to 1.4 MB, is free. Until then, a
// client that reads steadily looks like a client that has stopped. The length of the socket's send queue shows the
// difference. Node.js has no call for that length, so it is read from the kernel's tables of sockets.
//
// These tables list all sockets of the machine, and come in reads of 4 KiB. Synchronous reads would block the event
// loop, and each asynchronous read would wait for one of its turns. So a thread (workers/send-queues.ts) takes the
// samples. The thread runs only while a client may be disconnected.

import type { Socket } from 'node:net';
import type { Worker } from 'node:worker_threads';
import { readThreadCode } from '../threads/thread-code.ts';

const createThread = readThreadCode('send-queues');
/** The thread ends when nobody has asked for this long. */
const IDLE_MS = 5000;

/** The bytes in the send queues that are not empty. A key has the local and the remote port, as in `7101 53412`. */
export type SendQueues = ReadonlyMap<string, number>;

/** The last sample, or null until the thread has taken its first one. */
let queues: SendQueues | null = null;
/** Null while no thread runs. */
let idleTimer: NodeJS.Timeout | null = null;

/** See `Connection.sendQueueBytes`. */
export function sendQueueBytes({ localPort, remotePort }: Socket): number | null {
  if (process.platform !== 'linux') return 0;
  idleTimer = idleTimer?.refresh() ?? startSampling();
  return queues && (queues.get(`${localPort} ${remotePort}`) ?? 0);
}

/** Returns the timer that ends the sampling. */
function startSampling(): NodeJS.Timeout {
  const thread = startThread();
  // Without a thread, all queues count as empty, so that stalled clients are still disconnected.
  queues = thread === null ? new Map() : null;
  thread?.on('message', (sample: SendQueues) => (queues = sample)).on('error', () => (queues = new Map()));
  thread?.unref();
  return setTimeout(() => {
    idleTimer = null;
    thread?.removeAllListeners('message').postMessage('stop');
  }, IDLE_MS).unref();
}

function startThread(): Worker | null {
  try {
    return createThread();
  } catch {
    // The process is at its limit of threads.
    return null;
  }
}
