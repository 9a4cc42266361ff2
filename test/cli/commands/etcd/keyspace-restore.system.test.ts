import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { INLINE_COMPRESSOR } from '../../../../sim/ports/inline-compressor.ts';
import { MemoryTarget } from '../../../../sim/ports/memory-target.ts';
import { Prng } from '../../../../sim/prng.ts';
import { CairnError } from '../../../../src/base/errors.ts';
import { SimMachine } from '../../../../sim/sim-machine.ts';
import { Target } from '../../../../src/cli/commands/etcd/import/target.ts';
import { writeEtcd } from '../../../../src/cli/commands/etcd/keyspace-calls.ts';
import type { CairnClient } from '../../../../src/client/index.ts';
import type { EtcdResult, EtcdWrite } from '../../../../src/encoding/codec/etcd-messages.ts';
import { sleep } from '../../../../src/ports/backoff.ts';
import { afterwards, SMALL, temporaryDirectory } from '../../../integration/data-directory.ts';
import { startServer } from '../../../integration/server-process.ts';
import { SimNode } from '../../../server/node/sim-node.ts';
import { folderOf, MemoryBackup, put } from '../../../streams/backup/backup-fixture.ts';
import { runCli } from '../../run-cli.ts';
import { changes, complete, keyspaceNode, LEASE, LIST, listed } from './keyspace-node.ts';

/** A simulated node writes the backup. `past` is in its full backup, and `newest` also needs its incremental files. */
async function backUp(t: TestContext, { scansCluster = false } = {}) {
  const machine = SimMachine.first(new Prng(1));
  const target = new MemoryTarget();
  const backups = { openTarget: () => target, compressor: INLINE_COMPRESSOR };
  const sim = await SimNode.start(machine, { backups });
  const { node, service } = sim;
  const write = (each: EtcdWrite): Promise<EtcdResult> => sim.run(node.etcd.kv(null).write(each));
  if (scansCluster) {
    const openTables = service.openTables.bind(service);
    service.openTables = async () =>
      Object.assign(await openTables(), {
        localReplicas: () => null,
        chunks: () => Promise.reject(new CairnError('unavailable', 'no node serves chunks')),
      });
  }
  await sim.run(node.membership.start());
  await sim.run(node.etcd.keyspace.enable());
  await write(complete({ grant: { ID: LEASE, TTL: 3600 } }));
  await write(complete({ grant: { ID: 7n, TTL: 7200 } }));
  await write(changes({ 'lock/z': '' }, LEASE));
  await write(changes({ 'lock/a': '{"a":\t1}' }, LEASE));
  await write(changes({ '\xff\0': ' 1\n', counter: '1', gone: '"\xff"' }));
  await write(changes({ counter: '2' }));
  await sim.run(node.backups!.set({ address: '/backup', settings: {}, keep: '7d', baseEveryMs: 3_600_000 }));
  await sim.run(sleep(machine.clock, 20_000), 30_000);
  const { revision } = await sim.run(sim.put('plain', '1'));
  const past = listed(await write(LIST));
  await write(changes({ counter: '3', gone: null, later: '\0', 'lock/a': 'free' }));
  await write(changes({ event: '1' }, LEASE));
  await sim.run(sleep(machine.clock, 20_000), 30_000);
  return { folder: folderOf(t, target as MemoryBackup), revision, past, newest: listed(await write(LIST)) };
}

async function leasesOf(client: CairnClient): Promise<{ ttl: number; revision: number }[]> {
  const leases = [];
  for await (const { value, revision } of client.range<{ ttl: number }>({ prefix: 'leases{etcd}' })) {
    leases.push({ ttl: value.ttl, revision });
  }
  return leases;
}

function revoke(client: CairnClient): Promise<EtcdResult> {
  return writeEtcd(client, { revoke: { ID: LEASE }, writable: [{ rangeEnd: Uint8Array.of(0) }] });
}

