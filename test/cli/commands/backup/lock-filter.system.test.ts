import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { keyspaceRevision, writeEtcd } from '../../../../src/cli/commands/etcd/keyspace-calls.ts';
import type { Item } from '../../../../src/cli/commands/transfer/import/format.ts';
import { ImportLocks } from '../../../../src/cli/commands/transfer/import/import-locks.ts';
import { CALLS_OF } from '../../../../src/client/calls.ts';
import { AuthError, type CairnClient } from '../../../../src/client/index.ts';
import { until } from '../../../integration/data-directory.ts';
import { folderOf, MemoryBackup, put } from '../../../streams/backup/backup-fixture.ts';
import { changes, keyspaceNode, LEASE } from '../etcd/keyspace-node.ts';

const ENDED_LEASE = 0x694d_77aa_9e38_260fn;

async function revisionsOf(client: CairnClient, prefix: string): Promise<Record<string, number>> {
  const found: Record<string, number> = {};
  for await (const { key, revision } of client.rangeKeys({ prefix })) found[key] = revision;
  return found;
}

/** Resolves with the function that releases the lock. The ttl is so long that no renewal happens. */
function hold(client: CairnClient, name: string): Promise<() => Promise<void>> {
  return new Promise((acquired) => {
    const held: Promise<void> = client.lock(name, { ttlSeconds: 3600 }, () => {
      return new Promise((release) => acquired(() => (release(), held)));
    });
  });
}

test('Rule restores-leave-locks: no restore removes a held lock or its queue, or brings back a released lock', async (t) => {
  const { client, cairn } = await keyspaceNode(t);
  await client.put('lock:{door}', 'open');
  const releaseOld = await hold(client, 'old');
  const at = (await client.put('mark', 1)).revision;
  const backup = folderOf(t, new MemoryBackup().base(at, (await cairn('range')).out.trimEnd().split('\n')));
  await releaseOld();
  const release = await hold(client, 'held');
  const waiting = hold(client, 'held');
  await until('the contender waits', async () => (await client.count({ prefix: 'lock-queue:' })).count === 1);
  const locks = async (): Promise<object> => ({ ...(await revisionsOf(client, 'lock')), 'lock:{door}': 0 });
  const before = await locks();

  for (const words of [
    [backup, '--to', String(at), '--all'],
    [backup, '--to', String(at), '--prefix', 'lock'],
    ['--prefix', 'lock', '--at', String(at)],
  ]) {
    await client.put('lock:{door}', 'shut');
    for (const { out, err } of [await cairn('restore', ...words, '--dry-run'), await cairn('restore', ...words)]) {
      assert.match(out, /"written":1,"deleted":0,.*"locks":5,/);
      assert.match(err, /left alone, because they belong to locks or elections: 5 keys: lock-queue:\{held\}:/);
    }
    assert.equal((await client.get('lock:{door}'))?.value, 'open');
    assert.deepEqual(await locks(), before);
  }
  const now = String((await client.put('mark', 2)).revision);
  for (const words of [
    ['lock:{old}', '--at', String(at)],
    ['lock:{held}', '--at', String(at), '--delete'],
    ['lock:{held}', '--at', now, '--ttl', '1h'],
  ]) {
    assert.match((await cairn('restore', ...words)).err, /is left alone/);
    assert.deepEqual(await locks(), before);
  }
  await release();
  await (
    await waiting
  )();
});

function locksOf(lease: bigint): Record<string, string> {
  const id = BigInt.asIntN(64, lease);
  const names = [`job/${id.toString(16)}`, `election/e/${id}`, `/locks/${lease % 7n}x`, `/service/${lease}/leader`];
  return Object.fromEntries(names.map((name) => [name, '1']));
}

