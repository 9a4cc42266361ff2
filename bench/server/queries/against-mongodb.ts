import assert from 'node:assert/strict';
import type { Document } from 'mongodb';
import type { Filter, GroupsJson } from '../../../src/base/query-json.ts';
import type { QueryPageJson } from '../../../sim/checkers/queries/request-json.ts';
import { startCairn, type CairnNode } from '../../runner/cairn-node.ts';
import { compact, post } from '../../runner/data-set.ts';
import { MONGO_PROTOCOL, mongoRequest, startMongo, type Mongo } from '../../runner/mongodb.ts';
import type { Bar, Bench, Figure, Row } from '../../runner/row.ts';
import { HTTP_PROTOCOL, httpPost, socketLoad } from '../../runner/socket-load.ts';
import { interleave, plainFigure, ratioFigure } from '../../runner/statistics.ts';
import { createIndex, loadOrders, orderOf, PREFIX, RARE, REVENUE_BY_STATUS } from './orders.ts';

const ORDERS = 1_000_000;
const COLLECTION = 'orders';
const INDEXES = { 'by-customer': ['customer'], 'by-status': ['status', 'createdAt'] };
/** So many different questions of a kind are asked in turn. */
const VARIANTS = 10_000;
const INSERTS_AT_ONCE = 10_000;
/** The values and indexes fit into it. The default caches of both stores depend on the machine. */
const CACHE_GB = 1;
/** Long enough to fill the caches. */
const WARM_UP_SECONDS = 25;
/** MongoDB 8.3 took ten times as long for the aggregate with its default engine. */
const MONGO_SETTINGS = [
  `--wiredTigerCacheSizeGB=${CACHE_GB}`,
  '--setParameter=internalQueryFrameworkControl=forceClassicEngine',
];
const FIND_ONE: Bar = { reach: 0.8, aim: 1.5, better: 'higher' };
const BY_INDEX: Bar = { reach: 0.5, aim: 1.5, better: 'higher' };
const BY_SCAN: Bar = { reach: 0.25, aim: 1, better: 'higher' };

/** The same question for both stores. */
interface Question {
  readonly call: 'query' | 'aggregate';
  readonly body: object;
  readonly command: Document;
}

interface Kind {
  readonly name: string;
  readonly title: string;
  readonly bar: Bar;
  readonly questions: readonly Question[];
}

function find(filter: Filter, limit: number, newestFirst = false): Question {
  return {
    call: 'query',
    body: { prefix: PREFIX, filter, limit, ...(newestFirst && { sort: ['-createdAt'] }) },
    command: {
      find: COLLECTION,
      filter,
      limit,
      batchSize: limit,
      singleBatch: true,
      ...(newestFirst && { sort: { createdAt: -1 } }),
    },
  };
}

function kindsOf(count: number): Kind[] {
  const some = Array.from({ length: VARIANTS }, (_, i) => orderOf((i * 7919) % count));
  const byCustomer = some.map(({ customer }) => find({ customer }, 100));
  const newest = some.map(({ status, createdAt }) => find({ status, createdAt: { $lte: createdAt } }, 100, true));
  const pipeline = [{ $group: { _id: '$status', count: { $sum: 1 }, revenue: { $sum: '$total' } } }];
  const revenue: Question = {
    call: 'aggregate',
    body: REVENUE_BY_STATUS,
    command: { aggregate: COLLECTION, pipeline, cursor: {} },
  };
  return [
    { name: 'find', title: 'find one value by an index', bar: FIND_ONE, questions: byCustomer },
    { name: 'sorted', title: '100 sorted items by an index', bar: BY_INDEX, questions: newest },
    { name: 'scan', title: 'scan with a filter', bar: BY_SCAN, questions: [find(RARE, 1000)] },
    { name: 'aggregate', title: 'sum in 5 groups', bar: BY_SCAN, questions: [revenue] },
  ];
}

/** Resolves with the seconds that the indexes took. */
async function fillCairn(node: CairnNode, count: number): Promise<number> {
  await loadOrders(node, count);
  const start = performance.now();
  for (const [name, fields] of Object.entries(INDEXES)) await createIndex(node, name, PREFIX, fields);
  const seconds = (performance.now() - start) / 1000;
  await compact(node);
  return seconds;
}

