import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { SimRandom } from '../../../../sim/ports/sim-random.ts';
import { CairnError } from '../../../../src/base/errors.ts';
import { prefixRange } from '../../../../src/base/key-ranges.ts';
import { ScanCandidates } from '../../../../src/database/queries/scan-candidates.ts';
import { spaceOf, USER_DATA } from '../../../../src/storage/lsm/row-key.ts';
import type { Filter } from '../../../../src/base/query-json.ts';
import { COSTLY_PATTERN, irregularText } from '../../../encoding/json/costly-pattern.ts';
import { aggregate, keysOf, query, QueryWorld, type Page } from '../query-world.ts';
import { createIndexes, explain, fill, ROOMY, valuesOf } from './indexed-world.ts';

const FIRST_SEED = Number(process.env['CAIRN_TEST_FIRST_SEED'] ?? 1);
const OTHERS = 3000;
const USER = { isAdmin: () => false };
const NEWEST = { sort: ['-at'], limit: 5 };
/** The last tenant has one partition, so that most nodes read it only through steps. */
const TENANTS = ['t:tiny:', 't:idle:', 't:active:', 't:{one}:'];

async function tenants(nodes: number): Promise<QueryWorld> {
  const world = await QueryWorld.start(nodes, { ...ROOMY, replicationFactor: 1 });
  await createIndexes(world, { at: { prefix: 't:', fields: ['at'] }, kind: { prefix: 't:', fields: ['kind', 'at'] } });
  await fill(world, [
    ...valuesOf(20, (at) => ({ at, kind: at % 20 }), 't:tiny:'),
    ...valuesOf(150, (at) => ({ at, kind: at % 20 }), 't:idle:'),
    ...valuesOf(150, (n) => ({ at: 22 * n, kind: n % 50 === 7 ? [0, 1] : n % 20 }), 't:active:'),
    ...valuesOf(100, (at) => ({ at, kind: at % 20 }), 't:{one}:'),
  ]);
  await world.run(Promise.all(world.nodes.map(({ engine }) => engine.flush())));
  return world;
}

async function addOthers(world: QueryWorld): Promise<QueryWorld> {
  const others = valuesOf(OTHERS, (n) => ({ at: 140 + n, kind: n % 2 }), 't:other:');
  await fill(world, others);
  return world;
}

/** Each scan waits until it is closed, and then ends without its keys. Returns the waiting scans. */
function stallScans(t: TestContext): ReadonlyMap<ScanCandidates, unknown> {
  const waiting = new Map<ScanCandidates, () => void>();
  const close = Reflect.get(ScanCandidates.prototype, 'close');
  t.mock.method(ScanCandidates.prototype, 'read', function (this: ScanCandidates) {
    return new Promise<void>((resolve) => waiting.set(this, resolve));
  });
  t.mock.method(ScanCandidates.prototype, 'close', function (this: ScanCandidates) {
    close.call(this);
    waiting.get(this)?.();
    waiting.delete(this);
  });
  return waiting;
}

