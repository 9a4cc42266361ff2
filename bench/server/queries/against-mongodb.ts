// The time of an application's queries, one call at a time, in Cairn and in MongoDB. Each load gets new stores. Before a
// call is measured, both stores must give the same results for it.

import assert from 'node:assert/strict';
import fs from 'node:fs';
import path from 'node:path';
import type { Collection } from 'mongodb';
import { CairnClient } from '../../../src/client/index.ts';
import { startCairnCluster } from '../../runner/cairn-cluster.ts';
import { settle, startCairn, type CairnNode } from '../../runner/cairn-node.ts';
import { compact } from '../../runner/data-set.ts';
import { startMongo, startReplicaSet } from '../../runner/mongodb.ts';
import type { Bar, Bench, Figure, Row } from '../../runner/row.ts';
import { interleave, plainFigure, ratioFigure, sum } from '../../runner/statistics.ts';
import { clientCaller, comparable, httpCaller, mongoCaller, type Caller } from './callers.ts';
import { events } from './events.ts';
import type { Call, Load } from './load.ts';
import { createIndex } from './orders.ts';
import { profiles } from './profiles.ts';
import { shop } from './shop.ts';

export const QUERY_LOADS = { orders: shop, events, profiles } as const;
const INTERFACES = ['client', 'http'] as const;
type Interface = (typeof INTERFACES)[number];
type Setting = 'one' | 'cluster' | 'uncached';

const BAR: Bar = { reach: 1.3, aim: 0.5, better: 'lower' };
/** MongoDB 8.3 takes several times as long for groups with its default engine. */
const MONGO_SETTINGS = ['--wiredTigerCacheSizeGB=1', '--setParameter=internalQueryFrameworkControl=forceClassicEngine'];
const CLUSTER_PARTITIONS = 16;
/** Beyond the cache, the loads are larger, so that a tenth of their bytes is still a cache that MongoDB can work with. */
const UNCACHED = { growth: 2, dataPerCache: 10, minCacheMb: 16 };
const QUICK_SHARE = 1 / 50;
const BATCH_BYTES = 500_000;
const COMPARED_TURNS = 2;
/** A row has dozens of figures, so its rounds last this share of `--seconds`. */
const ROUND_SHARE = 1 / 4;
const DEADLINE_MS = 300_000;

interface Stores {
  readonly count: number;
  readonly callers: Readonly<Record<Interface | 'mongodb', Caller>>;
}

export function queryFigureName(setting: Setting, via: Interface, load: string, call: string): string {
  return `query-${setting}-${via}-${load}-${call}`;
}

function countOf({ quick, keys }: Bench, setting: Setting, load: Load): number {
  const usual = load.count * (quick ? QUICK_SHARE : setting === 'uncached' ? UNCACHED.growth : 1);
  return Math.round((keys ?? usual) / 100) * 100;
}

/** `stack` stops the stores. */
async function openStores(bench: Bench, setting: Setting, load: Load, stack: AsyncDisposableStack): Promise<Stores> {
  const count = countOf(bench, setting, load);
  const cacheMb = Math.max(UNCACHED.minCacheMb, Math.round((count * load.bytes) / UNCACHED.dataPerCache / 2 ** 20));
  const folder = path.join(bench.folder, load.name);
  stack.defer(() => fs.rmSync(folder, { recursive: true, force: true }));
  const mongo = await (setting === 'cluster' ? startReplicaSet : startMongo)(folder, MONGO_SETTINGS);
  stack.defer(() => mongo.stop());
  const nodes =
    setting === 'cluster'
      ? (await startCairnCluster({ ...bench, folder }, bench.partitions ?? CLUSTER_PARTITIONS)).nodes
      : [await startCairn(folder, setting === 'uncached' ? [`--block-cache-size-mb=${cacheMb}`] : [])];
  for (const { child } of nodes) stack.defer(() => child.stop('SIGKILL'));
  const endpoints = nodes.map(({ clientPort }) => `127.0.0.1:${clientPort}`);
  const client = new CairnClient({ endpoints, deadlineMs: DEADLINE_MS });
  stack.defer(() => client.close());
  const collection = mongo.database.collection(load.name, { writeConcern: { w: 'majority', journal: true } });
  await fill(load, count, client, nodes[0]!, collection);
  await mongo.database.admin().command({ fsync: 1 });
  if (setting === 'uncached') {
    // The memtable would be a second cache. MongoDB's option for the start accepts no cache below 256 MB.
    await compact(nodes[0]!);
    await mongo.database.admin().command({ setParameter: 1, wiredTigerEngineRuntimeConfig: `cache_size=${cacheMb}M` });
    bench.say(`both stores have a cache of ${cacheMb} MiB`);
  }
  await Promise.all(nodes.map(settle));
  const prefix = `${load.name}:`;
  const http = httpCaller(nodes[0]!.httpUrl, prefix);
  return { count, callers: { client: clientCaller(client, prefix), http, mongodb: mongoCaller(collection) } };
}

