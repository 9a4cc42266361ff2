import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { NodeHttp } from '../../../../src/platform/http/node-http.ts';
import type { Http } from '../../../../src/ports/http.ts';
import { memoryAccess } from '../../../database/access/memory-access.ts';
import { startFixture } from '../http/http-fixture.ts';
import { startMemoryManagement } from './memory-management.ts';

interface Api {
  readonly port: number;
  /**
   * "method /path" of every route but those for all methods and OPTIONS, which answer with
   * problems.
   */
  readonly registered: string[];
}

/** A server that notes its routes. */
function noting(registered: string[]): Http {
  return {
    keepAliveHeader: '',
    queuesPipelinedRequests: true,
    listen(host, port, routes) {
      for (const { method, pattern } of routes.filter((route) => route.method !== 'any')) {
        const path = pattern
          .replace('console/*', 'console/{file}')
          .replace('schemas/*', 'schemas/{prefix}')
          .replace('plugins/*', 'plugins/{path}')
          .replace('/*', '/{key}')
          .replace(/:(\w+)/, '{$1}');
        registered.push(`${method} ${path}`);
      }
      return new NodeHttp().listen(host, port, routes);
    },
  };
}

/** Both ports, and their routes. */
async function startApis(t: TestContext): Promise<{ data: Api; management: Api }> {
  const dataRoutes: string[] = [];
  const registered: string[] = [];
  const accessCalls = memoryAccess();
  const data = await startFixture(t, { http: noting(dataRoutes), logins: accessCalls.logins });
  const management = await startMemoryManagement(t, {
    http: noting(registered),
    accessCalls,
    backups: { set: () => Promise.reject(new Error('nobody asks')), status: async () => null },
  });
  return {
    data: { port: data.port, registered: dataRoutes },
    management: { port: management.port, registered },
  };
}

type Paths = Record<string, Record<string, { tags?: string[] }>>;

test('openapi.json describes exactly the routes of both ports', async (t) => {
  const { data, management } = await startApis(t);
  const url = `http://127.0.0.1:${management.port}/openapi.json`;
  const { paths } = (await (await fetch(url)).json()) as { paths: Paths };
  const documented = (tags: readonly string[]): string[] =>
    Object.entries(paths).flatMap(([path, operations]) =>
      Object.entries(operations)
        .filter(([, operation]) => operation.tags?.some((tag) => tags.includes(tag)))
        .map(([method]) => `${method} ${path}`),
    );
  for (const [{ port, registered }, ...tags] of [
    [data, 'data'],
    [management, 'data', 'management'],
  ] as const) {
    assert.ok(registered.length > 5, `the routes for ${tags.join(' and ')} are seen`);
    const described = new Set(documented(tags));
    // The description of the console also covers the data port's redirect to it.
    described.add('get /');
    for (const route of described) assert.ok(registered.includes(route), `${route} is described and does not exist`);
    for (const route of registered) {
      // A GET answers HEAD too, without a word.
      if (described.has(route) || described.has(route.replace('head ', 'get '))) continue;
      const [method, path] = route.split(' ') as [string, string];
      const { status } = await fetch(`http://127.0.0.1:${port}${path}`, { method: method.toUpperCase() });
      assert.equal(status, 501, `${route} exists and is not described`);
    }
  }
});
