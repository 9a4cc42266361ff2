import { noCounts } from './durations.js';
import type { RequestOutcome, RequestSeries } from './request-metrics.js';

/** The totals since the start of the node. */
export interface TrafficTotals {
  /** The number of requests in each bucket of `Durations`. */
  readonly reads: Float64Array;
  readonly writes: Float64Array;
  /** Requests that the node could not carry out: 5xx, or its code in the binary protocol. */
  readonly errors: number;
}

/** Adds up the reads, writes and errors of all protocols. */
export class Traffic {
  readonly #protocols: (readonly [() => RequestSeries[], (outcome: RequestOutcome) => number])[] = [];

  /** Must be called once for each protocol. */
  add(series: () => RequestSeries[], statusOf: (outcome: RequestOutcome) => number): void {
    this.#protocols.push([series, statusOf]);
  }

  totals(): TrafficTotals {
    const [reads, writes] = [noCounts(), noCounts()];
    let errors = 0;
    for (const [series, statusOf] of this.#protocols) {
      for (const { traffic, durations, outcomes } of series()) {
        if (traffic === 'management') continue;
        if (traffic !== 'other') durations.addTo(traffic === 'read' ? reads : writes);
        for (const [outcome, count] of outcomes) if (statusOf(outcome) >= 500) errors += count;
      }
    }
    return { reads, writes, errors };
  }
}
