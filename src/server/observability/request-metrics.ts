// Counting a request must cost a few nanoseconds, and prom-client hashes the labels of each
// observation. So each kind of request has a series of plain numbers, which a request finds without
// a look-up, and prom-client reads them at each scrape. HTTP and the binary protocol share this.

import { Durations } from './durations.js';
import type { Metrics } from './metrics.js';

export type Protocol = 'http' | 'tcp';
/**
 * An HTTP status; `ok` or an error code of the binary protocol; or `aborted` if the client has
 * left.
 */
export type RequestOutcome = number | string;

export interface RequestKind {
  /** The name in metrics and log lines. Operations may share one. */
  readonly label: string;
  /**
   * What `Traffic` takes it for. Failures of `management` do not count as errors, because `/readyz`
   * says 503 by design.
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
} as const;

const HELP = {
  http: {
    requests: 'HTTP requests answered, by route and status',
    aborted: 'HTTP requests whose client left before the answer',
    duration: 'Time from the request head to the answer, by route',
  },
  tcp: {
    requests: 'Requests of the binary protocol answered, by kind and error code; ok: without an error',
    aborted: 'Requests of the binary protocol whose client left before the answer',
    duration: 'Time from reading a request of the binary protocol to its last answer, by kind',
  },
} as const;

/** The requests of one kind: how many have ended, how, and how long they took. */
export class RequestSeries {
  readonly protocol: Protocol;
  readonly label: string;
  readonly traffic: RequestKind['traffic'];
  readonly durations = new Durations();
  aborted = 0;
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

  get outcomes(): [RequestOutcome, number][] {
    const others = [...this.#others];
    return this.#ok === 0 ? others : [[this.protocol === 'http' ? 200 : OK, this.#ok], ...others];
  }
}

/** The requests of one protocol. */
export class RequestMetrics {
  readonly #protocol: Protocol;
  readonly #series = new Map<string, RequestSeries>();

  /** `statusOf` gives the HTTP status that an outcome stands for. */
  constructor(metrics: Metrics, protocol: Protocol, statusOf: (outcome: RequestOutcome) => number) {
    this.#protocol = protocol;
    const { kind, outcome } = FIELD_NAMES[protocol];
    const help = HELP[protocol];
    const all = (): RequestSeries[] => [...this.#series.values()];
    metrics.traffic.add(all, statusOf);
    metrics.counter(`cairn_${protocol}_requests_total`, help.requests, [kind, outcome], () =>
      all().flatMap(({ label, outcomes }) =>
        outcomes.map(([name, value]) => ({ labels: { [kind]: label, [outcome]: name }, value })),
      ),
    );
    metrics.counterOf(`cairn_${protocol}_aborted_total`, help.aborted, () =>
      all().reduce((sum, { aborted }) => sum + aborted, 0),
    );
    metrics.histogram(`cairn_${protocol}_request_duration_seconds`, help.duration, () =>
      all().map(({ label, durations }) => [{ [kind]: label }, durations]),
    );
  }

  series(kind: RequestKind, label = kind.label): RequestSeries {
    let series = this.#series.get(label);
    if (series === undefined)
      this.#series.set(label, (series = new RequestSeries(this.#protocol, label, kind.traffic)));
    return series;
  }
}
