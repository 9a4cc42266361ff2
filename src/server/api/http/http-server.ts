import type { DataCalls } from '../operations/data-calls.js';
import { ALL_OPERATIONS } from '../operations/table.js';
import { HttpContext, type HttpContextOptions } from './context.js';
import { openServer, type HttpServer, type OpenServerOptions } from './open-server.js';
import { Routes } from './routes.js';

export type HttpServerOptions = OpenServerOptions & HttpContextOptions & Omit<DataCalls, 'portName'>;

/**
 * Opens the data port (docs/reference/http-api.md). Rejects with `configuration` when it is taken.
 */
export async function startHttpServer(options: HttpServerOptions): Promise<HttpServer> {
  const context = new HttpContext(options);
  const routes = new Routes<DataCalls>(context, { ...options, portName: 'http' });
  for (const operation of ALL_OPERATIONS) routes.add(operation, operation.routes);
  routes.others('keys are under /api/v1/kv/');
  return openServer(options, context, routes.all);
}
