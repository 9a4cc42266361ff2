// An update and an append become ordinary versions of keys. Every feature that reads the log must show their results.
import assert from 'node:assert/strict';
import fs from 'node:fs';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { CairnClient } from '../../src/client/index.ts';
import type { RunningNode } from '../../src/main.ts';
import { revisionToMs } from '../../src/base/times.ts';
import { runCli } from '../cli/run-cli.ts';
import '../platform/backup/no-aws.ts';
import { startReceiver } from '../platform/sinks/receiver.ts';
import { enableKeyspace } from '../server/api/etcd/etcd-node.ts';
import { base64, linesOf, openJson } from '../server/api/etcd/gateway-client.ts';
import { afterwards, SMALL, temporaryDirectory, TIMEOUT_MS, until } from './data-directory.ts';
import { startInProcess } from './node-in-process.ts';

/** The room lies in the etcd keyspace, so that the watchers of the etcd port see it too. */
const ROOM = '{etcd}room';
const [PREFIX, COUNTER] = [`${ROOM}/message/`, `${ROOM}/last`];
const JOIN = { $addToSet: { members: 'ann' }, $inc: { joins: 1 } };

type Change = [key: string, value: unknown];

const CHANGES: readonly Change[] = [1, 2].flatMap((number): Change[] => [
  [ROOM, { members: ['ann'], joins: number }],
  [COUNTER, number],
  [`${PREFIX}000000000000000${number}`, 'Hi'],
]);

interface Started {
  readonly node: RunningNode;
  readonly client: CairnClient;
  readonly endpoint: string;
  readonly management: string;
}

async function start(t: TestContext, flags: readonly string[]): Promise<Started> {
  const node = await startInProcess(temporaryDirectory(t), [...SMALL, ...flags]);
  afterwards(t, () => node.stop());
  const endpoint = `127.0.0.1:${node.clientPort}`;
  const client = new CairnClient({ endpoints: [endpoint], deadlineMs: TIMEOUT_MS });
  afterwards(t, () => client.close());
  return { node, client, endpoint, management: `http://127.0.0.1:${node.managementPort}` };
}

async function manage<T>({ management }: Started, method: string, path: string, body?: object): Promise<T> {
  const request = { method, headers: { 'content-type': 'application/json' }, body: body ? JSON.stringify(body) : null };
  const response = await fetch(`${management}/api/v1/${path}`, request);
  const text = await response.text();
  assert.ok(response.ok, text);
  return JSON.parse(text) as T;
}

async function joinAndPost({ client }: Started): Promise<{ number: number; revision: number }> {
  await client.update(ROOM, JOIN, { upsert: true });
  const compare = [{ key: ROOM, filter: { members: 'ann' } }];
  const { revision, results } = await client.txn({
    compare,
    success: [{ append: PREFIX, counter: COUNTER, value: 'Hi' }],
  });
  return { number: (results[0] as { number: number }).number, revision };
}

async function stateOf({ client }: Started): Promise<Map<string, unknown>> {
  const { items } = await client.rangePage({ prefix: ROOM });
  return new Map(items.map(({ key, value }) => [key, value]));
}

/** The two keys of an append have one revision, and no promised order. */
function sorted(changes: readonly Change[]): Change[] {
  return changes.toSorted(([a], [b]) => a.localeCompare(b));
}

test('updates and appends', async (t) => {
  const receiver = await startReceiver(t);
  const backup = join(temporaryDirectory(t), 'backup');
  fs.mkdirSync(backup);
  const source = await start(t, ['--partitions', '4', '--etcd-port', '0', '--feed-allow', receiver.url]);
  await enableKeyspace(source.management);
  await manage(source, 'PUT', 'backup', { address: backup });
  await manage(source, 'PUT', 'feeds/room', { prefix: ROOM, sink: { type: 'webhook', url: receiver.url } });
  const edge = await start(t, ['--mirror-from', source.endpoint, '--mirror-prefix', '{etcd}']);
  const watch = await openJson(`http://127.0.0.1:${source.node.etcdPort}/v3/watch`, {
    create_request: { key: base64('room'), range_end: base64('roon') },
  });
  afterwards(t, () => void watch.destroy());
  const nextLine = linesOf(watch);
  assert.match(await nextLine(), /"created":true/);

  await joinAndPost(source);
  const last = await joinAndPost(edge);

  await t.test('pass through an edge, which then shows them', async () => {
    assert.equal(last.number, 2);
    assert.deepEqual(await stateOf(edge), new Map(CHANGES));
  });

  await t.test('pass through an edge in a batch, and return their value there', async () => {
    const key = '{etcd}other';
    const { value, revision } = await edge.client.update(
      key,
      { $set: { l: [1, 2] } },
      { upsert: true, returnValue: true },
    );
    assert.deepEqual(value, { l: [1, 2] });
    const operation = {
      update: key,
      changes: { $inc: { 'l.$[x]': 1 } },
      arrayFilters: [{ x: 2 }],
      ifRevision: revision,
    };
    await edge.client.batch([operation]);
    await assert.rejects(edge.client.batch([operation]), { name: 'BatchError', message: /expected revision/ });
    assert.deepEqual((await edge.client.get(key))!.value, { l: [1, 3] });
  });

  await t.test('reach a feed as whole values', async () => {
    type Batch = { data: { changes: { key: string; value: unknown }[] } };
    const changes = () => receiver.received.flatMap(({ body }) => (JSON.parse(body) as Batch).data.changes);
    await until('the feed has all changes', () => changes().length >= CHANGES.length);
    assert.deepEqual(sorted(changes().map(({ key, value }) => [key, value])), sorted(CHANGES));
  });

  await t.test('reach a watcher of the etcd port, with the versions of their keys', async () => {
    type Kv = { key: string; value: string; version: string };
    const kvs: Kv[] = [];
    while (kvs.length < CHANGES.length) {
      const { result } = JSON.parse(await nextLine()) as { result: { events?: { kv: Kv }[] } };
      kvs.push(...(result.events ?? []).map(({ kv }) => kv));
    }
    const changes = kvs.map(({ key, value }): Change => [`{etcd}${atob(key)}`, JSON.parse(atob(value))]);
    assert.deepEqual(sorted(changes), sorted(CHANGES));
    assert.deepEqual(kvs.map(({ version }) => version).sort(), ['1', '1', '1', '1', '2', '2']);
  });

  await t.test('are restored from a backup, and the numbers continue', async () => {
    await until('the backup has the last append', async () => {
      const { restorableUntil } = await manage<{ restorableUntil?: string | null }>(source, 'GET', 'backup');
      return Date.parse(restorableUntil ?? '') > revisionToMs(last.revision);
    });
    const restored = await start(t, ['--partitions', '2']);
    const addresses = ['--endpoints', restored.endpoint, '--management', restored.management];
    const { code, err } = await runCli(['restore', backup, '--to', 'newest', ...addresses]);
    assert.equal(code, 0, err);
    assert.deepEqual(await stateOf(restored), new Map(CHANGES));
    assert.equal((await joinAndPost(restored)).number, 3);
  });
});
