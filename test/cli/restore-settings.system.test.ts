import assert from 'node:assert/strict';
import fs from 'node:fs';
import path from 'node:path';
import { test } from 'node:test';
import { setTimeout } from 'node:timers/promises';
import { settingsOf } from '../../src/streams/backup/backups.ts';
import { defineSetting } from '../../src/replication/cluster/settings.ts';
import { temporaryDirectory } from '../integration/data-directory.ts';
import { WatchedNode } from '../server/node/watched-node.ts';
import { runCli } from './run-cli.ts';

const MOTTO = defineSetting<{ readonly epoch: number; readonly text: string }>({
  name: 'motto',
  expected: 'a text',
  isValid: ({ text }) => typeof text === 'string',
});

const { running } = await WatchedNode.shared();
const motto = await running.settings.open(MOTTO);
const MANAGEMENT = ['--management', `127.0.0.1:${running.managementPort}`];

test('a new setting is in the backup and comes back by a restore, unless it opts out', async (t) => {
  assert.equal(settingsOf(running.settings), '{"schemas":[],"users":[],"roles":[]}');
  const local = await running.settings.open({ ...MOTTO, name: 'local', backup: false });
  for (const setting of [motto, local]) await setting.update(() => ({ text: 'then' }));
  const folder = temporaryDirectory(t);
  const started = await runCli(['backup', 'start', folder, ...MANAGEMENT]);
  assert.equal(started.code, 0, started.err);
  const restore = ['restore', folder, '--endpoints', `127.0.0.1:${running.clientPort}`, ...MANAGEMENT];
  let planned = '';
  while (!planned.includes('would replace the settings motto\n')) {
    await setTimeout(100, undefined, { signal: t.signal });
    planned = (await runCli([...restore, '--to', 'newest', '--dry-run'])).err;
  }
  assert.equal((await runCli(['backup', 'stop', ...MANAGEMENT])).code, 0);
  const file = fs.readdirSync(path.join(folder, 'settings')).find((name) => /^\d+\.json$/.test(name))!;
  const saved = fs.readFileSync(path.join(folder, 'settings', file), 'utf8');
  assert.equal(saved, '{"schemas":[],"users":[],"roles":[],"others":{"motto":{"text":"then"}}}');

  for (const setting of [motto, local]) await setting.update(() => ({ text: 'now' }));
  const { code, err } = await runCli([...restore, '--to', /, revision (\d+)/.exec(planned)![1]!]);
  assert.equal(code, 0, err);
  assert.deepEqual([motto.current, local.current?.text], [{ epoch: 3, text: 'then' }, 'now']);
});

test('a restore replaces no setting that has rules of its own, and stores no invalid document', async () => {
  const before = motto.current;
  for (const [name, document, status] of [
    ['access', { users: [], roles: [], tokens: [], revoked: [], keys: [] }, 404],
    ['schemas', { schemas: [] }, 404],
    ['cluster-map', { nodes: [], removed: [] }, 404],
    ['unknown', {}, 404],
    ['motto', { text: 1 }, 400],
    ['motto', null, 400],
  ] as const) {
    const response = await fetch(`http://127.0.0.1:${running.managementPort}/api/v1/settings/${name}`, {
      method: 'PUT',
      headers: { 'Content-Type': 'application/json' },
      body: JSON.stringify({ document }),
    });
    assert.equal(response.status, status, await response.text());
  }
  assert.equal(motto.current, before);
});

test('a setting that does not fit into a log entry is rejected, and the node goes on', async () => {
  await assert.rejects(
    motto.update(() => ({ text: 'x'.repeat(32 * 1024 * 1024) })),
    { code: 'too_large' },
  );
  await motto.update(() => ({ text: 'short' }));
  assert.equal(motto.current?.text, 'short');
});

test('a change of a setting makes a node parse no other one, and a read parses nothing again', async () => {
  let parsed = 0;
  const counted = await running.settings.open(
    defineSetting({ ...MOTTO, name: 'counted', isValid: () => ++parsed > 0 }),
  );
  await counted.update(() => ({ text: 'once' }));
  const before = parsed;
  await motto.update(() => ({ text: 'another' }));
  assert.equal((await counted.read())?.epoch, 1);
  assert.equal(parsed, before);
});

test('the name of a setting is percent-decoded', async () => {
  const nested = await running.settings.open({ ...MOTTO, name: 'motto/de' });
  const url = `http://127.0.0.1:${running.managementPort}/api/v1/settings/motto%2Fde`;
  const headers = { 'content-type': 'application/json' };
  const response = await fetch(url, { method: 'PUT', headers, body: '{"document":{"text":"damals"}}' });
  assert.equal(response.status, 200, await response.text());
  assert.equal(nested.current?.text, 'damals');
});
