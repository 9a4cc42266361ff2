// After a split, a node is closed and opened again with another partition count. Clients must not notice that, so the
// ports stay open, and their requests wait at this gate (rule requests-wait-for-a-reopening).
//
// A request passes the gate when it has arrived completely, and counts as *executing* until its response is ready. So
// neither a slow upload nor a slow reader delays a split. A stream does not count either: it ends when the node closes,
// and its client resumes.

import { CairnError } from '../../base/errors.ts';
import type { RequestHold } from '../../database/splits/participant.ts';
import { REQUEST_OVERHEAD_BYTES } from '../../ports/admission-queue.ts';
import type { Clock } from '../../ports/clock.ts';
import { Slice } from '../../ports/slice.ts';
import { QueuePool, type QueueQuota } from '../../ports/queue-pool.ts';

const DRAIN_POLL_MS = 2;

/** A port, as the gate sees it. */
export interface GatedPort {
  /** True if no request is executing. */
  readonly isDrained: boolean;
  /** Called when the first hold begins, and when the last hold ends. */
  holdChanged?(isHolding: boolean): void;
  /** The node is about to close. Clients of streams learn that they should resume. */
  endStreams(reason: CairnError): void;
  /** The node has closed. Ends the requests that it has not answered, and the streams whose clients do not read. */
  abortRequests(): void;
}

interface HeldRequest {
  readonly bytes: number;
  readonly resume: () => void;
}

export class RequestGate {
  /** A plain field, because every request reads it. */
  isHolding = false;
  readonly #clock: Clock;
  readonly #quota: QueueQuota;
  readonly #ports: GatedPort[] = [];
  readonly #holds = new Set<object>();
  /** In order of arrival. */
  readonly #held = new Set<HeldRequest>();

  constructor(clock: Clock, queuePool: QueuePool = new QueuePool()) {
    this.#clock = clock;
    this.#quota = queuePool.quota('requests that wait for the end of a split');
  }

  add(port: GatedPort): void {
    this.#ports.push(port);
  }

  /** Requests wait until all holds are released. After `release`, `drained` stays pending. */
  hold(): RequestHold {
    const hold = {};
    this.#holds.add(hold);
    this.#setHolding(true);
    const drained = new Promise<void>((resolve) => {
      const poll = (): void => {
        if (!this.#holds.has(hold)) return;
        if (this.#ports.every(({ isDrained }) => isDrained)) resolve();
        else this.#clock.setTimer(DRAIN_POLL_MS, poll);
      };
      poll();
    });
    const release = (): void => {
      if (!this.#holds.delete(hold) || this.#holds.size > 0) return;
      this.#setHolding(false);
      void this.#resumeHeld();
    };
    return { drained, release };
  }

  /**
   * Calls `resume` after the release, and returns a function that cancels the wait. `bytes` is the memory that the
   * request keeps outside the memory budget. Throws `overloaded` if too many requests wait.
   */
  wait(bytes: number, resume: () => void): () => void {
    const request = { bytes: bytes + REQUEST_OVERHEAD_BYTES, resume };
    const refusal = this.#quota.refusal(request.bytes);
    if (refusal !== null) throw refusal;
    this.#held.add(request);
    this.#quota.add(request.bytes);
    return () => this.#remove(request);
  }

  endStreams(): void {
    const reason = interrupted(false);
    for (const port of this.#ports) port.endStreams(reason);
  }

  abortRequests(): void {
    for (const port of this.#ports) port.abortRequests();
  }

  #setHolding(isHolding: boolean): void {
    if (isHolding === this.isHolding) return;
    this.isHolding = isHolding;
    for (const port of this.#ports) port.holdChanged?.(isHolding);
  }

  #remove(request: HeldRequest): void {
    if (this.#held.delete(request)) this.#quota.remove(request.bytes);
  }

  /** Thousands of requests at once would delay Raft's heartbeats. */
  async #resumeHeld(): Promise<void> {
    const slice = new Slice(this.#clock);
    await slice.turn();
    while (!this.isHolding && this.#held.size > 0) {
      const [request] = this.#held;
      this.#remove(request!);
      request!.resume();
      if (slice.isOver) await slice.turn();
    }
  }
}

/** The error for a request that a split has cut short. Only a request that changes nothing is certainly not executed. */
export function interrupted(mayHaveTakenEffect: boolean): CairnError {
  const problem = 'a split of the partitions has interrupted the request';
  return mayHaveTakenEffect
    ? new CairnError('deadline_exceeded', `${problem}, which may or may not have taken effect`)
    : new CairnError('shutting_down', `${problem}; retry`);
}
