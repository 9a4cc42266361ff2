import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { revisionToMs } from '../../../../src/base/times.ts';
import { peopledAccess } from '../../../database/access/memory-access.ts';
import '../../../platform/backup/no-aws.ts';
import { startServer } from '../../../server/api/binary/harness.ts';
import { deletion, folderOf, MemoryBackup, put } from '../../../streams/backup/backup-fixture.ts';
import { runCli } from '../../run-cli.ts';
import { keyspaceNode } from '../etcd/keyspace-node.ts';

const FAR = new Date('2090-01-31T12:00:00Z');

/** A node on which u:1 was changed, u:2 deleted and u:3 created since the state that `restore` names. */
async function damaged(t: TestContext, source: 'history' | 'backup') {
  const node = await keyspaceNode(t);
  const { client, cairn } = node;
  const content = async (prefix = ''): Promise<string> =>
    (await cairn('range', ...(prefix === '' ? [] : [prefix]))).out.replaceAll(/,"revision":\d+/g, '');
  await client.put('u:1', { n: 1 });
  const { revision } = await client.putRaw('u:2', Buffer.from('text'), { contentType: 'text/plain', expiresAt: FAR });
  const [copy, lines] = [
    (await content()).replaceAll('"u:', '"öld:'),
    (await cairn('range')).out.trimEnd().split('\n'),
  ];
  await client.batch([{ put: 'u:1', value: 0 }, { delete: 'u:2' }, { put: 'u:3', value: 3 }]);
  const from =
    source === 'history'
      ? ['--at']
      : [folderOf(t, new MemoryBackup().base(revision, [put('a', '1', 1), ...lines])), '--to'];
  const restore = (into: string, ...flags: string[]) =>
    node.run(['restore', ...from, String(revision), '--prefix', 'u:', '--into', into, ...flags]);
  return { ...node, content, copy, restore };
}

