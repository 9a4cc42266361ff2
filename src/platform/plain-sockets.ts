// For a small request, the streams of `node:net` cost more than the system calls below them: each
// read allocates 64 KiB, and each write makes a native object and a tick. So sockets without TLS
// read into one shared buffer, and write straight to their descriptor while nothing waits.
// `node:net` still opens and closes them, and queues what the system does not take at once.
//
// Both need the handle of a socket, which Node.js does not document. Without one that has a
// descriptor, as on Windows, an accepted socket stays as it is and all writes take the stream.

import { writeSync } from 'node:fs';
import { Socket, type OnReadOpts, type SocketConstructorOpts } from 'node:net';
import { TLSSocket } from 'node:tls';

export const NO_DESCRIPTOR = -1;

interface WithHandle {
  _handle?: { readonly fd?: unknown } | null;
}

/** Each read is copied out before the next one begins, so all sockets of a thread share this. */
const READ_BUFFER = new Uint8Array(64 << 10);

/** The option `onread` of one socket. The socket must stay paused until `onChunk` is set. */
export class ChunkReader implements OnReadOpts {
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
export function withReader(accepted: Socket, onread: ChunkReader): Socket {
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
  return typeof descriptor === 'number' && descriptor >= 0 ? descriptor : NO_DESCRIPTOR;
}

/** Returns how many bytes the system has taken. The socket is non-blocking, so this never waits. */
export function writeAtOnce(descriptor: number, bytes: Uint8Array): number {
  try {
    return writeSync(descriptor, bytes, 0, bytes.length);
  } catch {
    // The socket is full or broken. The stream gets the bytes next, and waits or reports the error.
    return 0;
  }
}
