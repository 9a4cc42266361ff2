import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { CairnClient, TxnRequest, UpdateOptions } from '../../src/client/index.ts';
import { runCli, type Ran } from '../cli/run-cli.ts';
import { WatchedNode } from '../server/node/watched-node.ts';

const node = await WatchedNode.shared();
const cli = (line: string, input = ''): Promise<Ran> =>
  runCli([...line.split(' '), '--endpoints', `127.0.0.1:${node.running.clientPort}`], input);
const numbered = (prefix: string, number: number): string => prefix + String(number).padStart(16, '0');

type Way = (
  cairn: CairnClient,
  key: string,
  update: object,
  options: Pick<UpdateOptions, 'upsert' | 'arrayFilters'>,
) => Promise<unknown>;

const WAYS: Record<string, Way> = {
  update: (cairn, key, update, options) => cairn.update(key, update, options),
  text: (cairn, key, update, options) => cairn.update(key, Buffer.from(` ${JSON.stringify(update)}`), options),
  txn: (cairn, key, changes, options) => cairn.txn({ success: [{ update: key, changes, ...options }] }),
  transaction: (cairn, key, update, options) => cairn.transaction((tx) => tx.update(key, update, options)),
};

test('an update creates a key only with upsert, and refuses other members, in every way to send it', async (t) => {
  const cairn = node.client(t);
  const update = { $inc: { 'stats.joins': 1 }, $addToSet: { members: 'ann' }, $setOnInsert: { isNew: true } };
  for (const [key, send] of Object.entries(WAYS)) {
    await assert.rejects(send(cairn, key, update, {}), { code: 'key_not_found' }, key);
    await assert.rejects(send(cairn, key, update, { upsert: false }), { code: 'key_not_found' }, key);
    await assert.rejects(send(cairn, key, { n: 1 }, { upsert: true }), { code: 'invalid_request' }, key);
    await send(cairn, key, update, { upsert: true });
    await send(cairn, key, update, {});
    await assert.rejects(send(cairn, key, { $inc: { members: 1 } }, {}), { name: 'PatchError' }, key);
    assert.deepEqual((await cairn.get(key))!.value, { stats: { joins: 2 }, members: ['ann'], isNew: true }, key);
  }
});

test('array filters select elements in every way to send an update, and indexes follow', async (t) => {
  const cairn = node.client(t);
  await cairn.createIndex('by-count', { prefix: 'cart:', fields: ['items.count[]'] });
  await cairn.createIndex('by-first', { prefix: 'cart:', fields: ['items.0.count'] });
  for (const name of ['by-count', 'by-first']) await cairn.waitForIndex(name);
  const itemsWith = (count: number): object[] => [
    { sku: 'tea', count },
    { sku: 'jam', count: 0 },
  ];
  await cairn.put('cart:7', { items: itemsWith(1) });
  const ways: Record<string, Way> = {
    ...WAYS,
    many: (_, prefix, update, options) => cairn.updateMany({ prefix, filter: {}, update, ...options }),
    read: (_, key, update, options) =>
      cairn.transaction(async (tx) => {
        tx.update(key, update, options);
        assert.deepEqual((await tx.get(key))!.value, { items: itemsWith(count) });
      }),
    command: (_, key, update, { arrayFilters: $arrayFilters }) =>
      cli(`update ${key} ${JSON.stringify({ ...update, $arrayFilters })}`),
  };
  const update = { $inc: { 'items.$[line].count': 1 } };
  let count = 1;
  for (const [name, send] of Object.entries(ways)) {
    count++;
    await send(cairn, 'cart:7', update, { arrayFilters: [{ 'line.sku': 'tea' }] });
    assert.deepEqual((await cairn.get('cart:7'))!.value, { items: itemsWith(count) }, name);
    for (const [index, path] of [
      ['by-count', 'items.count'],
      ['by-first', 'items.0.count'],
    ] as const) {
      const found = (n: number): Promise<unknown[]> =>
        Array.fromAsync(cairn.query({ prefix: 'cart:', filter: { [path]: n }, index, keysOnly: true }));
      assert.deepEqual([(await found(count - 1)).length, (await found(count)).length], [0, 1], `${name} ${index}`);
    }
  }
  const arrayFilters = [{ 'line.sku': 'tea', 'line.size': undefined }] as never;
  await assert.rejects(cairn.update('cart:7', update, { arrayFilters }), { name: 'TypeError', message: /undefined/ });
  const dry = { prefix: 'cart:', filter: {}, update: { $inc: { 'items.$[].sku': 1 } }, dryRun: true };
  assert.match((await cairn.updateMany(dry)).failures[0]!.message, /expected a number/);
});

