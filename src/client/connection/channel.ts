import { CairnError } from '../../base/errors.ts';
import { requireRelease } from '../../base/old-release.ts';
import { HotResponseReader } from '../../encoding/codec/client-hot-codec.ts';
import {
  CONNECTION_ID,
  DEFAULT_MAX_FRAME_BYTES,
  MAX_REQUEST_ID,
  PROTOCOL_MAGIC,
  PROTOCOL_MAJOR,
  PROTOCOL_MINOR,
  type ResponseFields,
  decodeResponse,
  encodeRequestFrame,
  errorFromWire,
  maxWatchFrameBytes,
} from '../../encoding/codec/client-protocol.ts';
import { FRAME_HEADER_BYTES, FrameSplitter } from '../../encoding/codec/frame.ts';
import type { Connection, Network } from '../../ports/network.ts';
import { AuthError, invalid } from '../errors.ts';
import { SilenceWatch, type SilenceOptions } from './silence-watch.ts';
import { StallWatch } from './stall-watch.ts';
import { WriteWindow } from './write-window.ts';

/** Gets the responses to one request. */
export interface Receiver {
  /** The request is a write that may wait for the earlier writes (write-window.ts). */
  readonly isQueuedWrite?: boolean;
  /** Tells a read that keeps its place among the writes from a write. */
  readonly isRead?: boolean;
  /** A watch is pending for as long as it runs, so its age means nothing. */
  readonly isWatch?: boolean;
  /** True for a stream whose reader is not waiting for a page, so that its age means nothing either. */
  readonly isPaused?: boolean;
  /** False if the call would fail instead of going to another connection. */
  readonly isRepeatable?: boolean;
  /**
   * Called several times for a streamed answer, until `forget`. Byte fields are views that stay
   * valid.
   */
  answered(response: ResponseFields): void;
  /**
   * The connection is gone. `executed` is 'no' when the server has said that it executed only the
   * requests that it answered.
   */
  lost(executed: 'no' | 'unknown', cause: Error): void;
  /** True if the call should keep waiting on a silent connection, instead of going to the same node again. */
  prefersWaiting?(channel: Channel): boolean;
  /** Replaces `lost` for a silent connection, which stays open until the call has called `forget`. */
  move?(cause: Error): void;
  /** Sends the request again if that is safe and cheap. The first response still counts. */
  repeat?(cause: Error): void;
}

/** One request under way on a channel. */
export interface Call extends Receiver {
  encode(id: number): Uint8Array;
}

export interface ChannelOptions extends SilenceOptions {
  readonly network: Network;
  readonly host: string;
  readonly port: number;
  readonly token: string;
  readonly clientName: string;
  readonly connectTimeoutMs: number;
  /** Called when the node has not answered a ping. The channel stays usable until its owner retires it. */
  readonly onUnresponsive: (channel: Channel) => void;
  /** Called again and again while a call or the watches make no progress. */
  readonly onStall?: (channel: Channel) => void;
}

/** A connection that is being made. */
export interface Connecting {
  /** Rejects with the CairnError of a refusal, or a NetworkError. */
  readonly channel: Promise<Channel>;
  cancel(cause: Error): void;
}

export type ServerHello = NonNullable<ResponseFields['hello']>;

const HELLO_ID = 1;
const MIN_SENDS_PER_RENEWAL = 1024;
/** An HTTP port does not answer a hello: it waits for the rest of the request. */
const ASK_FOR_PORT = 'is this the client port of a node, 9090 by default, and do both sides agree on using TLS?';
const IF_NOT_BUSY = `the node may be overloaded or paused; if not, ${ASK_FOR_PORT}`;
const reader = new HotResponseReader();

