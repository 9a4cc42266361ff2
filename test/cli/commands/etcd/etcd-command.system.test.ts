import assert from 'node:assert/strict';
import fs from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { test } from 'node:test';
import { enableKeyspace, writeEtcd } from '../../../../src/cli/commands/etcd/keyspace-calls.ts';
import { CairnClient } from '../../../../src/client/index.ts';
import { peopledAccess } from '../../../database/access/memory-access.ts';
import { temporaryDirectory, until } from '../../../integration/data-directory.ts';
import { startServer } from '../../../server/api/binary/harness.ts';
import { changes, keyspaceNode, LEASE } from './keyspace-node.ts';

test('the keyspace is enabled once no key is in the way, and its status says so', async (t) => {
  const { cairn, run, client } = await keyspaceNode(t);
  const before = await cairn('etcd', 'status');
  assert.match(before.out, /^ENABLED +REVISION +COMPACTED +PARTITION +LEADER +ENDPOINTS\nno +- +- +\d +\S+ +-\n$/);
  assert.match(before.err, /run `cairn etcd enable`/);
  await client.put('{etcd}mine', 1);
  const refused = await run(['etcd', 'enable']);
  assert.equal(refused.code, 2);
  assert.match(refused.err, /the cluster has "\{etcd\}mine"; move or delete/);
  await client.delete('{etcd}mine');
  assert.match((await cairn('etcd', 'enable')).err, /this node has no etcd port.*--etcd-port/);
  assert.match((await run(['etcd', 'disable'])).err, /cannot be disabled/);
  const { revision } = await writeEtcd(client, changes({ a: '1' }));
  await writeEtcd(client, { compact: { revision } });
  for (const command of ['enable', 'status']) {
    const status = JSON.parse((await cairn('etcd', command, '--json')).out) as Record<string, number>;
    assert.deepEqual([status['enabled'], status['compactRevision']], [true, revision]);
    assert.ok(status['revision']! > revision);
  }
});

test('a node with an etcd port lists the endpoints', async (t) => {
  const { cairn, api } = await keyspaceNode(t, ['--etcd-port', '0']);
  const { ports } = (await (await fetch(`${api}/ports`)).json()) as { ports: { etcd: number } };
  for (const command of ['enable', 'status']) {
    const { out, err } = await cairn('etcd', command);
    assert.deepEqual([out.split(' ').at(-1), err], [`http://127.0.0.1:${ports.etcd}\n`, '']);
  }
});

test('the client port enables the keyspace only for admins, and restores keys only with the whole keyspace', async (t) => {
  const access = peopledAccess();
  access.apply({ what: 'role', role: { name: 'clerk', allow: [{ prefix: '{etcd}a', rights: ['read', 'write'] }] } });
  const { server } = await startServer(t, {}, undefined, { access: access.known });
  const client = new CairnClient({ endpoints: [`127.0.0.1:${server.port}`], token: access.tokenOf('ann') });
  t.after(() => client.close());
  await assert.rejects(enableKeyspace(client), { code: 'forbidden' });
  const restore = { key: Buffer.from('a'), value: Buffer.from('1'), createRevision: 1, version: 1 };
  await assert.rejects(writeEtcd(client, { restore }), { code: 'forbidden' });
});

