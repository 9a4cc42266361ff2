import type { Authenticator } from '../../access/authenticator.js';
import { NO_RATE_LIMITS, type RateLimits } from '../../access/rate-limits.js';
import type { Logger } from '../../base/logger.js';
import type { Clock } from '../../ports/clock.js';
import type { Http } from '../../ports/http.js';
import type { Random } from '../../ports/random.js';
import type { Metrics } from '../../observability/metrics.js';
import type { Service } from '../../service/service.js';
import type { AuditLog } from '../../observability/audit-log.js';
import { NO_SLOW_REQUEST_LOG, type SlowRequestLog } from '../../observability/slow-requests.js';
import { BrowserGuard, type BrowserGuardOptions } from './browser-guard.js';
import { HttpContext } from './context.js';
import { addDataRoutes, type DataCalls } from './data-routes.js';
import { openServer, type HttpServer } from './open-server.js';

export interface HttpServerOptions extends BrowserGuardOptions, DataCalls {
  /** 0 picks a free port. */
  readonly port: number;
  /** The server, with or without TLS. */
  readonly http: Http;
  readonly service: Service;
  /** As `HistoryBegin.revision`. Default: 0. */
  readonly storeBegin?: () => number;
  /** Default: nobody has to say who he is. */
  readonly access?: Authenticator | null;
  readonly metrics: Metrics;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /** Default: slow requests are not logged. */
  readonly slowRequests?: SlowRequestLog;
  /** Default: none. */
  readonly audit?: Pick<AuditLog, 'record'> | null;
  /** Default: none. */
  readonly rateLimits?: RateLimits;
  /** Default 1 MiB. */
  readonly maxValueBytes?: number;
  /** The largest body of a batch request, and of its answer. Default 16 MiB. */
  readonly maxBodyBytes?: number;
  /** As in HttpLimits. Default 256 MiB. */
  readonly maxBodiesBytes?: number;
}

const DEFAULT_MAX_VALUE_BYTES = 1 << 20;
const DEFAULT_MAX_BODY_BYTES = 16 << 20;
const DEFAULT_MAX_BODIES_BYTES = 256 << 20;

/** The public HTTP API (docs/reference/http-api.md). Rejects with `configuration` when the port is taken. */
export async function startHttpServer(options: HttpServerOptions): Promise<HttpServer> {
  return openServer(options, contextOf(options), (routes) => {
    addDataRoutes(routes, 'http', options);
    routes.others('keys are under /api/v1/kv/');
  });
}

/** What the requests of a port share. The management port has the same checks and limits. */
export function contextOf(options: HttpServerOptions): HttpContext {
  return new HttpContext({
    service: options.service,
    storeBegin: options.storeBegin,
    access: options.access ?? null,
    metrics: options.metrics,
    clock: options.clock,
    random: options.random,
    logger: options.logger,
    slowRequests: options.slowRequests ?? NO_SLOW_REQUEST_LOG,
    audit: options.audit ?? null,
    rateLimits: options.rateLimits ?? NO_RATE_LIMITS,
    limits: {
      maxValueBytes: options.maxValueBytes ?? DEFAULT_MAX_VALUE_BYTES,
      maxBodyBytes: options.maxBodyBytes ?? DEFAULT_MAX_BODY_BYTES,
      maxBodiesBytes: options.maxBodiesBytes ?? DEFAULT_MAX_BODIES_BYTES,
    },
    guard: new BrowserGuard(options),
  });
}
