import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import type { ManagementServerOptions } from '../../../../src/server/api/management/management-server.ts';
import type { Members } from '../../../../src/server/api/management/members.ts';
import { withLeaderZone, type ClusterMap } from '../../../../src/replication/cluster/members/cluster-map.ts';
import { peopledAccess } from '../../../database/access/memory-access.ts';
import { zonedMap } from '../../../replication/cluster/members/zoned-maps.ts';
import { startMemoryManagement } from './memory-management.ts';

const NODES = ['a1', 'b1'];

type Put = (body: string, headers?: Record<string, string>) => Promise<[status: number, answer: unknown]>;

async function start(t: TestContext, first: ClusterMap, options: Partial<ManagementServerOptions> = {}): Promise<Put> {
  let map = first;
  const members: Members = {
    map,
    moves: null,
    redundancy: null,
    zones: null,
    async request(request) {
      assert.equal(request.kind, 'leader-zone');
      map = withLeaderZone(map, request.zone) ?? map;
      return { clusterId: '', partitions: 64, replicationFactor: 3, map };
    },
    lead: () => assert.fail('no partition is named'),
    acceptCopies: () => assert.fail('no copies are named'),
  };
  const { port } = await startMemoryManagement(t, { ...options, members });
  return async (body, headers = {}) => {
    const response = await fetch(`http://127.0.0.1:${port}/api/v1/cluster/leader-zone`, {
      method: 'PUT',
      body,
      headers,
    });
    const answer = (await response.json()) as { code?: string };
    return [response.status, answer.code ?? answer];
  };
}

test('the leader zone is set and unset, and what is wrong is told', async (t) => {
  const put = await start(t, zonedMap(NODES));
  assert.deepEqual(await put('{"zone":"b"}'), [200, { epoch: 4, zone: 'b' }]);
  assert.deepEqual(await put('{"zone":"b"}'), [200, { epoch: 4, zone: 'b' }]);
  assert.deepEqual(await put('{"zone":null}'), [200, { epoch: 5, zone: null }]);
  for (const body of ['{"zone":"x"}', '{"zone":""}']) assert.deepEqual(await put(body), [409, 'membership_refused']);
  for (const body of ['{}', '{"zone":7}', '{"zone":"a","now":1}', 'null']) {
    assert.deepEqual(await put(body), [400, 'invalid_request'], body);
  }
});

test('only an administrator sets the leader zone, and the audit log names it', async (t) => {
  const accessCalls = peopledAccess();
  const lines: unknown[] = [];
  const put = await start(t, zonedMap(NODES), {
    accessCalls,
    audit: { record: (line) => lines.push([line['zone'], line['status']]) > 0 },
  });
  for (const user of ['ann', 'root'])
    await put('{"zone":"a"}', { Authorization: `Bearer ${accessCalls.tokenOf(user)}` });
  assert.deepEqual(lines, [
    [undefined, 403],
    ['a', 200],
  ]);
});
