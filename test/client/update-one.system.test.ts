import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CairnClient, type RangeItem } from '../../src/client/index.ts';
import { runCli, type Ran } from '../cli/run-cli.ts';
import { GuardedNode } from '../server/node/guarded-node.ts';
import { WatchedNode } from '../server/node/watched-node.ts';

const node = await WatchedNode.shared();
const TAKE = { filter: { state: 'ready' }, sort: ['due'], update: { $set: { state: 'taken' } } } as const;

interface Job {
  readonly due: number;
  readonly state: string;
}

const times = <T>(count: number, make: (i: number) => T): T[] => Array.from({ length: count }, (_, i) => make(i));
const cli = (line: string): Promise<Ran> =>
  runCli([...line.split(' '), '--endpoints', `127.0.0.1:${node.running.clientPort}`]);

/** The order of the keys differs from that of `due`. */
async function addJobs(cairn: CairnClient, prefix: string, count: number, more = {}): Promise<void> {
  await cairn.batch(
    times(count, (due) => ({ put: `${prefix}${count - due}`, value: { due, state: 'ready', ...more } })),
  );
}

async function post(body: object, headers = {}): Promise<{ status: number; body: Record<string, unknown> | null }> {
  const response = await fetch(`http://127.0.0.1:${node.running.httpPort}/api/v1/query/update-one`, {
    method: 'POST',
    headers: { 'Content-Type': 'application/json', ...headers },
    body: JSON.stringify(body),
  });
  return { status: response.status, body: (await response.json()) as Record<string, unknown> | null };
}

async function requestCount(): Promise<number> {
  const metrics = await (await fetch(`http://127.0.0.1:${node.running.managementPort}/metrics`)).text();
  const lines = metrics.matchAll(/^cairn_tcp_requests_total\{kind="update_one",.*\} (\d+)/gm);
  return lines.reduce((sum, [, count]) => sum + Number(count), 0);
}

test('four workers claim 100 jobs with one request for each claim, oldest first', async (t) => {
  const prefix = 'job:';
  await node.client(t).createIndex('due', { prefix, fields: ['due'] });
  await addJobs(node.client(t), prefix, 100);
  const before = await requestCount();
  let now = 1000;
  const claims: { due: number; began: number; ended: number }[] = [];
  const work = async (cairn: CairnClient): Promise<void> => {
    for (let i = 0; i < 25; i++) {
      const began = now++;
      const change = { filter: { due: { $lte: began } }, update: { $set: { due: began + 60_000 } } };
      const job = await cairn.updateOne<Job>({ prefix, sort: ['due'], ...change });
      assert.deepEqual(job!.value, { due: began + 60_000, state: 'ready' });
      claims.push({ due: 100 - Number(job!.key.slice(prefix.length)), began, ended: now++ });
    }
  };
  await Promise.all(times(4, () => work(node.client(t))));
  assert.equal((await requestCount()) - before, 100);
  assert.equal(new Set(claims.map(({ due }) => due)).size, 100);
  for (const claim of claims)
    assert.ok(
      claims.every(({ due, began }) => began < claim.ended || due > claim.due),
      `job ${claim.due} was too early`,
    );
  assert.equal(await node.client(t).updateOne({ ...TAKE, prefix, filter: { due: { $lte: now } } }), null);
});

test('of more callers than jobs, only those get null for whom no job is left', async (t) => {
  const cairn = node.client(t);
  await addJobs(cairn, 'few:', 10);
  // Filters of two shapes cannot share a query.
  const filters = [TAKE.filter, { state: { $ne: 'taken' } }];
  const jobs = await Promise.all(
    times(40, (i) => cairn.updateOne({ ...TAKE, prefix: 'few:', filter: filters[i % 2]! })),
  );
  const keys = jobs.flatMap((job) => job?.key ?? []);
  assert.deepEqual([keys.length, new Set(keys).size], [10, 10]);
});

test('concurrent callers all update a key that keeps matching', async (t) => {
  const cairn = node.client(t);
  await cairn.put('counter:only', { n: 0 });
  const add = (): Promise<RangeItem<{ n: number }> | null> =>
    cairn.updateOne<{ n: number }>({ prefix: 'counter:', filter: {}, update: { $inc: { n: 1 } } });
  const counts = (await Promise.all(times(20, add))).map((item) => item!.value.n);
  assert.deepEqual(new Set(counts), new Set(times(20, (i) => i + 1)));
});

test('more callers than matches keep to an order that their own updates change', async (t) => {
  const [cairn, keys] = [node.client(t), times(3, (i) => `loaded:${i}`)];
  await cairn.batch(keys.map((put) => ({ put, value: { load: 0 } })));
  const leastLoaded = { prefix: 'loaded:', filter: {}, sort: ['load'], update: { $inc: { load: 1 } } };
  await Promise.all(times(90, () => cairn.updateOne(leastLoaded)));
  const loads = (await cairn.getMany<{ load: number }>(keys)).map((entry) => entry!.value.load);
  assert.equal(loads[0]! + loads[1]! + loads[2]!, 90);
  assert.ok(Math.min(...loads) >= 20, loads.join());
});

test('callers whose filters differ in a bound each get the first match of their own filter', async (t) => {
  const cairn = node.client(t);
  await addJobs(cairn, 'bound:', 50);
  const ranges = [{ $gte: 0 }, { $gte: 40 }, { $gte: 50 }, { $gte: 1 }, { $gt: 9, $lt: 12 }, { $gt: 19, $lt: 22 }];
  const jobs = await Promise.all(
    ranges.map((due) => cairn.updateOne<Job>({ ...TAKE, prefix: 'bound:', filter: { state: 'ready', due } })),
  );
  assert.deepEqual(
    jobs.map((job) => job?.value.due),
    [0, 40, undefined, 1, 10, 20],
  );
});