/** One connection to one endpoint: many calls at a time, answered in any order. */
export class Channel {
  readonly endpoint: string;
  readonly server: ServerHello;
  /** When the connection was opened, by the monotonic clock. */
  readonly openedMs: number;
  /** The shortest time that a request has taken. The hello alone may have met a busy node, or a busy program. */
  roundTripMs: number;
  /** Makes the client examine the node. */
  readonly reportStall: () => void;
  /** False once the channel takes no more calls: it is closing, its token is invalid, or the node shuts down. */
  usable = true;
  /** The number of bytes received, without the responses to pings. */
  receivedBytes = 0;
  /** When the last part of any watch arrived, by the monotonic clock. */
  lastWatchPartMs = -Infinity;
  /** Called when bytes arrive, before their responses are passed on. */
  onHeard: (() => void) | null = null;
  readonly #silenceMs: number;
  readonly #clock: ChannelOptions['clock'];
  readonly #stream: Connection;
  readonly #splitter: FrameSplitter;
  #calls = new Map<number, Receiver>();
  /** The requests that belong to no call: see `probe`. */
  readonly #probeIds = new Set<number>();
  /** The ids of the calls that expect long silences and have their own timeout. They cause no pings. */
  readonly #quietCalls = new Set<number>();
  #sendsSinceRenewal = 0;
  readonly #maxFrameBytes: number;
  #nextId = HELLO_ID + 1;
  /** One request at a time is timed. The id is 0 between two of them. */
  #timedId = 0;
  #timedSinceMs = 0;
  #ending = false;
  /** A caller has stopped waiting for a write, and the node has sent nothing since then. */
  #hasAbandonedWrite = false;
  /** The server has said that it executed only the requests that it answered. */
  #drained = false;
  readonly #silence: SilenceWatch;
  readonly #stalls: StallWatch;
  readonly #writes: WriteWindow;

