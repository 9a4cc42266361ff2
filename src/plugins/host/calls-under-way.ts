// Tracks the calls that a plugin's process has not answered yet. Each call ends exactly once: with its response, at its
// deadline, when its client disconnects, or when the process exits. No call is ever sent again
// (rule plugins-cost-only-their-calls).

import type { CallDone, PluginCall } from '../../server/api/operations/data-calls.ts';
import { copyBytes } from '../../base/bytes.ts';
import { CairnError } from '../../base/errors.ts';
import type { AnswerMessage } from '../../base/plugin-messages.ts';
import { AdmissionQueue, WAIT_SHARE, type Caller } from '../../ports/admission-queue.ts';
import type { Clock, Timer } from '../../ports/clock.ts';
import { CALL_OUTCOMES, type CallOutcome, type PluginProcess } from '../../ports/plugins.ts';
import type { QueuePool, QueueQuota } from '../../ports/queue-pool.ts';
import { statusOfProblem } from '../../server/api/operations/plugins.ts';

/** Further calls wait. */
export const MAX_PLUGIN_CALLS = 256;
/**
 * A call whose caller has left keeps running, and still counts against the limits for this long. Without this timeout,
 * handlers that never return would block the plugin permanently.
 */
export const ABANDONED_MS = 10_000;

interface Waiting {
  readonly bytes: number;
  readonly deadlineMs: number;
  readonly done: CallDone;
}

export class CallsUnderWay {
  readonly counts = Object.fromEntries(CALL_OUTCOMES.map((outcome) => [outcome, 0])) as Record<CallOutcome, number>;
  readonly queue: AdmissionQueue;
  readonly #name: string;
  readonly #clock: Clock;
  readonly #timeoutMs: number;
  /** Counts the bodies of all calls, including queued calls. */
  readonly #quota: QueueQuota;
  readonly #send: PluginProcess['send'];
  /** All calls have the same timeout, so the map is ordered by deadline and needs only one timer. */
  readonly #waiting = new Map<number, Waiting>();
  /** The calls of `#waiting` that have no permit yet, and have not been sent. */
  readonly #queued = new Map<number, Caller & { isOpen: boolean }>();
  readonly #abandoned = new Map<number, { readonly bytes: number; readonly timer: Timer }>();
  #timer: Timer | null = null;
  #lastId = 0;

  constructor(name: string, clock: Clock, timeoutMs: number, queuePool: QueuePool, send: PluginProcess['send']) {
    this.queue = new AdmissionQueue(`calls of plugin ${name}`, MAX_PLUGIN_CALLS, clock, queuePool);
    this.#name = name;
    this.#clock = clock;
    this.#timeoutMs = timeoutMs;
    this.#quota = queuePool.quota(`request bodies for plugin ${name}`);
    this.#send = send;
  }

  /** Counts and returns the refusal if there is no room for a call with a body of `bytes`. */
  refusal(bytes: number): CairnError | null {
    const refusal = this.#quota.refusal(bytes);
    if (refusal !== null) this.counts.overloaded++;
    return refusal;
  }

  /** Throws `overloaded` if the queue is full. */
  add(call: PluginCall, done: CallDone): number {
    const { bytes } = call;
    const id = ++this.#lastId;
    if (this.queue.tryAcquire()) this.#start(id, call);
    else this.#enqueue(id, call, done);
    this.#waiting.set(id, { bytes, deadlineMs: this.#clock.monotonicMs() + this.#timeoutMs, done });
    this.#quota.add(bytes);
    this.#timer ??= this.#clock.setTimer(this.#timeoutMs, this.#expire);
    return id;
  }

