// A program shares one connection among thousands of watches, ranges and queries. The node must bound their memory, yet
// a stream that only waits must never block another stream: the reader of a range may itself be waiting for a query.
//
// A stream therefore holds a permit only while it works on pages. Further streams wait in a queue. A scan that has run
// out of credits is *paused* and returns its permit. A watch needs no permit once it has sent its initial state.

import { CairnError, SlowClientError } from '../../../base/errors.ts';
import { IdMap } from '../../../base/id-map.ts';
import { Semaphore } from '../../../base/semaphore.ts';
import type { TcpLimits } from './limits.ts';
import type { ServerPageStream, StreamScheduler, Workload } from './page-stream.ts';

/** The approximate memory of a queued stream, without its request. */
const STREAM_BYTES = 1024;

export class ConnectionStreams implements StreamScheduler {
  readonly #limits: TcpLimits;
  readonly #streams = new IdMap<ServerPageStream>();
  /** Scans have their own permits, so that slow queries delay no range and no lock. */
  readonly #permits: Readonly<Record<Workload, Semaphore>>;
  /** The scans that wait for credits, with the longest wait first. */
  readonly #paused = new Set<ServerPageStream>();
  #queuedBytes = 0;

  constructor(limits: TcpLimits) {
    this.#limits = limits;
    this.#permits = { scan: new Semaphore(limits.maxRanges), query: new Semaphore(limits.maxRanges) };
  }

  get size(): number {
    return this.#streams.size;
  }

  get(id: number): ServerPageStream | undefined {
    return this.#streams.get(id);
  }

  values(): Iterable<ServerPageStream> {
    return this.#streams.values();
  }

  /** Returns the refusal if the connection has no room for the stream. */
  add(stream: ServerPageStream, requestBytes: number): CairnError | null {
    const { maxRanges, maxStreams, maxQueuedStreamBytes } = this.#limits;
    const mustWait = stream.workload !== null && this.#permits[stream.workload].hasWaiters;
    if (this.size >= maxStreams || (mustWait && this.#queuedBytes >= maxQueuedStreamBytes)) {
      const problem = `this connection already has ${this.size} open ranges, watches and queries; retry, or close some`;
      return new CairnError('overloaded', problem, { extra: { maxRanges } });
    }
    this.#streams.add(stream);
    stream.scheduleBy(this, STREAM_BYTES + requestBytes);
    return null;
  }

  /** Stops the stream without a response, unless it has already ended. */
  remove(id: number): void {
    const stream = this.#streams.take(id);
    if (stream === undefined) return;
    this.#paused.delete(stream);
    stream.stop();
  }

  clear(): void {
    for (const { id } of this.#streams.values()) this.remove(id);
  }

  /** A stopped stream keeps its position and its bytes in the queue, and passes the permit on when its turn comes. */
  acquire(stream: ServerPageStream, workload: Workload, bytes: number): Promise<void> | null {
    // Resumed scans have their own queue, so that a burst of new scans does not keep them open for long.
    const acquired = this.#permits[workload].acquire(this.#paused.delete(stream) ? 'resumed' : 'new');
    if (acquired === null) return null;
    this.#queuedBytes += bytes;
    return acquired.then(() => {
      this.#queuedBytes -= bytes;
    });
  }

  release(workload: Workload): void {
    this.#permits[workload].release();
  }

  paused(stream: ServerPageStream): void {
    const { maxPausedRanges } = this.#limits;
    this.#paused.add(stream);
    if (this.#paused.size <= maxPausedRanges) return;
    const [oldest] = this.#paused;
    // After this code, a client requests the rest of the range at the same revision.
    const problem =
      `more than ${maxPausedRanges} ranges of this connection wait for the client to request their next page, ` +
      'so the node ended the oldest range; request its remaining keys again';
    oldest!.end(new SlowClientError('deadline_exceeded', problem));
  }
}
