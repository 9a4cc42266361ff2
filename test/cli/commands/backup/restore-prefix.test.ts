import assert from 'node:assert/strict';
import { PassThrough } from 'node:stream';
import { test, type TestContext } from 'node:test';
import { run } from '../../../../src/cli/program.ts';
import { startServer } from '../../../server/api/binary/harness.ts';
import { put, remove } from '../../../../sim/writing.ts';
import { runCli } from '../../run-cli.ts';

const FAR_MS = Date.parse('2090-01-31T12:00:00Z');

/** A node on which a script has changed u:1, deleted u:2 and created u:4 since `at`. */
async function damaged(t: TestContext) {
  const { service, server } = await startServer(t);
  const endpoints = ['--endpoints', `127.0.0.1:${server.port}`];
  const cairn = (...words: string[]) => runCli([...words, ...endpoints]);
  const content = async (): Promise<string> => (await cairn('range', 'u:')).out.replaceAll(/,"revision":\d+/g, '');
  await put(service, 'u:1', '{"n": 12345678901234567890}');
  await put(service, 'u:2', 'text', { contentType: 'text/plain', expiresAtMs: FAR_MS });
  const { revision: at } = await put(service, 'u:3', '3');
  const before = await content();
  await put(service, 'u:1', '0');
  await remove(service, 'u:2');
  await put(service, 'u:4', '4');
  await put(service, 'v', '"other"');
  const restore = ['restore', '--prefix', 'u:', '--at', String(at)];

  /** Runs the restore on a terminal. `answer` is called when it asks. */
  const asked = async (answer: () => Promise<string>): Promise<{ code: number; err: string }> => {
    const [stdin, stderr] = [Object.assign(new PassThrough(), { isTTY: true }), new PassThrough()];
    let err = '';
    stderr.on('data', (chunk: Buffer) => {
      err += chunk.toString();
      if (err.endsWith('[y/N] ')) void answer().then((text) => stdin.end(`${text}\n`));
    });
    const code = await run([...restore, ...endpoints], { stdin, stderr, stdout: new PassThrough(), environment: {} });
    await new Promise((resolve) => setImmediate(resolve));
    return { code, err };
  };
  return { service, cairn, content, at, before, restore, asked };
}

test('a prefix gets its values, content types and expiry back, and that can be undone', async (t) => {
  const { cairn, content, at, before, restore } = await damaged(t);
  const broken = await content();
  const { code, out, err } = await cairn(...restore);
  assert.equal(code, 0, err);
  assert.deepEqual(JSON.parse(out), { written: 2, deleted: 1, same: 1, changed: 0, failed: 0, revision: at });
  assert.match(err, /will write 2 keys: u:1, u:2\nwill delete 1 key: u:4\n/);
  assert.equal(await content(), before);
  assert.equal((await cairn('get', 'v', '-o', 'raw')).out.trim(), '"other"');
  assert.match((await cairn(...restore)).out, /"written":0,"deleted":0,"same":3,/);

  await cairn('restore', '--prefix', 'u:', '--at', /--at (\d+) undoes this/.exec(err)![1]!);
  assert.equal(await content(), broken);
});

test('a dry run, and a no on the terminal, change nothing', async (t) => {
  const { cairn, content, restore, asked } = await damaged(t);
  const broken = await content();
  const { code, out, err } = await cairn(...restore, '--dry-run');
  assert.equal(code, 0, err);
  assert.match(out, /^\{"dryRun":true,"written":2,"deleted":1,"same":1,/);
  assert.match(err, /would write 2 keys: u:1, u:2\nwould delete 1 key: u:4\n/);
  assert.equal((await asked(async () => 'n')).code, 1);
  assert.equal(await content(), broken);
});

test('what others write after the restore has looked stays', async (t) => {
  const { service, cairn, asked } = await damaged(t);
  const { code, err } = await asked(async () => {
    for (const key of ['u:1', 'u:2', 'u:3', 'u:4', 'u:5']) await put(service, key, '9');
    await remove(service, 'u:2');
    return 'y';
  });
  assert.equal(code, 4, err);
  assert.match(err, /skipped, because other clients changed them: 3 keys: u:1, u:2, u:4\n/);
  assert.equal((await cairn('range', 'u:', '-o', 'raw')).out, '9\n9\n9\n9\n');
});

test('a restore ends whole although its moment leaves the history while it asks', async (t) => {
  const { service, content, at, before, asked } = await damaged(t);
  const { code, err } = await asked(async () => {
    service.historyFloor = at + 1;
    return 'y';
  });
  assert.equal(code, 0, err);
  assert.equal(await content(), before);
});

test('a moment before the history changes nothing, and the error says where the history begins', async (t) => {
  const { service, cairn, content, at, restore } = await damaged(t);
  const broken = await content();
  service.historyFloor = at + 1;
  const { code, err } = await cairn(...restore);
  assert.equal(code, 1);
  assert.match(err, new RegExp(`history begins at .*, revision ${at + 1}\\. .*nothing was changed.* a backup`));
  assert.equal(await content(), broken);
});

test('a value that has expired since is not written again, and is named', async (t) => {
  const { service, cairn } = await damaged(t);
  const { revision } = await put(service, 's:1', '1', { ttlSeconds: 60 });
  await remove(service, 's:1');
  const { out, err } = await cairn('restore', '--prefix', 's:', '--at', String(revision));
  assert.match(err, /treated as absent, because they have since expired: 1 key: s:1\n/);
  assert.match(out, /"written":0/);
});

test('options that do not fit a prefix are refused', async () => {
  const refusals: readonly (readonly [string, RegExp])[] = [
    ['', /pass a key, a backup or --prefix/],
    ['--prefix u:', /needs the time to restore/],
    ['--prefix u: --to 5m', /--to needs a backup/],
    ['--prefix u: --at 5m --ttl 5', /--ttl cannot be used/],
    ['--prefix u: --at 5m --all', /--all cannot be used/],
    ['u:1 --prefix u: --at 5m', /omit the key/],
  ];
  for (const [words, expected] of refusals) {
    const { code, err } = await runCli(`restore ${words}`.trim().split(' '));
    assert.equal(code, 2, words);
    assert.match(err, expected);
  }
});
