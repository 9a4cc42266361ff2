import { constants, type IncomingHttpHeaders, type ServerHttp2Stream } from 'node:http2';
import type { Duplex } from 'node:stream';
import { CairnError } from '../../base/errors.ts';
import { GRPC_CODES, type GrpcCall, type GrpcFailure, type GrpcReceiver, type SharedBytes } from '../../ports/grpc.ts';
import type { MemoryShare } from '../../ports/memory-budget.ts';
import type { CallWindows } from './call-windows.ts';
import { MessageSplitter, startOfMessage, timeoutMsOf, trailersOf } from './framing.ts';
import { UNCOUNTED_BYTES } from './limits.ts';
import { RequestReader, type ReaderHost } from './request-reader.ts';
import type { SharedLine } from './shared-line.ts';

/** The limit that a call counts against until its stream closes. */
type Quota = 'maxCalls' | 'maxPublicCalls' | 'maxRejectedCalls';

/** What the calls of one server share. */
export interface CallHost extends ReaderHost {
  /** The calls whose streams are open. The outdated tables of a `Set` would move each call to the old generation. */
  readonly calls: Http2Call[];
  readonly usedQuotas: Record<Quota, number>;
  /** The calls' own copies of unread messages. */
  readonly unread: MemoryShare;
  /** How many unread messages exceed `MIN_STEP_BYTES`. */
  largeMessages: number;
}

/** What a call needs of a stream of `node:http2`. */
export type CallStream = Duplex & Pick<ServerHttp2Stream, 'id' | 'state' | 'headersSent' | 'respond' | 'close'>;

/** A message that has not left the node yet. */
export interface UnreadMessage {
  /** Includes `rest`. */
  readonly length: number;
  readonly rest: SharedBytes;
  /** What the message has added to the host's `unread`. */
  ownBytes: number;
  /** The message as JSON. */
  line: SharedLine | null;
}

const NO_REST: SharedBytes = { chunks: [], release() {} };
const RESPONSE_HEADERS = { ':status': 200, 'content-type': 'application/grpc' };
/** Node.js copies these options and sets `endStream`, which is slow if the copy lacks that property. */
const WITH_TRAILERS = { waitForTrailers: true, endStream: false, sendDate: false };
const OK_TRAILERS: Record<string, string> = { 'grpc-status': '0' };
const DEADLINE_EXCEEDED: GrpcFailure = { code: GRPC_CODES.deadlineExceeded, message: 'context deadline exceeded' };
export const MIN_STEP_BYTES: number = 32 << 10;
const MAX_STEP_BYTES = 1 << 20;
/** Large messages divide this size among their steps: the budget counts shared bytes once, but TLS copies them. */
const ALL_STEPS_BYTES = 8 << 20;

/** One gRPC call on a stream of `node:http2`. A subclass can replace the format of messages and of the status. */
export class Http2Call implements GrpcCall {
  protected readonly stream: CallStream;
  readonly #host: CallHost;
  readonly #headers: IncomingHttpHeaders;
  readonly #requests: RequestReader;
  #receiver!: GrpcReceiver;
  /** The position in the host's `calls`. */
  #index = 0;
  #quota: Quota = 'maxCalls';
  /** Null until the call has ended. */
  #trailers: Record<string, string> | null = null;
  /** The oldest message is first. */
  readonly #unread: UnreadMessage[] = [];
  #unreadBytes = 0;
  /** Resolves when all queued output has been passed to the stream. Null if no output is queued. */
  #backlog: Promise<void> | null = null;
  #writable: PromiseWithResolvers<void> | null = null;
  /** The first sweep that needs one of these times sets it. So a quick call reads no clock, and no timeout is early. */
  #deadlineMs: number | null = null;
  #unreadSinceMs: number | null = null;

  /** `windows` is null for HTTP/1. */
  constructor(
    host: CallHost,
    stream: CallStream,
    headers: IncomingHttpHeaders,
    windows: CallWindows | null,
    splitter = new MessageSplitter(),
  ) {
    this.#host = host;
    this.stream = stream;
    this.#headers = headers;
    this.#requests = new RequestReader(host, this, stream, windows, splitter);
  }