/** The locks of one lease existed at `at`, and those of another lease exist now. */
async function withEtcdLocks(t: TestContext) {
  const node = await keyspaceNode(t);
  const { client, cairn } = node;
  await cairn('etcd', 'enable');
  for (const ID of [LEASE, ENDED_LEASE]) await writeEtcd(client, { grant: { ID, TTL: 3600 } });
  await writeEtcd(client, changes(locksOf(ENDED_LEASE), ENDED_LEASE));
  const at = (await writeEtcd(client, changes({ 'users/1': '1', 'team/leader': '1' }))).revision;
  await writeEtcd(client, { revoke: { ID: ENDED_LEASE }, writable: [{ rangeEnd: Uint8Array.of(0) }] });
  await writeEtcd(client, changes({ 'users/1': null, 'team/leader': '2' }));
  await writeEtcd(client, changes({ ...locksOf(LEASE), 'events/2': '1' }, LEASE));
  const assertRestored = async (...words: string[]): Promise<void> => {
    assert.match((await cairn('restore', ...words)).out, /"written":2,"deleted":1,.*"locks":8,/);
    const expected = [...Object.keys(locksOf(LEASE)), 'users/1', 'team/leader'];
    assert.deepEqual(Object.keys(await node.list()), expected.sort());
    assert.deepEqual(Object.keys(await revisionsOf(client, 'leases')), [`leases{etcd}${LEASE.toString(16)}`]);
  };
  return { client, at: String(at), assertRestored };
}

test('a backup restores etcd keys, but neither the locks of etcd clients nor their ended leases', async (t) => {
  const { assertRestored } = await withEtcdLocks(t);
  const line = (key: string, value: string, lease = 0n): string =>
    `${put(key, value, 5).slice(0, -1)},"etcd":{"createRevision":5,"version":1,"lease":"${lease.toString(16)}"}}`;
  const lines = [
    line(`leases{etcd}${ENDED_LEASE.toString(16)}`, '{"ttl":3600}'),
    line('state{etcd}', '{"compactRevision":1}'),
    ...Object.keys(locksOf(ENDED_LEASE)).map((name) => line(`{etcd}${name}`, '1', ENDED_LEASE)),
    ...['users/1', 'team/leader'].map((name) => line(`{etcd}${name}`, '1')),
  ];
  await assertRestored(folderOf(t, new MemoryBackup().base(10, lines.sort())), '--to', '10', '--all');
});

for (const isCompacted of [false, true]) {
  test(`the history restores etcd keys, but no locks, ${isCompacted ? 'after' : 'without'} a compaction`, async (t) => {
    const { client, at, assertRestored } = await withEtcdLocks(t);
    if (isCompacted) await writeEtcd(client, { compact: { revision: (await keyspaceRevision(client))! } });
    await assertRestored('--prefix', '{etcd}', '--at', at);
  });
}

test('after a compaction, the lease of the past version decides, whatever the key looks like', async (t) => {
  const { client, cairn, list } = await keyspaceNode(t);
  await cairn('etcd', 'enable');
  for (const ID of [7n, LEASE]) await writeEtcd(client, { grant: { ID, TTL: 3600 } });
  const data = ['/locks/door', '/orders/20270102093000', '/orders/7', '/orders/a1b2c3d4e5f60718', '/team/leader'];
  const all = (value: string | null): Record<string, string | null> =>
    Object.fromEntries(data.map((name) => [name, value]));
  await writeEtcd(client, changes({ '/job/7': '1' }, 7n));
  const at = String((await writeEtcd(client, changes(all('1')))).revision);
  for (const words of [['--prefix', '{etcd}'], ['{etcd}/locks/door'], ['{etcd}/orders/20270102093000']]) {
    const { revision } = await writeEtcd(client, changes({ ...all(null), '/job/7': null }));
    await writeEtcd(client, { compact: { revision } });
    await cairn('restore', ...words, '--at', at);
    assert.deepEqual(Object.keys(await list()), words.length === 2 ? data : [words[0]!.slice('{etcd}'.length)]);
  }
});

