import assert from 'node:assert/strict';
import { test } from 'node:test';
import { QueryError, type FilteredWatchEvent } from '../../../src/client/index.ts';
import { COSTLY_PATTERN, irregularText } from '../../encoding/json/costly-pattern.ts';
import { EventReader } from '../../server/api/http/event-reader.ts';
import { runCli } from '../../cli/run-cli.ts';
import { proxy } from '../../client/proxy.ts';
import { WatchedNode } from '../../server/node/watched-node.ts';

const node = await WatchedNode.shared();
const OPEN = { status: 'open' };
const DONE = { status: 'done' };

function query(prefix: string, filter: string, more = ''): string {
  return `prefix=${prefix}&filter=${encodeURIComponent(filter)}${more}`;
}

async function take<T>(events: AsyncIterable<T>, count: number): Promise<T[]> {
  const seen: T[] = [];
  for await (const event of events) if (seen.push(event) === count) break;
  return seen;
}

const lineOf = ({ type, key }: FilteredWatchEvent): string => `${type} ${key}`;

test('each kind of change gives the same event over HTTP, in the client and in the command', async (t) => {
  const client = node.client(t);
  await client.put('a:old', OPEN);
  const since = (await client.put('a:other', DONE)).revision;
  const live = await EventReader.open(t, node.running.httpPort, query('a:', '{"status":"open"}', `&since=${since}`));
  await client.put('a:1', OPEN);
  await client.put('a:other', DONE);
  await client.patch('a:1', DONE);
  await client.delete('a:1');
  await client.put('a:raw', OPEN);
  await client.put('a:raw', Buffer.from(JSON.stringify(OPEN)));
  await client.delete('a:raw');
  const { revision } = await client.txn({ success: [{ delete: 'a:old' }, { delete: 'a:other' }] });
  await client.put('a:brief', DONE, { ttlSeconds: 0.05 });
  await client.put('a:2', OPEN, { ttlSeconds: 0.1 });
  const expected = ['put a:1', 'leave a:1', 'put a:raw', 'leave a:raw', 'delete a:old', 'put a:2', 'expire a:2'];

  const sent = await live.take(expected.length);
  assert.deepEqual(
    sent.map(({ event, data }) => `${event} ${String(data['key'])}`),
    expected,
  );
  assert.equal(sent[1]!.text, `{"key":"a:1","revision":${sent[1]!.id}}`);
  assert.deepEqual(Object.keys(sent[2]!.data), ['key', 'value', 'revision']);
  assert.equal(sent[4]!.id, String(revision));

  const events = await take(client.watch({ prefix: 'a:', since, filter: OPEN }), expected.length);
  assert.deepEqual(events.map(lineOf), expected);
  assert.ok(events.every((event) => !('previous' in event)));
  const [, left] = await take(client.watch({ key: 'a:1', since, filter: OPEN, previous: true }), 2);
  assert.deepEqual([left!.type, left!.value, left!.previous], ['leave', undefined, OPEN]);

  const flags = ['--since', String(since), '--limit', '7', '--endpoints', `127.0.0.1:${node.running.clientPort}`];
  const { out } = await runCli(['watch', 'a:', '--filter', '{"status":"open"}', ...flags]);
  const lines = out.trimEnd().split('\n');
  assert.deepEqual(
    lines.map((line) => line.split(/ +/).slice(1, 3).join(' ')),
    expected,
  );
});

test('the state has the values that match, each once, also when connections are lost in its middle', async (t) => {
  const writer = node.client(t);
  // The state takes more parts than a node sends ahead.
  const keys = Array.from({ length: 60 }, (_, i) => `b${i % 2}:${100 + i}`).sort();
  const padding = '.'.repeat(60_000);
  for (const [i, key] of keys.entries()) await writer.put(key, { n: i % 3, padding });
  const matching = keys.filter((_, i) => i % 3 === 0);
  const way = await proxy(t, () => node.running.clientPort);
  const reader = node.client(t, { endpoints: [`127.0.0.1:${way.port}`], routing: false });
  const seen: string[] = [];
  for await (const event of reader.watch({ prefix: ['b1:', 'b0:'], filter: { n: 0 }, initial: true })) {
    if (seen.push(lineOf(event)) === 1) await writer.put(matching.at(-1)!, { n: 1 });
    if (event.type === 'state') assert.deepEqual(event.value, { n: 0, padding });
    if (event.type === 'leave') break;
    way.cut();
  }
  assert.deepEqual(seen, [...matching.map((key) => `state ${key}`), 'live ', `leave ${matching.at(-1)!}`]);
  assert.ok(way.connections() > 2);

  const http = await EventReader.open(t, node.running.httpPort, query('b', '{"n":0}', '&initial&keysOnly'));
  assert.deepEqual(
    (await http.take(matching.length)).map(({ event, data }) => data['key'] ?? event),
    [...matching.slice(0, -1), 'live'],
  );
});

test('a revision whose large previous values come in parts is filtered whole', async (t) => {
  const client = node.client(t);
  const keys = Array.from({ length: 12 }, (_, i) => `{c}:${10 + i}`);
  let since = 0;
  for (const [i, key] of keys.entries()) ({ revision: since } = await client.put(key, [i, '.'.repeat(300_000)]));
  const { revision } = await client.txn({ success: keys.map((key) => ({ put: key, value: null })) });
  const events = await take(client.watch({ prefix: '{c}:', since, filter: { '': { $in: [0, 5, 11] } } }), 3);
  assert.deepEqual(events.map(lineOf).sort(), ['leave {c}:10', 'leave {c}:15', 'leave {c}:21']);
  assert.ok(events.every((event) => event.revision === revision));
});

test('a wrong filter is refused, and one that is too slow for a value ends the watch with its key', async (t) => {
  for (const [filter, status, path] of [
    ['', 400, '/filter'],
    ['{"a":{"$type":1}}', 400, '/filter/a/$type'],
    [JSON.stringify({ a: { $in: Array.from({ length: 1001 }, () => 1) } }), 413, '/filter/a/$in'],
  ] as const) {
    const http = await EventReader.open(t, node.running.httpPort, query('d:', filter));
    assert.deepEqual([http.status, (JSON.parse(await http.body()) as { path: string }).path], [status, path]);
  }
  const client = node.client(t);
  await assert.rejects(client.watch({ prefix: 'd:', filter: { a: { $size: -1 } } }).next(), QueryError);
  const { revision } = await client.put('d:1', irregularText(100_000));
  const slow = { prefix: 'd:', filter: { '': { $regex: COSTLY_PATTERN } } };
  const error = { code: 'query_too_slow', message: new RegExp(`key "d:1" at revision ${revision}`) };
  await assert.rejects(client.watch({ ...slow, since: revision - 1 }).next(), error);
  await assert.rejects(client.watch({ ...slow, initial: true }).next(), error);
  await node.untilWatches(0);
});
