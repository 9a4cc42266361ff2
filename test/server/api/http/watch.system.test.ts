import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import type { CairnClient } from '../../../../src/client/index.ts';
import { revisionToMs } from '../../../../src/base/times.ts';
import { WatchedNode } from '../../node/watched-node.ts';
import { EventReader, type SentEvent } from './event-reader.ts';

const node = await WatchedNode.shared();
const port = node.running.httpPort;

/** Event, id and data. */
function lineOf({ event, id, text }: SentEvent): string {
  return `${event} ${id} ${text}`;
}

async function problemOf(t: TestContext, query: string, headers = {}): Promise<Record<string, unknown>> {
  const reader = await EventReader.open(t, port, query, headers);
  assert.equal(reader.headers['content-type'], 'application/problem+json', query);
  return JSON.parse(await reader.body()) as Record<string, unknown>;
}

async function putMany(client: CairnClient, prefix: string, count: number, value: unknown): Promise<number[]> {
  const revisions: number[] = [];
  for (let i = 0; i < count; i++) revisions.push((await client.put(`${prefix}${i}`, value)).revision);
  return revisions;
}

test('puts, deletes and expiries come in order; the last event of a revision has its id', async (t) => {
  const client = node.client(t);
  const reader = await EventReader.open(t, port, 'prefix=a:');
  assert.equal(reader.status, 200);
  assert.equal(reader.headers['content-type'], 'text/event-stream; charset=utf-8');
  assert.equal(reader.headers['cache-control'], 'no-store, no-transform');
  const first = (await client.putRaw('a:1', Buffer.from('1.10'), { contentType: 'application/json' })).revision;
  await client.put('b:1', 'another prefix');
  const { revision: both } = await client.txn({
    success: [
      { put: 'a:2', value: 2 },
      { put: 'a:3', value: 3 },
    ],
  });
  const { revision: gone } = await client.delete('a:1');
  const expiresAt = new Date(Date.now() + 300);
  const last = (await client.put('a:4', 'short', { expiresAt })).revision;
  const events = await reader.take(6);
  assert.deepEqual(events.slice(0, 1).concat(events.slice(3, 5)).map(lineOf), [
    `put ${first} {"key":"a:1","value":1.10,"revision":${first}}`,
    `delete ${gone} {"key":"a:1","revision":${gone}}`,
    `put ${last} {"key":"a:4","value":"short","revision":${last},"expiresAt":"${expiresAt.toISOString()}"}`,
  ]);
  const together = events.slice(1, 3);
  assert.deepEqual(together.map(({ data }) => data['key']).sort(), ['a:2', 'a:3']);
  assert.deepEqual(
    together.map(({ id }) => id),
    ['', String(both)],
  );
  const expired = events[5]!;
  assert.deepEqual([expired.event, expired.data['key']], ['expire', 'a:4']);
  assert.equal(revisionToMs(Number(expired.id)), expiresAt.getTime());
});

test('progress has the id up to which everything was told', async (t) => {
  const client = node.client(t);
  const reader = await EventReader.open(t, port, 'key=quiet');
  const { revision } = await client.put('not quiet', 1);
  let progress = await reader.next();
  while (Number(progress?.id) < revision) progress = await reader.next();
  assert.equal(progress?.event, 'progress');
  assert.deepEqual(progress.data, { revision: Number(progress.id) });
});

test('initial=true sends the state of all prefixes once, then live, then the changes', async (t) => {
  const client = node.client(t);
  const revisions = await putMany(client, 'c:', 3, 0);
  const other = (await client.put('d', [1])).revision;
  const reader = await EventReader.open(t, port, 'prefix=d&prefix=c:&prefix=c:1&initial=true');
  const events = await reader.take(5);
  assert.deepEqual(events.slice(0, 4).map(lineOf), [
    ...revisions.map((revision, i) => `state  {"key":"c:${i}","value":0,"revision":${revision}}`),
    `state  {"key":"d","value":[1],"revision":${other}}`,
  ]);
  const live = events[4]!;
  assert.deepEqual([live.event, Number(live.id)], ['live', live.data['revision']]);
  assert.ok(Number(live.id) >= other);
  const { revision } = await client.put('c:1', 1);
  assert.equal(lineOf((await reader.take(1))[0]!), `put ${revision} {"key":"c:1","value":1,"revision":${revision}}`);
});