  private constructor(
    stream: Connection,
    splitter: FrameSplitter,
    endpoint: string,
    server: ServerHello,
    options: ChannelOptions,
    greetedMs: number,
  ) {
    this.openedMs = options.clock.monotonicMs();
    this.roundTripMs = this.openedMs - greetedMs;
    this.reportStall = () => options.onStall?.(this);
    this.#writes = new WriteWindow(stream, options.clock, server.maxInFlight ?? 0, this);
    this.#stalls = new StallWatch(options.clock, this, {
      nextId: () => this.#nextId,
      isWaitingBelow: (markId) => {
        for (const [id, call] of this.#calls) if (id < markId && !call.isWatch && !call.isPaused) return true;
        return false;
      },
      watchesSilentSinceMs: () => {
        const hasBusyWatch = this.#calls.size - this.#stalls.callCount > this.#quietCalls.size;
        return hasBusyWatch ? this.lastWatchPartMs : null;
      },
      stalled: this.reportStall,
    });
    this.#silence = new SilenceWatch(options, {
      hasCalls: () => this.#calls.size > this.#quietCalls.size,
      ping: () => this.probe((id) => encodeRequestFrame({ id, ping: {} })),
      giveUp: () => options.onUnresponsive(this),
    });
    this.#silenceMs = options.silenceMs;
    this.#clock = options.clock;
    this.#stream = stream;
    this.#splitter = splitter;
    this.endpoint = endpoint;
    this.server = server;
    this.#maxFrameBytes = server.maxFrameBytes || DEFAULT_MAX_FRAME_BYTES;
    stream.onData = (chunk) => this.#receive(chunk);
    stream.onEnd = () => this.destroy(new Error('the server closed the connection'));
    stream.onClose = (error) => this.destroy(error ?? new Error('the connection closed'));
  }

  get hasCalls(): boolean {
    return this.#calls.size > 0;
  }

  get callCount(): number {
    return this.#calls.size;
  }

  /** The writes that have not ended, sent or not. */
  get writeCount(): number {
    return [...this.#calls.values()].filter(({ isQueuedWrite, isRead }) => isQueuedWrite && !isRead).length;
  }

  /** Whether a call other than a probe waits for a response. */
  get isAwaited(): boolean {
    return this.#calls.size > this.#probeIds.size;
  }

  /** Whether a new connection to the same node would get one of the calls. */
  get hasMovableCall(): boolean {
    return (
      [...this.#calls.values()].filter((call) => call.prefersWaiting?.(this) !== true).length > this.#probeIds.size
    );
  }

  /** Whether a silent node may still execute a write that no other node would get. */
  get hasUnrepeatedWrite(): boolean {
    const isUnrepeatable = (call: Receiver): boolean => call.isQueuedWrite === true && call.isRepeatable === false;
    return this.#hasAbandonedWrite || [...this.#calls.values()].some(isUnrepeatable);
  }

  /** Connects and says hello. */
  static connect(options: ChannelOptions): Connecting {
    const { clock, connectTimeoutMs, host, port } = options;
    const endpoint = `${host}:${port}`;
    let stream: Connection | null = null;
    let hasFailed = false;
    let cancel: Connecting['cancel'] = () => undefined;
    const channel = new Promise<Channel>((resolve, reject) => {
      const fail = (error: Error): void => {
        hasFailed = true;
        timer.cancel();
        stream?.destroy();
        reject(error);
      };
      cancel = fail;
      const timer = clock.setTimer(connectTimeoutMs, () =>
        fail(
          new CairnError('unavailable', `the handshake did not finish within ${connectTimeoutMs} ms; ${IF_NOT_BUSY}`),
        ),
      );
      const greet = (connected: Connection): void => {
        if (hasFailed) {
          connected.destroy();
          return;
        }
        stream = connected;
        const greetedMs = clock.monotonicMs();
        const splitter = new FrameSplitter(DEFAULT_MAX_FRAME_BYTES);
        const closed = (): CairnError =>
          new CairnError('unavailable', `the connection closed during the handshake; ${ASK_FOR_PORT}`);
        connected.onEnd = () => fail(closed());
        connected.onClose = (error) => fail(error ?? closed());
        connected.onData = (chunk) => {
          try {
            const server = readHello(splitter, chunk, endpoint);
            if (server === null) return;
            const maxFrameBytes = Math.max(DEFAULT_MAX_FRAME_BYTES, server.maxFrameBytes ?? 0);
            splitter.maxFrameBytes = maxWatchFrameBytes(maxFrameBytes, server.maxValueBytes ?? 0);
            timer.cancel();
            resolve(new Channel(connected, splitter, endpoint, server, options, greetedMs));
          } catch (error) {
            fail(error as Error);
          }
        };
        connected.write(
          encodeRequestFrame({
            id: HELLO_ID,
            hello: {
              magic: PROTOCOL_MAGIC,
              versionMajor: PROTOCOL_MAJOR,
              versionMinor: PROTOCOL_MINOR,
              token: options.token,
              clientName: options.clientName,
            },
          }),
        );
      };
      options.network.connect(host, port).then(greet).catch(fail);
    });
    return { channel, cancel };
  }

  /**
   * Whether a call that began at `sinceMs` may succeed on a new connection. The node accepted this connection's token,
   * but since then the token has expired or was revoked, or authentication was turned on.
   */
  isOutdated(error: unknown, sinceMs: number): boolean {
    return error instanceof AuthError && error.code === 'unauthenticated' && this.openedMs <= sinceMs;
  }

  /**
   * Sends the call and returns its id. Throws errors of the encoding, and InvalidRequestError for a
   * frame that is too large for the node. Then it has sent nothing.
   */
  send(call: Call): number {
    let id = this.#nextId;
    while (this.#calls.has(id)) id = id === MAX_REQUEST_ID ? 1 : id + 1;
    this.#nextId = id === MAX_REQUEST_ID ? 1 : id + 1;
    const frame = call.encode(id);
    const messageBytes = frame.length - FRAME_HEADER_BYTES;
    if (messageBytes > this.#maxFrameBytes) {
      throw invalid(
        'too_large',
        `the request is too large: expected at most ${this.#maxFrameBytes} bytes in a request, found ${messageBytes}`,
      );
    }
    if (++this.#sendsSinceRenewal > Math.max(MIN_SENDS_PER_RENEWAL, 4 * this.#calls.size)) this.#renewCalls();
    this.#calls.set(id, call);
    if (this.#timedId === 0) {
      this.#timedId = id;
      this.#timedSinceMs = this.#clock.monotonicMs();
    }
    if (call.isQueuedWrite === true) this.#writes.send(id, frame);
    else this.#stream.write(frame);
    this.#silence.sent();
    this.#stalls.sent(call.isWatch === true);
    return id;
  }

  /**
   * In V8, an outdated table of a Map keeps its entries and points to the next table. Once a table is in the old
   * generation, that chain moves every later call there too, which costs a quarter of a get. A new Map ends the chain.
   */
  #renewCalls(): void {
    this.#calls = new Map(this.#calls);
    this.#sendsSinceRenewal = 0;
  }

  /** Sends a ping, and gives up the connection if the node stays silent. */
  suspect(): void {
    if (this.usable || this.#calls.size > 0) this.#silence.suspect();
  }

  /** Sends a request about the node itself, which stays on this connection. `done` gets null if it is lost. */
  probe(encode: Call['encode'], done?: (response: ResponseFields | null) => void): void {
    const end = (response: ResponseFields | null): void => {
      this.forget(id);
      done?.(response);
    };
    const id = this.send({ encode, answered: end, lost: () => end(null) });
    this.#probeIds.add(id);
  }

  /**
   * Sends a request that has no answer. Ranges need it also after `end`, because the node sends
   * their next pages only when asked. A closed connection drops it.
   */
  tell(frame: Uint8Array): void {
    this.#stream.write(frame);
  }

  /** Passes the responses to a call to another receiver. */
  redirect(id: number, receiver: Receiver): void {
    if (this.#calls.get(id)?.isQueuedWrite === true) this.#writes.ended(id);
    this.#calls.set(id, receiver);
  }

  /** Lets the writes of a new channel wait, until the returned function is called. */
  holdWrites(): () => void {
    return this.#writes.hold();
  }

  expectSilence(id: number): void {
    this.#quietCalls.add(id);
  }

  /** Ends a call on this channel: ignores an answer that is still to come. */
  forget(id: number): void {
    const call = this.#calls.get(id);
    if (call !== undefined && call.isWatch !== true) this.#stalls.ended(id);
    if (call?.isQueuedWrite === true) this.#writes.ended(id);
    this.#calls.delete(id);
    if (id === this.#timedId) this.#timedId = 0;
    if (this.#probeIds.size > 0) this.#probeIds.delete(id);
    if (this.#quietCalls.size > 0) this.#quietCalls.delete(id);
    if (this.#ending && !this.isAwaited) this.#stream.destroy();
  }

  /** Like `forget`, for a call that ends without its response. */
  abandon(id: number): void {
    if (this.#calls.get(id)?.isQueuedWrite === true) this.#hasAbandonedWrite = true;
    this.forget(id);
  }

  /**
   * Takes no more calls, and closes when those under way are answered. Does not wait for the node
   * to close its side, because a node that hangs would keep the caller's process alive.
   */
  end(): void {
    this.usable = false;
    this.#ending = true;
    this.#writes.flush();
    if (!this.isAwaited) this.#stream.destroy();
  }

  /** Closes a faulty connection. Its calls are lost. */
  destroy(cause: Error): void {
    this.usable = false;
    this.#silence.stop();
    this.#stalls.stop();
    const calls = [...this.#calls.values()];
    this.#calls.clear();
    this.#writes.clear();
    for (const call of calls) call.lost(this.#drained ? 'no' : 'unknown', cause);
    this.#stream.destroy();
  }

  /**
   * Takes the calls off a silent connection. If they would go to the same node, those calls stay that a new connection
   * would not help, because the node or the link may just be slow.
   */
  retire(isOnlyNode = false): void {
    const cause = new Error(`${this.endpoint} has not answered a ping for ${this.#silenceMs} ms`);
    this.end();
    for (const [id, call] of this.#calls) {
      if (!isOnlyNode || call.prefersWaiting?.(this) !== true) this.#takeOff(id, call, cause);
    }
  }

  /** Takes the calls off a node that cannot serve them. A call that cannot be repeated waits for its response. */
  evacuate(cause: Error): void {
    this.usable = false;
    // Each write that ends here would make room for a waiting write.
    const unsentIds = this.#writes.waitingIds.filter((id) => this.#calls.get(id)!.isRepeatable !== false);
    const unsent = unsentIds.map((id) => this.#calls.get(id)!);
    for (const id of unsentIds) this.forget(id);
    this.end();
    for (const [id, call] of this.#calls) if (call.isRepeatable !== false) this.#takeOff(id, call, cause);
    for (const call of unsent) call.lost('no', cause);
  }

  /** Lets each call that was sent repeat its request. */
  repeatCalls(cause: Error): void {
    const unsentIds = new Set(this.#writes.waitingIds);
    const sent = [...this.#calls].filter(([id]) => !unsentIds.has(id));
    for (const [, call] of sent) call.repeat?.(cause);
  }

  #takeOff(id: number, call: Receiver, cause: Error): void {
    if (call.move !== undefined) return call.move(cause);
    this.forget(id);
    call.lost('unknown', cause);
  }

  #receive(chunk: Uint8Array): void {
    this.#silence.heard();
    this.#hasAbandonedWrite = false;
    this.onHeard?.();
    this.receivedBytes += chunk.length;
    const splitter = this.#splitter;
    try {
      splitter.push(chunk);
      while (splitter.next()) this.#dispatch(splitter.bytes, splitter.start, splitter.end);
    } catch (error) {
      // The rest of the stream can't be read. The error is not the application's, because calls only settle promises.
      this.destroy(error as Error);
    }
  }

  #dispatch(bytes: Uint8Array, start: number, end: number): void {
    const kind = reader.read(bytes, start, end);
    if (kind === 'other') {
      const response = decodeResponse(bytes, start, end);
      if (response.watch) this.lastWatchPartMs = this.#clock.monotonicMs();
      if (response.ping) this.receivedBytes -= FRAME_HEADER_BYTES + end - start;
      if (response.id === CONNECTION_ID) this.#connectionError(errorFromWire(response.error ?? {}));
      else {
        if (response.error?.code === 'unauthenticated') this.end();
        this.#receiverOf(response.id)?.answered(response);
      }
      return;
    }
    const call = this.#receiverOf(reader.id);
    if (call === undefined) return;
    const { revision, valueStart, valueLength } = reader;
    if (kind === 'put') call.answered({ put: { revision } });
    else call.answered({ get: { revision, value: bytes.subarray(valueStart, valueStart + valueLength) } });
  }

  #receiverOf(id: number): Receiver | undefined {
    if (id === this.#timedId) {
      this.#timedId = 0;
      this.roundTripMs = Math.min(this.roundTripMs, this.#clock.monotonicMs() - this.#timedSinceMs);
    }
    return this.#calls.get(id);
  }

  #connectionError(error: CairnError): void {
    this.#drained = error.code === 'shutting_down' && error.extra?.['drained'] === true;
    if (error.code === 'shutting_down' && !this.#drained) this.end();
    else this.destroy(error);
  }
}

/**
 * The node's answer to a hello; null while it is not complete. Throws the error that the node sent, and refuses a node
 * that is too old.
 */
function readHello(splitter: FrameSplitter, chunk: Uint8Array, endpoint: string): ServerHello | null {
  let response: ResponseFields;
  try {
    splitter.push(chunk);
    if (!splitter.next()) return null;
    response = decodeResponse(splitter.bytes, splitter.start, splitter.end);
  } catch (cause) {
    const message = `${endpoint}: the response is not a Cairn handshake; ${ASK_FOR_PORT}`;
    throw new CairnError('protocol_error', message, { cause });
  }
  if (response.error) throw errorFromWire(response.error);
  if (response.hello?.magic !== PROTOCOL_MAGIC || response.hello.versionMajor !== PROTOCOL_MAJOR) {
    throw new CairnError(
      'protocol_error',
      `the node's handshake is not compatible with this client: expected protocol ${PROTOCOL_MAJOR}.x, ` +
        `found ${response.body ?? 'something else'}`,
    );
  }
  requireRelease(endpoint, response.hello.serverVersion);
  return response.hello;
}