  #start(id: number, { method, path, query, body, user, token }: PluginCall): void {
    this.#send({ type: 'call', id, method, path, query, body, user, token });
  }

  #enqueue(id: number, call: PluginCall, done: CallDone): void {
    const { body, bytes, path, query, token, user } = call;
    const copy = body instanceof Uint8Array ? { ...call, body: copyBytes(body) } : call;
    const caller = { isOpen: true };
    const onDequeued = (queueRefusal: CairnError | null): void => {
      this.#queued.delete(id);
      const refusal = queueRefusal ?? copy.refusal();
      if (refusal === null) return this.#start(id, copy);
      this.#waiting.delete(id);
      this.#quota.remove(bytes);
      // A release within this call would reject a long queue recursively.
      if (queueRefusal === null) this.#clock.defer(() => this.queue.release());
      if (!caller.isOpen) return;
      this.counts[queueRefusal === null ? 'refused' : refusal.code === 'overloaded' ? 'overloaded' : 'unavailable']++;
      done(refusal);
    };
    const requestBytes = bytes + path.length + query.length + token.length;
    const maxWaitMs = this.#timeoutMs * WAIT_SHARE;
    try {
      this.queue.enqueue({ bytes: requestBytes, maxWaitMs, user: user ?? '', caller }, onDequeued);
    } catch (error) {
      this.counts.overloaded++;
      throw error;
    }
    this.#queued.set(id, caller);
  }

  answer(answer: AnswerMessage): void {
    if (this.#queued.has(answer.id)) return;
    const call = this.#waiting.get(answer.id);
    if (call === undefined) return this.#forget(answer.id);
    this.#waiting.delete(answer.id);
    this.#quota.remove(call.bytes);
    this.counts['json' in answer ? 'ok' : statusOfProblem(answer.problem) < 500 ? 'refused' : 'failed']++;
    this.queue.release();
    call.done(answer);
  }

  cancel(id: number): void {
    const call = this.#waiting.get(id);
    if (call !== undefined) this.#abandon(id, call, 'cancelled');
  }

  /** Call this when the process accepts no more calls. */
  rejectQueued(): void {
    const message = `plugin ${this.#name} stopped while the call was queued, so nothing was executed; retry`;
    this.queue.rejectAll(new CairnError('plugin_unavailable', message));
  }

  /** Call this when the process has exited. */
  loseAll(): void {
    this.rejectQueued();
    const lost = [...this.#waiting.values()];
    this.#waiting.clear();
    for (const id of this.#abandoned.keys()) this.#forget(id);
    for (const { bytes } of lost) this.#quota.remove(bytes);
    this.#timer?.cancel();
    this.#timer = null;
    this.counts.lost += lost.length;
    const message = `the process of plugin ${this.#name} ended during the call, which may have taken effect`;
    for (const { done } of lost) {
      this.queue.release();
      done(new CairnError('deadline_exceeded', message));
    }
  }

  readonly #expire = (): void => {
    this.#timer = null;
    const nowMs = this.#clock.monotonicMs();
    for (const [id, call] of this.#waiting) {
      if (call.deadlineMs > nowMs) {
        this.#timer ??= this.#clock.setTimer(call.deadlineMs - nowMs, this.#expire);
        return;
      }
      this.#abandon(id, call, 'timeout');
      const expected = `no response within ${this.#timeoutMs} ms (--request-timeout)`;
      const message = `plugin ${this.#name}: ${expected}; the call may still take effect`;
      call.done(new CairnError('deadline_exceeded', message));
    }
  };

  #abandon(id: number, { bytes }: Waiting, outcome: CallOutcome): void {
    this.counts[outcome]++;
    const caller = this.#queued.get(id);
    if (caller !== undefined) {
      caller.isOpen = false;
      return caller.onAborted?.();
    }
    this.#waiting.delete(id);
    this.#abandoned.set(id, { bytes, timer: this.#clock.setTimer(ABANDONED_MS, () => this.#forget(id)) });
    this.#send({ type: 'cancel', id });
  }

  #forget(id: number): void {
    const call = this.#abandoned.get(id);
    if (call === undefined) return;
    call.timer.cancel();
    this.#abandoned.delete(id);
    this.#quota.remove(call.bytes);
    this.queue.release();
  }
}
