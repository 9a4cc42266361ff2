// One kube-apiserver keeps running while its store is imported, restored and promoted. It reaches the store through a
// relay, as through a load balancer. After each step, its watch cache must agree with the store.

import assert from 'node:assert/strict';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { isDeepStrictEqual } from 'node:util';
import { KubeApiserver } from '../../../bench/runner/kube-apiserver.ts';
import { localPort } from '../../../bench/runner/loopback.ts';
import { runCli } from '../../cli/run-cli.ts';
import { proxy } from '../../client/proxy.ts';
import { afterwards, temporaryDirectory, until } from '../../integration/data-directory.ts';
import { member } from '../../integration/http-call.ts';
import { connect } from '../../server/api/etcd/etcd-node.ts';
import { missing } from '../tool.ts';
import { startSource, startTarget, untilPrinted } from './move-parts.ts';

const skip = missing('kube-apiserver') || missing('etcd');
const CONFIG_MAPS = '/api/v1/namespaces/default/configmaps';
const EVENT = { metadata: { name: 'leased' }, involvedObject: { namespace: 'default' } };
const EVENT_KEY = Buffer.from('/registry/events/default/leased');

interface Item {
  readonly metadata: { readonly name: string; readonly uid: string };
  readonly data?: object;
}

/** The first successful response. The apiserver rejects requests while it rebuilds its cache. */
async function list(server: KubeApiserver, url = CONFIG_MAPS): Promise<unknown[]> {
  let response = { status: 0, body: '' };
  await until(`${url} is listed`, async () => (response = await server.call('GET', url)).status === 200);
  return (member(response.body, 'items') as Item[]).map(({ metadata: { name, uid }, data }) => [name, uid, data]);
}

/** A consistent list must be right at once. A list with `resourceVersion=0` may lag, but must catch up. */
async function assertObjects(server: KubeApiserver, expected: unknown[]): Promise<void> {
  assert.deepEqual(await list(server), expected);
  const cached = `${CONFIG_MAPS}?resourceVersion=0`;
  await until('the cache has the objects', async () => isDeepStrictEqual(await list(server, cached), expected));
}

async function send(server: KubeApiserver, method: string, url: string, body?: object): Promise<void> {
  const response = await server.call(method, url, body);
  assert.ok(response.status < 300, response.body);
}

/** Creates, changes and deletes one object each. Resolves with all objects, once the cache has them. */
async function changeObjects(server: KubeApiserver, created: string, deleted: string): Promise<unknown[]> {
  await send(server, 'POST', CONFIG_MAPS, { metadata: { name: created } });
  await send(server, 'PATCH', `${CONFIG_MAPS}/changed`, { data: { step: created } });
  await send(server, 'DELETE', `${CONFIG_MAPS}/${deleted}`);
  const objects = await list(server);
  await assertObjects(server, objects);
  return objects;
}

