import { HttpContext } from '../http/context.ts';
import { openServer, type HttpServerOptions, type SwitchedServer } from '../http/http-server.ts';
import { Routes } from '../http/routes.ts';
import type { ManagementCalls } from '../operations/management/calls.ts';
import { servedOpenApi } from '../operations/openapi.ts';
import { ALL_OPERATIONS } from '../operations/table.ts';

export type ManagementServerOptions = Omit<HttpServerOptions, 'access' | 'logins'> &
  Omit<ManagementCalls, 'logins' | 'portName' | 'openapi'>;

/**
 * Opens the management port (docs/reference/management-api.md). It has the data API too, because the
 * console may only call the port that it comes from. Rejects with `configuration` when the port is
 * taken.
 */
export async function startManagementServer(
  options: ManagementServerOptions,
): Promise<SwitchedServer<ManagementServerOptions>> {
  const { access, logins } = options.accessCalls;
  const context = new HttpContext({ ...options, access: access.known });
  const routes = new Routes<ManagementCalls>(context, {
    ...options,
    logins,
    portName: 'management',
    openapi: servedOpenApi,
  });
  for (const operation of ALL_OPERATIONS)
    routes.add(operation, [...operation.routes, ...(operation.managementRoutes ?? [])]);
  routes.others(
    `this port serves the console at /, /openapi.json, /api/v1/kv/ and the other data calls, ${topPaths().join(', ')}`,
  );
  return {
    ...(await openServer(options, context, routes.all)),
    switchTo(reopened) {
      context.switchTo({ ...reopened, access: reopened.accessCalls.access.known });
      routes.switchTo(reopened);
    },
  };
}

/** The management paths that have no variable and do not lie below another one. */
function topPaths(): string[] {
  const all = ALL_OPERATIONS.flatMap(({ managementRoutes = [] }) => managementRoutes.map(({ path }) => path));
  const paths = [...new Set(all)].filter((path) => path !== '/' && !path.includes('{'));
  return paths.filter((path) => !paths.some((other) => path.startsWith(`${other}/`)));
}