for (const nodes of [1, 3]) {
  test(`a tenant at the far end of a shared index reads few rows of others: ${nodes} nodes`, async () => {
    const world = await addOthers(await tenants(nodes));
    for (const { service } of world.nodes) {
      for (const prefix of ['t:idle:', 't:{one}:']) {
        const { plan } = await world.run(query(service, { prefix, ...NEWEST }));
        assert.ok(plan.index === null && (plan.indexRows ?? 0) <= 512 * nodes, JSON.stringify(plan));
      }
    }
    assert.equal((await world.run(query(world.service, { prefix: 't:other:', ...NEWEST }))).plan.index, 'at');
    const { plan } = await explain(world, { prefix: 't:idle:', ...NEWEST, index: 'at' });
    assert.ok(plan.index === 'at' && plan.indexRows! > OTHERS, JSON.stringify(plan));
  });

  test(`a change of plan changes no result, and is invisible to a user: seed ${FIRST_SEED}, ${nodes} nodes`, async () => {
    const world = await tenants(nodes);
    const { revision: alone } = await world.run(query(world.service, { prefix: 't:' }));
    await addOthers(world);
    const random = new SimRandom(FIRST_SEED);
    const pick = <T>(items: readonly T[]): T => items[random.below(items.length)]!;
    // The first 18 bytes of a cursor depend on its timestamp.
    const seen = ({ items, plan, cursor = '' }: Page): unknown => [items, plan, cursor.slice(24)];
    let switches = 0;
    for (let round = 0; round < 40; round++) {
      const { service } = pick(world.nodes);
      const [kind, at] = [random.below(2), { $gte: 100 + random.below(60) }];
      const filter = pick<Filter>([{ kind }, { at }, { kind: { $in: [0, 1] }, at }, { $or: [{ kind }, { at }] }]);
      const selection = { prefix: pick(TENANTS), filter };
      const request = { ...selection, sort: pick([[], ['at'], ['-at'], ['kind', '-at']]), limit: pick([7, 40]) };
      const text = JSON.stringify(request);
      const pages = await world.pages(text);
      const keys = pages.flatMap(keysOf);
      const expected = keysOf(await world.run(query(service, { ...request, index: false, limit: 1000 })));
      assert.deepEqual(request.sort.length > 0 ? keys : keys.toSorted(), expected, text);
      switches += pages.filter(({ plan }) => plan.abandonedIndex !== undefined).length;

      // A change by a filter reads its pages in this way.
      const [first = '', ...rest] = expected.toSorted();
      const byKey = query(service, { ...selection, limit: 7 }, { keyOrder: { afterKey: Buffer.from(first) } });
      assert.deepEqual(keysOf(await world.run(byKey)), rest.slice(0, 7), text);

      const before = await world.run(query(service, { ...request, at: alone }, USER));
      assert.deepEqual(seen(await world.run(query(service, request, USER))), seen(before), text);
      const sums = { ...selection, groupBy: ['kind'], compute: { sum: { $sum: 'at' } } };
      const { groups, plan } = await world.run(aggregate(service, sums, USER));
      assert.deepEqual(groups, (await world.run(aggregate(service, { ...sums, index: false }))).groups, text);
      assert.deepEqual(plan, (await world.run(aggregate(service, { ...sums, at: alone }, USER))).plan, text);
    }
    assert.ok(switches >= 4, `only ${switches} pages changed their plan`);
  });
}

test("only an administrator's explain shows what was read", async () => {
  const world = await addOthers(await tenants(1));
  const request = { prefix: 't:idle:', ...NEWEST };
  assert.deepEqual((await explain(world, request, USER)).plan, { index: 'at', sortsInMemory: false });
  const scan = { index: null, sortsInMemory: true };
  const { plan } = await explain(world, request);
  assert.deepEqual(plan, { ...scan, examined: 150, indexRows: plan.indexRows || NaN, abandonedIndex: 'at' });
  const tiny = await explain(world, { ...request, prefix: 't:tiny:' });
  assert.deepEqual(tiny.plan, { ...scan, examined: 20, indexRows: 0 });
});

test('a query returns to its index if the scan fails on a value that the index omits', async () => {
  const world = await addOthers(await tenants(1));
  const prefix = 't:idle:';
  await world.fill([[`${prefix}00070`, JSON.stringify({ at: 0, text: irregularText(13_000) })]]);
  const request = { prefix, filter: { text: { $not: { $regex: COSTLY_PATTERN } } }, ...NEWEST };
  await assert.rejects(world.run(query(world.service, { ...request, index: false })), { code: 'query_too_slow' });
  const { items, plan } = await world.run(query(world.service, request));
  assert.deepEqual([items.length, plan.index], [5, 'at']);
  assert.ok(plan.examined! > 70, 'the scan was not tried');
});

test('a query returns to its index if the scan is late, and closes the scan', async (t) => {
  const world = await addOthers(await tenants(1));
  const request = { prefix: 't:idle:', ...NEWEST };
  const expected = await world.run(query(world.service, request));
  const scans = stallScans(t);
  const answer = query(world.service, request);
  await world.until(() => scans.size === 1);
  const { items, plan } = await world.run(answer);
  assert.deepEqual([items, plan.index, plan.abandonedIndex, scans.size], [expected.items, 'at', undefined, 0]);
});

test('explain stops a slow query, and marks its counts as partial', async (t) => {
  const world = await addOthers(await tenants(1));
  const scans = stallScans(t);
  const { plan } = await explain(world, { prefix: 't:idle:', ...NEWEST });
  assert.deepEqual([plan.isPartial, plan.abandonedIndex, plan.examined, scans.size], [true, 'at', 0, 0]);
});

