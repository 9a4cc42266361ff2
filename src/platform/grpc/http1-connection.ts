// HTTP/1 on the gRPC port. The connections of `platform/http/` do not fit here: their timeout would end a stream whose
// request body stays open, and a watch whose reader pauses.

import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { createServer } from '../http/node-http-library.ts';
import { Http1Stream } from './http1-stream.ts';
import type { GrpcLimits } from './limits.ts';

/** Serves the requests of a connection one after the other. */
export class Http1Connection {
  readonly #socket: Socket;
  readonly #limits: GrpcLimits;
  readonly #onStream: (stream: Http1Stream) => void;
  /** The response that is being served, followed by the responses to pipelined requests. */
  readonly #responses: ServerResponse[] = [];
  #idleTimer: NodeJS.Timeout;
  #lastId = 0;
  #isDraining = false;

  constructor(socket: Socket, limits: GrpcLimits, onStream: (stream: Http1Stream) => void) {
    this.#socket = socket;
    this.#limits = limits;
    this.#onStream = onStream;
    this.#idleTimer = setTimeout(() => socket.destroy(), limits.prefaceTimeoutMs);
    socket.once('close', () => clearTimeout(this.#idleTimer));
  }

  /** `first` has the bytes that were already read from the socket. */
  start(first: Buffer): void {
    // This server never listens. It only parses requests and formats responses.
    const server = createServer({ maxHeaderSize: this.#limits.maxHeaderBytes, insecureHTTPParser: false });
    server.keepAliveTimeout = 0;
    // Otherwise the parser drops the headers beyond a count, which could hide `Origin`.
    server.maxHeadersCount = 0;
    const enqueue = (_: IncomingMessage, response: ServerResponse): void => this.#enqueue(response);
    server.on('request', enqueue).on('checkExpectation', enqueue).emit('connection', this.#socket);
    this.#socket.emit('data', first);
  }

  /** Closes the connection after its current response. */
  close(): void {
    const [current] = this.#responses;
    this.#isDraining = true;
    if (current === undefined) this.#socket.destroySoon();
    else current.shouldKeepAlive = false;
  }

  drain(): Promise<void> {
    this.close();
    return new Promise((resolve) => this.#socket.once('close', () => resolve()));
  }

  #enqueue(response: ServerResponse): void {
    const count = this.#responses.push(response);
    if (count > this.#limits.maxPipelinedRequests) this.#socket.destroy();
    else if (count === 1) this.#serveNext();
  }

  #serveNext(): void {
    const socket = this.#socket;
    const [response] = this.#responses;
    if (!socket.writable) return;
    clearTimeout(this.#idleTimer);
    if (response === undefined) {
      this.#idleTimer = setTimeout(() => socket.destroy(), this.#limits.idleTimeoutMs);
      return;
    }
    // The parser has rejected an earlier request by itself, and is closing the connection.
    if (response.socket === null) return socket.destroySoon();
    response.once('close', () => {
      this.#responses.shift();
      if (this.#isDraining) socket.destroySoon();
      else this.#serveNext();
    });
    this.#onStream(new Http1Stream(++this.#lastId, response.req, response));
  }
}
