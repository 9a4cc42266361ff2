import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { FilteredWatchEvent } from '../../../src/client/index.ts';
import { runCli } from '../../cli/run-cli.ts';
import { proxy } from '../../client/proxy.ts';
import { WatchedNode } from '../node/watched-node.ts';
import { EventReader } from './http/event-reader.ts';

const node = await WatchedNode.shared();
const { httpPort, clientPort } = node.running;

const BOARD = { title: 'Plan', owner: { name: 'Ann', age: 30 }, cards: [1, 2] };
const FIELDS = ['title', 'owner.name'];
const PROJECTED = { title: 'Plan', owner: { name: 'Ann' } };
/** These bytes are JSON, but are stored as a raw value. */
const RAW = Buffer.from('{"title":1,"other":2}');

interface Body {
  readonly value?: unknown;
  readonly results?: Readonly<Record<string, Body | null>>;
  readonly items?: readonly Body[];
  readonly valueBase64?: string;
  readonly expiresAt?: string;
  readonly code?: string;
  readonly detail?: string;
}

function http(path: string, init: RequestInit = {}): Promise<Response> {
  return fetch(`http://127.0.0.1:${httpPort}/api/v1/${path}`, init);
}

async function json(path: string, posted?: object): Promise<Body> {
  const headers = { 'Content-Type': 'application/json' };
  const init = posted && { method: 'POST', headers, body: JSON.stringify(posted) };
  return (await (await http(path, init)).json()) as Body;
}

async function take<T>(source: AsyncIterable<T>, count = Infinity): Promise<T[]> {
  const taken: T[] = [];
  for await (const each of source) if (taken.push(each) === count) break;
  return taken;
}

test('a get returns the fields with the revision and the expiry of the key, at each consistency', async (t) => {
  const cairn = node.client(t);
  const { revision } = await cairn.put('get', BOARD, { ttlSeconds: 600 });
  const whole = (await cairn.get('get'))!;
  for (const options of [{}, { at: revision }, { consistency: 'stale', minRevision: revision }] as const) {
    assert.deepEqual(await cairn.get('get', { ...options, fields: FIELDS }), { ...whole, value: PROJECTED });
  }
  assert.deepEqual((await cairn.get('get', { fields: FIELDS, consistency: 'stale' }))!.value, PROJECTED);
  for (const more of ['', `&at=${revision}`, '&consistency=stale']) {
    const expected = { ...(await json('kv/get')), value: PROJECTED };
    assert.deepEqual(await json(`kv/get?fields=title,owner.name${more}`), expected);
  }
  assert.deepEqual(await json('kv/get?fields=title,owner.name&raw=true'), PROJECTED);
  assert.equal(await cairn.get('get:absent', { fields: FIELDS }), null);
  assert.equal((await http('kv/get:absent?fields=title')).status, 404);
});

test('the ETag of a get with fields serves conditional reads and writes of the key', async (t) => {
  await node.client(t).put('etag', BOARD);
  const etag = (await http('kv/etag?fields=title')).headers.get('etag')!;
  const reread = (): Promise<Response> => http('kv/etag?fields=title', { headers: { 'If-None-Match': etag } });
  assert.equal((await reread()).status, 304);
  const patch = { method: 'PATCH', headers: { 'If-Match': etag, 'Content-Type': 'application/merge-patch+json' } };
  assert.equal((await http('kv/etag', { ...patch, body: '{"cards":[]}' })).status, 200);
  assert.equal((await reread()).status, 200);
});

test('fields alone reads the key "range", as the other parameters of a get do', async (t) => {
  await node.client(t).put('range', BOARD);
  assert.deepEqual((await json('kv/range?fields=title')).value, { title: 'Plan' });
});

test('a raw value comes back whole from each kind of read', async (t) => {
  const cairn = node.client(t);
  const { revision } = await cairn.put('raw', RAW);
  const fields = ['title'];
  const values = [
    (await cairn.get('raw', { fields }))!,
    (await cairn.getMany(['raw'], { fields }))[0]!,
    ...(await take(cairn.range({ prefix: 'raw', fields }))),
    ...(await take(cairn.watch({ key: 'raw', fields, since: revision - 1 }), 1)),
  ].map(({ value }) => Buffer.from(value as Uint8Array));
  assert.deepEqual(values, [RAW, RAW, RAW, RAW]);
  assert.equal(await (await http('kv/raw?fields=title')).text(), RAW.toString());
  const state = await EventReader.open(t, httpPort, 'key=raw&fields=title&initial=true');
  assert.equal((await state.take(1))[0]!.data['valueBase64'], RAW.toString('base64'));
});

