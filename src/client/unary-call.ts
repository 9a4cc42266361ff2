import type { WriteName } from '../encoding/codec/client-hot-codec.ts';
import { type ResponseFields, encodeRequestFrame, errorFromWire } from '../encoding/codec/client-protocol.ts';
import type { Clock } from '../ports/clock.ts';
import type { Call, Channel } from './connection/channel.ts';
import { DeadlineQueue, type Deadline, type Expiring } from './deadline-queue.ts';
import {
  ClientError,
  DeadlineError,
  UnavailableError,
  unavailable,
  asUncertain,
  clientError,
  isWorthFailover,
  expectedWaitMs,
  retryAfterMs,
} from './errors.ts';
import type { ClientPorts } from './client-ports.ts';
import type { VersionsOf } from './pending-writes.ts';
import type { Channels } from './connection/pool.ts';
import type { NamedWrite, SessionSlots } from './session-slots.ts';
import type { OrderedWrite } from './write-order.ts';

export interface CallLimits {
  /** The limit for the call, or for each page of a range or a watch. */
  readonly deadlineMs: number;
  /** Set for a later step of a call, whose `deadlineMs` is the time that is left. Errors name the whole call's limit. */
  readonly wholeDeadlineMs?: number | undefined;
  readonly signal: AbortSignal | undefined;
  /** Attempts to connect or to send, the first included. */
  readonly maxAttempts: number;
}

export interface UnaryRequest<T> {
  /** `name` is the session slot of a write, or null. */
  encode(id: number, name: WriteName | null): Uint8Array;
  /**
   * May throw a ClientError. `isUncertain`: another attempt may have been executed, or may still be. `isRecorded`: the
   * session has a record of this response even where nothing has changed, so a later attempt changes nothing either.
   */
  decode(response: ResponseFields, isUncertain: boolean, isRecorded: boolean): T;
  readonly isRead: boolean;
  /** Whether the request keeps its place among the client's writes (write-window.ts). Default: true for a write. */
  readonly followsWrites?: boolean;
  /** Set for a write that stores keys, so that `deleteRange` knows them (pending-writes.ts). */
  readonly versionsOf?: VersionsOf<T>;
  /** Set for a write that keeps its place among the client's writes to the same keys. The call ends it. */
  readonly place?: OrderedWrite | undefined;
  /** The request may run for a long time, so the client cancels it on the node when the caller stops waiting. */
  readonly isStoppable?: true;
  /** A second execution of this write could do harm, and nodes do not deduplicate it. It gets no session slot. */
  readonly isUnrepeatable?: boolean;
  /**
   * Throws a ClientError if this node can't take the request, as when `channel.server.versionMinor` is too low for a
   * field that the node would skip. After an UnavailableError, other nodes are tried.
   */
  readonly check?: ((channel: Channel) => void) | undefined;
  /** The errors of those parts of the request that have failed, if a response can report that. */
  readonly errorsIn?: (value: T) => readonly ClientError[];
  /**
   * Restricts later attempts to the parts of `value` that were not executed. Returns a function that gives the call's
   * result if those attempts fail.
   */
  readonly narrow?: (value: T) => (error: ClientError) => T;
  /** Gets the error response to each attempt, also if the call is retried. */
  readonly onError?: (error: ClientError) => void;
}

/** An attempt that a call has left on a silent connection. */
interface SilentAttempt {
  readonly channel: Channel;
  readonly id: number;
}

/** A write is retried for at most this long. Nodes remember its session slot for an hour. */
const LONGEST_REPEATED_MS = 30 * 60_000;
/** On a slow link, a larger request can hold up the ping behind it. */
const MAX_SMALL_FRAME_BYTES = 64 << 10;
const BEHIND_WRITE = "this client's earlier write to the same key has not ended";

/**
 * A request with one response, which is retried where that is safe. A read can always be retried. A write is retried if
 * it was certainly not executed, or if it has a session slot by which nodes recognise the retry.
 */
export class UnaryCall<T> implements Call, Expiring {
  readonly promise: Promise<T>;
  readonly isQueuedWrite: boolean;
  readonly #request: UnaryRequest<T>;
  readonly #limits: CallLimits;
  readonly #pool: Channels;
  readonly #clock: Clock;
  readonly #slots: SessionSlots | null;
  readonly #startedMs: number;
  #resolve!: (value: T) => void;
  #reject!: (reason: unknown) => void;
  #settled = false;
  readonly #deadlines: DeadlineQueue;
  readonly #deadline: Deadline;
  readonly #onAbort: (() => void) | null = null;
  #attempts = 0;
  #attemptedMs = 0;
  #channel: Channel | null = null;
  #id = 0;
  #frameBytes = 0;
  #lastError: ClientError | null = null;
  /** The session slot of a write, by which a node recognises a retry. */
  readonly #slot: NamedWrite | null;
  /** An earlier attempt may have been executed, or may still be. */
  #isUncertain = false;
  /** Their responses still count, because a node keeps no large result for a retry. */
  #silentAttempts: Set<SilentAttempt> | null = null;
  /** The response to a retry if the write was executed, and only a silent attempt can still bring the result. */
  #resultNotKept: ClientError | null = null;
  /** A retry of the write was sent while an earlier attempt had an unknown outcome. */
  #hasSentRetry = false;
  /** The result of a silent attempt, which waits for the response to the retry. */
  #silentResult: { readonly value: T } | null = null;
  /** A retry has an unknown outcome too. It may have written, although the first attempt reports that it has not. */
  #hasUncertainRetry = false;
  /** Set after a response in which a part has failed. It gives the result if no retry gets a better response. */
  #partial: ((error: ClientError) => T) | null = null;

