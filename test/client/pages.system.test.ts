import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { CairnClient, Page } from '../../src/client/index.ts';
import { encodeQueryCursor } from '../../src/database/queries/query-cursor.ts';
import { encodeCursor } from '../../src/encoding/codec/range-cursor.ts';
import { parseQuery } from '../../src/encoding/json/query/parse-request.ts';
import { runCli } from '../cli/run-cli.ts';
import { until } from '../integration/data-directory.ts';
import { WatchedNode } from '../server/node/watched-node.ts';

const node = await WatchedNode.shared();

interface HttpPage extends Partial<Page<{ readonly key: string }>> {
  readonly code?: string;
  readonly detail?: string;
  readonly minRevision?: number;
  readonly count?: number;
  readonly link: string | null;
}

async function http({ running }: WatchedNode, path: string, body?: object): Promise<HttpPage> {
  const init = body && { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) };
  const response = await fetch(`http://127.0.0.1:${running.httpPort}/api/v1/${path}`, init);
  return { ...((await response.json()) as object), link: response.headers.get('link') };
}

/** Stores `prefix` + 1 to 6. The member `n` falls as the keys rise. */
async function fill(cairn: CairnClient, prefix: string): Promise<void> {
  await cairn.batch([1, 2, 3, 4, 5, 6].map((i) => ({ put: prefix + i, value: { n: 10 - i, kind: 'x' } })));
}

/** The last character of each key. */
function ids({ items }: Partial<Page<{ readonly key: string }>>): string {
  return items!.map(({ key }) => key.at(-1)).join('');
}

test('after continues at the present time with another limit, when the snapshot of the cursor is gone', async (t) => {
  const forgetful = await WatchedNode.forgetful(t);
  const cairn = forgetful.client(t);
  await fill(cairn, 'a:');
  const query = { prefix: 'a:', sort: ['-n'] };
  const [ofRange, ofQuery] = [
    await cairn.rangePage({ prefix: 'a:', limit: 2 }),
    await cairn.queryPage({ ...query, limit: 2 }),
  ];
  const { cursor } = await http(forgetful, 'kv/range?prefix=a:&limit=2');
  await cairn.batch([{ delete: 'a:2' }, { delete: 'a:3' }]);
  await until('the history is gone', async () => {
    await cairn.put('other', 1);
    await forgetful.compact();
    return (await http(forgetful, `kv/range?prefix=a:&limit=2&cursor=${cursor}`)).code === 'history_gone';
  });
  const expired = await http(forgetful, `kv/range?prefix=a:&limit=2&cursor=${cursor}`);
  assert.match(expired.detail!, /no longer in the history.*; to continue .* pass the cursor as after/);
  assert.ok(expired.minRevision! > ofRange.revision);
  assert.doesNotMatch((await http(forgetful, `kv/range?prefix=a:&at=${ofRange.revision}`)).detail!, /as after/);
  assert.equal((await http(forgetful, 'query', { ...query, cursor: ofQuery.cursor })).code, 'history_gone');
  const rest = await cairn.rangePage({ prefix: 'a:', limit: 3, after: ofRange.cursor });
  assert.deepEqual([ids(ofRange), ids(rest), rest.cursor], ['12', '456', null]);
  assert.equal(ids(await cairn.queryPage({ ...query, after: ofQuery.cursor })), '456');
  const next = await http(forgetful, `kv/range?prefix=a:&limit=1&after=${cursor}`);
  assert.deepEqual(
    [ids(next), next.link],
    ['4', `</api/v1/kv/range?limit=1&prefix=a%3A&after=${next.cursor}>; rel="next"`],
  );
  assert.equal(ids(await http(forgetful, `kv/range?prefix=a:&after=${ofRange.cursor}`)), '456');
});