test('Rule backups-restore-what-was: a backup restores the etcd keyspace', async (t) => {
  const { folder, revision, past, newest } = await backUp(t);
  const { cairn, client, list } = await keyspaceNode(t);
  const restore = (...flags: string[]) => cairn('restore', folder, '--to', ...flags);

  await t.test('a dry run enables nothing', async () => {
    assert.match((await restore('newest', '--dry-run')).err, /would enable the etcd keyspace\nwould write 7 keys/);
    assert.equal((await cairn('range')).out, '');
  });
  await t.test('the keys have their fields, the leases begin after the last key, and a Compact ends it', async () => {
    await restore('newest');
    assert.deepEqual(await list(), newest);
    const leases = await leasesOf(client);
    assert.deepEqual(
      leases.map(({ ttl }) => ttl),
      [7200, 3600],
    );
    const { compactRevision } = JSON.parse((await cairn('etcd', 'status', '--json')).out) as {
      compactRevision: number;
    };
    for await (const key of client.rangeKeys({ prefix: '{etcd}' })) {
      for (const lease of leases) assert.ok(key.revision < lease.revision && lease.revision <= compactRevision);
    }
  });
  await t.test('a repeated restore writes no key', async () => {
    assert.match((await restore('newest', '--all')).out, /"written":0,"deleted":0,"same":7,/);
  });
  await t.test('a running cluster goes back to a past revision, with its attachments', async () => {
    const dry = await restore(String(revision), '--all', '--dry-run');
    assert.deepEqual(await list(), newest);
    for (const { out } of [dry, await restore(String(revision), '--all')])
      assert.match(out, /"written":3,"deleted":2,/);
    assert.deepEqual(await list(), past);
    await revoke(client);
    assert.deepEqual(Object.keys(await list()), ['counter', 'gone', '\xff\0']);
  });
  await t.test('a prefix gets the leases of its keys, and leaves other keys alone', async () => {
    await restore('newest', '--prefix', '{etcd}lock/');
    assert.deepEqual(await list(), { ...past, 'lock/a': newest['lock/a'] });
    assert.equal((await leasesOf(client))[1]!.ttl, 3600);
  });
  await t.test('a prefix that happens to cover the leases leaves them alone', async () => {
    const revoked = await revoke(client);
    await restore('newest', '--prefix', 'l');
    await cairn('restore', '--prefix', 'l', '--at', String(revoked.revision - 1));
    assert.equal((await leasesOf(client)).length, 1);
  });
  await t.test('a key that a client has deleted meanwhile stays deleted', async () => {
    const deleted = await writeEtcd(client, changes({ counter: null }));
    const key = { key: Buffer.from('counter'), value: Buffer.from('1'), createRevision: 1, version: 1 };
    for (const [wrong, code] of [
      [{ unchangedSince: deleted.revision - 1 }, 'precondition_failed'],
      [{ createRevision: 2 ** 52 }, 'invalid_request'],
      [{ version: 0 }, 'invalid_request'],
      [{ contentType: 'x'.repeat(256) }, 'invalid_request'],
      [{ value: Buffer.from('{') }, 'invalid_json'],
    ] as const) {
      await assert.rejects(writeEtcd(client, { restore: { ...key, ...wrong } }), { code });
    }
  });
  await t.test('a backup from before the keyspace empties it', async () => {
    await cairn('restore', folderOf(t, new MemoryBackup().base(10, [put('a', '1', 5)])), '--to', '10', '--all');
    assert.deepEqual(await list(), {});
  });
  await t.test('the backup passes its verification', async () => {
    const { out, err } = await runCli(['backup', 'verify', folder]);
    assert.match(out, /"verified":true,"count":7,/, err);
  });
});

test('a full backup that scans the cluster has the fields too, and fits an enabled keyspace that is empty', async (t) => {
  const { folder, newest } = await backUp(t, { scansCluster: true });
  const { cairn, list } = await keyspaceNode(t);
  await cairn('etcd', 'enable');
  await cairn('restore', folder, '--to', 'newest');
  assert.deepEqual(await list(), newest);
});

test('a cluster whose clock is behind keeps the order of create_revisions, and takes values of 1.5 MB', async (t) => {
  const future = 2 ** 52;
  const value = 'x'.repeat(1_500_000);
  const line = (key: string, createRevision: number): string =>
    JSON.stringify({ key, value, revision: future, etcd: { createRevision, version: 2, lease: '0' } });
  const backup = new MemoryBackup().base(future, [line('{etcd}a', future), line('{etcd}b', future - 1)]);
  const { cairn, list } = await keyspaceNode(t);
  assert.match((await cairn('restore', folderOf(t, backup), '--to', 'newest')).err, /ms behind the backup/);
  const { a, b } = await list();
  assert.deepEqual([a!.createRevision - b!.createRevision, a!.value], [1, `"${value}"`]);
});

