import assert from 'node:assert/strict';
import { afterEach, test } from 'node:test';
import { xxHash32 } from '../../../../src/base/hash.ts';
import { plantMutations } from '../../../../src/base/mutations.ts';
import { partitionOf } from '../../../../src/base/placement.ts';
import { indexRowPayload, IndexRows } from '../../../../src/database/commands/index-rows.ts';
import { parseQuery } from '../../../../src/encoding/json/query/parse-request.ts';
import { INDEXES, spaceOf } from '../../../../src/storage/lsm/row-key.ts';
import { encodeQueryCursor } from '../../../../src/database/queries/query-cursor.ts';
import { aggregate, keysOf, PARTITIONS, query, QueryWorld, TINY } from '../query-world.ts';
import { createIndexes, explain, ROOMY, valuesOf } from './indexed-world.ts';

const prefix = 'order:';
const VALUES = valuesOf(60, (n) => ({ kind: n % 6, down: n === 7 ? [1] : -n }));
const BY_KIND = { kind: { prefix, fields: ['kind', 'down'] } };
const KIND_1 = { prefix, filter: { kind: 1 } };

afterEach(() => plantMutations([]));

test('a cursor keeps the order of its index after that is removed, or made again with other fields', async () => {
  const world = await QueryWorld.start(1);
  await world.fill(VALUES);
  await createIndexes(world, BY_KIND);
  const whole = keysOf(await world.run(query(world.service, KIND_1)));
  assert.deepEqual(
    whole,
    [55, 49, 43, 37, 31, 25, 19, 13, 1, 7].map((n) => VALUES[n]![0]),
  );
  const changes = [
    () => world.run(world.nodes[0]!.indexes.remove('kind')),
    () => createIndexes(world, { kind: { prefix, fields: ['kind'] } }),
  ];
  const pages = await world.pages(JSON.stringify({ ...KIND_1, limit: 4 }), () => changes.shift()!());
  assert.deepEqual(pages.flatMap(keysOf), whole);
  assert.deepEqual(
    pages.map(({ plan }) => plan.index),
    ['kind', null, null],
  );
});

test('a read at a revision before the build scans, and is refused if it demands the index', async () => {
  const world = await QueryWorld.start(1);
  await world.fill(VALUES);
  const { revision: at, ...before } = await world.run(query(world.service, KIND_1));
  await createIndexes(world, BY_KIND);
  assert.deepEqual(await world.run(query(world.service, { ...KIND_1, at })), { ...before, revision: at });
  const { rejected, suggestedIndex } = await explain(world, { ...KIND_1, at });
  assert.deepEqual(
    [rejected, suggestedIndex],
    [[{ index: 'kind', reason: `it is not ready in all partitions at revision ${at}` }], undefined],
  );
  await assert.rejects(world.run(query(world.service, { ...KIND_1, at, index: 'kind' })), {
    code: 'index_refused',
    message: /not ready/,
  });
});

test('a page is planned again when another node has not built the index yet', async () => {
  const world = await QueryWorld.start(2, { replicationFactor: 1, tuning: TINY });
  await world.fill(VALUES);
  const [asked, other] = world.nodes;
  other!.indexes.close();
  await world.run(asked!.indexes.create('kind', BY_KIND.kind));
  const count = async (): Promise<number> => (await world.run(aggregate(world.service, KIND_1))).groups[0]!.count;
  await world.scheduler.runFor(1000);
  assert.deepEqual([await count(), asked!.queries.stats.replans], [10, 1]);
  assert.equal((await explain(world, KIND_1)).plan.index, null);
});

test('a cursor with any bytes as its rank shows only keys of the prefix that match', async () => {
  const world = await QueryWorld.start(1);
  await world.fill([...VALUES, ...valuesOf(10, () => ({ kind: 1, down: 0 }), 'other:')]);
  await createIndexes(world, { kind: { prefix: '', fields: ['kind', 'down'] } });
  const matching = keysOf(await world.run(query(world.service, KIND_1)));
  for (const sort of [['down'], ['-kind', '-down']]) {
    const json = { ...KIND_1, sort, index: 'kind' };
    const request = parseQuery(Buffer.from(JSON.stringify(json)));
    const { revision } = await world.run(query(world.service, json));
    for (const fields of [
      [],
      [0xff],
      [0x40],
      [0x32, 0xff],
      Array(258).fill(0xff),
      Array(258).fill(0x40),
    ] as number[][]) {
      const after = { fields: Uint8Array.from(fields), key: Buffer.alloc(fields.length * 10 + 1, 0xff) };
      const cursor = encodeQueryCursor({ revision, order: request.sort, after }, { ...request, ordersTimes: true });
      for (const key of keysOf(await world.run(query(world.service, { ...json, cursor }))))
        assert.ok(matching.includes(key));
    }
  }
});

test('a row that has outlived its value does not bring its key a second time', async () => {
  const world = await QueryWorld.start(1);
  await world.fill(VALUES);
  await createIndexes(world, BY_KIND);
  const { engine, indexes, host } = world.nodes[0]!;
  const key = Buffer.from(VALUES[1]![0]);
  const former = Buffer.from('{"kind":1,"down":5}');
  const rows = new IndexRows().fill(indexes.known[0]!, key, former, 0, former.length);
  const row = rows.bytes.slice(0, rows.end(0));
  const record = Uint8Array.of(0, ...indexRowPayload(key));
  const { replicaId } = host.groups[partitionOf(key, 0, key.length, xxHash32(key, 0, key.length), PARTITIONS)]!;
  engine.prepare(row.length + record.length, 1);
  engine.insert(
    spaceOf(replicaId, INDEXES),
    row,
    0,
    row.length,
    xxHash32(row, 0, row.length),
    1,
    record,
    0,
    record.length,
  );
  assert.equal((await world.run(query(world.service, { ...KIND_1, index: 'kind' }))).items.length, 10);
});

test('a queue finds its head behind the rows of finished jobs, and a job that comes back among them', async () => {
  const world = await QueryWorld.start(1, ROOMY);
  await createIndexes(world, { status: { prefix, fields: ['status', 'n'] } });
  const jobs = (count: number, status: string): [string, string][] => valuesOf(count, (n) => ({ status, n }));
  await world.fill(jobs(200, 'open'));
  await world.fill(jobs(199, 'done'));
  const head = async (): Promise<string[]> =>
    keysOf(await world.run(query(world.service, { prefix, filter: { status: 'open' }, sort: ['n'], limit: 1 })));
  assert.deepEqual([await head(), await head()], [['order:00199'], ['order:00199']]);
  await world.fill(jobs(101, 'open').slice(100));
  assert.deepEqual(await head(), ['order:00100']);
  // The bug shows that the query seeks over the deleted rows.
  plantMutations(['engine-stretch-outlives-write']);
  await world.fill(jobs(51, 'open').slice(50));
  assert.deepEqual(await head(), ['order:00100']);
});

test('a query that passes its timeout names the index that it lacks', async () => {
  const world = await QueryWorld.start(1, { tuning: TINY });
  await world.fill(valuesOf(300, (n) => ({ tags: [n] })));
  await assert.rejects(world.run(query(world.service, { prefix, filter: { tags: 7 }, timeout: 0.001 })), {
    code: 'query_too_slow',
    extra: { timeoutMs: 1, suggestedIndex: { prefix, fields: ['tags[]'] } },
  });
});
