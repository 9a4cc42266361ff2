// `cairn etcd import` against a real etcd.

import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { PassThrough } from 'node:stream';
import { test } from 'node:test';
import type { EtcdClient } from '../../../bench/runner/etcd-client.ts';
import { ImportRun } from '../../../src/cli/commands/etcd/import/import-run.ts';
import { EVERY_KEY, EtcdSource } from '../../../src/cli/commands/etcd/import/source.ts';
import { Target } from '../../../src/cli/commands/etcd/import/target.ts';
import { EXIT_CODES } from '../../../src/cli/exit-code.ts';
import { CairnClient } from '../../../src/client/index.ts';
import { changes } from '../../cli/commands/etcd/keyspace-node.ts';
import type { Ran } from '../../cli/run-cli.ts';
import { proxy } from '../../client/proxy.ts';
import { CertificateFolder } from '../../integration/certificate-folder.ts';
import { afterwards, TIMEOUT_MS, until } from '../../integration/data-directory.ts';
import { connect } from '../../server/api/etcd/etcd-node.ts';
import { missing, runTool } from '../tool.ts';
import { startSource, startTarget, untilPrinted } from './move-parts.ts';

const skip = missing('etcd') || missing('etcdctl');
const LEASE = 0x7234_5678_9abc_def1n;

async function change(client: EtcdClient, values: Record<string, string | null>, lease = 0n): Promise<number> {
  return (await client.call('Txn', changes(values, lease).txn!)).header.revision;
}

async function contents(client: EtcdClient): Promise<unknown[]> {
  const { kvs } = await client.call('Range', EVERY_KEY);
  return kvs.map(({ key, value, createRevision, version, lease }) => [key, value, createRevision, version, lease]);
}

function assertFailed({ code, err }: Ran, expected: keyof typeof EXIT_CODES, message: RegExp): void {
  assert.match(err, message);
  assert.equal(code, EXIT_CODES[expected], err);
}

