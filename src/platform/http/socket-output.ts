// A system call costs more than a small response. So the pieces of a response, and the responses to pipelined requests,
// are collected in a slab and leave in one write. All connections share the slab, and each has at most one span of it.
// Only bytes that the system does not take at once are copied into the socket's queue.

import type { Socket } from 'node:net';
import { descriptorOf, NO_DESCRIPTOR, writeAtOnce } from '../network/plain-sockets.ts';

/** Node.js queues without a limit, so a response writes only this much before it waits for the socket. */
export const MAX_PIECE_BYTES = 64 << 10;

/** The slab has room for one piece and a usual head. */
const SLAB = Buffer.allocUnsafeSlow(MAX_PIECE_BYTES + (20 << 10));
/** For a text up to this length, a loop is faster than a call of native code. */
const SHORT_TEXT = 32;

export class SocketOutput {
  /** The outputs that may have a span in the slab, in the order of the spans. Only the last span can grow. */
  static readonly #owners: SocketOutput[] = [];
  static #usedBytes = 0;
  static #isFlushScheduled = false;

  readonly #socket: Socket;
  readonly #descriptor: number;
  readonly #onProgress: () => void;
  /** This output's span of the slab. */
  #start = 0;
  #end = 0;
  #corks = 0;
  #waiting: (() => void)[] = [];

  /** `onProgress` runs whenever the system has taken a whole write. */
  constructor(socket: Socket, onProgress: () => void) {
    this.#socket = socket;
    this.#descriptor = descriptorOf(socket);
    this.#onProgress = onProgress;
  }

  /** The socket's queue has bytes that the system has not taken yet. */
  get isSending(): boolean {
    return this.#socket.writableLength > 0;
  }

  /** Copies the bytes. */
  append(bytes: Uint8Array): void {
    if (bytes.length <= SLAB.length) return SLAB.set(bytes, this.#reserve(bytes.length));
    for (let at = 0; at < bytes.length; at += SLAB.length) this.append(bytes.subarray(at, at + SLAB.length));
  }

  appendLatin1(text: string): void {
    if (text.length > SLAB.length) return this.append(Buffer.from(text, 'latin1'));
    const start = this.#reserve(text.length);
    if (text.length > SHORT_TEXT) SLAB.write(text, start, 'latin1');
    else for (let i = 0; i < text.length; i++) SLAB[start + i] = text.charCodeAt(i);
  }

  cork(): void {
    this.#corks++;
  }

  uncork(): void {
    this.#corks--;
    this.flushUnlessCorked();
  }

  /** Serving all reads of a turn first, and then making all writes, takes a fifth less CPU time than alternating. */
  uncorkAtEndOfTurn(): void {
    this.#corks--;
    if (this.#start === this.#end || SocketOutput.#isFlushScheduled) return;
    SocketOutput.#isFlushScheduled = true;
    setImmediate(() => {
      SocketOutput.#isFlushScheduled = false;
      SocketOutput.#flushAll();
    });
  }

  flushUnlessCorked(): void {
    if (this.#corks === 0) this.flush();
  }

  flush(): void {
    const start = this.#start;
    const end = this.#end;
    if (start === end) return;
    this.#end = start;
    if (end === SocketOutput.#usedBytes) {
      SocketOutput.#owners.pop();
      SocketOutput.#usedBytes = start;
    }
    // The descriptor of a destroyed socket may already belong to another connection or to a file.
    if (!this.#socket.writable) return;
    const isDirect = this.#descriptor !== NO_DESCRIPTOR && !this.isSending;
    const restStart = isDirect ? start + writeAtOnce(this.#descriptor, SLAB, start, end) : start;
    if (restStart === end) return this.#onProgress();
    const rest = Buffer.allocUnsafe(end - restStart);
    SLAB.copy(rest, 0, restStart, end);
    this.#socket.write(rest, this.#onWritten);
  }

  /** Calls back in a later tick, when the system has taken all bytes. If the socket closes, the call may never come. */
  whenSent(callback: () => void): void {
    if (this.#waiting.push(callback) === 1) process.nextTick(this.#notify);
  }

  /** Returns the position of the next `length` bytes in the slab. */
  #reserve(length: number): number {
    if (SocketOutput.#usedBytes + length > SLAB.length) SocketOutput.#flushAll();
    const position = SocketOutput.#usedBytes;
    if (this.#start === this.#end || this.#end !== position) {
      this.flush();
      this.#start = position;
      SocketOutput.#owners.push(this);
    }
    this.#end = SocketOutput.#usedBytes = position + length;
    return position;
  }

  static #flushAll(): void {
    SocketOutput.#usedBytes = 0;
    for (const owner of SocketOutput.#owners.splice(0)) owner.flush();
  }

  /** The socket emits an error also as an event. */
  readonly #onWritten = (error?: Error | null): void => {
    if (error) return;
    this.#onProgress();
    this.#notify();
  };

  readonly #notify = (): void => {
    const waiting = this.#waiting;
    if (waiting.length === 0) return;
    this.flush();
    if (this.isSending) return;
    this.#waiting = [];
    for (const callback of waiting) callback();
  };
}