test('Rule imports-leave-locks: no import writes a lock, or changes a held lock or its queue', async (t) => {
  const { client, cairn, run } = await keyspaceNode(t);
  await client.put('lock:{door}', 'open');
  const releases = [await hold(client, 'old'), await hold(client, 'both')];
  const files = [(await cairn('export')).out, (await cairn('export', '--format', 'csv')).out];
  for (const release of releases) await release();
  const release = await hold(client, 'both');
  const locks = async (): Promise<object> => ({ ...(await revisionsOf(client, 'lock')), 'lock:{door}': 0 });
  const before = await locks();

  for (const file of files) {
    await client.put('lock:{door}', 'shut');
    assert.match((await run(['import', '--dry-run'], file)).err, /left alone.*: 4 keys[^]*would write 1 key/);
    const { code, out, err } = await run(['import'], file);
    assert.deepEqual([code, out], [0, '{"written":1,"failed":0,"locks":4}\n']);
    assert.match(err, /left alone, because they belong to locks or elections: 4 keys: lock:\{both\}, /);
    assert.equal((await client.get('lock:{door}'))?.value, 'open');
  }
  const changing = '{"delete":"lock:{both}"}\n{"key":"lock:{both}","value":1}\n{"delete":"lock:{both}:renewed"}\n';
  const { out, err } = await run(['import'], changing);
  assert.equal(out, '{"written":0,"failed":0,"locks":2}\n');
  assert.match(err, /: 2 keys: lock:\{both\}, lock:\{both\}:renewed\n/);
  assert.deepEqual(await locks(), before);
  await release();
});

test('an import and a restore write data that is only named like a renewal or a queue entry', async (t) => {
  const { client, cairn, run } = await keyspaceNode(t);
  const keys = ['lock-queue:{door}:2027010209300000-ann', 'lock:{door}:renewed'];
  const file = keys.map((key) => `{"key":"${key}","value":"monday"}\n`).join('');
  assert.equal((await run(['import'], file)).out, '{"written":2,"failed":0}\n');
  const at = (await client.put('mark', 1)).revision;
  for (const key of keys) await client.delete(key);
  await cairn('restore', '--prefix', 'lock', '--at', String(at));
  for (const key of keys) assert.equal((await client.get(key))?.value, 'monday');
});

test('an import writes and names the keys that end with a short lease id, except a mutex', async (t) => {
  const { client, cairn, run, list } = await keyspaceNode(t);
  await cairn('etcd', 'enable');
  for (const ID of [7n, 1000n, 20_270_102_093_000n]) await writeEtcd(client, { grant: { ID, TTL: 3600 } });
  await writeEtcd(client, changes({ '/job/3e8': '' }, 1000n));
  await writeEtcd(client, changes({ '/orders/1000': '1', '/orders/20270102093000': '1', '/tags/7': '' }));
  const file = (await cairn('export')).out;
  for (const name of Object.keys(await list())) await writeEtcd(client, changes({ [name]: null }));
  const { out, err } = await run(['import'], file);
  assert.equal(out, '{"written":3,"failed":0,"locks":1}\n');
  assert.match(err, /whether they had a lease: 3 keys: \{etcd\}\/orders\/1000, /);
  assert.deepEqual(Object.keys(await list()), ['/orders/1000', '/orders/20270102093000', '/tags/7']);
});