test('prev=true tells what was there before; keysOnly=true tells no values', async (t) => {
  const client = node.client(t);
  const since = (await client.put('e', { a: 1 })).revision - 1;
  await client.putRaw('e', Buffer.from('hi'), { contentType: 'text/plain' });
  await client.delete('e');
  const previous = await EventReader.open(t, port, `key=e&prev=true&since=${since}`);
  const keys = await EventReader.open(t, port, `key=e&keysOnly=true&since=${since}`);
  const without = ({ data }: SentEvent): unknown => ({ ...data, revision: 0 });
  const raw = { valueBase64: 'aGk=', contentType: 'text/plain' };
  assert.deepEqual((await previous.take(3)).map(without), [
    { key: 'e', value: { a: 1 }, revision: 0 },
    { key: 'e', ...raw, revision: 0, previous: { a: 1 } },
    { key: 'e', revision: 0, previous: raw },
  ]);
  const told = await keys.take(3);
  assert.deepEqual(
    told.map(({ event }) => event),
    ['put', 'put', 'delete'],
  );
  for (const event of told) assert.deepEqual(without(event), { key: 'e', revision: 0 });
});

test('an event is one line, whatever its key and its JSON have in them', async (t) => {
  const client = node.client(t);
  const reader = await EventReader.open(t, port, 'prefix=f');
  const pretty = '{\r\n  "a": "line\\nbreak",\n\n  "data: x": 1\r}';
  await client.putRaw('f\n\ndata: {}"ä', Buffer.from(pretty), { contentType: 'application/json' });
  const broken = Buffer.from([0x66, 0xff]);
  await client.put(broken, 1);
  const [first, second] = await reader.take(2);
  assert.equal(first!.data['key'], 'f\n\ndata: {}"ä');
  assert.deepEqual(first!.data['value'], JSON.parse(pretty));
  assert.equal(second!.data['keyBase64'], broken.toString('base64'));
  assert.equal('key' in second!.data, false);
});

test('since is a revision or a time; Last-Event-ID counts more than since and initial', async (t) => {
  const client = node.client(t);
  const revisions = await putMany(client, 'g:', 4, 0);
  const keysSince = async (query: string, count: number, headers = {}): Promise<unknown[]> => {
    const reader = await EventReader.open(t, port, `prefix=g:&${query}`, headers);
    const events = await reader.take(count);
    reader.close();
    return events.map(({ data }) => data['key']);
  };
  assert.deepEqual(await keysSince(`since=${revisions[1]!}`, 2), ['g:2', 'g:3']);
  const time = new Date(revisionToMs(revisions[0]!) - 1).toISOString();
  assert.deepEqual(await keysSince(`since=${time}`, 4), ['g:0', 'g:1', 'g:2', 'g:3']);
  const lastEvent = { 'Last-Event-ID': String(revisions[2]) };
  assert.deepEqual(await keysSince(`since=${revisions[0]!}`, 1, lastEvent), ['g:3']);
  assert.deepEqual(await keysSince('initial=true', 1, lastEvent), ['g:3']);
});

test('a resumed stream repeats its id before its first blank line', async (t) => {
  for (const value of ['small', 'x'.repeat(200_000)]) {
    const { revision } = await node.client(t).put('resumed', 0);
    await node.client(t).put('resumed', value);
    const reader = await EventReader.open(t, port, 'key=resumed', { 'Last-Event-ID': String(revision) });
    let text = '';
    for await (const chunk of reader.response) if ((text += String(chunk)).includes('\n\n')) break;
    assert.equal(text.slice(0, text.indexOf('\n\n')), `retry: 1000\nid: ${revision}`);
  }
});