test('a dry run reports an update that exceeds the work budget', async (t) => {
  const cairn = node.client(t);
  await cairn.put('grid:1', Array(5000).fill([]));
  const update = { $push: { '$[]': { $each: Array(5000).fill(0) } } };
  const { failures } = await cairn.updateMany({ prefix: 'grid:', filter: {}, update, dryRun: true });
  assert.match(failures[0]!.message, /steps of work/);
});

test('undefined in a removal is refused, and in $set it is left out as in any value', async (t) => {
  const cairn = node.client(t);
  await cairn.put('removal', { items: [{ id: 1 }] });
  for (const update of [{ $pull: { items: { id: undefined } } }, { $unset: { items: undefined } }])
    await assert.rejects(cairn.update('removal', update), { name: 'TypeError', message: /found undefined/ });
  await cairn.update('removal', { $set: { a: undefined, at: new Date(0) }, $inc: { big: 2n ** 60n } });
  const value = { items: [{ id: 1 }], at: '1970-01-01T00:00:00.000Z', big: 2n ** 60n };
  assert.deepEqual((await cairn.get('removal'))!.value, value);
});

test('a transaction reads its own updates as the node then stores them', async (t) => {
  const cairn = node.client(t);
  const read = await cairn.transaction(async (tx) => {
    tx.update('own', { $push: { tags: { $each: ['a1', 'b', 'a2'] } }, $setOnInsert: { n: 5 } }, { upsert: true });
    tx.update(
      'own',
      { $pull: { tags: { $regex: '^a[0-9]' } }, $setOnInsert: { n: 9 } },
      { upsert: true, ttlSeconds: 60 },
    );
    tx.update('own', { $inc: { n: 1 } });
    return (await tx.getRaw('own'))!;
  });
  const stored = (await cairn.getRaw('own'))!;
  assert.deepEqual((await cairn.get('own'))!.value, { tags: ['b'], n: 6 });
  assert.equal(Buffer.from(read.bytes).toString(), Buffer.from(stored.bytes).toString());
  assert.ok(read.expiresAt !== undefined && stored.expiresAt !== undefined);
  const missing = cairn.transaction((tx) => {
    tx.update('missing', { $set: { n: 1 } });
    return tx.get('missing');
  });
  await assert.rejects(missing, { code: 'key_not_found', message: /upsert/ });
});

test('an update by a filter changes each key once for its run id, in the client and the command', async (t) => {
  const cairn = node.client(t);
  await cairn.batch([1, 2, 3].map((n) => ({ put: `many:${n}`, value: { n } })));
  const change = { prefix: 'many:', filter: { n: { $gt: 1 } }, update: { $inc: { 'a.b': 1 } } };
  const { runId } = await cairn.updateMany({ ...change, dryRun: true });
  for (let run = 0; run < 2; run++) await cairn.updateMany({ ...change, runId });
  const { code, err } = await cli('update --prefix many: --filter {} {$inc:{"a.b":1}} --yes');
  assert.equal(code, 0, err);
  assert.match(err, /--run-id/);
  assert.equal((await cli('update --prefix many: --filter {} {"$inc":{"a.b":1}} --yes --upsert')).code, 2);
  const values = (await cairn.getMany<{ a: { b: number } }>(['many:1', 'many:2', 'many:3'])).map((each) => each!.value);
  assert.deepEqual(
    values.map(({ a }) => a.b),
    [1, 2, 2],
  );
});