test('pages go backwards, and keep their snapshot with at', async (t) => {
  const cairn = node.client(t);
  await fill(cairn, 'b:');
  const range = { prefix: 'b:', reverse: true, limit: 3 };
  const query = { prefix: 'b:', sort: ['n'], limit: 3, keysOnly: true } as const;
  const [ofRange, ofQuery] = [
    await cairn.rangePage({ ...range, after: '' }),
    await cairn.queryPage({ ...query, after: '' }),
  ];
  await cairn.delete('b:2');
  assert.deepEqual([ids(ofRange), ids(ofQuery)], ['654', '654']);
  assert.equal(ids(await cairn.rangePage({ ...range, after: ofRange.cursor })), '31');
  assert.equal(ids(await cairn.rangePage({ ...range, after: ofRange.cursor, at: ofRange.revision })), '321');
  assert.equal(ids(await cairn.queryPage({ ...query, after: ofQuery.cursor, at: ofQuery.revision })), '321');
});

test('after rejects a truncated cursor, and only pages without after return the cursor that 0.4.0 reads', async (t) => {
  const cairn = node.client(t);
  const prefix = 'k:';
  await fill(cairn, `${prefix}long-name-`);
  const url = `kv/range?prefix=${prefix}&limit=2`;
  const [plain, ofHttp] = [await http(node, url), await http(node, `${url}&after=`)];
  for (const { cursor } of [ofHttp, await cairn.rangePage({ prefix, limit: 2 })]) {
    assert.equal(ids(await cairn.rangePage({ prefix, after: cursor! })), '3456');
    for (let length = 1; length < cursor!.length; length++) {
      const after = cursor!.slice(0, length);
      await assert.rejects(cairn.rangePage({ prefix, after }), { code: 'invalid_cursor' });
      assert.equal((await http(node, `${url}&after=${after}`)).code, 'invalid_cursor');
    }
  }
  assert.equal(ids(await http(node, `${url}&cursor=${ofHttp.cursor}`)), '34');
  assert.equal(Buffer.from(plain.cursor!, 'base64url')[0], 1);
});

test('a forged cursor does not move a range or a deletion outside its keys', async (t) => {
  const cairn = node.client(t);
  for (const prefix of ['c:', 'd:', 'e:']) await fill(cairn, prefix);
  const { revision } = await cairn.count();
  const forged = (key: string, parameters = ''): string =>
    encodeCursor({ revision, lastKey: Buffer.from(key) }, parameters);
  for (const [key, reverse, expected] of [
    ['c:1', false, '123456'],
    ['c:1', true, ''],
    ['e:5', false, ''],
    ['e:5', true, '654321'],
  ] as const) {
    for (const bounds of [{ prefix: 'd:' }, { startKey: 'd:', endKey: 'e' }]) {
      assert.equal(ids(await cairn.rangePage({ ...bounds, reverse, after: forged(key) })), expected);
    }
    const cursor = forged(key, `["prefix","d:"],["reverse","${reverse}"]`);
    const url = `kv/range?prefix=d:&reverse=${reverse}`;
    assert.equal(ids(await http(node, `${url}&after=${cursor}`)), expected);
    assert.equal(ids(await http(node, `${url}&delimiter=/&after=${forged(`${key}/a`)}`)), expected);
    assert.equal((await http(node, `${url}&cursor=${cursor}`)).code, 'invalid_cursor');
  }
  await assert.rejects(cairn.rangePage({ prefix: 'd:', after: '<script>' }), { name: 'InvalidRequestError' });
  const deleteAfter = (key: string): Promise<HttpPage> =>
    http(node, 'kv/range/delete', { prefix: 'd:', cursor: forged(key, JSON.stringify(['"d:"', null, null, 0])) });
  assert.equal((await deleteAfter('c:1')).code, 'invalid_cursor');
  assert.equal((await deleteAfter('d:4')).code, undefined, 'the forgery passes the checksum');
  assert.equal((await cairn.count({ startKey: 'c:', endKey: 'f' })).count, 16);
});

test('a forged cursor of a query chooses neither other keys, nor the past, nor an order', async (t) => {
  const cairn = node.client(t);
  for (const prefix of ['f:', 'g:']) await fill(cairn, prefix);
  const { revision } = await cairn.count();
  await cairn.delete('g:1');
  const request = parseQuery(Buffer.from('{"prefix":"g:"}'));
  const after = { fields: new Uint8Array(0), key: Buffer.from('f:1') };
  const page = await cairn.queryPage({
    prefix: 'g:',
    after: encodeQueryCursor({ revision, order: [], after }, request),
  });
  assert.equal(ids(page), '23456');
  const order = parseQuery(Buffer.from('{"prefix":"","sort":["n"]}')).sort;
  const sorting = encodeQueryCursor({ revision, order, after }, request);
  await assert.rejects(cairn.queryPage({ prefix: 'g:', fields: ['kind'], after: sorting }), { code: 'invalid_cursor' });
});

