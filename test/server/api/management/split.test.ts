import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import type { ClusterStatus } from '../../../../src/base/cluster-json.ts';
import { CairnError } from '../../../../src/base/errors.ts';
import type { SplitRequest } from '../../../../src/database/splits/requests.ts';
import type { ManagementServerOptions } from '../../../../src/server/api/management/management-server.ts';
import { peopledAccess } from '../../../database/access/memory-access.ts';
import { startMemoryManagement } from './memory-management.ts';

const STATUS = { partitions: 4, automatic: true, split: null };

interface Fixture {
  readonly requests: SplitRequest[];
  readonly url: string;
  call(method: string, body?: string, token?: string): Promise<[status: number, answer: unknown]>;
}

async function start(t: TestContext, options: Partial<ManagementServerOptions> = {}): Promise<Fixture> {
  const requests: SplitRequest[] = [];
  const { port } = await startMemoryManagement(t, {
    ...options,
    splits: {
      status: STATUS,
      hasFixedCount: false,
      async request(request) {
        if (request.kind === 'split' && request.partitions < 4) throw new CairnError('split_refused', 'no merge');
        requests.push(request);
        return { ...STATUS, nodes: [] };
      },
    },
  });
  const url = `http://127.0.0.1:${port}/api/v1/cluster`;
  return {
    requests,
    url,
    async call(method, body, token) {
      const headers: Record<string, string> = token === undefined ? {} : { Authorization: `Bearer ${token}` };
      const response = await fetch(`${url}/split`, { method, headers, ...(body !== undefined && { body }) });
      const answer = (await response.json()) as { code?: string };
      return [response.status, answer.code ?? answer];
    },
  };
}

test('the routes of a split pass each request on, and return the progress', async (t) => {
  const { call, requests } = await start(t);
  const calls = [['GET'], ['POST', '{"partitions":16}'], ['POST', '{"automatic":false}'], ['DELETE']] as const;
  for (const [method, body] of calls) assert.deepEqual(await call(method, body), [200, { ...STATUS, nodes: [] }]);
  assert.deepEqual(requests, [
    { kind: 'progress' },
    { kind: 'split', partitions: 16 },
    { kind: 'automatic', enabled: false },
    { kind: 'cancel' },
  ]);
  assert.deepEqual(await call('POST', '{"partitions":2}'), [409, 'split_refused']);
});

test('a request for a split has exactly one member, of the right type', async (t) => {
  const { call, requests } = await start(t);
  const bodies = [
    '{}',
    '{"partitions":8,"automatic":true}',
    '{"partitions":"8"}',
    '{"automatic":"on"}',
    '{"partitions":8,"isAutomatic":true}',
  ];
  for (const body of bodies) assert.deepEqual(await call('POST', body), [400, 'invalid_request'], body);
  assert.deepEqual(requests, []);
});

test('the status of the cluster has the state of splits', async (t) => {
  const { url } = await start(t);
  assert.deepEqual(((await (await fetch(url)).json()) as ClusterStatus).splits, STATUS);
});

test('only an administrator begins or cancels a split, and the audit log has the request', async (t) => {
  const accessCalls = peopledAccess();
  const lines: unknown[] = [];
  const { call } = await start(t, {
    accessCalls,
    audit: { record: (line) => lines.push([line['partitions'] ?? line['automatic'], line['status']]) > 0 },
  });
  await call('POST', '{"partitions":8}', accessCalls.tokenOf('ann'));
  await call('DELETE', undefined, accessCalls.tokenOf('ann'));
  await call('POST', '{"partitions":8}', accessCalls.tokenOf('root'));
  await call('POST', '{"automatic":false}', accessCalls.tokenOf('root'));
  assert.deepEqual(lines, [
    [undefined, 403],
    [undefined, 403],
    ['8', 200],
    ['false', 200],
  ]);
});