test('Rule etcd-imports-are-exclusive: a backup of an unfinished import restores a closed keyspace', async (t) => {
  const line = (key: string, value: unknown, revision: number): string =>
    JSON.stringify({ key, value, revision, etcd: { createRevision: 2, version: 3, lease: '0' } });
  const state = (revision: number, run?: string): string =>
    line('state{etcd}', { compactRevision: revision, import: run && { source: 'e1', run } }, revision);
  // At revision 20, the restore meets the key before the state. At revision 30, the import has finished.
  const backup = new MemoryBackup()
    .base(10, [put('plain', '1', 4), state(5, 'a'), line('{etcd}a', 1, 6)])
    .changes(10, 30, state(15, 'b'), state(25));
  const { cairn, run, client, list } = await keyspaceNode(t);
  const restore = ['restore', folderOf(t, backup), '--to'];
  const assertRefused = async (words: readonly string[], reason: RegExp): Promise<void> => {
    await cairn('put', 'plain', '2');
    const before = (await cairn('range')).out;
    const { code, err } = await run([...restore, ...words]);
    assert.match(err, reason);
    assert.notEqual(code, 0);
    assert.equal((await cairn('range')).out, before);
  };
  for (const words of [['20'], ['10', '--all'], ['20', '--prefix', '{etcd}']]) {
    assert.match((await cairn(...restore, ...words, '--dry-run')).err, /would close/);
    assert.match((await cairn(...restore, ...words)).err, /is closed.*--finish/);
    await assert.rejects(list(), /is closed/);
  }
  await assertRefused(['30', '--all'], /is closed/);
  await cairn(...restore, '30', '--prefix', 's');

  const target = new Target(client);
  await assert.rejects(target.begin('e2', 0), /an import from the etcd cluster e1/);
  await target.begin('e1', 0);
  await target.open(0);
  await cairn('put', '{etcd}b', '1');
  await assertRefused(['20', '--all'], /unfinished import.*in use/);
  await assertRefused(['20', '--prefix', '{etcd}b'], /unfinished import.*in use/);
  await cairn(...restore, '20', '--prefix', 's');
  assert.deepEqual((await list())['a'], { value: '1', createRevision: 2, version: 3, lease: 0n });
});

test('a prefix of etcd keys is not restored from the history of an unfinished import', async (t) => {
  const { cairn, run, client, list } = await keyspaceNode(t);
  const target = new Target(client);
  await target.begin('e1', 0);
  const during = String((await client.getRaw('state{etcd}'))!.revision);
  await target.open(0);
  const after = String((await writeEtcd(client, changes({ a: '1' }))).revision);
  await writeEtcd(client, changes({ b: '1' }));
  for (const words of [['{'], ['{etcd}a'], ['{etcd}', '--dry-run']]) {
    const { code, err } = await run(['restore', '--at', during, '--prefix', ...words]);
    assert.match(err, /import of etcd was unfinished/);
    assert.equal(code, 4);
  }
  await cairn('restore', '--at', during, '--prefix', 's');
  assert.deepEqual(Object.keys(await list()), ['a', 'b']);
  await cairn('restore', '--at', after, '--prefix', '{etcd}');
  assert.deepEqual(Object.keys(await list()), ['a']);
});

test('a restore changes nothing if its user lacks a right for the etcd keyspace', async (t) => {
  const { folder } = await backUp(t);
  const data = temporaryDirectory(t);
  const node = await startServer(data, [...SMALL, '--partitions', '1']);
  afterwards(t, () => node.stop('SIGKILL'));
  const run = (token: string, words: readonly string[]) =>
    runCli([...words, '--url', `http://127.0.0.1:${node.httpPort}`], 'a long password\n', { CAIRN_TOKEN: token });
  const cairn = async (token: string, ...words: string[]): Promise<string> => {
    const { code, out, err } = await run(token, words);
    assert.equal(code, 0, err);
    return out.trim();
  };
  await cairn('', 'init', '--data-dir', data);
  const admin = await cairn('', 'auth', 'login', '--user', 'admin');
  await cairn(admin, 'auth', 'enable');
  const tokenOf = async (name: string, prefix: string): Promise<string> => {
    await cairn(admin, 'role', 'set', name, '--read', prefix, '--write', prefix);
    await cairn(admin, 'user', 'set', name, '--roles', name);
    return cairn(admin, 'token', 'create', '--user', name, '--ttl', '1h');
  };
  const [narrow, wide] = [await tokenOf('narrow', '{etcd}lock/'), await tokenOf('wide', '{etcd}')];
  const restore = ['restore', folder, '--to', 'newest', '--prefix', '{etcd}lock/'];
  const assertRefused = async (token: string, reason: RegExp): Promise<void> => {
    const before = await cairn(admin, 'range');
    for (const words of [[...restore, '--dry-run'], restore]) {
      const { code, err } = await run(token, words);
      assert.match(err, reason);
      assert.equal(code === 0, words.includes('--dry-run'));
    }
    assert.equal(await cairn(admin, 'range'), before);
  };

  await assertRefused(wide, /is not allowed to enable the etcd keyspace/);
  await cairn(admin, 'etcd', 'enable');
  const { revision } = JSON.parse(await cairn(narrow, 'put', '{etcd}lock/newer', '1')) as { revision: number };
  await cairn(narrow, 'put', '{etcd}lock/newer', '2');
  const undone = await run(narrow, ['restore', '--prefix', '{etcd}lock/', '--at', String(revision)]);
  assert.match(undone.err, /cannot check whether an import/);
  assert.equal(undone.code, 0);
  await assertRefused(narrow, /is not allowed to write all keys under "\{etcd\}"/);
  assert.match(await cairn(wide, ...restore), /"written":2,"deleted":1,/);
});