test('a user who may not list the leases finds a lock among many keys with few reads', async (t) => {
  const { client, cairn } = await keyspaceNode(t);
  await cairn('etcd', 'enable');
  await writeEtcd(client, { grant: { ID: 7n, TTL: 3600 } });
  await writeEtcd(client, changes({ '/orders/7': '' }, 7n));
  t.mock.method(client, 'rangeKeys', () => {
    throw new AuthError('forbidden', 'no right', 'refused');
  });
  const unary = t.mock.method(CALLS_OF.get(client)!, 'unary');
  async function* pages(): AsyncGenerator<Item[]> {
    const itemOf = (_: unknown, number: number): Item => ({
      number,
      bytes: 9,
      operation: { put: `{etcd}/orders/${number}`, value: 1 },
    });
    yield await Promise.resolve(Array.from({ length: 500 }, itemOf));
  }
  const locks = new ImportLocks(client);
  for await (const items of locks.without(pages())) assert.equal(items.length, 499);
  assert.deepEqual([locks.skipped.first.map(String), unary.mock.callCount()], [['{etcd}/orders/7'], 1 + 5]);
});

test('an import finds a readable lock between forbidden keys, and names the keys that it could not check', async (t) => {
  const { client } = await keyspaceNode(t);
  await client.put('lock:{m}', { holder: 'ann', ttlSeconds: 15 });
  const getManyRaw = client.getManyRaw.bind(client);
  const reads = t.mock.method(client, 'getManyRaw', (keys: readonly Buffer[]) =>
    keys.every((key) => String(key) === 'lock:{m}')
      ? getManyRaw(keys)
      : Promise.reject(new AuthError('forbidden', 'no right', 'refused')),
  );
  const importOf = async (names: readonly string[]): Promise<{ skipped: string[]; said: string }> => {
    async function* pages(): AsyncGenerator<Item[]> {
      yield await Promise.resolve(
        names.map((name, number) => ({ number, bytes: 9, operation: { put: `lock:{${name}}`, value: 1 } })),
      );
    }
    const locks = new ImportLocks(client);
    for await (const items of locks.without(pages())) assert.ok(items.length > 0);
    let said = '';
    locks.report({ stderr: { write: (text: string) => (said += text) } } as never);
    return { skipped: locks.skipped.first.map(String), said };
  };
  assert.deepEqual((await importOf(['a', 'm', 'z'])).skipped, ['lock:{m}']);
  assert.match(
    (await importOf(Array.from({ length: 2000 }, (_, i) => String(i)))).said,
    /without a check for held locks/,
  );
  assert.ok(reads.mock.callCount() < 200, `${reads.mock.callCount()} reads`);
});

test('an import leaves the locks of etcd clients alone, by the leases of the file and of the cluster', async (t) => {
  const { client, cairn, run, list } = await keyspaceNode(t);
  await cairn('etcd', 'enable');
  for (const ID of [LEASE, ENDED_LEASE]) await writeEtcd(client, { grant: { ID, TTL: 3600 } });
  await writeEtcd(client, changes({ [`job/${ENDED_LEASE.toString(16)}`]: '1' }, ENDED_LEASE));
  await writeEtcd(client, changes(locksOf(LEASE), LEASE));
  await writeEtcd(client, changes({ 'orders/20270102093000': '1', 'team/leader': '1' }));
  const [whole, expected] = [(await cairn('export')).out, Object.keys(await list())];
  await writeEtcd(client, { revoke: { ID: ENDED_LEASE }, writable: [{ rangeEnd: Uint8Array.of(0) }] });
  const withoutLeases = (await cairn('export', '{etcd}')).out;
  const fed = '{"key":"{etcd}/locks/a","value":1,"etcd":{"createRevision":5,"version":1,"lease":"9"}}\n';

  for (const file of [whole, withoutLeases + fed]) {
    await writeEtcd(client, changes({ 'orders/20270102093000': null, 'team/leader': null }));
    const { out, err } = await run(['import'], file);
    assert.equal(out, '{"written":2,"failed":0,"locks":5}\n');
    assert.match(err, /does not record whether they had a lease: 1 key: \{etcd\}team\/leader/);
    const found = await list();
    assert.deepEqual(
      Object.keys(found),
      expected.filter((name) => !name.endsWith(ENDED_LEASE.toString(16))),
    );
    for (const name of Object.keys(locksOf(LEASE))) assert.equal(found[name]!.lease, LEASE);
  }
});