test('appends that are not awaited get their numbers in the order of the calls', async (t) => {
  const cairn = node.client(t);
  const [prefix, counter] = ['log:{ä}:', 'last:{ä}'];
  const values = Array.from({ length: 200 }, (_, i) => i + 1);
  const results = await Promise.all(values.map((value) => cairn.append(prefix, value, { counter, ttlSeconds: 3600 })));
  for (const [i, result] of results.entries()) {
    const { value, revision, expiresAt } = (await cairn.get(result.key))!;
    assert.deepEqual(result, { key: numbered(prefix, i + 1), number: value, revision });
    assert.notEqual(expiresAt, undefined);
  }
  const { key } = await cairn.append(prefix, Uint8Array.of(255), { counter });
  assert.equal((await cairn.getRaw(key))!.contentType, 'application/octet-stream');
  await cairn.delete(counter);
  await assert.rejects(cairn.append(prefix, 0, { counter }), { name: 'PatchError', message: /^the append to "log:/ });
});

test('deleteRange deletes exactly the appends that were called before it', async (t) => {
  const cairn = node.client(t);
  const prefix = 'gone:{1}:';
  const appendAll = (): Promise<unknown>[] =>
    Array.from({ length: 300 }, () => cairn.append(prefix, 1, { counter: 'kept:{1}' }));
  await Promise.all([...appendAll(), cairn.deleteRange({ prefix }), ...appendAll()]);
  const { items } = await cairn.rangePage({ prefix, limit: 1000 });
  assert.deepEqual([items[0]?.key, items.length], [numbered(prefix, 301), 300]);
});

test('txn appends only if its filter matches', async (t) => {
  const cairn = node.client(t);
  await cairn.put('room:{7}', { members: ['ann'] });
  const post = (members: string): TxnRequest => ({
    compare: [{ key: 'room:{7}', filter: { members } }],
    success: [{ append: 'room:{7}:m:', counter: 'room:{7}:last', value: { members } }],
  });
  assert.equal((await cairn.txn(post('bob'))).failedCompare, 0);
  const { results, revision } = await cairn.txn(post('ann'));
  assert.deepEqual(results, [{ key: numbered('room:{7}:m:', 1), number: 1, revision }]);
  await assert.rejects(cairn.txn(post(undefined as unknown as string)), /compare\[0\]\.filter at \/members/);
});

test('the commands update, append and txn update and append', async () => {
  assert.equal((await cli('update c:{1} {"$push":{"members":"ann"}}')).code, 3);
  assert.equal((await cli('update c:{1} {"$push":{"members":"ann"}} --upsert')).err, '');
  const { out } = await cli('append c:{1}: {"n":1.50} --counter last:{1} --ttl 1h');
  assert.match(out, /^\{"key":"c:\{1\}:0{15}1","number":1,"revision":\d+\}\n$/);
  assert.match((await cli(`get ${numbered('c:{1}:', 1)}`)).out, /"value":\{"n":1\.50\},.*expiresAt/);
  assert.equal((await cli('append c:{1}: --string --counter last:{1} -o raw', 'Hi')).out, '2\n');
  assert.equal((await cli('append c:{1}: 1')).code, 2);
  const txn = (members: string): string =>
    JSON.stringify({
      compare: [{ key: 'c:{1}', filter: { members } }],
      success: [
        { op: 'append', prefix: 'c:{1}:', counter: 'last:{1}', value: 3, ttl: '1h' },
        { op: 'update', key: 'stats:{1}', update: { $inc: { posts: 1 } }, upsert: true },
      ],
    });
  assert.equal((await cli('txn', txn('bob'))).code, 4);
  assert.match((await cli('txn', txn('ann'))).out, /"results":\[\{"key":"c:\{1\}:0{15}3","number":3,"revision":\d+\},/);
  assert.match((await cli('txn -o table', txn('ann'))).out, /append +c:\{1\}:0{15}4 /);
  assert.match((await cli('txn -o raw', txn('ann'))).out, /^5\n/);
  assert.match((await cli(`get ${numbered('c:{1}:', 5)}`)).out, /expiresAt/);
  assert.equal((await cli('get stats:{1} -o raw')).out, '{"posts":3}\n');
});

test('an update whose operators are all undefined is still an update', async (t) => {
  const cairn = node.client(t);
  const update = { $set: undefined } as object;
  await assert.rejects(cairn.update('no operators', update), { code: 'key_not_found' });
  await cairn.put('no operators', [1, 2]);
  await cairn.update('no operators', update);
  assert.deepEqual((await cairn.get('no operators'))!.value, [1, 2]);
});

test('a read in a transaction refuses the options that it would ignore', async (t) => {
  const read = node.client(t).transaction((tx) => (tx.get as (...given: unknown[]) => unknown)('a', { fields: ['b'] }));
  await assert.rejects(read, { name: 'TypeError', message: /whole values/ });
});