test('a request with an Idempotency-Key returns its first result, whatever has happened since', async (t) => {
  const cairn = node.client(t);
  const send = (key: string, prefix = 'keyed:'): ReturnType<typeof post> =>
    post({ ...TAKE, prefix }, { 'Idempotency-Key': key });
  assert.deepEqual(await send('early'), { status: 200, body: null });
  await addJobs(cairn, 'keyed:', 12);
  assert.deepEqual(await send('early'), { status: 200, body: null });
  for (let due = 0; due < 8; due++) {
    const [first, ...others] = await Promise.all(times(3, () => send(`claim ${due}`)));
    assert.deepEqual(first!.body!['value'], { due, state: 'taken' });
    await cairn.delete(first!.body!['key'] as string);
    for (const again of [...others, await send(`claim ${due}`)]) assert.deepEqual(again, first);
  }
  assert.equal((await cairn.count({ prefix: 'keyed:', filter: TAKE.filter })).count, 4);
  assert.equal((await send('early', 'other:')).body!['code'], 'idempotency_key_reused');
});

test('a value that is too large for the record of a retry is returned too', async (t) => {
  const cairn = node.client(t);
  const text = 'x'.repeat(100_000);
  await addJobs(cairn, 'large:', 2, { text });
  const send = (): ReturnType<typeof post> => post({ ...TAKE, prefix: 'large:' }, { 'Idempotency-Key': 'large' });
  const first = await send();
  assert.deepEqual(first.body!['value'], { due: 0, state: 'taken', text });
  await cairn.delete('large:2');
  assert.deepEqual(await send(), first);
});

test('an update that the first match rejects fails with its key, and changes nothing', async (t) => {
  const cairn = node.client(t);
  const prefix = 'checked:';
  await addJobs(cairn, prefix, 2);
  await cairn.setSchema(prefix, { properties: { state: { enum: ['ready', 'running'] } } });
  await assert.rejects(cairn.updateOne({ ...TAKE, prefix }), { name: 'SchemaError', message: /match "checked:2"/ });
  const { status, body } = await post({ ...TAKE, prefix, update: { $inc: { state: 1 } } });
  assert.deepEqual([status, body!['code'], body!['key']], [422, 'patch_failed', 'checked:2']);
  assert.equal((await cairn.count({ prefix, filter: TAKE.filter })).count, 2);
});

test('a request needs a filter and operators, and has no other members', async () => {
  for (const mistake of [
    { filter: undefined },
    { update: undefined },
    { update: { n: 1 } },
    { limit: 2 },
    { patch: {} },
  ])
    assert.equal((await post({ ...TAKE, prefix: 'none:', ...mistake })).status, 400, JSON.stringify(mistake));
  const { body } = await post({ ...TAKE, prefix: 'none:', arrayFilters: [] });
  assert.match(String(body!['detail']), /\$arrayFilters/);
});

test('the empty prefix selects among all keys, and a ttl applies to the updated key', async (t) => {
  const cairn = node.client(t);
  await cairn.put('anywhere', { isWanted: true });
  const item = await cairn.updateOne({ prefix: '', filter: { isWanted: true }, update: TAKE.update, ttlSeconds: 60 });
  assert.ok(item?.expiresAt);
  const { key, keyBytes: _, ...entry } = item;
  assert.deepEqual(await cairn.get(key), entry);
});

test('`cairn update --one` prints the updated key, and exits with 3 if none matches', async (t) => {
  await addJobs(node.client(t), 'cli:', 2);
  const change = '--prefix cli: --filter {"state":"ready"} --sort=-due {"$set":{"state":"taken"}}';
  assert.match(
    (await cli(`update --one ${change}`)).out,
    /^{"key":"cli:1","value":{"due":1,"state":"taken"},"revision":\d+}\n$/,
  );
  assert.equal((await cli(`update --one ${change} -o raw`)).out, '{"due":0,"state":"taken"}\n');
  assert.equal((await cli(`update --one ${change}`)).code, 3);
  for (const line of [change, `--one ${change} --dry-run`, '--one cli:1 {"$inc":{"due":1}}'])
    assert.equal((await cli(`update ${line}`)).code, 2, line);
});

test('a call needs both rights on its whole prefix, even if nothing matches', async (t) => {
  const guarded = await GuardedNode.start(t);
  const outcomeWith = async (name: string, prefix: string, ...rights: string[]): Promise<unknown> => {
    const token = await guarded.addUser(name, { allow: [{ prefix, rights }] });
    const cairn = new CairnClient({ endpoints: [`127.0.0.1:${guarded.running.clientPort}`], token });
    const call = cairn.updateOne({ ...TAKE, prefix: 'job:' }).finally(() => cairn.close());
    return call.catch(({ code }: { code: string }) => code);
  };
  assert.equal(await outcomeWith('reader', 'job:', 'read'), 'forbidden');
  assert.equal(await outcomeWith('writer', 'job:', 'write'), 'forbidden');
  assert.equal(await outcomeWith('narrow', 'job:a', 'read', 'write'), 'forbidden');
  assert.equal(await outcomeWith('worker', 'job:', 'read', 'write'), null);
});

test('array filters select the elements of the first match', async (t) => {
  const cairn = node.client(t);
  await cairn.put('cart:7', { items: [{ sku: 'tea' }, { sku: 'jam' }] });
  const change = { update: { $inc: { 'items.$[line].count': 1 } }, arrayFilters: [{ 'line.sku': 'jam' }] };
  const cart = await cairn.updateOne({ prefix: 'cart:', filter: {}, ...change });
  assert.deepEqual(cart?.value, { items: [{ sku: 'tea' }, { sku: 'jam', count: 1 }] });
});
