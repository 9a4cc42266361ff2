import assert from 'node:assert/strict';
import test from 'node:test';
import type { EtcdLeaseKeysJson, EtcdLeasePageJson } from '../../../../src/base/etcd-json.ts';
import { writeEtcd } from '../../../../src/cli/commands/etcd/keyspace-calls.ts';
import { LEASES_PER_PAGE, MAX_SHOWN_LEASE_KEYS } from '../../../../src/database/etcd/leases/lease-browser.ts';
import { changes, keyspaceNode, LEASE } from '../../../cli/commands/etcd/keyspace-node.ts';
import { peopledAccess } from '../../../database/access/memory-access.ts';
import { afterwards, SMALL, temporaryDirectory } from '../../../integration/data-directory.ts';
import { startInProcess } from '../../../integration/node-in-process.ts';
import { enableKeyspace } from '../etcd/etcd-node.ts';
import { startMemoryManagement } from './memory-management.ts';

test('the management API lists leases in pages, and the keys of a lease up to a limit', async (t) => {
  const { api, cairn, client } = await keyspaceNode(t);
  const get = (path: string): Promise<Response> => fetch(`${api}/etcd/leases${path}`);
  const page = async (query = '') => (await (await get(query)).json()) as EtcdLeasePageJson;
  const keys = async (id: string) => (await (await get(`/${id}/keys`)).json()) as EtcdLeaseKeysJson;
  assert.match(await (await get('')).text(), /cairn etcd enable/);
  await cairn('etcd', 'enable');
  assert.deepEqual(await page(), { items: [] });

  const ids = Array.from({ length: LEASES_PER_PAGE }, (_, i) => BigInt(i + 1));
  await Promise.all(ids.map((ID) => writeEtcd(client, { grant: { ID, TTL: 3600 } })));
  assert.equal((await page()).cursor, undefined);
  await writeEtcd(client, { grant: { ID: LEASE, TTL: 7200 } });
  const first = await page();
  assert.deepEqual(
    first.items.map(({ id }) => BigInt(`0x${id}`)),
    ids,
  );
  const last = await page(`?cursor=${first.cursor}`);
  const { remainingTtl } = last.items[0]!;
  assert.deepEqual(last, { items: [{ id: 'f23456789abcdef1', grantedTtl: 7200, remainingTtl }] });
  assert.ok(remainingTtl > 0 && remainingTtl <= 7200);

  await writeEtcd(client, changes({ '\xff': '', b: '', a: '' }, LEASE));
  const items = [{ key: '{etcd}a' }, { key: '{etcd}b' }, { keyBase64: 'e2V0Y2R9/w==' }];
  assert.deepEqual(await keys('f23456789abcdef1'), { items, count: 3 });
  for (let start = 0; start <= MAX_SHOWN_LEASE_KEYS; start += 100) {
    await writeEtcd(client, changes(Object.fromEntries(Array.from({ length: 100 }, (_, i) => [start + i, ''])), 1n));
  }
  const many = await keys('1');
  assert.deepEqual([many.items.length, many.count], [MAX_SHOWN_LEASE_KEYS, MAX_SHOWN_LEASE_KEYS + 100]);

  const statuses = { '/ff/keys': 404, '/-1/keys': 400, '/10000000000000000/keys': 400, '?cursor=x': 400 };
  for (const [path, status] of Object.entries(statuses)) assert.equal((await get(path)).status, status, path);
});

test('the management API lists leases while authentication is on', async (t) => {
  const directory = temporaryDirectory(t);
  const node = await startInProcess(directory, SMALL);
  afterwards(t, () => node.stop());
  const origin = `http://127.0.0.1:${node.managementPort}`;
  await enableKeyspace(origin);
  const { access } = node.current;
  await access.change('', { what: 'administrator', name: 'root', password: 'x', isReset: false, key: access.newKey() });
  await access.change('root', { what: 'enabled', isEnabled: true });
  const headers = { authorization: `Bearer ${access.known.tokenFor('root', 'l-1', access.known.nowMs + 600_000)}` };
  assert.deepEqual(await (await fetch(`${origin}/api/v1/etcd/leases`, { headers })).json(), { items: [] });
});

test('only a user who may read all etcd keys sees leases', async (t) => {
  const access = peopledAccess();
  const { port } = await startMemoryManagement(t, { accessCalls: access });
  for (const [prefix, status] of Object.entries({ '{etcd}a': 403, 'leases{etcd}': 403, '{etcd}': 200 })) {
    access.apply({ what: 'role', role: { name: 'clerk', allow: [{ prefix, rights: ['read'] }] } });
    const headers = { authorization: `Bearer ${access.tokenOf('ann')}` };
    for (const path of ['leases', 'leases/1/keys']) {
      assert.equal((await fetch(`http://127.0.0.1:${port}/api/v1/etcd/${path}`, { headers })).status, status, prefix);
    }
  }
});
