// Release 0.11.0 stores schemas and feeds with patterns and bounds that are refused today. They must keep their meaning,
// and their status must name the mistake. Schemas also reach mirrors and backups, whereas feeds do not.
import assert from 'node:assert/strict';
import fs from 'node:fs';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import type { FeedJson } from '../../src/base/feed-json.ts';
import type { SchemaEntry } from '../../src/client/management/bodies.ts';
import { until } from '../integration/data-directory.ts';
import { startReceiver } from '../platform/sinks/receiver.ts';
import { backUpSettings, restore, startBackup } from './backups.ts';
import { TODAY, type Build } from './builds.ts';
import { nodesOf, type Nodes } from './nodes.ts';
import { initAdmin } from './users.ts';

const SCHEMA = { type: 'string', pattern: '\\Av2' };
const FILTERS = { pattern: { '': { $regex: '\\Av2' } }, bound: { at: { $lt: '2027-01-01T09:00:00+0900' } } };
const PATTERN_WARNING = /\\A has no special meaning.* Write \^/;
const WARNINGS = { pattern: PATTERN_WARNING, bound: /is not in RFC 3339/ };

export async function keepStoredPatterns(t: TestContext, old: Build): Promise<void> {
  const [nodes, receiver] = [await nodesOf(t, ['n1']), await startReceiver(t)];
  const backup = join(nodes.folder, 'backup');
  const feedOf = (filter: object): object => ({ prefix: '', filter, sink: { type: 'webhook', url: receiver.url } });
  nodes.flags = ['--feed-allow', receiver.url];
  await nodes.start(old, ['n1']);
  await initAdmin(nodes);
  await nodes.ask('http', 'PUT', '/schemas/tag:?schemaVersion=2', { body: SCHEMA });
  for (const [name, filter] of Object.entries(FILTERS))
    await nodes.call('management', 'PUT', `/feeds/${name}`, { body: feedOf(filter) });
  await startBackup(nodes, backup);
  await backUpSettings(nodes, backup, ['Av2']);
  await nodes.ask('management', 'DELETE', '/backup');
  await nodes.stop('SIGTERM');
  await nodes.start(TODAY, ['n1']);

  await t.test('the schema works, and may be set again', async () => {
    await checkSchema(nodes);
    for (const query of ['mode=warn', 'dryRun=true', 'schemaVersion=2'])
      await nodes.ask('http', 'PUT', `/schemas/tag:?${query}`, { body: SCHEMA });
    for (const path of ['/schemas/new:', '/schemas/new:?dryRun=true', '/schemas/tag:'])
      assert.equal((await nodes.call('http', 'PUT', path, { body: { ...SCHEMA, title: 'new' } })).status, 400);
    await nodes.ask('http', 'PUT', '/schemas/tag:', { body: SCHEMA });
  });

  await t.test('the feeds deliver, and may be updated', async () => {
    await nodes.ask('http', 'PUT', '/kv/event:1', { body: { value: { at: '2027-01-01T05:00:00Z' } } });
    for (const key of ['tag:1', 'event:1'])
      await until(`a feed delivers ${key}`, () => receiver.received.some(({ body }) => body.includes(key)));
    await checkFeeds(nodes);
    for (const [name, filter] of Object.entries(FILTERS)) {
      await nodes.ask('management', 'PUT', `/feeds/${name}`, { body: feedOf(filter) });
      assert.equal((await nodes.call('management', 'PUT', '/feeds/new', { body: feedOf(filter) })).status, 400);
      const watch = await nodes.call(
        'http',
        'GET',
        `/watch?prefix=&filter=${encodeURIComponent(JSON.stringify(filter))}`,
      );
      assert.equal(watch.status, 400);
    }
  });

  await t.test('a standby copies the schema, and enforces it after its promotion', async (t) => {
    const standby = await nodesOf(t, ['n1']);
    const tokenFile = join(standby.folder, 'token');
    fs.writeFileSync(tokenFile, nodes.token, { mode: 0o600 });
    standby.token = nodes.token;
    standby.flags = ['--standby', 'second', '--mirror-from', nodes.endpoints.join(), '--mirror-token-file', tokenFile];
    await standby.start(TODAY, ['n1']);
    await until('the standby is promoted', async () => {
      return (await standby.call('management', 'POST', '/mirror/promote', { body: {} })).status === 200;
    });
    await checkSchema(standby);
  });

  await t.test('the backup is restored with its schema', async (t) => {
    const restored = await nodesOf(t, ['n1']);
    await restore(restored, backup);
    await checkSchema(restored);
  });
}

async function checkSchema(nodes: Nodes): Promise<void> {
  const { warning, schema, schemaVersion } = await nodes.ask<SchemaEntry>('http', 'GET', '/schemas/tag:');
  assert.deepEqual([schema, schemaVersion], [SCHEMA, 2]);
  assert.match(warning!, PATTERN_WARNING);
  for (const prefix of [[], ['tag:']])
    assert.match((await nodes.cairn(TODAY, ['schema', 'get', ...prefix])).err, PATTERN_WARNING);
  await nodes.ask('http', 'PUT', '/kv/tag:1', { body: { value: 'Av2' } });
  assert.equal((await nodes.call('http', 'PUT', '/kv/tag:2', { body: { value: 'v2' } })).status, 422);
}

async function checkFeeds(nodes: Nodes): Promise<void> {
  const { err } = await nodes.cairn(TODAY, ['feed', 'list']);
  for (const [name, warning] of Object.entries(WARNINGS)) {
    assert.match((await nodes.ask<FeedJson>('management', 'GET', `/feeds/${name}`)).warning!, warning);
    assert.match(err, warning);
  }
}
