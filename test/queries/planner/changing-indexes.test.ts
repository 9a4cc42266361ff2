import assert from 'node:assert/strict';
import { afterEach, test } from 'node:test';
import { plantMutations } from '../../../src/base/mutations.js';
import { parseQuery } from '../../../src/json/query/parse-request.js';
import { encodeQueryCursor } from '../../../src/queries/query-cursor.js';
import { aggregate, keysOf, query, QueryWorld, TINY } from '../query-world.js';
import { createIndexes, explain, valuesOf } from './indexed-world.js';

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
  plantMutations(['query-index-unchecked']);
  assert.ok((await count()) < 10);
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
      const cursor = encodeQueryCursor({ revision, order: request.sort, after }, request);
      for (const key of keysOf(await world.run(query(world.service, { ...json, cursor }))))
        assert.ok(matching.includes(key));
    }
  }
});