async function fill(
  load: Load,
  count: number,
  client: CairnClient,
  node: CairnNode,
  collection: Collection,
): Promise<void> {
  const perBatch = Math.ceil(BATCH_BYTES / load.bytes);
  for (let first = 0; first < count; first += perBatch) {
    const puts = Array.from({ length: Math.min(perBatch, count - first) }, (_, i) => ({
      put: `${load.name}:${String(first + i).padStart(9, '0')}`,
      value: load.documentOf(first + i, count),
    }));
    const documents = puts.map(({ put, value }): object => ({ _id: put, ...value }));
    await Promise.all([client.batch(puts), collection.insertMany(documents)]);
  }
  for (const [i, fields] of load.indexes.entries()) {
    await Promise.all([
      createIndex(node, `index-${i}`, `${load.name}:`, [...fields]),
      collection.createIndex(fields.map((field) => field.replace('[]', ''))),
    ]);
  }
}

async function expectSameResults({ count, callers }: Stores, call: Call): Promise<void> {
  for (let turn = 0; turn < COMPARED_TURNS; turn++) {
    const request = call.request(turn, count);
    const expected = comparable(request, await callers.mongodb(request));
    for (const via of INTERFACES) {
      const found = comparable(request, await callers[via](request));
      assert.deepEqual(found, expected, `the stores give different results (${via}) for ${JSON.stringify(request)}`);
    }
  }
}

/** Returns a function that calls for some seconds, and resolves with the milliseconds of one call. */
function timer(caller: Caller, call: Call, count: number, firstTurn: number): (seconds: number) => Promise<number> {
  let turn = firstTurn;
  return async (seconds) => {
    const [startMs, startTurn] = [performance.now(), turn];
    do await caller(call.request(turn++, count));
    while (performance.now() - startMs < seconds * 1000);
    return (performance.now() - startMs) / (turn - startTurn);
  };
}

/** Returns the milliseconds of each round, for each of the callers. */
async function measure(bench: Bench, stores: Stores, call: Call, vias: readonly Interface[]): Promise<number[][]> {
  await expectSameResults(stores, call);
  const contestants = [...vias, 'mongodb' as const].map((name, i) => ({
    name,
    // Cairn's two callers begin at different turns, so that neither finds the other's blocks in the cache.
    run: timer(stores.callers[name], call, stores.count, COMPARED_TURNS + i * 1_000_003),
  }));
  return interleave(bench.rounds, bench.seconds * ROUND_SHARE, contestants, () => {});
}

async function runLoad(bench: Bench, setting: Setting, load: Load): Promise<void> {
  const nameOf = (via: Interface, call: string): string => queryFigureName(setting, via, load.name, call);
  const viasOf = (call: string): Interface[] => INTERFACES.filter((via) => bench.wants(nameOf(via, call)));
  const calls = Object.entries(load.calls).filter(([name]) => viasOf(name).length > 0);
  if (calls.length === 0) return;
  await using stack = new AsyncDisposableStack();
  const stores = await openStores(bench, setting, load, stack);
  const ratios: Record<Interface, number[]> = { client: [], http: [] };
  for (const [name, call] of calls) {
    const vias = viasOf(name);
    const results = await measure(bench, stores, call, vias);
    const theirs = { name: 'MongoDB', unit: 'ms', rounds: results.at(-1)! };
    for (const [i, via] of vias.entries()) {
      const ours = { name: 'Cairn', unit: 'ms', rounds: results[i]! };
      const figure = ratioFigure(nameOf(via, name), `${load.name}, ${via}: ${call.title}`, BAR, ours, theirs);
      ratios[via].push(figure.value);
      bench.report(figure);
    }
  }
  for (const via of INTERFACES.filter((each) => ratios[each].length > 1)) {
    const mean = Math.exp(sum(ratios[via].map(Math.log)) / ratios[via].length);
    bench.report(plainFigure(nameOf(via, 'mean'), `${load.name}, ${via}: geometric mean`, 'x', [mean]));
  }
}

function runner(setting: Setting): (bench: Bench) => Promise<readonly Figure[]> {
  return async (bench) => {
    for (const load of Object.values(QUERY_LOADS)) await runLoad(bench, setting, load);
    return [];
  };
}

export const againstMongo: readonly Row[] = [
  { name: 'queries-mongodb', title: 'the queries of three applications, beside MongoDB', run: runner('one') },
  {
    name: 'queries-cluster',
    title: 'the same on three nodes, beside a replica set',
    isLong: true,
    run: runner('cluster'),
  },
  { name: 'queries-uncached', title: 'the same on ten times the cache', isLong: true, run: runner('uncached') },
];