for (const source of ['history', 'backup'] as const) {
  test(`--into copies a prefix from the ${source}`, async (t) => {
    const { client, run, content, copy, restore } = await damaged(t, source);
    const live = await content();
    const assertRefused = async (into: string, reason: RegExp): Promise<void> => {
      const before = await content();
      for (const { code, err } of [await restore(into), await restore(into, '--dry-run')]) {
        assert.match(err, reason);
        assert.equal(code, 2);
      }
      assert.equal(await content(), before);
    };

    await t.test('a dry run names the copies, and writes nothing', async () => {
      assert.match((await restore('öld:', '--dry-run')).err, /would write 2 keys: öld:1, öld:2\n/);
      assert.equal(await content(), live);
    });
    await t.test('the copies have their content type and expiry, and the live keys stay', async () => {
      assert.match((await restore('öld:')).out, /"written":2,"deleted":0,"same":0,/);
      assert.equal(await content(), live + copy);
    });
    await t.test('a second run completes a partial copy', async () => {
      await client.delete('öld:1');
      assert.match((await restore('öld:')).out, /"written":1,"deleted":0,"same":1,/);
      assert.equal(await content(), live + copy);
    });
    await t.test('a prefix with other keys or other values is refused', async () => {
      await client.batch([
        { put: 'x:1', value: 'live' },
        { put: 'y:9', value: 'live' },
      ]);
      for (const into of ['x:', 'y:']) await assertRefused(into, /has keys that are no part of this copy/);
    });
    await t.test('overlapping prefixes are refused', async () => {
      for (const into of ['u:', 'u:old:', 'u', '']) await assertRefused(into, /--into overlaps --prefix/);
    });
    await t.test('a key may reach the limit of its length, but not exceed it', async () => {
      await assertRefused('k'.repeat(4096), /the copy of "u:1" would have a key of 4097 bytes/);
      assert.equal((await restore('k'.repeat(4095))).code, 0);
    });
    await t.test('--ttl replaces each expiry, also in a second run', async () => {
      await restore('t:', '--ttl', '1h');
      assert.equal((await content('t:')).match(/"expiresAt":"(?!2090)/g)?.length, 2);
      await restore('t:', '--ttl', '0');
      assert.equal(await content('t:'), copy.replaceAll('öld:', 't:').replace(/,"expiresAt":"[^"]*"/, ''));
    });
    await t.test('--ttl gives no expiry to keys that had none', async () => {
      const before = await content('t:');
      assert.match((await restore('t:', '--ttl', '1h')).err, /no part of this copy/);
      assert.equal(await content('t:'), before);
    });
    await t.test('the schema of the new prefix rejects values, and stays enforced', async () => {
      assert.equal((await run(['schema', 'set', 's:'], '{"type":"object"}')).code, 0);
      for (const { code, out } of [await restore('s:', '--dry-run'), await restore('s:')]) {
        assert.match(out, /"written":1,.*"failed":1,/);
        assert.equal(code, 1);
      }
      await assert.rejects(client.put('s:9', 9));
    });
  });
}

test('only --ttl copies a key that has expired since, and nothing copies a key that was gone by then', async (t) => {
  const { cairn } = await keyspaceNode(t);
  const revision = 1 << 30;
  const expiring = (key: string, afterMs: number): string =>
    JSON.stringify({ key, value: 1, revision: 5, expiresAt: new Date(revisionToMs(revision) + afterMs) });
  const backup = new MemoryBackup()
    .base(10, [expiring('s:before', -1000), put('s:deleted', '1', 5), expiring('s:since', 1000)])
    .changes(10, revision, deletion('s:deleted', 11));
  const restore = ['restore', folderOf(t, backup), '--to', 'newest', '--prefix', 's:', '--into', 'old:'];
  assert.match((await cairn(...restore)).err, /have since expired .*: 1 key: s:since\n/);
  await cairn(...restore, '--ttl', '0');
  assert.equal((await cairn('range', '--keys-only', '-o', 'raw')).out, 'old:since\n');
});

test('the copy of an etcd key is an ordinary key, and enables no keyspace', async (t) => {
  const { cairn } = await keyspaceNode(t);
  const etcd = { createRevision: 5, version: 1, lease: '7' };
  const backup = new MemoryBackup().base(10, [JSON.stringify({ key: '{etcd}job/7', value: 1, revision: 5, etcd })]);
  await cairn('restore', folderOf(t, backup), '--to', '10', '--prefix', '{etcd}', '--into', 'old/');
  assert.equal((await cairn('range', '--keys-only', '-o', 'raw')).out, 'old/job/7\n');
});

test('--into needs --prefix, and is completed', async () => {
  for (const words of ['u:1 --at 5m', 's3://b/p --to newest --all']) {
    assert.match((await runCli(`restore ${words} --into old:`.split(' '))).err, /--into needs --prefix/);
  }
  assert.match((await runCli('restore --at 5m --prefix u: --into --dry-run'.split(' '))).err, /--into needs a prefix/);
  assert.match((await runCli(['completion', 'bash', '--line', 'cairn restore --in'])).out, /--into/);
});

test('--into needs the right to write every copy, and no right to write the originals', async (t) => {
  const access = peopledAccess();
  const allow = [
    { prefix: '', rights: ['read'] } as const,
    ...['all:', 'part:1'].map((prefix) => ({ prefix, rights: ['write'] }) as const),
  ];
  access.apply({ what: 'role', role: { name: 'clerk', allow } });
  const { server } = await startServer(t, {}, undefined, { access: access.known });
  const cairn = (...words: string[]) =>
    runCli([...words, '--endpoints', `127.0.0.1:${server.port}`], '', { CAIRN_TOKEN: access.tokenOf('ann') });
  const folder = folderOf(t, new MemoryBackup().base(10, [put('u:1', '1', 5), put('u:2', '2', 6)]));
  const restore = ['restore', folder, '--to', '10', '--prefix', 'u:', '--into'];
  assert.match((await cairn(...restore, 'part:', '--dry-run')).err, /restore would fail.*"part:2"/);
  assert.equal((await cairn(...restore, 'part:')).code, 5);
  assert.equal((await cairn(...restore, 'all:')).code, 0);
  assert.equal((await cairn('range', '--keys-only', '-o', 'raw')).out, 'all:1\nall:2\n');
});