test('an import survives a kill and a compaction, and ends with the keys and leases of etcd', { skip }, async (t) => {
  const [source, target] = await Promise.all([startSource(t), startTarget(t)]);
  const [etcd, cairn] = [await connect(t, source.url), await connect(t, target.url)];
  const link = await proxy(t, () => source.port);
  const command = ['etcd', 'import', '--from', `127.0.0.1:${link.port}`];
  const untilCopied = (key: string): Promise<void> =>
    until(`${key} is copied`, async () => (await target.run(['get', `{etcd}${key}`])).code === 0);
  for (const ID of [LEASE, 7n, 8n]) await etcd.call('LeaseGrant', { ID, TTL: 3600 });
  for (let i = 0; i < 12; i++) {
    await change(etcd, Object.fromEntries(Array.from({ length: 100 }, (_, j) => [`/list/${i}/${j}`, `{"j":${j}}`])));
  }
  await change(etcd, { '\0': '', '\xff\xff': ' 1\n', ['k'.repeat(4090)]: '1', large: '\xfe'.repeat(1_500_000) });
  for (const key of ['lock/z', 'lock/a', 'lock/z']) await change(etcd, { [key]: '' }, LEASE);
  await change(etcd, { expiring: '1' }, 7n);

  await t.test('a call that fails after more than a minute is repeated', async (t) => {
    const reader = new EtcdSource(
      { urls: [`http://127.0.0.1:${link.port}`], tls: () => ({}), login: () => null },
      TIMEOUT_MS,
    );
    afterwards(t, () => reader.close());
    const revision = await reader.revision();
    link.cut();
    const reading = reader.revision();
    const now = performance.now.bind(performance);
    t.mock.method(performance, 'now', () => now() + 61_000);
    assert.equal(await reading, revision);
  });

  await t.test('a key that is too long is named, and --abort empties the keyspace', async () => {
    await change(etcd, { ['x'.repeat(4091)]: '1' });
    assertFailed(await target.run(command), 'usage', /key "xxx.* is too long: expected at most 4090 bytes, found 4091/);
    await change(etcd, { ['x'.repeat(4091)]: null });
    await target.cairn('etcd', 'import', '--abort');
    assert.deepEqual(await contents(cairn), []);
  });

  await t.test('the keyspace is closed while the import follows', async () => {
    const follower = target.spawn(command);
    await untilPrinted(follower, 'following');
    await assert.rejects(contents(cairn), /is closed/);
    assert.equal((await fetch(`${target.url}/health`)).status, 503);
    await assert.rejects(change(cairn, { early: '1' }), /is closed/);
    assertFailed(await target.run(['put', '{etcd}early', '1']), 'usage', /is closed/);
    assert.match((await target.cairn('etcd', 'status')).err, /is closed/);
    await change(etcd, { followed: '1', '/list/0/0': null });
    await untilCopied('followed');

    process.kill(follower.pid, 'SIGSTOP');
    link.cut();
    await change(etcd, { followed: null });
    await etcd.call('Compact', { revision: await change(etcd, { compacted: '1' }) });
    process.kill(follower.pid, 'SIGCONT');
    await untilPrinted(follower, 'wrote 1, deleted 1');
    await follower.stop('SIGKILL');
    await etcd.call('DeleteRange', { key: Buffer.from('/list/1'), rangeEnd: Buffer.from('/list/6') });
  });

  await t.test('a write during the comparison keeps the keyspace closed, but the end of a lease does not', async () => {
    const client = new CairnClient({ endpoints: [`127.0.0.1:${target.server.clientPort}`] });
    const reader = new EtcdSource({ urls: [source.url], tls: () => ({}), login: () => null }, TIMEOUT_MS);
    afterwards(t, () => client.close().then(() => reader.close()));
    const finishDuring = (event: () => Promise<unknown>): Promise<unknown> => {
      const writer = new Target(client);
      const grant = writer.grant.bind(writer);
      writer.grant = (id, ttlSeconds) => grant(id, ttlSeconds).then(async () => void (id === 7n && (await event())));
      writer.open = () => Promise.reject(new Error('killed before the last step'));
      const stream = new PassThrough();
      return new ImportRun({ stdin: stream, stdout: stream, stderr: stream, environment: {} }, reader, writer).finish();
    };
    const put = (): Promise<number> => change(etcd, { compacted: '2' });
    const revoke = (): Promise<unknown> => etcd.call('LeaseRevoke', { ID: 7n });
    await assert.rejects(finishDuring(put), /"compacted" has changed/);
    const compact = async (): Promise<unknown> => etcd.call('Compact', { revision: await put().then(put) });
    await assert.rejects(finishDuring(compact), /has compacted.*stays closed/);
    await assert.rejects(finishDuring(revoke), /before the last step/);
  });

  await t.test('--finish replaces the following run, and opens an equal keyspace', async () => {
    const revision = await change(etcd, { last: '1' });
    const following = target.run(command);
    await untilCopied('last');
    await target.cairn(...command, '--finish');
    assert.equal((await following).code, 0);
    assert.deepEqual(await contents(cairn), await contents(etcd));
    assert.equal((await etcd.call('Range', EVERY_KEY)).header.revision, revision);
    assert.ok((await cairn.call('Range', EVERY_KEY)).kvs.every(({ modRevision }) => modRevision > revision));
    await assert.rejects(cairn.call('Range', { ...EVERY_KEY, revision }), /compacted/);
    assert.deepEqual(new Set((await cairn.call('LeaseLeases', {})).leases.map(({ ID }) => ID)), new Set([8n, LEASE]));
    const { grantedTTL, keys } = await cairn.call('LeaseTimeToLive', { ID: LEASE, keys: true });
    assert.deepEqual([grantedTTL, keys.length], [3600, 2]);
  });

  await t.test('no command changes the keyspace afterwards', async () => {
    await change(cairn, { last: '2', added: '1' });
    const before = await contents(cairn);
    assertFailed(await target.run(command), 'conflict', /keyspace in use/);
    assertFailed(await target.run([...command, '--finish']), 'conflict', /keyspace in use/);
    assertFailed(await target.run(['etcd', 'import', '--abort']), 'conflict', /no unfinished import/);
    assert.deepEqual(await contents(cairn), before);
  });
});

test('an import uses a client certificate, and logs in again when its token has expired', { skip }, async (t) => {
  const folder = await CertificateFolder.make(t, '127.0.0.1', ['n1']);
  await folder.run('client', 'root');
  const [ca, cert, key] = [folder.file('ca.crt'), folder.file('client-root.crt'), folder.file('client-root.key')];
  writeFileSync(folder.file('jwt'), 'a key for signing tokens');
  const flags = [
    ...['--cert-file', folder.file('node-n1.crt'), '--key-file', folder.file('node-n1.key')],
    ...['--client-cert-auth', '--trusted-ca-file', ca, '--bcrypt-cost', '4'],
    ...['--auth-token', `jwt,priv-key=${folder.file('jwt')},sign-method=HS256,ttl=3s`],
  ];
  const [source, target] = await Promise.all([startSource(t, 'https', flags), startTarget(t)]);
  const access = ['--endpoints', source.url, '--cacert', ca, '--cert', cert, '--key', key, '--dial-timeout', '60s'];
  for (const words of [
    ...['user add root:unused', 'user add reader:secret', 'role add reader', 'user grant-role reader reader'],
    ...['role grant-permission reader read  --prefix', 'auth enable'],
  ]) {
    const { status, output } = runTool('etcdctl', [...access, ...words.split(' ')], folder.directory);
    assert.equal(status, 0, output);
  }
  const etcd = await connect(t, source.url, { ca: readFileSync(ca), cert: readFileSync(cert), key: readFileSync(key) });
  const link = await proxy(t, () => source.port);
  const anonymous = ['etcd', 'import', '--from', `https://127.0.0.1:${link.port}`, '--from-ca', ca];
  const command = [...anonymous, '--from-cert', cert, '--from-key', key, '--from-user', 'reader'];
  assertFailed(await target.run(anonymous), 'unavailable', /--from-cert/);
  assertFailed(await target.run(command, 'wrong'), 'auth', /authentication failed/);
  assert.match((await target.cairn('etcd', 'status')).err, /not enabled/);

  const connections = link.connections();
  const following = target.run(command, 'secret\n');
  await until('the import has logged in again', () => link.connections() > connections + 1);
  await etcd.call('LeaseGrant', { ID: LEASE, TTL: 3600 });
  await change(etcd, { later: '1' }, LEASE);
  await until('the key is copied', async () => (await target.run(['get', '{etcd}later'])).code === 0);
  assert.match((await target.run([...command, '--finish', '-o', 'json'], 'secret')).out, /^{"keys":1,"leases":1,/);
  assert.equal((await following).code, 0);
});
