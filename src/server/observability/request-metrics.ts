// Counting a request must cost a few nanoseconds, and the library hashes the labels of each
// observation. So each kind of request has a series of plain numbers, which a request finds without
// a look-up, and the library reads them at each scrape. All protocols share this.

import { Durations, noCounts } from './durations.ts';

export type Protocol = 'http' | 'tcp' | 'etcd';
/**
 * An HTTP status; `ok` or an error code of the binary protocol; or `aborted` if the client has
 * left.
 */
export type RequestOutcome = number | string;

export interface RequestKind {
  /** The name in metrics and log lines. Operations may share one. */
  readonly label: string;
  /**
   * The class under which `Traffic` counts the request. Failures of `management` requests are not counted as errors,
   * because `/readyz` responds with 503 by design.
   */
  readonly traffic: 'read' | 'write' | 'other' | 'management';
}

/** A request without a route, or of a kind that only a later version knows. */
export const UNKNOWN_KIND: RequestKind = { label: 'other', traffic: 'other' };
/** The outcome of a request of the binary protocol without an error. */
export const OK = 'ok';

/** What each protocol calls the kind and the outcome of a request, in labels and in log fields. */
export const FIELD_NAMES = {
  http: { kind: 'route', outcome: 'status' },
  tcp: { kind: 'kind', outcome: 'code' },
  etcd: { kind: 'kind', outcome: 'code' },
} as const;

/** The requests of one kind: how many have ended, how, and how long they took. */
export class RequestSeries {
  readonly protocol: Protocol;
  readonly label: string;
  readonly traffic: RequestKind['traffic'];
  readonly durations = new Durations();
  /** The server errors of requests that are counted as successes, by error code. */
  readonly partialFailures = new Map<string, number>();
  aborted = 0;
  failedComparisons = 0;
  /** True once a request has ended that no plugin has sent. Gets that memory answers may leave it false. */
  hasUserRequests = false;
  #ok = 0;
  readonly #others = new Map<RequestOutcome, number>();

  constructor(protocol: Protocol, label: string, traffic: RequestKind['traffic']) {
    this.protocol = protocol;
    this.label = label;
    this.traffic = traffic;
  }

  /** Counts `count` requests that took this long each. */
  count(outcome: RequestOutcome, durationMs: number, count = 1): void {
    if (typeof outcome === 'number' ? outcome === 200 : outcome === OK) this.#ok += count;
    else if (outcome === 'aborted') {
      this.aborted += count;
      return;
    } else this.#others.set(outcome, (this.#others.get(outcome) ?? 0) + count);
    this.durations.observe(durationMs, count);
  }

  countPartialFailure(code: string): void {
    this.partialFailures.set(code, (this.partialFailures.get(code) ?? 0) + 1);
  }

  get outcomes(): [RequestOutcome, number][] {
    const others = [...this.#others];
    return this.#ok === 0 ? others : [[this.protocol === 'http' ? 200 : OK, this.#ok], ...others];
  }
}

/** Counts the reads and writes of this node's clients, and the calls that other nodes forward for their clients. */
export class ClientActivity {
  forwardedCalls = 0;
  readonly #series: () => readonly RequestSeries[];

  constructor(series: () => readonly RequestSeries[] = () => []) {
    this.#series = series;
  }

  get count(): number {
    const series = this.#series().filter(({ traffic }) => traffic === 'read' || traffic === 'write');
    return series.flatMap(({ outcomes }) => outcomes).reduce((sum, [, count]) => sum + count, this.forwardedCalls);
  }
}

/** The requests of one protocol. */
export class RequestMetrics {
  readonly #protocol: Protocol;
  readonly #series = new Map<string, RequestSeries>();

  constructor(protocol: Protocol) {
    this.#protocol = protocol;
  }

  get all(): RequestSeries[] {
    return [...this.#series.values()];
  }

  series(kind: RequestKind, label = kind.label): RequestSeries {
    let series = this.#series.get(label);
    if (series === undefined)
      this.#series.set(label, (series = new RequestSeries(this.#protocol, label, kind.traffic)));
    return series;
  }
}

/** The totals since the start of the node. */
export interface TrafficTotals {
  /** The number of requests in each bucket of `Durations`. */
  readonly reads: Float64Array;
  readonly writes: Float64Array;
  /** Requests that the node could not carry out: 5xx, its code in other protocols, or a partial failure. */
  readonly errors: number;
}

/** Adds up the reads, writes and errors of all protocols. */
export class Traffic {
  readonly #protocols: (readonly [RequestMetrics, (outcome: RequestOutcome) => number])[] = [];

  /** Must be called once for each protocol. */
  add(requests: RequestMetrics, statusOf: (outcome: RequestOutcome) => number): void {
    this.#protocols.push([requests, statusOf]);
  }

  get series(): RequestSeries[] {
    return this.#protocols.flatMap(([requests]) => requests.all);
  }

  totals(): TrafficTotals {
    const [reads, writes] = [noCounts(), noCounts()];
    let errors = 0;
    for (const [requests, statusOf] of this.#protocols) {
      for (const { traffic, durations, outcomes, partialFailures } of requests.all) {
        if (traffic === 'management') continue;
        if (traffic !== 'other') durations.addTo(traffic === 'read' ? reads : writes);
        for (const [outcome, count] of outcomes) if (statusOf(outcome) >= 500) errors += count;
        for (const count of partialFailures.values()) errors += count;
      }
    }
    return { reads, writes, errors };
  }
}
