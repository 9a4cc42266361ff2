import assert from 'node:assert/strict';
import fs from 'node:fs';
import path from 'node:path';
import { test, type TestContext } from 'node:test';
import { folderOf, MemoryBackup, put } from '../streams/backup/backup-fixture.ts';
import { temporaryDirectory, until } from '../integration/data-directory.ts';
import { WatchedNode } from '../server/node/watched-node.ts';
import { runCli, type Ran } from './run-cli.ts';

const { running } = await WatchedNode.shared();
const NODE = ['--url', `http://127.0.0.1:${running.httpPort}`];
const BY_AGE = { name: 'by-age', prefix: 'user:', fields: ['age'] };
const cairn = (...words: string[]): Promise<Ran> => runCli([...words, ...NODE]);

async function output(...words: string[]): Promise<string> {
  const { code, out, err } = await cairn(...words);
  assert.equal(code, 0, err);
  return out;
}

async function indexNames(): Promise<string[]> {
  return (await output('index', 'list', '-o', 'raw')).match(/^\S+/gm) ?? [];
}

async function clear(): Promise<void> {
  for (const name of await indexNames()) await output('index', 'del', name);
  await output('del', '--all', '--yes');
}

/** Empties the node. Returns the command line that restores a backup with one key and these indexes. */
async function stage(t: TestContext, indexes: readonly object[]): Promise<string[]> {
  await clear();
  const backup = new MemoryBackup().base(10, [put('user:1', '{"age":7}', 6)]).settings(5, { schemas: [], indexes });
  return ['restore', folderOf(t, backup), '--to', 'newest'];
}

test('a running backup has the indexes of each moment, and a restore builds them', async (t) => {
  const folder = temporaryDirectory(t);
  const hasSaved = (name: string): boolean => {
    const settings = path.join(folder, 'settings');
    const files = fs.existsSync(settings) ? fs.readdirSync(settings).filter((file) => /^\d+\.json$/.test(file)) : [];
    return files.some((file) => fs.readFileSync(path.join(settings, file), 'utf8').includes(`"${name}"`));
  };
  const planned = async (to: string): Promise<string> =>
    (await cairn('restore', folder, '--to', to, '--all', '--dry-run')).err;
  await output('put', 'user:1', '{"age":7}');
  await output('index', 'create', 'by-age', 'user:', 'age');
  await output('backup', 'start', folder);
  let early = '';
  await until('the full backup', async () => {
    early = /^restoring .*, revision (\d+)/.exec(await planned('newest'))?.[1] ?? '';
    return early !== '' && hasSaved('by-age');
  });
  await output('index', 'create', 'by-name', 'user:', 'name');
  await until('the later definition', () => hasSaved('by-name'));
  const late = (await output('put', 'user:2', '{"age":7}', '-o', 'raw')).trim();
  await until('the later changes', async () => (await planned(late)).startsWith('restoring'));
  await output('backup', 'stop');

  for (const [to, names, keys] of [
    [early, ['by-age'], 'user:1\n'],
    [late, ['by-age', 'by-name'], 'user:1\nuser:2\n'],
  ] as const) {
    await clear();
    await output('restore', folder, '--to', to);
    assert.deepEqual(await indexNames(), names);
    await output('index', 'create', 'by-age', 'user:', 'age');
    assert.equal(await output('query', 'user:', '{"age":7}', '--index', 'by-age', '--keys-only', '-o', 'raw'), keys);
  }
});

test('a dry run, --prefix and --no-indexes create no index, and --all deletes none', async (t) => {
  const restore = await stage(t, [BY_AGE]);
  assert.match((await cairn(...restore, '--dry-run')).err, /^would create the indexes by-age$/m);
  await output(...restore, '--no-indexes');
  await output(...restore, '--prefix', 'user:');
  assert.deepEqual(await indexNames(), []);
  await output('index', 'create', 'later', 'user:', 'name', '--no-wait');
  assert.match((await cairn(...restore, '--all')).err, /^created the indexes by-age;/m);
  assert.doesNotMatch((await cairn(...restore, '--all')).err, /indexes/);
  assert.deepEqual(await indexNames(), ['by-age', 'later']);
});

test('a restore whose indexes the cluster would refuse says so before it writes', async (t) => {
  const eight = Array.from({ length: 8 }, (_, i) => ({ name: `i${i}`, prefix: 'user:', fields: [`f${i}`] }));
  const cases: [object[], string[], number, RegExp][] = [
    [[BY_AGE], [], 4, /"by-age" has another definition.*--no-indexes/],
    [eight, [], 4, /at most 8 indexes can cover the same key.*--no-indexes/],
    [[{ prefix: '' }], [], 1, /corruption: .*a list of indexes/],
  ];
  for (const [indexes, words, code, message] of cases) {
    const restore = await stage(t, indexes);
    await output('index', 'create', 'by-age', 'user:', 'born', '--no-wait');
    const ran = await cairn(...restore, ...words);
    assert.match(ran.err, message);
    assert.deepEqual([ran.code, await output('count'), await indexNames()], [code, '0\n', ['by-age']]);
  }
});
