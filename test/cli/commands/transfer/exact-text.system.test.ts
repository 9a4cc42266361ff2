import assert from 'node:assert/strict';
import fs from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { gunzipSync } from 'node:zlib';
import { temporaryDirectory, until } from '../../../integration/data-directory.js';
import { keyspaceNode } from '../etcd/keyspace-node.js';

const TEXTS = ['{\n  "a": 1.10,\r\n\t"b": "\\n"\n}\n', ' 1\n', '[\t 1]'];

test('JSON keeps its exact text', async (t) => {
  const [backup, feed] = [temporaryDirectory(t), temporaryDirectory(t)];
  const { client, cairn, run, api } = await keyspaceNode(t, ['--feed-allow', feed, '--max-value-mb', '8']);
  const write = async (key: string, text: string): Promise<void> =>
    void (await client.putRaw(key, Buffer.from(text), { contentType: 'application/json' }));
  const writeAll = (prefix: string): Promise<unknown> => Promise.all(TEXTS.map((text, i) => write(prefix + i, text)));
  const textsOf = async (prefix: string): Promise<string[]> => {
    const texts = [];
    for await (const { bytes } of client.rangeRaw({ prefix })) texts.push(Buffer.from(bytes).toString());
    return texts;
  };
  const backedUp = async (): Promise<void> => {
    const nowMs = Date.now();
    await until('the backup has caught up', async () => {
      const { restorableUntil } = (await (await fetch(`${api}/backup`)).json()) as { restorableUntil: string | null };
      return Date.parse(restorableUntil ?? '') > nowMs;
    });
  };
  const assertComesBack = async (words: readonly string[], input = ''): Promise<void> => {
    await cairn('del', '--prefix', 'k:', '--yes');
    const { code, err } = await run(words, input);
    assert.equal(code, 0, err);
    assert.deepEqual(await textsOf('k:'), [...TEXTS, ...TEXTS]);
  };
  await cairn('feed', 'create', 'all', '--prefix', 'k:', '--to', join(feed, 'all'));
  await writeAll('k:full');
  await cairn('backup', 'start', backup);
  await backedUp();
  await writeAll('k:later');
  await backedUp();
  const folder = join(feed, 'all/changes');
  let fed = '';
  await until('the feed has all keys', () => {
    const names = (fs.existsSync(folder) ? fs.readdirSync(folder) : []).filter((name) => name.endsWith('.gz'));
    fed = names.map((name) => gunzipSync(fs.readFileSync(join(folder, name))).toString()).join('');
    return fed.split('\n').length > 2 * TEXTS.length;
  });
  const { revision } = await client.put('mark', 1);
  await backedUp();

  await t.test('in full and incremental files of a backup', () =>
    assertComesBack(['restore', backup, '--to', String(revision), '--prefix', 'k:']),
  );
  await t.test('in the files of a feed', () => assertComesBack(['batch'], fed));
  await t.test('in an export', async () => assertComesBack(['import', '-'], (await cairn('export', 'k:')).out));
  await t.test('in the output of range', async () => assertComesBack(['batch'], (await cairn('range', 'k:')).out));
  await t.test('in an export whose escaped line exceeds a frame', async () => {
    const text = `[${'\t'.repeat(6 << 20)}\n]`;
    await write('large', text);
    const { out } = await cairn('export', 'large');
    await client.delete('large');
    assert.equal((await run(['import', '-'], out)).code, 0);
    assert.ok((await textsOf('large'))[0] === text);
  });
});
