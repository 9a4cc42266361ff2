// For a small request, the streams of `node:net` cost more than the system calls below them: each
// read allocates 64 KiB, and each write makes a native object and a tick. So sockets without TLS
// read into one shared buffer, and write straight to their descriptor while nothing waits.
// `node:net` still opens and closes them, and queues what the system does not take at once.
//
// Both need the handle of a socket, which Node.js does not document. So a process tries both on a
// connection to itself before it listens. If that fails, as on Windows, an accepted socket stays as
// it is and all writes take the stream. A process that only connects takes over no handle, and
// checks only that each descriptor is a socket.

import { once } from 'node:events';
import { fstatSync, writeSync } from 'node:fs';
import { connect, createServer, Socket, type AddressInfo, type OnReadOpts, type SocketConstructorOpts } from 'node:net';
import { TLSSocket } from 'node:tls';

export const NO_DESCRIPTOR = -1;

const PROBE_TIMEOUT_MS = 5000;
const PROBE_HOST = '127.0.0.1';

let probed: Promise<boolean> | null = null;
let usesHandles = true;

interface WithHandle {
  _handle?: { readonly fd?: unknown } | null;
}

/** Each read is copied out before the next one begins, so all sockets of a thread share this. */
const READ_BUFFER = new Uint8Array(64 << 10);

/** The option `onread` of one socket. The socket must stay paused until `onChunk` is set. */
export class SocketReader implements OnReadOpts {
  readonly buffer = READ_BUFFER;
  /** Gets a copy, which it may keep. */
  onChunk: (chunk: Uint8Array) => void = () => undefined;

  readonly callback = (length: number): boolean => {
    const chunk = Buffer.allocUnsafe(length);
    chunk.set(READ_BUFFER.subarray(0, length));
    this.onChunk(chunk);
    return true;
  };
}

/**
 * Returns the paused socket that takes the place of an accepted one. `createServer` has no option
 * `onread`, so a new socket takes over the handle.
 */
export function withReader(accepted: Socket, onread: OnReadOpts): Socket {
  const holder = accepted as WithHandle;
  const handle = holder._handle;
  if (descriptorOf(accepted) === NO_DESCRIPTOR) return accepted;
  holder._handle = null;
  accepted.destroy();
  return new Socket({ handle, onread, allowHalfOpen: true, pauseOnCreate: true } as SocketConstructorOpts);
}

/** The descriptor that `writeAtOnce` may use until the socket is destroyed. */
export function descriptorOf(socket: Socket): number {
  const descriptor = socket instanceof TLSSocket ? undefined : (socket as WithHandle)._handle?.fd;
  return usesHandles && typeof descriptor === 'number' && isSocket(descriptor) ? descriptor : NO_DESCRIPTOR;
}

function isSocket(descriptor: number): boolean {
  try {
    // `bigint` keeps the result away from the module loader: see `readUserBytes`.
    return fstatSync(descriptor, { bigint: true }).isSocket();
  } catch {
    return false;
  }
}

/** Returns how many bytes the system has taken. The socket is non-blocking, so this never waits. */
export function writeAtOnce(descriptor: number, bytes: Uint8Array, start = 0, end = bytes.length): number {
  try {
    return writeSync(descriptor, bytes, start, end - start);
  } catch {
    // The socket is full or broken. The stream gets the bytes next, and waits or reports the error.
    return 0;
  }
}

/** Resolves with whether handles work as this file expects. Await it before the first `withReader`. */
export function probeHandles(): Promise<boolean> {
  probed ??= echoesThroughHandle().then((works) => (usesHandles = works));
  return probed;
}

/** Sends a byte to a socket whose handle is taken over, and which answers through its descriptor. */
async function echoesThroughHandle(): Promise<boolean> {
  const failure = new AbortController();
  const { signal } = failure;
  const fail = (): void => failure.abort();
  const timer = setTimeout(fail, PROBE_TIMEOUT_MS);
  const sockets: Socket[] = [];
  const own = (socket: Socket): Socket => {
    sockets.push(socket);
    return socket.on('error', fail);
  };
  const server = createServer({ pauseOnConnect: true }, own).on('error', fail);
  try {
    await once(server.listen({ host: PROBE_HOST, port: 0, exclusive: true }), 'listening', { signal });
    const client = own(connect((server.address() as AddressInfo).port, PROBE_HOST)).on('close', fail);
    const [accepted] = (await once(server, 'connection', { signal })) as [Socket];
    const reader = new SocketReader();
    const socket = own(withReader(accepted, reader));
    const descriptor = descriptorOf(socket);
    // A socket that reads before its owner has set `onChunk` would lose bytes.
    if (descriptor === NO_DESCRIPTOR || !socket.isPaused()) return false;
    reader.onChunk = (chunk) => void writeAtOnce(descriptor, chunk);
    socket.on('data', fail).resume();
    client.write('?');
    const [echo] = (await once(client, 'data', { signal })) as [Buffer];
    return echo.toString() === '?';
  } catch {
    return false;
  } finally {
    clearTimeout(timer);
    server.close();
    for (const socket of sockets) socket.destroy();
  }
}
