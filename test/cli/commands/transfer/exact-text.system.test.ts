import assert from 'node:assert/strict';
import fs from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { gunzipSync } from 'node:zlib';
import { temporaryDirectory, until } from '../../../integration/data-directory.ts';
import { keyspaceNode } from '../etcd/keyspace-node.ts';

/** Its escapes exceed 1 MiB. */
const INDENTED = `[\n${'\t'.repeat(360_000)}1]`;
const TEXTS = [
  '{\n  "a": 1.10,\r\n\t"b": "\\n"\n}\n',
  ' 1\n',
  '[\t 1]',
  INDENTED,
  '[1\t \t  \t]\t \t  \t',
  '\r[12345678901234567890, -0, 1E2,"\\u00e9é\u2028😀"]\r',
  '{"a":1,"a":2,"b":",\\"revision\\":7}"\n,"revision":7}',
];

test('JSON keeps its exact text through every pair of commands', async (t) => {
  const [backup, feed] = [temporaryDirectory(t), temporaryDirectory(t)];
  const { client, cairn, run, api, url } = await keyspaceNode(t, ['--feed-allow', feed, '--max-value-mb', '8']);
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
  const assertExact = async (prefix: string): Promise<void> => {
    const short = (text: string): string => (text === INDENTED ? 'the indented text' : text.slice(0, 200));
    assert.deepEqual((await textsOf(prefix)).map(short), [...TEXTS, ...TEXTS].map(short));
  };
  const assertComesBack = async (words: readonly string[], input = ''): Promise<void> => {
    await cairn('del', '--prefix', 'k:', '--yes');
    const { code, err } = await run(words, input);
    assert.equal(code, 0, err);
    await assertExact('k:');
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

  const fromBackup = ['restore', backup, '--to', String(revision), '--prefix', 'k:'];
  const fromHistory = ['restore', '--at', String(revision), '--prefix', 'k:'];
  const exported = (await cairn('export', 'k:')).out;
  const outputs = {
    export: exported,
    'an export with other spacing': exported.replaceAll(/^\{"key"/gm, '{ "key" '),
    range: (await cairn('range', 'k:')).out,
    query: (await cairn('query', 'k:')).out,
    'a range of HTTP': await (await fetch(`${url}/api/v1/kv/range?prefix=k:&download=true`)).text(),
    'a feed': fed,
  };

  for (const [name, output] of Object.entries(outputs)) {
    for (const words of [['import', '--partial'], ['batch'], ['batch', '--atomic']])
      await t.test(`from ${name} to ${words.join(' ')}`, () => assertComesBack(words, output));
  }
  await t.test('from export to import', () => assertComesBack(['import'], exported));
  await t.test('from export to import --key', async () => {
    assert.equal((await run(['import', '--key', 'v2:{key}'], exported)).code, 0);
    await assertExact('v2:k:');
  });
  for (const [name, words] of Object.entries({ backup: fromBackup, history: fromHistory })) {
    await t.test(`from the ${name} to restore`, () => assertComesBack(words));
    await t.test(`from the ${name} to restore --into`, async () => {
      await cairn(...words, '--into', `${name}:`);
      await assertExact(`${name}:`);
    });
  }
  await t.test('from get -o raw to put --content-type', async () => {
    for await (const { key } of client.rangeKeys({ prefix: 'k:' })) {
      const { out } = await cairn('get', key, '-o', 'raw');
      const { code, err } = await run(
        ['put', `put:${key}`, '--file', '-', '--content-type', 'application/json'],
        out.slice(0, -1),
      );
      assert.equal(code, 0, err);
    }
    await assertExact('put:');
  });
  await t.test('in an export whose escaped line exceeds a frame', async () => {
    const text = `[${'\t'.repeat(6 << 20)}\n]`;
    await write('large', text);
    const { out } = await cairn('export', 'large');
    await client.delete('large');
    assert.equal((await run(['import', '-'], out)).code, 0);
    assert.ok((await textsOf('large'))[0] === text);
  });
});
