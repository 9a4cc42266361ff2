import type { SlowRequestJson } from '../../base/cluster-json.js';
import type { Logger } from '../../base/logger.js';
import type { Clock, Timer } from '../../ports/clock.js';
import { FIELD_NAMES, type Protocol, type RequestOutcome } from './request-metrics.js';

const MAX_REQUESTS = 100;

/** A slow request, without its key and value: both may be personal data, and many people read logs. */
export interface SlowRequest {
  readonly protocol: Protocol;
  /** The label of the operation in the metrics, for example `put`. */
  readonly kind: string;
  readonly outcome: RequestOutcome;
  /** The partition of the key; -1 when the request has no key or several. */
  readonly partition: number;
  readonly durationMs: number;
  readonly requestId: string;
}

export interface SlowRequestLog {
  /** The caller reports requests that take at least this long. Infinity: none. */
  readonly thresholdMs: number;
  report(request: SlowRequest): void;
}

export const NO_SLOW_REQUEST_LOG: SlowRequestLog = { thresholdMs: Infinity, report() {} };

export interface SlowRequestsOptions {
  readonly thresholdMs: number;
  readonly clock: Pick<Clock, 'setTimer'>;
  readonly logger: Logger;
}

/** How many slow requests of a period are logged. An overloaded node has thousands a second. */
const MAX_LINES = 10;
const PERIOD_MS = 10_000;

/** Logs the first slow requests of each period, and at its end how many others there were. */
export class SlowRequests implements SlowRequestLog {
  readonly thresholdMs: number;
  readonly #clock: Pick<Clock, 'setTimer'>;
  readonly #logger: Logger;
  /** Slow requests in this period. A period begins with its first slow request. */
  #count = 0;
  #periodEnd: Timer | null = null;

  constructor({ thresholdMs, clock, logger }: SlowRequestsOptions) {
    this.thresholdMs = thresholdMs;
    this.#clock = clock;
    this.#logger = logger;
  }

  report(request: SlowRequest): void {
    this.#periodEnd ??= this.#clock.setTimer(PERIOD_MS, () => this.#endPeriod());
    if (++this.#count > MAX_LINES) return;
    const { protocol, kind, outcome, requestId, partition, durationMs } = request;
    const names = FIELD_NAMES[protocol];
    const fields = { protocol, [names.kind]: kind, [names.outcome]: outcome, requestId };
    this.#logger.warn(
      { ...fields, ...(partition !== -1 && { partition }), durationMs: Math.round(durationMs) },
      'slow request',
    );
  }

  close(): void {
    this.#periodEnd?.cancel();
    this.#endPeriod();
  }

  #endPeriod(): void {
    const leftOut = this.#count - MAX_LINES;
    this.#periodEnd = null;
    this.#count = 0;
    if (leftOut > 0)
      this.#logger.warn(
        { leftOut },
        'too many slow requests to log each one; "leftOut" is the number that were not logged',
      );
  }
}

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
  get items(): SlowRequestJson[] {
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
