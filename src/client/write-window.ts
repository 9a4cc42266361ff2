// A node stops reading a connection that has `maxInFlight` writes in progress. Every later request would wait behind
// the further writes, for seconds if the node is throttling them. So those writes wait in the client, in their order,
// and reads, watches and the renewals of locks pass them.
//
// Writes that are on the link do not count against the node's limit. So the window of a distant node is larger, by the
// writes that the node answers in one round trip. The client measures that rate whenever the window is full.

import { Fifo } from '../base/fifo.js';
import type { Clock } from '../ports/clock.js';
import type { Connection } from '../ports/network.js';

/** The node's limit keeps this much room for the renewals of locks. */
const SPARE_WRITES = 16;
/** A node with a very low limit is not worth a window. */
const MIN_WRITES = 4 * SPARE_WRITES;
/** With a shorter round trip, a burst begins without room for the link, because a wrong guess would delay reads. */
const NEAR_ROUND_TRIP_MS = 10;
/** The first burst assumes that the node keeps up, because a measurement would cost a round trip. */
const INITIAL_WRITES_PER_MS = 32;

/** Measures how fast the node answers the writes that were sent before its first response after `startedMs`. */
interface RateSample {
  readonly startedMs: number;
  writeCount: number;
  endedCount: number;
  /** When the first response arrived, or could have arrived. */
  firstResponseMs: number;
}

/**
 * A program that computes while it connects seems to be far from its node. So this counts the timers that fire until the
 * returned function is called, which gives the time without such stalls. A near node gives 0.
 */
export function measureIdleTime(clock: Clock): () => number {
  let idleMs = 0;
  const tick = (): void => {
    idleMs += NEAR_ROUND_TRIP_MS;
    timer = clock.setTimer(NEAR_ROUND_TRIP_MS, tick);
  };
  let timer = clock.setTimer(NEAR_ROUND_TRIP_MS, tick);
  return () => {
    timer.cancel();
    return idleMs;
  };
}

/** Limits the writes that one connection has sent, and that are not answered yet. */
export class WriteWindow {
  readonly #stream: Pick<Connection, 'write'>;
  readonly #clock: Clock;
  readonly #roundTripMs: number;
  readonly #maxWrites: number;
  #sentCount = 0;
  /** The ids in their order, and the frames of the calls that have not ended meanwhile. */
  readonly #waitingIds = new Fifo<number>();
  readonly #waitingFrames = new Map<number, Uint8Array>();
  /** How many writes the link holds. */
  #linkWrites = 0;
  #sample: RateSample | null = null;

  /** `maxInFlight` is 0 if the node has named no limit. `idleMs` is the part of the round trip in which the client waited. */
  constructor(
    stream: Pick<Connection, 'write'>,
    clock: Clock,
    maxInFlight: number,
    roundTripMs: number,
    idleMs: number,
  ) {
    this.#stream = stream;
    this.#clock = clock;
    this.#roundTripMs = roundTripMs;
    this.#maxWrites = maxInFlight < MIN_WRITES ? Infinity : maxInFlight - SPARE_WRITES;
    this.#linkWrites = INITIAL_WRITES_PER_MS * idleMs;
  }

  get waitingIds(): number[] {
    return [...this.#waitingFrames.keys()];
  }

  send(id: number, frame: Uint8Array): void {
    if (this.#waitingFrames.size === 0 && this.#hasRoom) return this.#write(frame);
    this.#waitingIds.push(id);
    this.#waitingFrames.set(id, frame);
  }

  /** Call it once for each write. A write that is still waiting leaves the queue. */
  ended(id: number): void {
    if (this.#waitingFrames.size > 0 && this.#waitingFrames.delete(id)) return this.#skipEnded();
    this.#sentCount--;
    if (this.#sample !== null) this.#countResponse(this.#sample);
    if (this.#sentCount === 0 && this.#roundTripMs < NEAR_ROUND_TRIP_MS) this.#linkWrites = 0;
    while (this.#waitingFrames.size > 0 && this.#hasRoom) this.#sendNext();
  }

  /** Sends the waiting writes of a connection that takes no further calls. */
  flush(): void {
    while (this.#waitingFrames.size > 0) this.#sendNext();
  }

  /** Drops the waiting writes of a connection that is lost. */
  clear(): void {
    this.#waitingFrames.clear();
    this.#skipEnded();
  }

  get #hasRoom(): boolean {
    return this.#sentCount < this.#maxWrites + this.#linkWrites;
  }

  #countResponse(sample: RateSample): void {
    const nowMs = this.#clock.monotonicMs();
    sample.firstResponseMs = Math.min(sample.firstResponseMs, nowMs);
    if (++sample.endedCount < sample.writeCount) return;
    this.#sample = null;
    // Writes that end within half a round trip were aborted.
    if (2 * (nowMs - sample.startedMs) < this.#roundTripMs) return;
    this.#linkWrites = (sample.writeCount * this.#roundTripMs) / Math.max(1, nowMs - sample.firstResponseMs);
  }

  #sendNext(): void {
    const id = this.#waitingIds.shift()!;
    this.#write(this.#waitingFrames.get(id)!);
    this.#waitingFrames.delete(id);
    this.#skipEnded();
  }

  #skipEnded(): void {
    while (this.#waitingIds.length > 0 && !this.#waitingFrames.has(this.#waitingIds.peek()!)) this.#waitingIds.shift();
  }

  #write(frame: Uint8Array): void {
    this.#sentCount++;
    this.#stream.write(frame);
    if (this.#sample === null && this.#sentCount >= this.#maxWrites) {
      const startedMs = this.#clock.monotonicMs();
      const firstResponseMs = startedMs + this.#roundTripMs;
      this.#sample = { startedMs, writeCount: this.#sentCount, endedCount: 0, firstResponseMs };
    } else if (this.#sample?.endedCount === 0) this.#sample.writeCount++;
  }
}