  /** All calls that share `deadlines` must have the same `deadlineMs`. */
  constructor(
    request: UnaryRequest<T>,
    limits: CallLimits,
    pool: Channels,
    ports: ClientPorts,
    slots: SessionSlots | null = null,
    deadlines = new DeadlineQueue(ports.clock),
  ) {
    this.#request = request;
    this.isQueuedWrite = request.followsWrites ?? !request.isRead;
    this.#slots = slots;
    this.#slot = request.isRead || request.isUnrepeatable ? null : (slots?.take() ?? null);
    this.#limits = limits;
    this.#pool = pool;
    this.#clock = ports.clock;
    this.#startedMs = ports.clock.monotonicMs();
    this.#deadlines = deadlines;
    this.#deadline = deadlines.add(this.#startedMs + limits.deadlineMs, this);
    this.promise = new Promise((resolve, reject) => {
      this.#resolve = resolve;
      this.#reject = reject;
    });
    if (limits.signal?.aborted) {
      this.#fail(limits.signal.reason);
      return;
    }
    if (limits.signal) {
      this.#onAbort = () => this.#fail(limits.signal!.reason);
      limits.signal.addEventListener('abort', this.#onAbort, { once: true });
    }
    this.#attempt(this.#startedMs);
  }

  encode(id: number): Uint8Array {
    const frame = this.#request.encode(id, this.#slot);
    this.#frameBytes = frame.length;
    return frame;
  }

  answered(response: ResponseFields): void {
    const channel = this.#channel;
    channel?.forget(this.#id);
    this.#channel = null;
    if (response.error) {
      const error = clientError(errorFromWire(response.error));
      this.#request.onError?.(error);
      if (channel?.isOutdated(error, this.#startedMs) === true) this.#resend(error);
      else if (error.outcome === 'not_executed') this.#refused(error, channel);
      else if (this.#slot !== null && mayHelpToRepeat(error)) this.#retryUncertain(error);
      else if (error.extra['wasAnswered'] === true) this.#wasExecuted(error);
      else this.#fail(error);
    } else {
      const error = this.#decode(response, true, this.#isUncertain);
      if (error?.outcome === 'not_executed') this.#refused(error, channel);
      else if (error !== undefined) this.#retryUncertain(error);
    }
  }

  #wasExecuted(resultNotKept: ClientError): void {
    if (this.#silentResult !== null) this.#succeed(this.#silentResult.value);
    else if (this.#silentAttempts?.size) this.#resultNotKept = resultNotKept;
    else this.#fail(resultNotKept);
  }

  /**
   * `isFinal`: no other attempt can change anything any more. Returns the error of a part that a retry may execute,
   * or whose outcome a retry may find out. The call then goes on.
   */
  #decode(response: ResponseFields, isFinal: boolean, isRecorded: boolean): ClientError | undefined {
    let value: T;
    try {
      value = this.#request.decode(response, this.#isUncertain, isRecorded);
    } catch (error) {
      if (isFinal) this.#fail(error);
      return undefined;
    }
    const mayRetry = this.isRepeatable && this.#resultNotKept === null;
    const errors = mayRetry ? this.#request.errorsIn?.(value) : undefined;
    const error = errors?.length ? this.#prepareRetry(errors, value, response, isRecorded) : undefined;
    if (error !== undefined) return error;
    if (isFinal) this.#succeed(value);
    else this.#silentResult = { value };
    return undefined;
  }

  /** Returns the error of a part that needs a retry, if there is such a part. */
  #prepareRetry(
    errors: readonly ClientError[],
    value: T,
    response: ResponseFields,
    isRecorded: boolean,
  ): ClientError | undefined {
    const unknown = errors.find(mayHelpToRepeat);
    if (unknown !== undefined) {
      this.#partial = () => this.#request.decode(response, true, isRecorded);
      return unknown;
    }
    const { narrow } = this.#request;
    const rejection = errors.find(({ outcome }) => outcome === 'not_executed');
    if (rejection === undefined || narrow === undefined || this.#isUncertain) return undefined;
    this.#partial = narrow(value);
    // The remaining parts are a new write. Under the old name, they could meet the records of the other parts.
    this.#slot!.sequence++;
    return rejection;
  }

  #succeed(value: T): void {
    this.#settle();
    this.#resolve(value);
  }

  lost(executed: 'no' | 'unknown', cause: Error): void {
    this.#channel = null;
    const outcome = executed === 'no' || this.#request.isRead ? 'not_executed' : 'unknown';
    const error = new UnavailableError('unavailable', `the connection was lost: ${cause.message}`, outcome, { cause });
    if (outcome === 'not_executed') this.#resend(error);
    else if (this.#slot !== null) this.#retryUncertain(error);
    else this.#fail(error);
  }

  get isRead(): boolean {
    return this.#request.isRead;
  }

  get isRepeatable(): boolean {
    return (this.#request.isRead || this.#slot !== null) && this.#attempts < this.#limits.maxAttempts;
  }

  /** A connection that is newer than the call is unlikely to be dead. A large request may still be on its way. */
  prefersWaiting(channel: Channel): boolean {
    return !this.isRepeatable || channel.openedMs > this.#startedMs || this.#frameBytes > MAX_SMALL_FRAME_BYTES;
  }

  repeat(cause: Error): void {
    if (this.isRepeatable && this.#request.isStoppable !== true) this.move(cause);
  }

  move(cause: Error): void {
    const attempt = { channel: this.#channel!, id: this.#id };
    const attempts = (this.#silentAttempts ??= new Set()).add(attempt);
    const isFirst = !this.#isUncertain;
    const end = (response?: ResponseFields): void => {
      attempts.delete(attempt);
      attempt.channel.forget(attempt.id);
      // A first attempt that has changed nothing leaves no record, so its retry may still be executed. The call
      // therefore waits for a retry that was sent (rule returned-call-changes-nothing).
      const isFinal = !this.#hasSentRetry || this.#resultNotKept !== null;
      const isRecorded = !isFirst || this.#resultNotKept !== null;
      const mayBeOutdated = isFirst && this.#hasUncertainRetry;
      if (response !== undefined && !response.error && !mayBeOutdated) this.#decode(response, isFinal, isRecorded);
      else if (this.#resultNotKept !== null && attempts.size === 0) this.#fail(this.#resultNotKept);
    };
    attempt.channel.redirect(attempt.id, { answered: end, lost: () => end(), move: () => undefined });
    this.lost('unknown', cause);
  }

  /** Retries a write whose outcome is unknown. The node knows from the session slot whether it was executed. */
  #retryUncertain(error: ClientError): void {
    this.#hasUncertainRetry = this.#isUncertain;
    this.#silentResult = null;
    this.#isUncertain = true;
    this.#slot!.repeated = true;
    this.#resend(error);
  }

  /** Retries after a failure on a reachable node. Only the first retry is immediate. */
  #resend(error: ClientError): void {
    if (this.#isUncertain && this.#clock.monotonicMs() - this.#startedMs > LONGEST_REPEATED_MS) {
      this.#fail(error);
      return;
    }
    if (!this.#mayRetry(error)) return;
    if (this.#attempts === 1) this.#attempt();
    else this.#attemptLater();
  }

  #attempt(nowMs = this.#clock.monotonicMs()): void {
    this.#attempts++;
    this.#attemptedMs = nowMs;
    const ready = this.#pool.ready;
    if (ready !== null) {
      this.#send(ready, nowMs);
      return;
    }
    this.#pool.connect().then(
      (channel) => {
        if (this.#settled) return;
        if (channel.usable) this.#send(channel, this.#clock.monotonicMs());
        else this.#retry(unavailable(`${channel.endpoint} closed the connection`));
      },
      (error: ClientError) => {
        if (this.#settled) return;
        if (error.outcome === 'not_executed') this.#retry(error);
        else this.#fail(error);
      },
    );
  }

  /** Runs in callbacks of connections and timers, where nobody could catch an encoding error. */
  #send(channel: Channel, nowMs: number): void {
    // After a stall of this process, the deadline's timer is about to end the call. A write that is sent now would only
    // make the outcome unknown.
    if (nowMs >= this.#deadline.atMs) return;
    const { place } = this.#request;
    if (place?.order.mustWait(place, this.#pool, channel, this) === true) return;
    try {
      this.#request.check?.(channel);
      this.#hasSentRetry ||= this.#isUncertain;
      this.#id = channel.send(this);
    } catch (error) {
      if (error instanceof UnavailableError) this.#refused(error, channel);
      else this.#fail(error);
      return;
    }
    this.#channel = channel;
    place?.order.sent(place, channel);
  }

  /** Goes on after a wait for an earlier write, which has cost no attempt. */
  resume(): void {
    if (this.#settled) return;
    this.#attempts--;
    this.#attempt();
  }

  /** Handles a node that can't serve the call now: tries another node, or retries a busy node after a pause. */
  #refused(error: ClientError, channel: Channel | null): void {
    // A write that a busy node has rejected gives up its place. Otherwise each of its pauses would stop all writes to
    // its keys, which would then return as a burst that is rejected again.
    if (!isWorthFailover(error)) this.#request.place?.order.leave(this.#request.place);
    else if (channel !== null) this.#pool.leave(channel);
    const nowMs = this.#clock.monotonicMs();
    // The next attempt may take as long as this one, and end after the deadline. The outcome of a
    // write would then be unknown, while it is known now.
    const leftMs = this.#deadline.atMs - nowMs;
    // After a full queue, the pause takes up to the expected wait, and the next wait may take twice as long. It takes
    // longer still if the client has more writes in progress, because a node reads only `maxInFlight` at a time.
    const rounds = Math.max(2, (this.#slots?.usedCount ?? 0) / (channel?.server.maxInFlight || Infinity));
    const mayEndLate = Math.max(nowMs - this.#attemptedMs, (1 + rounds) * expectedWaitMs(error)) > leftMs;
    const waitMs = retryAfterMs(error);
    if ((mayEndLate && !this.#isUncertain) || waitMs >= leftMs) this.#fail(error);
    else if (this.#attempts === 1 && this.#pool.ready === null) this.#retry(error);
    else if (this.#mayRetry(error)) this.#attemptLater(waitMs);
  }

  #retry(error: ClientError): void {
    if (!this.#mayRetry(error)) return;
    // Connecting has a back-off of its own.
    if (this.#pool.ready === null) this.#attempt();
    else this.#attemptLater();
  }

  #mayRetry(error: ClientError): boolean {
    this.#lastError = error;
    this.#request.place?.order.returned(this.#request.place);
    if (this.#attempts < this.#limits.maxAttempts && !this.#pool.isClosed) return true;
    this.#fail(error);
    return false;
  }

  #attemptLater(waitMs = 0): void {
    void this.#pool.pause(this.#attempts, waitMs).then(() => (this.#settled ? undefined : this.#attempt()));
  }

  deadlinePassed(): void {
    if (this.#resultNotKept !== null) return this.#fail(this.#resultNotKept);
    const channel = this.#channel;
    const passed = `the deadline of ${this.#limits.wholeDeadlineMs ?? this.#limits.deadlineMs} ms passed`;
    if (channel === null) {
      const isBehindWrite = Boolean(this.#request.place?.blocked);
      const reason = isBehindWrite ? BEHIND_WRITE : (this.#lastError?.message ?? 'no endpoint answered');
      if (this.#isUncertain) this.#fail(new DeadlineError('deadline_exceeded', `${passed}: ${reason}`, 'unknown'));
      else this.#fail(unavailable(`${passed}: ${reason}`, this.#lastError));
      return;
    }
    const outcome = this.#request.isRead ? 'not_executed' : 'unknown';
    const error = new DeadlineError(
      'deadline_exceeded',
      `${passed} without an answer from ${channel.endpoint}`,
      outcome,
    );
    this.#fail(error);
    // The node may only be slow, and other calls wait for it too. So a ping decides whether to disconnect.
    channel.suspect();
  }

  #fail(reason: unknown): void {
    if (this.#settled) return;
    const error = this.#isUncertain ? asUncertain(reason) : reason;
    if (this.#partial !== null && error instanceof ClientError) return this.#succeed(this.#partial(error));
    this.#settle();
    this.#reject(error);
  }

  #settle(): void {
    this.#settled = true;
    this.#request.place?.order.leave(this.#request.place);
    if (this.#slot !== null) this.#slots!.giveBack(this.#slot);
    if (this.#channel !== null) this.#abandon(this.#channel, this.#id);
    this.#channel = null;
    if (this.#silentAttempts !== null) for (const { channel, id } of this.#silentAttempts) this.#abandon(channel, id);
    this.#deadlines.remove(this.#deadline);
    if (this.#onAbort !== null) this.#limits.signal?.removeEventListener('abort', this.#onAbort);
  }

  #abandon(channel: Channel, id: number): void {
    // A node must not repeat a write that nobody waits for (rule abandoned-writes-are-dropped).
    if (this.#request.isStoppable || this.#slot !== null)
      channel.tell(encodeRequestFrame({ id, rangeStop: { rangeId: id } }));
    channel.abandon(id);
  }
}

/** Whether the outcome of a write is unknown, and another attempt may tell it. */
function mayHelpToRepeat({ outcome, code, extra }: ClientError): boolean {
  return outcome === 'unknown' && code !== 'internal' && extra['wasAnswered'] !== true;
}
