import { sleep } from '../../../ports/backoff.ts';
import type { Clock } from '../../../ports/clock.ts';
import type { Http, HttpRoute } from '../../../ports/http.ts';
import { consoleRedirect } from '../operations/console-redirect.ts';
import type { DataCalls } from '../operations/data-calls.ts';
import { servedOpenApi } from '../operations/openapi.ts';
import { ALL_OPERATIONS } from '../operations/table.ts';
import { HttpContext, type HttpContextOptions } from './context.ts';
import { Routes } from './routes.ts';

interface OpenServerOptions {
  readonly host: string;
  /** 0 picks a free port. */
  readonly port: number;
  readonly http: Http;
  readonly clock: Clock;
}

export interface HttpServer {
  readonly port: number;
  /**
   * From now on each answer closes its connection, and watches end. New connections are still
   * accepted. `false` reverses this.
   */
  retire(isRetired?: boolean): void;
  /**
   * Stops listening, and closes each connection with its next answer. Resolves when all requests
   * are answered or `timeoutMs` have passed.
   */
  drain(timeoutMs: number): Promise<void>;
  /** Reads the certificate again, for new connections. */
  renew(): Promise<void>;
  /** Ends all connections at once. */
  close(): void;
}

/** A server that goes on when its node reopens. */
export interface SwitchedServer<Options> extends HttpServer {
  /** Takes the parts of the new node from `options`. Call it only while the gate holds requests. */
  switchTo(options: Options): void;
}

/** How long `drain` waits for the first request of a connection that was just accepted. */
const FIRST_REQUEST_MS = 100;
/** A node that is cut off has served only stale reads for at least this long, so a connection in use is left open. */
const MIN_IDLE_MS = 3000;

/** Opens a port. Rejects with `configuration` when it is taken. */
export async function openServer(
  { host, port, http, clock }: OpenServerOptions,
  context: HttpContext,
  routes: readonly HttpRoute[],
): Promise<HttpServer> {
  const served = await http.listen(host, port, routes);
  context.cutOff.onRound(() => served.closeIdle?.(MIN_IDLE_MS));
  return {
    port: served.port,
    renew: () => served.renew(),
    retire(isRetired = true) {
      context.draining = isRetired;
    },
    async drain(timeoutMs) {
      context.draining = true;
      served.stopListening();
      const over = sleep(clock, timeoutMs);
      await Promise.race([over, sleep(clock, FIRST_REQUEST_MS)]);
      await Promise.race([over, context.idle().then(() => served.flushed())]);
    },
    close() {
      context.draining = true;
      served.close();
    },
  };
}

export type HttpServerOptions = OpenServerOptions &
  HttpContextOptions &
  Omit<DataCalls, 'portName' | 'openapi'> & {
    /** The address on which the management port listens. Default: `host`. */
    readonly managementHost?: string;
  };

/**
 * Opens the data port (docs/reference/http-api.md). Rejects with `configuration` when it is taken.
 */
export async function startHttpServer(options: HttpServerOptions): Promise<SwitchedServer<HttpServerOptions>> {
  const context = new HttpContext(options);
  const routes = new Routes<DataCalls>(context, { ...options, portName: 'http', openapi: servedOpenApi });
  const redirect = consoleRedirect(options.host, options.managementHost ?? options.host);
  for (const operation of [...ALL_OPERATIONS, redirect]) routes.add(operation, operation.routes);
  routes.others('keys are under /api/v1/kv/, and the health checks /readyz and /livez are on the management port');
  return {
    ...(await openServer(options, context, routes.all)),
    switchTo(reopened) {
      context.switchTo(reopened);
      routes.switchTo(reopened);
    },
  };
}
