import assert from 'node:assert/strict';
import { afterEach, test } from 'node:test';
import { watchFailpoints } from '../../../src/base/failpoints.ts';
import { plantMutations } from '../../../src/base/mutations.ts';
import { MAX_RUNNING_QUERIES } from '../../../src/database/queries/queries.ts';
import { COSTLY_PATTERN, irregularText } from '../../encoding/json/costly-pattern.ts';
import { peopledAccess } from '../access/memory-access.ts';
import { put, remove, write } from '../../../sim/writing.ts';
import { txnOf } from '../transactions/txn-world.ts';
import { aggregate, keysOf, orderKey, orders, query, QueryWorld, TINY, type Page } from './query-world.ts';

const ORDERS = { prefix: 'order:' };
const NOTHING = { ...ORDERS, filter: { n: 'none' } };

afterEach(() => {
  plantMutations([]);
  watchFailpoints(null);
});

async function nodeWith(count: number, options: Parameters<typeof QueryWorld.start>[1] = {}): Promise<QueryWorld> {
  const world = await QueryWorld.start(1, options);
  await world.fill(orders(count));
  return world;
}

test('a page has the items of a range, its revision and its plan, and raw values never match', async () => {
  const world = await nodeWith(2);
  const { service } = world;
  await world.run(put(service, 'order:raw', '{"kind":1}', { contentType: 'text/plain' }));
  const { revision } = await world.run(put(service, 'order:ttl', '{"kind":1}', { expiresAtMs: Date.UTC(2090, 0) }));
  const page = await world.run(query(service, { ...ORDERS, filter: { kind: 1 }, sort: ['n'], at: revision }));
  assert.deepEqual(page, {
    items: [
      { key: 'order:ttl', value: { kind: 1 }, revision, expiresAt: '2090-01-01T00:00:00.000Z' },
      { key: orderKey(1), value: { n: 1, kind: 1 }, revision: page.items[1]!.revision },
    ],
    revision,
    plan: { index: null, sortsInMemory: true, examined: 4 },
  });
  const all = await world.run(query(service, { ...ORDERS, keysOnly: true }));
  assert.deepEqual(keysOf(all), [orderKey(0), orderKey(1), 'order:ttl']);
  assert.deepEqual(Object.keys(all.items[0]!), ['key', 'revision']);
});

test('a query without a sort stops reading when its page is full, and the next page begins there', async () => {
  const world = await nodeWith(100);
  const pages = await world.pages(JSON.stringify({ ...ORDERS, filter: { kind: 2 }, limit: 10 }));
  assert.deepEqual(
    pages.map(({ items, plan }) => [items.length, plan.examined]),
    [
      [10, 30],
      [10, 30],
      [10, 30],
      [3, 10],
    ],
  );
});

test('all pages show the instant of the first, under writes and expiry and after a restart', async () => {
  const numbersOfPages = async (sort: readonly string[]): Promise<unknown[]> => {
    const world = await nodeWith(9);
    await world.run(put(world.service, orderKey(9), '{"n":9}', { ttlSeconds: 1 }));
    const pages = await world.pages(JSON.stringify({ ...ORDERS, sort, limit: 6 }), async () => {
      await world.run(remove(world.service, orderKey(8)));
      await world.run(put(world.service, orderKey(7), '{"n":70}'));
      await world.scheduler.runFor(1100);
      await world.restart(0);
    });
    return pages.flatMap(({ items }) => items.map(({ value }) => (value as { n: number }).n));
  };
  assert.deepEqual(await numbersOfPages([]), [0, 1, 2, 3, 4, 5, 6, 7, 8, 9]);
  assert.deepEqual(await numbersOfPages(['n']), [0, 1, 2, 3, 4, 5, 6, 7, 8, 9]);
});

test('`at` and a cursor fail as in a range when their revision is gone or yet to come', async () => {
  const world = await nodeWith(3, { historyWindowMs: 100 });
  const { service } = world;
  const { cursor, revision } = await world.run(query(service, { ...ORDERS, limit: 1 }));
  await assert.rejects(world.run(query(service, { ...ORDERS, at: revision + 2 ** 40 })), { code: 'invalid_request' });
  await world.scheduler.runFor(200);
  await world.fill(orders(3));
  await world.run(world.nodes[0]!.engine.compact());
  await assert.rejects(world.run(query(service, { ...ORDERS, cursor: cursor! })), { code: 'history_gone' });
  await assert.rejects(world.run(aggregate(service, { ...ORDERS, at: revision })), { code: 'history_gone' });
});

test('Rule readers-ask-about-locks: a query sees a transaction whose rows are not stored yet', async () => {
  const keysAfterCommit = async (): Promise<number> => {
    const world = await nodeWith(8);
    let querying: Promise<Page> | undefined;
    const passed = (place: string): void => {
      if (place === 'txn-committed') querying ??= query(world.service, { ...ORDERS, filter: { isNew: true } });
    };
    watchFailpoints({ passed, takes: () => false });
    const values = Array.from({ length: 8 }, (_, i) => [orderKey(i), { isNew: true }] as const);
    await world.run(write(world.service, txnOf({ put: Object.fromEntries(values) })));
    return (await world.run(querying!)).items.length;
  };
  assert.equal(await keysAfterCommit(), 8);
  plantMutations(['txn-reader-ignores-locks']);
  assert.ok((await keysAfterCommit()) < 8);
});

