// While leadership moves, the old leader rejects writes, and so does the new leader until it is ready. So does a source
// that waits for its standby. If each write were retried by itself, a later write could pass an earlier one (rule
// one-client-keeps-its-order).
//
// So the writes of a partition wait in one queue, in the order of their arrival. They go to another node only after all
// earlier attempts have returned. That node first gets one write, and the others follow when it has accepted that write.

import { binarySearch } from '../../../base/binary-search.ts';
import type { Clock } from '../../../ports/clock.ts';
import type { EndAttempt, RoutedCall } from './routed-call.ts';

/** Attempts that have had no response for this long hold no write back, because their node may have failed. */
const MAX_SILENCE_MS = 500;

/** The attempts that have gone to one node in a row. */
interface Flight {
  readonly nodeId: string;
  /** `probing`: the node has not accepted a write yet. `closed`: the node has rejected a write. */
  state: 'probing' | 'open' | 'closed';
  pendingCount: number;
  heardMs: number;
}

/** Keeps the order of the writes that one node routes to one partition. */
export class WriteLane {
  readonly #ownId: string;
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  readonly #onAccepted: () => void;
  /** The oldest write is the last element. */
  readonly #waiting: RoutedCall[] = [];
  #flight: Flight;

  /** `onAccepted` is called when waiting writes may be able to go on. */
  constructor(ownId: string, clock: Pick<Clock, 'monotonicMs'>, onAccepted: () => void) {
    this.#ownId = ownId;
    this.#clock = clock;
    this.#onAccepted = onAccepted;
    this.#flight = { nodeId: ownId, state: 'open', pendingCount: 0, heardMs: 0 };
  }

  /** The oldest waiting write. */
  get first(): RoutedCall | undefined {
    return this.#waiting.at(-1);
  }

  remove(call: RoutedCall): void {
    this.#waiting.splice(this.#waiting.lastIndexOf(call), 1);
  }

  /** A write that returns keeps its first deadline, and so its place. */
  add(call: RoutedCall): void {
    const waiting = this.#waiting;
    const isYounger = (i: number): boolean =>
      (waiting[i]!.deadlineMs - call.deadlineMs || waiting[i]!.sequence - call.sequence) > 0;
    waiting.splice(binarySearch(waiting.length, isYounger), 0, call);
  }

  /** Whether a write that goes to the node now can pass none of the attempts that are under way. */
  admits(nodeId: string): boolean {
    const flight = this.#flight;
    if (flight.pendingCount === 0 || (flight.state === 'open' && flight.nodeId === nodeId)) return true;
    return this.#clock.monotonicMs() - flight.heardMs >= MAX_SILENCE_MS;
  }

  /** Begins an attempt that the lane admits. */
  begin(nodeId: string): EndAttempt {
    const flight = this.#flightTo(nodeId);
    if (flight.pendingCount++ === 0) flight.heardMs = this.#clock.monotonicMs();
    return (wasRejected) => {
      flight.pendingCount--;
      flight.heardMs = this.#clock.monotonicMs();
      if (wasRejected) flight.state = 'closed';
      else if (flight.state === 'probing') flight.state = 'open';
      if (!wasRejected && this.#waiting.length > 0) queueMicrotask(this.#onAccepted);
    };
  }

  #flightTo(nodeId: string): Flight {
    const last = this.#flight;
    if (last.nodeId === nodeId && last.state !== 'closed') return last;
    // This node counts as the leader only while it is ready, so it needs no probe unless it has just rejected a write.
    const isReady = nodeId === this.#ownId && last.nodeId !== nodeId;
    return (this.#flight = { nodeId, state: isReady ? 'open' : 'probing', pendingCount: 0, heardMs: 0 });
  }
}