async function fillMongo({ database }: Mongo, count: number): Promise<void> {
  const orders = database.collection<{ _id: string }>(COLLECTION);
  for (let first = 0; first < count; first += INSERTS_AT_ONCE) {
    const numbers = Array.from({ length: Math.min(INSERTS_AT_ONCE, count - first) }, (_, i) => first + i);
    await orders.insertMany(numbers.map((number) => ({ _id: `${PREFIX}${number}`, ...orderOf(number) })));
  }
  for (const fields of Object.values(INDEXES)) await orders.createIndex(fields);
  await database.admin().command({ fsync: 1 });
}

/** The load decodes no answer, so one of each kind is compared before. */
async function expectSameAnswer(node: CairnNode, mongo: Mongo, { call, body, command }: Question): Promise<void> {
  const ours: unknown = JSON.parse(await post(`${node.httpUrl}/api/v1/${call}`, body));
  const { cursor } = (await mongo.database.command(command)) as { cursor: { firstBatch: Document[] } };
  const theirs = cursor.firstBatch.map(({ _id, count }) => (call === 'query' ? String(_id) : `${_id} ${count}`));
  const found =
    call === 'query'
      ? (ours as QueryPageJson<{ key: string }>).items.map(({ key }) => key)
      : (ours as GroupsJson).groups.map(({ by, count }) => `${by[0]} ${count}`);
  assert.ok(theirs.length > 0, `expected results for ${JSON.stringify(body)}`);
  assert.deepEqual(found.sort(), theirs.sort());
}

async function measure(bench: Bench, node: CairnNode, mongo: Mongo, kind: Kind, count: number): Promise<Figure[]> {
  const { name, title, bar, questions } = kind;
  const isScan = bar === BY_SCAN;
  const concurrencies = (isScan ? [1] : [1, 8]).filter((connections) => bench.wants(`query-${name}-${connections}`));
  if (concurrencies.length === 0) return [];
  await expectSameAnswer(node, mongo, questions[0]!);
  const loads = [
    {
      name: 'Cairn',
      port: Number(new URL(node.httpUrl).port),
      protocol: HTTP_PROTOCOL,
      requests: questions.map(({ call, body }) => httpPost(`/api/v1/${call}`, body)),
    },
    {
      name: 'MongoDB',
      port: mongo.port,
      protocol: MONGO_PROTOCOL,
      requests: questions.map(({ command }) => mongoRequest(command)),
    },
  ];
  if (!isScan && !bench.quick) for (const load of loads) await socketLoad({ ...load, connections: 8 }, WARM_UP_SECONDS);
  const [unit, perAnswer] = isScan ? ['values/s', count] : ['/s', 1];
  const figures: Figure[] = [];
  for (const connections of concurrencies) {
    const contestants = loads.map((load) => ({
      name: `${title}, ${load.name}`,
      run: async (seconds: number) => perAnswer * (await socketLoad({ ...load, connections }, seconds)),
    }));
    const [ours = [], theirs = []] = await interleave(bench.rounds, bench.seconds, contestants, bench.say);
    figures.push(
      ratioFigure(
        `query-${name}-${connections}`,
        `${title}, ${count.toLocaleString('en')} values, ${connections} in progress`,
        bar,
        { name: 'Cairn', unit, rounds: ours },
        { name: 'MongoDB', unit, rounds: theirs },
      ),
    );
  }
  return figures;
}

async function run(bench: Bench): Promise<readonly Figure[]> {
  const count = bench.quick ? 20_000 : ORDERS;
  const mongo = await startMongo(bench.folder, MONGO_SETTINGS);
  try {
    await fillMongo(mongo, count);
    const node = await startCairn(bench.folder, [`--block-cache-size-mb=${CACHE_GB * 1024}`]);
    const buildSeconds = await fillCairn(node, count);
    const figures: Figure[] = [];
    const kinds = kindsOf(count);
    for (const kind of kinds) figures.push(...(await measure(bench, node, mongo, kind, count)));
    await node.child.stop();
    const withDefaults = await startCairn(bench.folder);
    for (const kind of kinds.filter(({ bar }) => bar !== BY_SCAN)) {
      const named = { ...kind, name: `${kind.name}-default-cache`, title: `${kind.title}, Cairn's default cache` };
      figures.push(...(await measure(bench, withDefaults, mongo, named, count)));
    }
    const title = `building two indexes over ${count.toLocaleString('en')} values`;
    return [...figures, plainFigure('index-build', title, 's', [buildSeconds])];
  } finally {
    await mongo.stop();
  }
}

export const againstMongo: Row = { name: 'queries-mongodb', title: 'queries and aggregates beside MongoDB', run };