test('kube-apiserver goes on after an import, a restore and promotions, without a stale cache', { skip }, async (t) => {
  const folder = temporaryDirectory(t);
  const [keyFile, backup] = [join(folder, 'keys'), join(folder, 'backup')];
  mkdirSync(backup);
  writeFileSync(keyFile, (await runCli(['key', 'new'])).out, { mode: 0o600 });
  const [keyId] = /\b[\da-f]{8}\b/.exec((await runCli(['key', 'list', keyFile])).out)!;
  const encrypted = ['--encryption-key-file', keyFile];
  const [etcd, first] = await Promise.all([startSource(t), startTarget(t, encrypted)]);
  const closedPort = await localPort();
  let [storePort, sourcePort] = [etcd.port, closedPort];
  const [balancer, link] = [await proxy(t, () => storePort), await proxy(t, () => sourcePort)];
  const pointAt = (store: { readonly url: string } | null): void => {
    storePort = store === null ? closedPort : Number(new URL(store.url).port);
    balancer.cut();
  };
  const startStandby = async (name: string, source: typeof first): Promise<typeof first> => {
    sourcePort = source.server.clientPort;
    return startTarget(t, [...encrypted, '--standby', name, '--mirror-from', `127.0.0.1:${link.port}`]);
  };
  const follower = first.spawn(['etcd', 'import', '--from', etcd.url]);
  const server = await KubeApiserver.start(folder, { endpoints: [`http://127.0.0.1:${balancer.port}`] });
  process.once('exit', () => void server.stop());
  afterwards(t, () => server.stop());
  for (const name of ['changed', 'imported']) await send(server, 'POST', CONFIG_MAPS, { metadata: { name } });
  await send(server, 'POST', '/api/v1/namespaces/default/events', EVENT);
  const leaseOfEvent = async ({ url }: { readonly url: string }): Promise<unknown[]> => {
    const client = await connect(t, url);
    const { lease, version, createRevision } = (await client.call('Range', { key: EVENT_KEY })).kvs[0]!;
    const { grantedTTL, keys } = await client.call('LeaseTimeToLive', { ID: lease, keys: true });
    return [lease, version, createRevision, grantedTTL, keys];
  };
  const lease = await leaseOfEvent(etcd);

  await t.test('the import keeps the objects and their uids', async () => {
    const listOthers = (): Promise<unknown> =>
      Promise.all(['namespaces', 'events'].map((resource) => list(server, `/api/v1/${resource}`)));
    const [objects, others] = [await list(server), await listOthers()];
    await untilPrinted(follower, 'following');
    pointAt(null);
    // A write of the apiserver may still be in flight.
    const finish = ['etcd', 'import', '--from', etcd.url, '--finish'];
    if ((await first.run(finish)).code !== 0) await first.cairn(...finish);
    await etcd.child.stop('SIGKILL');
    pointAt(first);
    await first.cairn('backup', 'start', backup, '--key', keyId);
    await assertObjects(server, objects);
    assert.deepEqual(await listOthers(), others);
  });

  await t.test('a restore to a past second undoes the later changes', async () => {
    const restorableUntilMs = async (): Promise<number> => {
      const status = await fetch(`http://127.0.0.1:${first.server.managementPort}/api/v1/backup`);
      return Date.parse(member(await status.text(), 'restorableUntil') as string);
    };
    await until('the full backup exists', async () => (await restorableUntilMs()) > 0);
    const past = await changeObjects(server, 'restored', 'imported');
    const pastMs = Math.ceil((Date.now() + 100) / 1000) * 1000;
    await until('that second has passed', () => Date.now() > pastMs + 100);
    await changeObjects(server, 'undone', 'restored');
    await send(server, 'DELETE', '/api/v1/namespaces/default/events/leased');
    await until('the backup has that second', async () => (await restorableUntilMs()) > pastMs);
    const restore = ['restore', backup, '--all', '--to', new Date(pastMs).toISOString(), '--key-file', keyFile];
    // The apiserver renews its own lease every ten seconds. A restore skips a key that changes meanwhile.
    await until('a restore skips no key', async () => {
      const { code, err } = await first.run(restore);
      if (code !== 0) assert.match(err, /skipped, because other clients changed them/);
      return code === 0;
    });
    await assertObjects(server, past);
  });

  const second = await startStandby('second', first);
  await t.test('a planned promotion loses nothing', async () => {
    const objects = await changeObjects(server, 'promoted', 'restored');
    await second.cairn('mirror', 'promote');
    pointAt(second);
    await first.server.stop('SIGKILL');
    await assertObjects(server, objects);
  });

  await t.test('a forced promotion removes the lost writes from the cache', async () => {
    const kept = await changeObjects(server, 'kept', 'promoted');
    const third = await startStandby('third', second);
    sourcePort = closedPort;
    link.cut();
    await changeObjects(server, 'lost', 'kept');
    await second.server.stop('SIGKILL');
    await third.cairn('mirror', 'promote', '--force', '--yes');
    pointAt(third);
    await assertObjects(server, kept);
    await changeObjects(server, 'lost', 'kept');
    assert.deepEqual(await leaseOfEvent(third), lease);
  });
});