test('etcd keys of any bytes and any size', async (t) => {
  const batches: string[] = [];
  const hook = createServer(
    (request, response) => void text(request).then((body) => response.end(void batches.push(body))),
  );
  await new Promise<void>((resolve) => hook.listen(0, '127.0.0.1', resolve));
  t.after(() => hook.close());
  const sink = `http://127.0.0.1:${(hook.address() as AddressInfo).port}`;
  const { cairn, client, api } = await keyspaceNode(t, ['--feed-allow', sink]);
  await cairn('etcd', 'enable');
  await cairn('index', 'create', 'early', '{etcd}', 'n');
  await cairn('feed', 'create', 'all', '--prefix', '{etcd}', '--prev', '--to', sink);
  const large = { n: 2, pad: 'x'.repeat(1_500_000) };
  const values = { a: '{"n":1}', empty: '', gone: '{"n":3}', large: JSON.stringify(large), '\xff': '\0\xfe' };
  const { revision: since } = await writeEtcd(client, changes(values));
  // The second operation of a Txn leaves a tombstone with etcd's fields.
  await writeEtcd(client, changes({ large: values.large, gone: null }));

  const checkRange = async (): Promise<void> => {
    const { items } = (await (await fetch(`${api}/kv/range?prefix=%7Betcd%7D`)).json()) as {
      items: { revision: number }[];
    };
    const contentType = 'application/octet-stream';
    assert.deepEqual(
      items.map(({ revision: _, ...item }) => item),
      [
        { key: '{etcd}a', value: { n: 1 } },
        { key: '{etcd}empty', valueBase64: '', contentType },
        { key: '{etcd}large', value: large },
        { keyBase64: 'e2V0Y2R9/w==', valueBase64: 'AP4=', contentType },
      ],
    );
  };
  const checkGets = async (): Promise<void> => {
    assert.equal((await fetch(`${api}/kv/%7Betcd%7Dgone`)).status, 404);
    assert.ok((await (await fetch(`${api}/kv/%7Betcd%7Dlarge`)).text()).includes(values.large));
    assert.equal(Buffer.from((await client.getRaw('{etcd}large'))!.bytes).toString(), values.large);
    assert.match((await cairn('log', '{etcd}gone', '-o', 'json')).out, /"deleted":true[^]*"value":\{"n":3\}/);
  };
  const checkQueries = async (index: string): Promise<void> => {
    for (const each of [index, false]) {
      const body = JSON.stringify({ prefix: '{etcd}', filter: { n: { $gte: 1 } }, sort: ['n'], index: each });
      const response = await fetch(`${api}/query`, {
        method: 'POST',
        body,
        headers: { 'content-type': 'application/json' },
      });
      const found = (await response.json()) as { items: { value: unknown }[] };
      assert.deepEqual(
        found.items.map(({ value }) => value),
        [{ n: 1 }, large],
      );
    }
  };
  const checkWatch = async (): Promise<void> => {
    const flags = ['--since', String(since), '--previous', '--limit', '2', '-o', 'json'];
    const watched = await cairn('watch', '{etcd}', ...flags);
    assert.match(watched.out, /"delete".*"\{etcd\}gone".*\{"n":3\}/);
    assert.equal(watched.out.split(values.large).length, 3);
  };
  const checkReads = async (when: string, index: string): Promise<void> => {
    await t.test(`appear in a range ${when}`, checkRange);
    await t.test(`appear in gets and in the log of a key ${when}`, checkGets);
    await t.test(`appear in queries with and without an index ${when}`, () => checkQueries(index));
    await t.test(`appear in a watch ${when}`, checkWatch);
  };

  await checkReads('before a compaction', 'early');
  await fetch(`${api}/compact`, { method: 'POST' });
  await cairn('index', 'create', 'late', '{etcd}', 'n', 'm');
  await checkReads('after a compaction', 'late');
  await t.test('appear in a feed', async () => {
    await until('the feed has the deletion', () => batches.join().includes('"type":"delete","key":"{etcd}gone"'));
    assert.ok(batches.join().includes('"keyBase64":"e2V0Y2R9/w==","valueBase64":"AP4="'));
    assert.equal(batches.join().split(values.large).length, 4);
  });
});

test('an import of a whole store enables the keyspace, or says why it cannot', async (t) => {
  const [source, target] = await Promise.all([keyspaceNode(t), keyspaceNode(t)]);
  await source.cairn('etcd', 'enable');
  await writeEtcd(source.client, { grant: { ID: LEASE, TTL: 3600 } });
  await writeEtcd(source.client, changes({ a: '1', '\xff': '\0' }, LEASE));
  const { out } = await source.cairn('export');

  await target.run(['import'], '{"key":"state{etcd}","value":"mine"}\n');
  const blocked = await target.run(['import'], out.replaceAll('":', '": '));
  assert.deepEqual([blocked.code, blocked.out], [0, '{"written":2,"failed":0}\n']);
  assert.match(blocked.err, /cannot be enabled here.*the cluster has "state\{etcd\}".*`cairn etcd enable` fails until/);
  await target.cairn('del', '--all', '--yes');

  const table = join(temporaryDirectory(t), 'all.csv');
  fs.writeFileSync(table, (await source.cairn('export', '--format', 'csv')).bytes);
  for (const file of ['-', table]) {
    const ran = await target.run(['import', file], out);
    assert.deepEqual([ran.code, ran.out], [0, '{"written":2,"failed":0}\n'], ran.err);
    assert.match(ran.err, /lose their versions and leases/);
    assert.deepEqual(Object.keys(await target.list()), ['a', '\xff']);
  }
});