test('a batch get projects more values than one response could hold whole', async (t) => {
  const cairn = node.client(t);
  const keys = Array.from({ length: 200 }, (_, i) => `many:${i}`);
  for (const key of keys) await cairn.put(key, { title: key, text: 'x'.repeat(188_000) });
  await assert.rejects(cairn.getMany(keys), { code: 'too_large' });
  const asked = [...keys, 'many:absent'];
  const expected = [...keys.map((title) => ({ title })), undefined];
  const entries = await cairn.getMany(asked, { fields: ['title'] });
  assert.deepEqual(
    entries.map((entry) => entry?.value),
    expected,
  );
  const { results } = await json('kv/batch/get?fields=title', { keys: asked });
  assert.deepEqual(
    asked.map((key) => results![key]?.value),
    expected,
  );
  const { items } = await json('kv/range?prefix=many:&limit=1000&fields=title');
  assert.equal(items!.length, keys.length);
});

test('every page, stream and next link of a range has the fields', async (t) => {
  const cairn = node.client(t);
  await cairn.batch([1, 2, 3].map((i) => ({ put: `page:${i}`, value: BOARD })));
  const three = [PROJECTED, PROJECTED, PROJECTED];
  const valuesOf = (items: readonly Pick<Body, 'value'>[]): unknown[] => items.map(({ value }) => value);
  assert.deepEqual(valuesOf(await take(cairn.range({ prefix: 'page:', fields: FIELDS, pageItems: 1 }))), three);
  assert.deepEqual(valuesOf((await cairn.rangePage({ prefix: 'page:', fields: FIELDS })).items), three);
  const path = 'kv/range?prefix=page:&fields=title,owner.name';
  const next = /^<\/api\/v1\/(.*)>/.exec((await http(`${path}&limit=2`)).headers.get('link')!)![1]!;
  assert.deepEqual(valuesOf((await json(next)).items!), [PROJECTED]);
  // A stream of flushed keys usually gets finished lines from a worker.
  await node.compact();
  const lines = (await (await http(path, { headers: { Accept: 'application/x-ndjson' } })).text()).trim().split('\n');
  assert.deepEqual(valuesOf(lines.slice(0, -1).map((line) => JSON.parse(line) as Body)), three);
});

test('a watch projects its state, its changes and previous values, and its filter sees whole values', async (t) => {
  const cairn = node.client(t);
  const board = (title: string, isOpen: boolean): object => ({ title, isOpen, cards: [1] });
  await cairn.batch([
    { put: 'watch:1', value: board('a', true) },
    { put: 'watch:2', value: board('b', true) },
    { put: 'watch:3', value: board('c', false) },
  ]);
  const options = { prefix: 'watch:', fields: ['title'], initial: true, previous: true };
  const [plain, filtered] = [cairn.watch(options), cairn.watch({ ...options, filter: { isOpen: true } })];
  const query = 'prefix=watch:&fields=title&initial=true&prev=true';
  const httpPlain = await EventReader.open(t, httpPort, query);
  const httpFiltered = await EventReader.open(t, httpPort, `${query}&filter=${encodeURIComponent('{"isOpen":true}')}`);
  const firsts = [(await plain.next()).value!, (await filtered.next()).value!];
  await cairn.put('watch:1', board('d', true), { ttlSeconds: 600 });
  await cairn.put('watch:1', board('e', false));
  await cairn.delete('watch:2');
  const brief = ({ type, value, previous }: Partial<FilteredWatchEvent>): string =>
    [type, JSON.stringify(value), JSON.stringify(previous)]
      .join(' ')
      .replaceAll(/{"title":"(\w)"}/g, '$1')
      .trim();
  const all = ['state a', 'state b', 'state c', 'live', 'put d a', 'put e d', 'delete  b'];
  const matching = ['state a', 'state b', 'live', 'put d a', 'leave  d', 'delete  b'];
  const events = [firsts[0]!, ...(await take(plain, all.length - 1))];
  assert.deepEqual(events.map(brief), all);
  assert.deepEqual(events.filter(({ expiresAt }) => expiresAt !== undefined).map(brief), ['put d a']);
  assert.deepEqual([firsts[1]!, ...(await take(filtered, matching.length - 1))].map(brief), matching);
  for (const [reader, expected] of [
    [httpPlain, all],
    [httpFiltered, matching],
  ] as const) {
    const sent = await reader.take(expected.length);
    assert.deepEqual(
      sent.map(({ event, data }) => brief({ type: event as 'put', ...data })),
      expected,
    );
  }
});

