// A node stops reading a connection that has `maxInFlight` writes in progress. Every later request would wait behind
// the further writes, for seconds if the node is throttling them. So those writes wait in the client, in their order,
// and reads, watches and the renewals of locks pass them.

import { Fifo } from '../../base/fifo.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Connection } from '../../ports/network.ts';

/** The node's limit keeps this much room for the renewals of locks. */
const SPARE_WRITES = 16;
/** A node with a very low limit is not worth a window. */
const MIN_WRITES = 4 * SPARE_WRITES;

export interface Link {
  readonly roundTripMs: number;
}

/** Limits the writes that one connection has sent, and that are not answered yet. */
export class WriteWindow {
  readonly #stream: Pick<Connection, 'write'>;
  readonly #clock: Clock;
  readonly #link: Link;
  #maxWrites: number;
  #sentCount = 0;
  /** The ids in their order, and the frames of the calls that have not ended meanwhile. */
  readonly #waitingIds = new Fifo<number>();
  readonly #waitingFrames = new Map<number, Uint8Array>();
  /** When the responses of the last round trip arrived, while writes were waiting. */
  readonly #answeredMs = new Fifo<number>();

  /** `maxInFlight` is 0 if the node has named no limit. */
  constructor(stream: Pick<Connection, 'write'>, clock: Clock, maxInFlight: number, link: Link) {
    this.#stream = stream;
    this.#clock = clock;
    this.#link = link;
    this.#maxWrites = maxInFlight < MIN_WRITES ? Infinity : maxInFlight - SPARE_WRITES;
  }

  get waitingIds(): number[] {
    return [...this.#waitingFrames.keys()];
  }

  /** Lets the writes of a new connection wait, until the returned function is called. */
  hold(): () => void {
    const maxWrites = this.#maxWrites;
    this.#maxWrites = 0;
    return () => {
      this.#maxWrites = maxWrites;
      this.#sendWaiting();
    };
  }

  send(id: number, frame: Uint8Array): void {
    if (this.#waitingFrames.size === 0 && this.#sentCount < this.#maxWrites) return this.#write(frame);
    this.#waitingIds.push(id);
    this.#waitingFrames.set(id, frame);
    if (this.#sentCount < this.#maxWrites + this.#answeredMs.length) this.#sendWaiting();
  }

  /** Call it once for each write. A write that is still waiting leaves the queue. */
  ended(id: number): void {
    if (this.#waitingFrames.size > 0 && this.#waitingFrames.delete(id)) return this.#skipEnded();
    this.#sentCount--;
    if (this.#waitingFrames.size === 0) return;
    this.#answeredMs.push(this.#clock.monotonicMs());
    this.#sendWaiting();
  }

  /** Sends the waiting writes of a connection that takes no further calls. */
  flush(): void {
    while (this.#waitingFrames.size > 0) this.#sendNext();
  }

  /** Forgets the writes of a connection that is lost. */
  clear(): void {
    this.#sentCount = 0;
    this.#waitingFrames.clear();
    this.#skipEnded();
  }

  /** As many writes are on the link as were answered in the last round trip. These do not count against the limit. */
  #sendWaiting(): void {
    const sinceMs = this.#clock.monotonicMs() - this.#link.roundTripMs;
    while ((this.#answeredMs.peek() ?? Infinity) < sinceMs) this.#answeredMs.shift();
    const maxWrites = this.#maxWrites + this.#answeredMs.length;
    while (this.#waitingFrames.size > 0 && this.#sentCount < maxWrites) this.#sendNext();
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
  }
}
