import type { SlowRequestJson } from '../../base/diagnosis-json.ts';
import { namedBytes } from '../../encoding/codec/items/named-bytes.ts';
import type { Logger } from '../../base/logger.ts';
import type { Clock, Timer } from '../../ports/clock.ts';
import { bytesOfName, type RequestDetails } from './request-details.ts';
import { FIELD_NAMES, type Protocol, type RequestOutcome } from './request-metrics.ts';

const MAX_REQUESTS = 100;

export interface SlowRequest {
  readonly protocol: Protocol;
  /** The label of the operation in the metrics, for example `put`. */
  readonly kind: string;
  readonly outcome: RequestOutcome;
  /** The partition of the key; -1 when the request has no key or several. */
  readonly partition: number;
  readonly durationMs: number;
  readonly requestId: string;
  /** The log has none of the following members, because they may be personal data, and many people read logs. */
  readonly user: string | undefined;
  /** '' if it is not known. */
  readonly address: string;
  readonly details: Pick<RequestDetails, 'key' | 'prefix' | 'read'>;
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

type RequestNames = Pick<RequestDetails, 'key' | 'prefix'> & { readonly plan: SlowRequestJson['plan'] };

/** Remembers the last slow requests, also those that are not logged, and passes them on to the log. */
export class RecentSlowRequests implements SlowRequestLog {
  readonly thresholdMs: number;
  readonly #log: SlowRequestLog;
  readonly #clock: Pick<Clock, 'wallMs'>;
  /** The next request goes to the index `#count % MAX_REQUESTS`. */
  readonly #ring: (Omit<SlowRequest, 'details'> & RequestNames & { readonly endedAtMs: number })[] = [];
  #count = 0;

  constructor(log: SlowRequestLog, clock: Pick<Clock, 'wallMs'>) {
    this.thresholdMs = log.thresholdMs;
    this.#log = log;
    this.#clock = clock;
  }

  report(request: SlowRequest): void {
    const { details, ...rest } = request;
    // The read of a query holds a whole page, so the list keeps only the plan.
    const names = { key: details.key, prefix: details.prefix, plan: details.read?.json };
    this.#ring[this.#count++ % MAX_REQUESTS] = { endedAtMs: this.#clock.wallMs(), ...rest, ...names };
    this.#log.report(request);
  }

  /** The newest comes first. */
  get items(): SlowRequestJson[] {
    const next = this.#count % MAX_REQUESTS;
    return [...this.#ring.slice(next), ...this.#ring.slice(0, next)].reverse().map((request) => {
      const { endedAtMs, protocol, kind, outcome, partition, durationMs, requestId } = request;
      const { user, address, key, prefix, plan } = request;
      return {
        at: new Date(endedAtMs).toISOString(),
        protocol,
        kind,
        durationMs: Math.round(durationMs),
        status: outcome,
        partition: partition === -1 ? null : partition,
        requestId,
        ...(user !== undefined && { user }),
        ...(address !== '' && { address }),
        ...(key !== null && namedBytes('key', bytesOfName(key))),
        ...(prefix !== null && namedBytes('prefix', bytesOfName(prefix))),
        ...(plan && { plan }),
      };
    });
  }
}