test('five watchers of the title of a board of 188 KB receive less than 1 MB for 100 edits', async (t) => {
  const writer = node.client(t);
  const cards = Array.from({ length: 1000 }, (_, id) => ({ id, text: 'x'.repeat(170) }));
  const { revision: since } = await writer.put('board', { title: '', cards });
  const titles = Array.from({ length: 100 }, (_, i) => ({ title: `edit ${i}` }));
  const [binary, web] = [await proxy(t, () => clientPort), await proxy(t, () => httpPort)];
  const watchers = Array.from({ length: 5 }).flatMap(() => {
    const client = node.client(t, { endpoints: [`127.0.0.1:${binary.port}`], routing: false });
    const watch = client.watch({ key: 'board', fields: ['title'], since });
    const reading = EventReader.open(t, web.port, `key=board&fields=title&since=${since}`);
    return [
      take(watch, titles.length).then((events) => events.map(({ value }): unknown => value)),
      reading.then(async (reader) => (await reader.take(titles.length)).map(({ data }) => data['value'])),
    ];
  });
  for (const title of titles) await writer.patch('board', title);
  for (const values of await Promise.all(watchers)) assert.deepEqual(values, titles);
  for (const bytes of [binary.answeredBytes(), web.answeredBytes()]) assert.ok(bytes > 0 && bytes < 1e6, `${bytes}`);
});

test('each HTTP read refuses bad fields, and names the mistake', async () => {
  const mistakes = [
    ['', /at least one path/],
    ['title,', /both sides of a comma/],
    ['-title', /cannot exclude/],
    ['["title"]', /found JSON/],
    ['cards[0]', /Write "cards.0"/],
    ['a..b', /before and after each dot/],
    [Array.from({ length: 101 }, (_, i) => `a${i}`).join(), /at most 100 paths/],
  ] as const;
  for (const [list, detail] of mistakes) {
    const fields = `fields=${encodeURIComponent(list)}`;
    for (const problem of [
      await json(`kv/a?${fields}`),
      await json(`kv/batch/get?${fields}`, { keys: ['a'] }),
      await json(`kv/range?prefix=&${fields}`),
      await json(`watch?key=a&${fields}`),
    ]) {
      assert.equal(problem.code, 'invalid_query');
      assert.match(problem.detail!, detail);
    }
  }
  for (const path of ['kv/a?versions', 'kv/range?keysOnly', 'kv/range?count', 'watch?key=a&keysOnly']) {
    assert.match((await json(`${path}&fields=a`)).detail!, /cannot be combined/);
  }
  assert.match((await json('kv/batch/get', { keys: [], fields: ['a'] })).detail!, /\?fields=/);
});

test('each read of the client refuses bad fields', async (t) => {
  const cairn = node.client(t);
  const mistakes = [
    [[], { code: 'invalid_request', message: /at least one path/ }],
    [['a', '-b'], { name: 'QueryError', path: '/fields/1' }],
  ] as const;
  for (const [fields, error] of mistakes) {
    await assert.rejects(cairn.get('a', { fields }), error);
    await assert.rejects(cairn.getMany(['a'], { fields }), error);
    await assert.rejects(cairn.range({ fields }).next(), error);
    await assert.rejects(cairn.watch({ key: 'a', fields }).next(), error);
  }
  await assert.rejects(cairn.rangeKeys({ fields: ['a'] }).next(), /cannot be combined/);
  await assert.rejects(cairn.watch({ key: 'a', fields: ['a'], keysOnly: true }).next(), /cannot be combined/);
});

test('the commands get, range and watch take --fields', async (t) => {
  await node.client(t).put('command', BOARD);
  const flags = ['--fields', 'title,owner.name', '-o', 'raw', '--endpoints', `127.0.0.1:${clientPort}`];
  const commands = [
    'get command',
    'get command command',
    'range command',
    'range command --after=',
    'watch command --initial --limit 1',
  ];
  for (const command of commands) {
    const { out, err } = await runCli([...command.split(' '), ...flags]);
    assert.equal(out.split('\n')[0], JSON.stringify(PROJECTED), `${command}: ${err}`);
  }
  assert.match((await runCli(['get', 'command', '--ttl', ...flags])).err, /cannot be used with/);
});
