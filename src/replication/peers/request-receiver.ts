import type { PeerFrameSplitter } from '../../encoding/codec/peer-frame.ts';
import { decodePeerFrame } from '../../encoding/codec/peer-protocol.ts';
import type { PeerSocket, SocketOwner } from './peer-socket.ts';
import { refusalOf } from './refusal.ts';
import type { ReceivedCall, WireResponse } from './rpc.ts';

/**
 * The connection of a node that belongs to no cluster yet. It sends one request, gets one response,
 * and closes. Everything else is ignored.
 */
export class RequestReceiver implements SocketOwner {
  readonly #socket: PeerSocket;
  readonly #handle: (request: ReceivedCall) => Promise<WireResponse>;
  readonly #onClosed: () => void;
  #hasRequest = false;

  constructor(socket: PeerSocket, handle: (request: ReceivedCall) => Promise<WireResponse>, onClosed: () => void) {
    this.#socket = socket;
    this.#handle = handle;
    this.#onClosed = onClosed;
    socket.owner = this;
  }

  received(frames: PeerFrameSplitter): void {
    try {
      while (!this.#hasRequest && frames.next()) {
        const request = decodePeerFrame(frames.bytes, frames.start, frames.end).requests[0];
        if (request === undefined) continue;
        this.#hasRequest = true;
        // A copy, as the frame's memory belongs to the socket.
        const body = (request.body ?? new Uint8Array(0)).slice();
        const { id, rpc, timeoutMs } = request;
        void this.#handle({ rpc: rpc ?? 0, body, timeoutMs: timeoutMs ?? 0 }).then((response) =>
          this.#socket.finish({ answers: [{ id: id ?? 0, ...response }] }, 'the response is sent'),
        );
      }
    } catch (error) {
      this.#socket.refuse(refusalOf(error));
    }
  }

  /** After its request the node may be silent until the response is ready. */
  sweep(): void {
    if (!this.#hasRequest) this.#socket.sweep();
  }

  destroy(reason: string): void {
    this.#socket.destroy(reason);
  }

  closed(): void {
    this.#onClosed();
  }
}
