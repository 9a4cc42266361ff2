import assert from 'node:assert/strict';
import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { CairnClient } from '../../src/client/index.ts';
import { cairnDriver } from '../../src/client/unstorage.ts';
import { runCli } from '../cli/run-cli.ts';
import { cairn, done } from '../cli/commands/mirror/secured-source.ts';
import { afterwards, SMALL, temporaryDirectory, until } from './data-directory.ts';
import { startServer } from './server-process.ts';

const HOUR_MS = 3_600_000;

/** Returns a time that is clearly between what came before and what comes next. */
async function quietTime(): Promise<string> {
  const middleMs = Date.now() + 300;
  await until('the time has passed', () => Date.now() > middleMs + 300);
  return new Date(middleMs).toISOString();
}

/** A process with this environment is 8 hours ahead while the file `ahead` exists. */
function settableClock(directory: string): { ahead: string; environment: Record<string, string> } {
  const [ahead, preload] = [join(directory, 'ahead'), join(directory, 'clock.cjs')];
  const isAhead = `require('node:fs').existsSync(${JSON.stringify(ahead)})`;
  writeFileSync(preload, `const now = Date.now; Date.now = () => now() + (${isAhead} ? ${8 * HOUR_MS} : 0);`);
  return { ahead, environment: { NODE_OPTIONS: `--require ${preload}` } };
}

/** The first time in the text must not be off by the step. */
function expectRecentTime(text: string): void {
  const time = /\d{4}-\d\d-\d\dT[\d:.]+Z/.exec(text)?.[0] ?? '';
  assert.ok(Math.abs(Date.parse(time) - Date.now()) < HOUR_MS, text);
}

test('Rule times-mean-the-wall-clock: a node whose clock was 8 hours ahead for a moment', async (t) => {
  const directory = temporaryDirectory(t);
  const backup = join(directory, 'backup');
  const { ahead, environment } = settableClock(directory);
  const sink = join(directory, 'feed');
  const flags = [...SMALL, '--partitions', '2', '--feed-allow', sink];
  const node = await startServer(join(directory, 'data'), flags, environment);
  afterwards(t, () => node.stop('SIGKILL'));
  const client = new CairnClient({ endpoints: [`127.0.0.1:${node.clientPort}`] });
  afterwards(t, () => client.close());
  const run = (line: string): Promise<string> => done(node, '', line);
  const get = (path: string): Promise<Response> => fetch(`http://127.0.0.1:${node.httpPort}/api/v1${path}`);

  mkdirSync(backup);
  await run(`backup start ${backup}`);
  await client.put('user:1', 'old');
  // This connection is older than the step.
  const driver = cairnDriver({ endpoints: [`127.0.0.1:${node.clientPort}`], base: 'user' });
  afterwards(t, () => driver.dispose());
  await driver.hasItem('1');
  writeFileSync(ahead, '');
  await client.put('other', 1);
  const wrongTime = await quietTime();
  rmSync(ahead);
  const expiresAt = new Date(Date.now() + HOUR_MS);
  await client.put('session:1', { a: 1 }, { expiresAt });
  await client.put('user:1', 'good');
  const time = await quietTime();
  await client.put('user:1', 'damaged');

  await t.test('every kind of read shows the expiresAt that was given', async () => {
    const shown = new RegExp(expiresAt.toISOString());
    for (const line of ['range', 'export', 'log session:1', `query session: '{"a":1}'`]) {
      assert.match(await run(line), shown, line);
    }
    assert.match(await (await get('/kv/session:1')).text(), shown);
    assert.deepEqual((await client.get('session:1'))?.expiresAt, expiresAt);
  });

  await t.test('a time names the state of that time, and the history shows the wall clock', async () => {
    assert.match(await (await get(`/kv/user:1?at=${time}`)).text(), /"good"/);
    const lines = (await run('log user:1 -o json')).trim().split('\n');
    const [damaged, good] = lines.map((line) => (JSON.parse(line) as { time: string }).time) as [string, string];
    assert.ok(good < time && time < damaged, `${good}, ${time}, ${damaged}`);
    await run(`restore user:1 --at ${time}`);
    assert.equal((await client.get('user:1'))?.value, 'good');
  });

  await t.test('a time at which the clock was wrong is refused, and the offered revisions can be read', async () => {
    const response = await get(`/kv/user:1?at=${wrongTime}`);
    const { revisions } = (await response.json()) as { revisions: number[] };
    assert.deepEqual([response.status, revisions.length], [400, 2]);
    assert.equal((await client.get('user:1', { at: revisions[1]! }))?.value, 'old');
    const { code, err } = await cairn(node, '', `restore --prefix user: --at ${wrongTime} --yes`);
    assert.equal(code, 2);
    assert.match(err, new RegExp(`ambiguous.*${revisions.join(' or ')}`));
  });

  await t.test('a backup is restored to a time of the wall clock', async () => {
    await client.put('user:1', 'damaged');
    await client.delete('session:1');
    const restore = `restore ${backup} --to ${time} --all`;
    await until('the backup has the time', async () => (await cairn(node, '', `${restore} --dry-run`)).code === 0);
    await run(restore);
    assert.equal((await client.get('user:1'))?.value, 'good');
    assert.deepEqual((await client.get('session:1'))?.expiresAt, expiresAt);
    assert.match((await cairn(node, '', `restore ${backup} --to ${wrongTime} --all`)).err, /ambiguous/);
  });

  await t.test('unstorage and a feed show the wall clock', async () => {
    expectRecentTime((await driver.getMeta('1'))!.mtime.toISOString());
    await assert.rejects(client.timeOf(-1), { code: 'invalid_request' });
    await run(`feed create none --prefix none: --to ${sink}`);
    expectRecentTime(await run('feed show none'));
  });

  await t.test('the status, doctor and a metric show the offset', async () => {
    assert.match(await run('cluster status'), /(?:8 h|7 h 59 min) ahead of the wall clock/);
    const doctor = await cairn(node, '', 'doctor');
    assert.match(doctor.out, /(?:8 h|7 h 59 min) ahead of the wall clock/, doctor.err);
    const metrics = await (await fetch(`http://127.0.0.1:${node.managementPort}/metrics`)).text();
    assert.match(metrics, /^cairn_clock_offset_seconds 28\d{3}\b/m);
  });

  await t.test('a salvage shows the wall clock', async () => {
    await node.stop('SIGTERM');
    const salvage = ['salvage', '--data-dir', join(directory, 'data')];
    expectRecentTime((await runCli([...salvage, join(directory, 'saved')])).out);
    expectRecentTime((await runCli([...salvage, join(directory, 'saved-again'), '-o', 'json'])).out);
  });
});

test('the uptime is right after the clock was set back', async (t) => {
  const directory = temporaryDirectory(t);
  const { ahead, environment } = settableClock(directory);
  writeFileSync(ahead, '');
  const node = await startServer(join(directory, 'data'), SMALL, environment);
  afterwards(t, () => node.stop('SIGKILL'));
  rmSync(ahead);
  const get = (path: string): Promise<Response> => fetch(`http://127.0.0.1:${node.managementPort}${path}`);
  const { nodes } = (await (await get('/api/v1/cluster')).json()) as { nodes: [{ startedAt: string }] };
  expectRecentTime(nodes[0].startedAt);
  const [, seconds] = /^process_start_time_seconds (.*)$/m.exec(await (await get('/metrics')).text())!;
  assert.equal(Math.round(Number(seconds) * 1000), Date.parse(nodes[0].startedAt));
});