test('a request that contradicts itself or asks for the future is 400', async (t) => {
  const { revision } = await node.client(t).put('h', 1);
  for (const [query, detail] of [
    ['', /one of key, prefix, or startKey and endKey; found none/],
    ['key=a&prefix=a', /found several/],
    ['prefix=a&endKey=b', /found several/],
    ['key=', /key/],
    ['key=a&key=b', /appears twice/],
    ['key=a&limit=5', /found "limit"/],
    ['key=a&initial=maybe', /initial: expected true or false/],
    ['key=a&initial=true&since=5', /since and initial cannot be combined/],
    ['key=a&prev=true&keysOnly=true', /prev and keysOnly cannot be combined/],
    ['key=a&since=yesterday', /since: expected a revision or an RFC 3339 time/],
    [`key=a&since=${revision + 4096 * 3_600_000}`, /in the future; now is/],
    [Array.from({ length: 101 }, (_, i) => `prefix=${i}`).join('&'), /at most 100 prefixes, found 101/],
  ] as const) {
    const problem = await problemOf(t, query);
    assert.equal(problem['status'], 400, query);
    assert.match(String(problem['detail']), detail, query);
  }
  assert.match(String((await problemOf(t, 'key=a', { 'Last-Event-ID': 'x' }))['detail']), /found "x"/);
});

test('HEAD has the headers and ends; other methods are 405', async () => {
  const url = `http://127.0.0.1:${port}/api/v1/watch?key=a`;
  const head = await fetch(url, { method: 'HEAD' });
  assert.deepEqual(
    [head.status, head.headers.get('content-type'), await head.text()],
    [200, 'text/event-stream; charset=utf-8', ''],
  );
  assert.equal((await fetch(url, { method: 'POST' })).status, 405);
});

test('a client that reads late gets every change once, in order, and delays no writer', async (t) => {
  const client = node.client(t);
  const slow = await EventReader.open(t, port, 'prefix=i:');
  // More than the buffers of a connection hold.
  const revisions = await putMany(client, 'i:', 15, 'x'.repeat(1_000_000));
  const events = await slow.take(revisions.length);
  assert.deepEqual(
    events.map(({ id }) => Number(id)),
    revisions,
  );
});

test('a watch ends when its client leaves, also one that had stopped reading', async (t) => {
  await node.untilWatches(0);
  const client = node.client(t);
  const [first] = await putMany(client, 'j:', 6, 'x'.repeat(1_000_000));
  const readers = [
    await EventReader.open(t, port, 'prefix=j:'),
    await EventReader.open(t, port, `prefix=j:&since=${first! - 1}`),
    await EventReader.open(t, port, 'prefix=j:&initial=true'),
  ];
  assert.equal(await node.watchCount(), 3);
  for (const reader of readers) reader.close();
  await node.untilWatches(0);
});

test('410 says where the history begins; a watch from there on misses nothing', async (t) => {
  const forgetful = await WatchedNode.forgetful(t);
  const client = forgetful.client(t);
  const { revision } = await client.put('a', 1);
  await client.delete('a');
  await client.put('b', 1);
  await forgetful.compact();
  const { httpPort } = forgetful.running;
  const gone = await EventReader.open(t, httpPort, `prefix=&since=${revision}`);
  assert.equal(gone.status, 410);
  const problem = JSON.parse(await gone.body()) as { code: string; minRevision: number };
  assert.equal(problem.code, 'history_gone');
  assert.ok(problem.minRevision > revision);
  const reader = await EventReader.open(t, httpPort, `prefix=&since=${problem.minRevision}`);
  await client.put('c', 1);
  assert.equal((await reader.take(1))[0]!.data['key'], 'c');
  await forgetful.running.stop();
  assert.equal(await reader.body().then((text) => text.includes('event: error')), false, 'a clean end');
});