test('pages of a query without sort are in key order, whichever index it uses', async (t) => {
  const cairn = node.client(t);
  await fill(cairn, 'h:');
  await cairn.createIndex('by-kind', { prefix: 'h:', fields: ['kind', 'n'] });
  await cairn.waitForIndex('by-kind');
  const query = { prefix: 'h:', filter: { kind: 'x' }, index: true, limit: 4 };
  const first = await cairn.queryPage(query);
  assert.deepEqual([ids(first), ids(await cairn.queryPage({ ...query, after: first.cursor }))], ['1234', '56']);
});

test('after continues with another filter or prefix, by a scan and by an index', async (t) => {
  const cairn = node.client(t);
  for (const prefix of ['l:a', 'l:b']) await fill(cairn, prefix);
  await cairn.createIndex('by-n', { prefix: 'l:', fields: ['n'] });
  await cairn.waitForIndex('by-n');
  for (const index of [false, true]) {
    const query = { prefix: 'l:b', sort: ['-n'], index };
    const after = (await http(node, 'query', { ...query, filter: { n: { $lte: 9 } }, limit: 2 })).cursor!;
    for (const [n, expected] of [
      [{ $lte: 10 }, '3456'],
      [{ $lte: 5 }, '56'],
      [{ $gt: 8 }, ''],
      [{ $in: [4, 9] }, '6'],
    ] as const) {
      assert.equal(ids(await cairn.queryPage({ ...query, filter: { n }, after })), expected);
    }
    assert.equal(ids(await http(node, 'query', { ...query, prefix: 'l:a', after })), '23456');
  }
});

test('the command prints a page, and its cursor on standard error', async (t) => {
  await fill(node.client(t), 'i:');
  const rest = ['i:', '--keys-only', '-o', 'raw', '--endpoints', `127.0.0.1:${node.running.clientPort}`];
  for (const command of ['range', 'query']) {
    const first = await runCli([command, ...rest, '--limit', '4', '--after', '']);
    const second = await runCli([command, ...rest, '--after', /^next page: --after (\S+)\n$/.exec(first.err)![1]!]);
    assert.deepEqual([first.out, second.out, second.err], ['i:1\ni:2\ni:3\ni:4\n', 'i:5\ni:6\n', '']);
    const narrower = await runCli([command, 'i:6', ...rest.slice(1), '--after', first.err.trim().split(' ').at(-1)!]);
    assert.equal(narrower.out, 'i:6\n');
  }
});

test('a count takes a filter in the client, over HTTP and in the command, but not together with bounds', async (t) => {
  const cairn = node.client(t);
  await fill(cairn, 'j:');
  const filter = { n: { $gt: 5 } };
  const { count, revision } = await cairn.count({ prefix: 'j:', filter });
  await cairn.delete('j:1');
  assert.deepEqual([count, (await cairn.count({ filter: { n: 'none' } })).count], [4, 0]);
  await assert.rejects(cairn.count({ startKey: 'j:3', filter }), TypeError);
  const url = `kv/range?prefix=j:&filter=${encodeURIComponent(JSON.stringify(filter))}`;
  assert.equal((await http(node, `${url}&count=true`)).count, 3);
  assert.equal((await http(node, `${url}&count=true&at=${revision}`)).count, 4);
  for (const wrong of ['', '&count=true&startKey=j:3'])
    assert.equal((await http(node, url + wrong)).code, 'invalid_request');
  assert.equal((await http(node, `${url},"explain":true&count=true`)).code, 'invalid_json');
  const command = ['count', 'j:', '{n: {$gt: 5}}', '--endpoints', `127.0.0.1:${node.running.clientPort}`];
  assert.deepEqual([(await runCli(command)).out, (await runCli([...command, '--end-key', 'k'])).code], ['3\n', 2]);
});