  start(receiver: GrpcReceiver): void {
    const { stream } = this;
    this.#receiver = receiver;
    this.#index = this.#host.calls.push(this) - 1;
    stream.on('close', () => this.#closed());
    stream.on('wantTrailers', () => (stream as ServerHttp2Stream).sendTrailers(this.#trailers!));
    this.#requests.start(receiver);
    this.#admit();
  }

  #admit(): void {
    const { limits, usedQuotas } = this.#host;
    const receiver = this.#receiver;
    const quota = receiver.isPublic ? 'maxPublicCalls' : 'maxCalls';
    if (usedQuotas[quota] < limits[quota]) receiver.begin();
    else
      receiver.fail(
        new CairnError(
          'overloaded',
          `this node has too many open calls; the limit is ${limits[quota]}, so retry later`,
        ),
      );
    this.#quota = this.isOpen ? quota : 'maxRejectedCalls';
    if (++usedQuotas[this.#quota] <= limits[this.#quota]) return;
    // The status is sent first, unless the connection is congested.
    setImmediate(() => {
      this.stream.close(constants.NGHTTP2_REFUSED_STREAM);
      this.stream.destroy();
    });
  }

  get id(): number {
    return this.stream.id!;
  }

  get isOpen(): boolean {
    return this.#trailers === null && !this.stream.closed;
  }

  header(name: string): string {
    const value = this.#headers[name];
    return typeof value === 'string' ? value : '';
  }

  // --- Requests ---

  pause(): void {
    this.#requests.pause();
  }

  resume(): void {
    this.#requests.resume();
  }

  takeRequestShare(): MemoryShare {
    return this.#requests.takeShare();
  }

  // --- Responses ---

  send(message: Uint8Array, rest: SharedBytes = NO_REST): boolean {
    const unread = this.#beginMessage(message.length, rest);
    if (unread === null) return !this.isOpen;
    this.write(message, unread);
    return true;
  }

  sendLast(message: Uint8Array, rest: SharedBytes = NO_REST): boolean {
    const unread = this.#beginMessage(message.length, rest);
    if (unread === null) return !this.isOpen;
    this.#finish(OK_TRAILERS);
    this.writeLast(message, unread);
    return true;
  }

  #beginMessage(ownBytes: number, rest: SharedBytes): UnreadMessage | null {
    const { service, limits, unread: share } = this.#host;
    const isFull = share.bytes > service.memory.maxBytes + limits.maxExcessUnreadBytes;
    if (!this.isOpen || (isFull && this.#unreadBytes + ownBytes > UNCOUNTED_BYTES)) {
      rest.release();
      return null;
    }
    const length = rest.chunks.reduce((sum, chunk) => sum + chunk.length, ownBytes);
    const unread: UnreadMessage = { length, rest, ownBytes: 0, line: null };
    this.#unread.push(unread);
    this.#unreadBytes += unread.length;
    if (length > MIN_STEP_BYTES) this.#host.largeMessages++;
    this.charge(unread, ownBytes);
    return unread;
  }

  protected write(message: Uint8Array, unread: UnreadMessage): void {
    const chunks = this.#framed(message, unread);
    const writeEnd = (bytes: Uint8Array): void => void this.stream.write(bytes, () => this.wasRead());
    if (!this.hasBacklog && unread.length <= UNCOUNTED_BYTES) writeEnd(chunks[0]!);
    else this.enqueue(() => this.writeInSteps(chunks, writeEnd));
  }

  protected writeLast(message: Uint8Array, unread: UnreadMessage): void {
    const chunks = this.#framed(message, unread);
    if (!this.hasBacklog && unread.length <= UNCOUNTED_BYTES) this.stream.end(chunks[0]);
    else this.enqueue(() => this.writeInSteps(chunks, (bytes) => this.stream.end(bytes)));
  }

  /** Sends the headers before the first message. A small message is joined, as a copy costs less than a write. */
  #framed(message: Uint8Array, { length, rest }: UnreadMessage): Uint8Array[] {
    if (!this.stream.headersSent) this.stream.respond(RESPONSE_HEADERS, WITH_TRAILERS);
    const start = startOfMessage(message, length);
    if (rest.chunks.length === 0) return [start];
    const chunks = [start, ...rest.chunks];
    return length <= UNCOUNTED_BYTES ? [Buffer.concat(chunks)] : chunks;
  }

  protected get hasBacklog(): boolean {
    return this.#backlog !== null;
  }

  protected enqueue(write: () => Promise<void> | void): void {
    const backlog = (this.#backlog ?? Promise.resolve()).then(async () => {
      if (!this.isDisconnected) await write();
      if (this.#backlog === backlog) this.#backlog = null;
    });
    this.#backlog = backlog;
  }

  /** Steps show that a slow client still reads, and limit how much TLS copies. `writeEnd` gets the last bytes. */
  protected async writeInSteps(chunks: readonly Uint8Array[], writeEnd: (bytes: Uint8Array) => void): Promise<void> {
    const { stream } = this;
    const stack = chunks.toReversed();
    while (stack.length > 0 && !this.isDisconnected) {
      const step = popBytes(stack, this.#stepBytes);
      const last = step.pop()!;
      stream.cork();
      for (const chunk of step) stream.write(chunk);
      if (stack.length === 0) {
        writeEnd(last);
        return stream.uncork();
      }
      const written = new Promise((resolve) => stream.write(last, resolve));
      stream.uncork();
      await written;
      this.madeProgress();
    }
  }

  get #stepBytes(): number {
    const evenBytes = Math.floor(ALL_STEPS_BYTES / Math.max(1, this.#host.largeMessages));
    return Math.max(MIN_STEP_BYTES, Math.min(MAX_STEP_BYTES, evenBytes));
  }

  protected get isDisconnected(): boolean {
    return this.stream.closed || this.stream.destroyed;
  }

  protected charge(unread: UnreadMessage, bytes: number): void {
    if (this.#unreadBytes <= UNCOUNTED_BYTES) return;
    this.#host.unread.resize(this.#host.unread.bytes + bytes);
    unread.ownBytes += bytes;
  }

  protected madeProgress(): void {
    this.#unreadSinceMs = null;
  }

  /** Releases the oldest unread message. */
  protected wasRead(): void {
    const unread = this.#unread.shift();
    // The callback of a write may come after the close, which has released all messages.
    if (unread === undefined) return;
    this.#unreadBytes -= unread.length;
    if (unread.ownBytes > 0) this.#host.unread.resize(this.#host.unread.bytes - unread.ownBytes);
    if (unread.length > MIN_STEP_BYTES) this.#host.largeMessages--;
    unread.line?.release();
    unread.rest.release();
    this.madeProgress();
    if (this.#hasRoom) this.#wakeWriter();
  }

  get #hasRoom(): boolean {
    if (this.#unreadBytes <= UNCOUNTED_BYTES) return true;
    return this.#unreadBytes < this.#host.limits.maxUnreadBytesOfCall && !this.#host.service.memory.isScarce;
  }

  whenWritable(): Promise<void> | null {
    if (!this.isOpen || this.#hasRoom) return null;
    return (this.#writable ??= Promise.withResolvers()).promise;
  }

  #wakeWriter(): void {
    this.#writable?.resolve();
    this.#writable = null;
  }

  // --- The end ---

  end(failure: GrpcFailure | null): void {
    if (this.#trailers !== null) return;
    this.#finish(failure === null ? OK_TRAILERS : trailersOf(failure));
    if (!this.stream.closed) this.sendStatus(failure);
  }

  protected sendStatus(_failure: GrpcFailure | null): void {
    const { stream } = this;
    const trailers = this.#trailers;
    if (stream.headersSent) this.enqueue(() => void stream.end());
    else stream.respond({ ...RESPONSE_HEADERS, 'grpc-accept-encoding': 'gzip', ...trailers }, { endStream: true });
  }

  #finish(trailers: Record<string, string>): void {
    this.#trailers = trailers;
    this.#requests.close();
    this.#wakeWriter();
  }

  #abort(failure: GrpcFailure | null): void {
    if (this.#trailers !== null) return;
    this.end(failure);
    this.#receiver.aborted();
  }

  #closed(): void {
    const { calls, usedQuotas } = this.#host;
    usedQuotas[this.#quota]--;
    const last = calls.pop()!;
    last.#index = this.#index;
    if (last !== this) calls[this.#index] = last;
    this.#abort(null);
    while (this.#unread.length > 0) this.wasRead();
  }

  /** The timeout is longer than on the other ports: calls share a connection, and few clients repeat a reset call. */
  #isStalled(nowMs: number): boolean {
    if (this.#unreadBytes <= UNCOUNTED_BYTES || this.#unread[0]!.line?.isReady === false) return false;
    return nowMs - (this.#unreadSinceMs ??= nowMs) > this.#host.limits.unreadTimeoutMs;
  }

  /** A status would wait behind the unread messages. After this code, clients of etcd resume their watches. */
  protected reset(): void {
    this.stream.close(constants.NGHTTP2_INTERNAL_ERROR);
  }

  /** Checks all timeouts. `servedMs` stands still while a sweep is late, which is not the fault of a client. */
  sweep(nowMs: number, servedMs: number): void {
    const { stream } = this;
    if (this.#isStalled(servedMs) && this.#host.service.memory.isScarce) {
      this.#host.service.memory.evictions++;
      this.reset();
    }
    // Node.js keeps a closed stream for as long as it has unread input or unsent output.
    if (stream.closed) stream.destroy();
    else if (this.#trailers !== null) {
      // The status has been sent, but the client keeps its half of the stream open.
      if (stream.state.localClose === 1) stream.close();
    } else if (nowMs >= (this.#deadlineMs ??= nowMs + timeoutMsOf(this.header('grpc-timeout')))) {
      this.#abort(DEADLINE_EXCEEDED);
    } else this.#requests.checkTimeout(servedMs);
  }
}

/** Removes up to `maxBytes` from a stack of chunks, without a copy. */
function popBytes(stack: Uint8Array[], maxBytes: number): Uint8Array[] {
  const popped: Uint8Array[] = [];
  let roomBytes = maxBytes;
  while (roomBytes > 0 && stack.length > 0) {
    const chunk = stack.pop()!;
    if (chunk.length > roomBytes) stack.push(chunk.subarray(roomBytes));
    popped.push(chunk.subarray(0, roomBytes));
    roomBytes -= chunk.length;
  }
  return popped;
}
