import type { Clock } from '../../ports/clock.js';
import type { SlowRequest, SlowRequestLog } from './slow-requests.js';

/** A slow request as `GET /api/v1/slow-requests` shows it. */
export interface RecentSlowRequest {
  readonly at: string;
  readonly protocol: 'http' | 'tcp';
  /** The label of the operation in the metrics, for example `put`. */
  readonly kind: string;
  readonly durationMs: number;
  /**
   * An HTTP status; `ok` or an error code of the binary protocol; or `aborted` if the client has
   * left.
   */
  readonly status: number | string;
  /** Null: the request has no key, or several. */
  readonly partition: number | null;
  readonly requestId: string;
}

const MAX_REQUESTS = 100;

/**
 * Remembers the last slow requests, also those that are not logged, and passes them on to the log.
 */
export class RecentSlowRequests implements SlowRequestLog {
  readonly thresholdMs: number;
  readonly #log: SlowRequestLog;
  readonly #clock: Pick<Clock, 'wallMs'>;
  /** The next request goes to the index `#count % MAX_REQUESTS`. */
  readonly #ring: { readonly endedAtMs: number; readonly request: SlowRequest }[] = [];
  #count = 0;

  constructor(log: SlowRequestLog, clock: Pick<Clock, 'wallMs'>) {
    this.thresholdMs = log.thresholdMs;
    this.#log = log;
    this.#clock = clock;
  }

  report(request: SlowRequest): void {
    this.#ring[this.#count++ % MAX_REQUESTS] = { endedAtMs: this.#clock.wallMs(), request };
    this.#log.report(request);
  }

  /** The newest comes first. */
  get items(): RecentSlowRequest[] {
    const next = this.#count % MAX_REQUESTS;
    return [...this.#ring.slice(next), ...this.#ring.slice(0, next)].reverse().map(({ endedAtMs, request }) => {
      const { protocol, kind, outcome, partition, durationMs, requestId } = request;
      return {
        at: new Date(endedAtMs).toISOString(),
        protocol,
        kind,
        durationMs: Math.round(durationMs),
        status: outcome,
        partition: partition === -1 ? null : partition,
        requestId,
      };
    });
  }
}
