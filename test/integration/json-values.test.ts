// All ports agree on which values are JSON, and no copy of such a value changes its bytes.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { writeEtcd } from '../../src/cli/commands/etcd/keyspace-calls.ts';
import { CairnClient } from '../../src/client/index.ts';
import { changes, keyspaceNode } from '../cli/commands/etcd/keyspace-node.ts';
import { runCli } from '../cli/run-cli.ts';
import { folderOf, MemoryBackup } from '../streams/backup/backup-fixture.ts';
import { afterwards, temporaryDirectory, until } from './data-directory.ts';
import { SingleNode } from './mirror-processes.ts';

const CHARSET = 'Application/JSON; charset=utf-8';
const TEXTS = ['{"n":1}\n', ' \t{\r\n  "n": 1\r\n}\r\n', '{\n\t"n": 1\n}'];

async function contentOf(client: CairnClient, prefix: string): Promise<string[][]> {
  const content: string[][] = [];
  for await (const { bytes, contentType } of client.rangeRaw({ prefix })) {
    content.push([Buffer.from(bytes).toString('latin1'), contentType]);
  }
  return content;
}

async function matchCount(client: CairnClient, prefix: string): Promise<number> {
  return (await client.count({ prefix, filter: { n: 1 } })).count;
}

test('JSON with a charset is JSON in a put, a batch, a transaction and the command', async (t) => {
  const { client, run, cairn } = await keyspaceNode(t);
  const bytes = Buffer.from(TEXTS[0]!);
  await client.putRaw('k:put', bytes, { contentType: CHARSET });
  await client.batch([{ put: 'k:batch', bytes, contentType: CHARSET }]);
  await client.txn({ success: [{ put: 'k:txn', bytes, contentType: CHARSET }] });
  await cairn('put', 'k:command', TEXTS[0]!, '--content-type', CHARSET);
  assert.equal(await matchCount(client, 'k:'), 4);
  assert.deepEqual(await contentOf(client, 'k:'), Array(4).fill([TEXTS[0], 'application/json']));
  await client.transaction(async (tx) => {
    tx.putRaw('own', bytes, { contentType: CHARSET });
    assert.deepEqual((await tx.get('own'))?.value, { n: 1 });
  });
  assert.equal((await run(['put', 'k', '{n}', '--content-type', CHARSET])).code, 2);
});

test('JSON files from etcd clients match an index, and keep their bytes in an export, a backup and a mirror', async (t) => {
  const { client, cairn, clientPort } = await keyspaceNode(t);
  await cairn('etcd', 'enable');
  await cairn('index', 'create', 'n', '{etcd}', 'n');
  const backup = temporaryDirectory(t);
  await writeEtcd(client, changes({ a: TEXTS[0]!, b: TEXTS[1]! }));
  await cairn('backup', 'start', backup);
  const mirror = await new SingleNode(t, ['--mirror-from', `127.0.0.1:${clientPort}`, '--standby', 'copy']).start();
  await mirror.ready();
  await writeEtcd(client, changes({ c: TEXTS[2]! }));
  const check = async (copy: CairnClient): Promise<void> => {
    await until('the copy has all keys', async () => (await matchCount(copy, '{etcd}')) === TEXTS.length);
    assert.deepEqual(
      await contentOf(copy, '{etcd}'),
      TEXTS.map((text) => [text, 'application/json']),
    );
  };
  await check(client);
  assert.equal((await cairn('query', '{etcd}', '{"n":1}', '--index', 'n')).out.trim().split('\n').length, 3);

  const atMirror = new CairnClient({ endpoints: [mirror.endpoint] });
  afterwards(t, () => atMirror.close());
  await check(atMirror);

  const imported = await keyspaceNode(t);
  await imported.cairn('etcd', 'enable');
  assert.equal((await imported.run(['import'], (await cairn('export', '{etcd}')).out)).code, 0);
  await check(imported.client);

  await until('the backup has all keys', async () =>
    /"count":3\b/.test((await runCli(['backup', 'verify', backup])).out),
  );
  const restored = await keyspaceNode(t);
  await restored.cairn('restore', backup, '--to', 'newest');
  await check(restored.client);
});

test('a backup of release 0.11.0 with raw values of a JSON type is restored and verified whole', async (t) => {
  const texts = [TEXTS[1]!, '"caf\xe9"'];
  const lines = texts.map((text, i) =>
    JSON.stringify({ key: `k:${i}`, valueBase64: btoa(text), contentType: CHARSET, revision: 5 }),
  );
  const folder = folderOf(t, new MemoryBackup().base(10, lines));
  const { code, err } = await runCli(['backup', 'verify', folder]);
  assert.equal(code, 0, err);
  const { client, cairn } = await keyspaceNode(t);
  await cairn('restore', folder, '--to', 'newest');
  assert.deepEqual(await contentOf(client, 'k:'), [
    [texts[0], 'application/json'],
    [texts[1], CHARSET],
  ]);
});