test('a query that is cancelled at any point of a change of plan returns no incomplete page', async () => {
  const world = await addOthers(await tenants(3));
  const request = { prefix: 't:idle:', ...NEWEST };
  const expected = await world.run(query(world.service, request));
  assert.equal(expected.plan.abandonedIndex, 'at');
  const revoked = new CairnError('forbidden', 'the right was revoked');
  for (let allowedChecks = 0; ; allowedChecks++) {
    let checks = 0;
    const refusal = (): CairnError | null => (checks++ < allowedChecks ? null : revoked);
    const answer = query(world.service, request, { refusal }).catch((error: unknown) => assert.equal(error, revoked));
    const page = await world.run(answer);
    if (page) return assert.deepEqual(page.items, expected.items);
  }
});

test('explain does not run an index that it rejects because another node still builds it', async (t) => {
  const world = await addOthers(await tenants(3));
  const { indexes } = world.nodes[0]!;
  const building = (await world.run(indexes.list())).map((index) => ({ ...index, state: 'building' }));
  t.mock.method(indexes, 'list', () => Promise.resolve(building));
  const { plan, rejected } = await explain(world, { prefix: 't:other:', ...NEWEST });
  assert.match(rejected[0]!.reason, /not ready/);
  assert.deepEqual(plan, { index: null, sortsInMemory: true, examined: OTHERS, indexRows: 0 });
});

test('a read gives up its index although each of its steps costs little', async () => {
  const tuning = { ...ROOMY.tuning, queries: { stepKeys: 5 } };
  const world = await QueryWorld.start(2, { ...ROOMY, replicationFactor: 1, tuning });
  await createIndexes(world, { at: { prefix: 't:', fields: ['at'] } });
  // A step ends after 5 keys of the tenant, which lie among 400 other rows.
  const prefix = 't:{one}:large:';
  const own = valuesOf(2000, (n) => ({ at: n % 25 === 0 ? (80 * n) / 25 : -1 }), prefix);
  await fill(world, [...own, ...valuesOf(6400, (at) => ({ at }), 't:{one}:other:')]);
  for (const { service } of world.nodes) {
    const { groups, plan } = await world.run(aggregate(service, { prefix, filter: { at: { $gte: 0 } } }));
    assert.equal(groups[0]!.count, 80);
    assert.ok(plan.abandonedIndex === 'at' && plan.indexRows! < 2000, JSON.stringify(plan));
  }
});

test('an unsorted query scans if its matches are spread, but not if they are only at both ends', async () => {
  const world = await tenants(1);
  const prefix = 't:{jobs}:';
  await fill(
    world,
    valuesOf(1000, (at) => ({ at, kind: at < 4 || at >= 996 ? 'stuck' : at % 6 }), prefix),
  );
  const pageOf = (kind: string | number): Promise<Page> =>
    world.run(query(world.service, { prefix, filter: { kind }, limit: 20 }));
  assert.deepEqual((await pageOf('stuck')).plan, { index: 'kind', sortsInMemory: false, examined: 8, indexRows: 8 });
  assert.equal((await pageOf(5)).plan.index, null);
});

test('the engine estimates the keys of a prefix in memtables and in tables', async () => {
  const world = await addOthers(await tenants(1));
  const { engine, host } = world.nodes[0]!;
  const spaces = host.groups.map(({ replicaId }) => spaceOf(replicaId, USER_DATA));
  const estimate = (prefix: string): number => engine.estimateRows({ spaces, ...prefixRange(prefix) }, 35);
  assert.deepEqual(['t:other:', 't:other:001', 'u:'].map(estimate), [OTHERS, 100, 0]);
  await world.run(engine.flush());
  assert.ok(estimate('t:other:') > OTHERS / 2);
  assert.equal(estimate('u:'), 0);
});

test('a union keeps its shared indexes while the rows of all remaining branches cost less than a scan', async () => {
  const world = await tenants(1);
  await fill(
    world,
    valuesOf(1000, (n) => ({ at: n, kind: n === 500 ? 77 : 5 }), 't:mid:'),
  );
  await fill(
    world,
    valuesOf(900, () => ({ at: 0, kind: 77 }), 't:other:'),
  );
  const request = { prefix: 't:mid:', filter: { $or: [{ kind: 77 }, { at: { $gt: 9000 } }] }, ...NEWEST };
  const { plan } = await world.run(query(world.service, request));
  assert.deepEqual([plan.abandonedIndex, plan.examined, plan.indexRows], [undefined, 1, 901]);
  await fill(
    world,
    valuesOf(OTHERS, () => ({ at: 9999 }), 't:late:'),
  );
  assert.equal((await world.run(query(world.service, request))).plan.abandonedIndex, 'kind');
});