test('a query ends at its timeout, when its client is gone, and when the node stops', async () => {
  const world = await nodeWith(300, { tuning: TINY });
  const { service, queries } = world.nodes[0]!;
  await assert.rejects(world.run(query(service, { ...NOTHING, timeout: 0.001 })), {
    code: 'query_too_slow',
    message: /longer than its timeout of 0.001 s/,
  });
  const caller = { isOpen: true };
  const abandoned = query(service, NOTHING, { caller });
  world.scheduler.schedule(1, () => (caller.isOpen = false));
  await assert.rejects(world.run(abandoned), { code: 'unavailable' });
  const cut = aggregate(service, NOTHING);
  queries.drain(2);
  await assert.rejects(world.run(cut), { code: 'shutting_down' });
  await assert.rejects(query(service, ORDERS), { code: 'shutting_down' });
  await world.scheduler.runFor(100);
  const { examined, ...stats } = queries.stats;
  assert.ok(examined < 300, `all three together have examined ${examined} keys`);
  assert.deepEqual(stats, { running: 0, byScan: 0, byIndex: 0, timeouts: 1, replans: 0 });
});

test('a node runs 64 queries at a time and queues the others, also if the pool has room for only a few', async () => {
  const world = await nodeWith(30, { tuning: TINY });
  const { service, queries } = world.nodes[0]!;
  const running = Array.from({ length: MAX_RUNNING_QUERIES + 3 }, () => aggregate(service, ORDERS));
  assert.equal(queries.stats.running, 64);
  assert.equal(queries.queue.length, 3);
  for (const { groups } of await world.run(Promise.all(running))) assert.equal(groups[0]!.count, 30);
  assert.equal((await world.run(query(service, ORDERS))).items.length, 30);
});

test('a queued query gets its read timestamp while it waits, and one that fails returns its permit', async () => {
  const world = await nodeWith(1, { tuning: TINY });
  const { service, queries } = world.nodes[0]!;
  for (let i = 0; i < MAX_RUNNING_QUERIES; i++) assert.ok(queries.queue.tryAcquire());
  const failing = assert.rejects(query(service, { ...ORDERS, at: 2 ** 52 }), { code: 'invalid_request' });
  const queued = query(service, ORDERS);
  await world.fill([['other', '1']]);
  await world.fill([[orderKey(7), '{}']]);
  queries.queue.release();
  await world.run(failing);
  assert.equal((await world.run(queued)).items.length, 1);
});

test('a queued query is rejected as overloaded within its timeout, and at once when the node stops', async () => {
  const world = await nodeWith(1, { tuning: TINY });
  const { service, queries } = world.nodes[0]!;
  for (let i = 0; i < MAX_RUNNING_QUERIES; i++) assert.ok(queries.queue.tryAcquire());
  const patient = query(service, ORDERS);
  await assert.rejects(world.run(query(service, { ...ORDERS, timeout: 1 })), { code: 'overloaded', message: /500 ms/ });
  queries.close();
  await assert.rejects(patient, { code: 'shutting_down' });
});

test('a query ends within its timeout although no worker answers', async () => {
  const world = await nodeWith(200, { tuning: TINY });
  const { scanPool } = world.nodes[0]!;
  const begin = scanPool.begin.bind(scanPool);
  scanPool.begin = (...morsel) => ({ ...begin(...morsel), result: new Promise(() => {}) });
  assert.equal((await world.run(aggregate(world.service, { ...ORDERS, timeout: 3 }))).groups[0]!.count, 200);
});

test('a value that a worker refuses fails the query with an error that names the key', async () => {
  const world = await nodeWith(40, { tuning: TINY });
  await world.fill([[orderKey(35), JSON.stringify({ text: irregularText(13_000) })]]);
  const filter = { text: { $regex: COSTLY_PATTERN } };
  const message = new RegExp(`key "${orderKey(35)}" .*regex .* steps`);
  await assert.rejects(world.run(query(world.service, { ...ORDERS, filter })), { message });
  await assert.rejects(world.run(aggregate(world.service, { ...ORDERS, filter })), { message });
});

test('a user needs the right to read the whole prefix, as long as the query runs', async () => {
  const world = await QueryWorld.start(1, { tuning: TINY });
  await world.fill(Array.from({ length: 100 }, (_, i) => [`orders/${i}`, '1'] as const));
  const access = peopledAccess();
  const service = access.known.ofUser('ann').over(world.service);
  assert.equal((await world.run(aggregate(service, { prefix: 'orders/' }))).groups[0]!.count, 100);
  for (const explain of [false, true]) {
    await assert.rejects(query(service, { prefix: 'orders', explain }), { code: 'forbidden' });
  }
  const running = aggregate(service, { prefix: 'orders/' });
  world.scheduler.schedule(1, () => access.apply({ what: 'user', name: 'ann', roles: [] }));
  await assert.rejects(world.run(running), { code: 'forbidden' });
});
