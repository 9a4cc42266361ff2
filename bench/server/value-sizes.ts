// The servers' CPU time for documents of 2 KB to 200 KB: on one node, on three nodes, on Redis and on MongoDB. A figure
// includes the background work that its calls cause, so only one store runs at a time.
import { randomBytes } from 'node:crypto';
import fs from 'node:fs';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { packageFile } from '../../src/base/package-file.ts';
import { CairnClient } from '../../src/client/index.ts';
import { startCairnCluster } from '../runner/cairn-cluster.ts';
import { startCairn, type CairnNode } from '../runner/cairn-node.ts';
import { root, type Child } from '../runner/child.ts';
import { startMongo } from '../runner/mongodb.ts';
import { startRedis } from '../runner/redis.ts';
import { Unavailable, type Bench, type Figure, type Row } from '../runner/row.ts';
import { plainFigure, sum } from '../runner/statistics.ts';

export const VALUE_KILOBYTES = [2, 20, 200] as const;
/** In the order of their measurement. */
export const SIZED_CALLS = { first: 'first get', get: 'cached get', put: 'put', patch: 'patch' } as const;
export const SIZED_STORES = { one: 'one node', three: 'three nodes', redis: 'Redis', mongodb: 'MongoDB' } as const;
export type SizedCall = keyof typeof SIZED_CALLS;
export type SizedStore = keyof typeof SIZED_STORES;

const STORED_BYTES = 200e6;
const QUICK_STORED_BYTES = 2e6;
const KEYS_PER_DOCUMENT = 10;
/** A client spreads its gets over the replicas, so cached gets read a share of the keys, after passes that reach each replica. */
const CACHED = { share: 1 / 10, passesPerProcess: 3 };
const IN_FLIGHT = 32;
const LINE_BYTES = 92;
/** This prime visits each key once, in an order that defeats readahead. */
const STRIDE = 7919;
const IDLE = { pollMs: 500, maxCpuMs: 40, maxPolls: 120 };

interface Document {
  readonly value: object;
  readonly bytes: Buffer;
}

interface Store {
  readonly processes: readonly Child[];
  get(key: string): Promise<unknown>;
  put(key: string, document: Document): Promise<unknown>;
  readonly patch?: (key: string) => Promise<unknown>;
  /** The full garbage collections of the main threads so far. */
  readonly collections?: () => number;
  close(): Promise<unknown> | void;
}

export function sizedFigureName(call: string, kilobytes: number, column: SizedStore | 'collections'): string {
  return `value-sizes-${call}-${kilobytes}kb-${column}`;
}

const below = (count: number): number => Math.floor(Math.random() * count);
const word = (): string => randomBytes(9).toString('base64url');

export function documentOf(bytes: number): Document {
  const lineOf = (id: number): object => ({
    id,
    sku: word(),
    name: `item ${word()}`,
    price: 9.5 + id,
    status: 'shipped',
  });
  const value = { seen: 0, lines: Array.from({ length: bytes / LINE_BYTES }, (_, id) => lineOf(id)) };
  return { value, bytes: Buffer.from(JSON.stringify(value)) };
}

function cairnStore(nodes: readonly CairnNode[]): Store {
  const client = new CairnClient({ endpoints: nodes.map(({ clientPort }) => `127.0.0.1:${clientPort}`) });
  return {
    processes: nodes.map(({ child }) => child),
    get: (key) => client.getRaw(key),
    put: (key, { bytes }) => client.putRaw(key, bytes, { contentType: 'application/json' }),
    patch: (key) => client.patch(key, { seen: below(1e6) }),
    close: () => client.close(),
  };
}

const STARTS: Record<SizedStore, (bench: Bench) => Promise<Store>> = {
  async one({ folder }) {
    const file = path.join(folder, 'collections');
    fs.writeFileSync(file, '');
    const counter = packageFile('dist/bench/runner/count-collections.js');
    counter.searchParams.set('file', file);
    const node = await startCairn(folder, [], root, ['env', `NODE_OPTIONS=--import=${counter.href}`]);
    return { ...cairnStore([node]), collections: () => fs.statSync(file).size };
  },
  three: async (bench) => cairnStore((await startCairnCluster(bench)).nodes),
  async redis({ folder }) {
    const { child, port } = await startRedis(folder, 'synced');
    const { Redis } = await import('ioredis6');
    const client = new Redis({ host: '127.0.0.1', port });
    return {
      processes: [child],
      get: (key) => client.getBuffer(key),
      put: (key, { bytes }) => client.set(key, bytes),
      close: () => client.disconnect(),
    };
  },
  async mongodb({ folder }) {
    const mongo = await startMongo(folder, ['--wiredTigerCacheSizeGB', '1.5']);
    const documents = mongo.database.collection<{ _id: string }>('documents', { writeConcern: { journal: true } });
    return {
      processes: [mongo.child],
      get: (_id) => documents.findOne({ _id }, { raw: true }),
      put: (_id, { value }) => documents.replaceOne({ _id }, value, { upsert: true }),
      patch: (_id) => documents.updateOne({ _id }, { $set: { seen: below(1e6) } }),
      close: () => mongo.stop(),
    };
  },
};

/** Makes calls until `hasEnded`, and waits for their background work. Returns the CPU time of a call. */
async function microsecondsPerCall(
  { processes }: Store,
  call: (number: number) => Promise<unknown>,
  hasEnded: (calls: number) => boolean,
): Promise<number> {
  const cpuMs = (): number => sum(processes.map((child) => child.cpuMs()));
  const beforeMs = cpuMs();
  if (Number.isNaN(beforeMs)) throw new Unavailable('CPU time is read from /proc, which is not here');
  let calls = 0;
  const callUntilEnd = async (): Promise<void> => {
    while (!hasEnded(calls)) await call(calls++);
  };
  await Promise.all(Array.from({ length: IN_FLIGHT }, callUntilEnd));
  for (
    let poll = 0, lastMs = -Infinity;
    poll < IDLE.maxPolls && cpuMs() - lastMs > IDLE.maxCpuMs * processes.length;
    poll++
  ) {
    lastMs = cpuMs();
    await sleep(IDLE.pollMs);
  }
  return ((cpuMs() - beforeMs) * 1000) / calls;
}

async function measure(bench: Bench, name: SizedStore, store: Store, kilobytes: number): Promise<void> {
  const keys = (bench.quick ? QUICK_STORED_BYTES : STORED_BYTES) / (1000 * kilobytes);
  const documents = Array.from({ length: keys / KEYS_PER_DOCUMENT }, () => documentOf(1000 * kilobytes));
  const put = (number: number): Promise<unknown> => store.put(`doc:${number}`, documents[below(documents.length)]!);
  const { patch, collections } = store;
  const cachedKeys = CACHED.share * keys;
  const calls: Record<SizedCall, ((number: number) => Promise<unknown>) | undefined> = {
    first: (number) => store.get(`doc:${(number * STRIDE) % keys}`),
    get: () => store.get(`doc:${below(cachedKeys)}`),
    put: () => put(below(keys)),
    patch: patch && (() => patch(`doc:${below(keys)}`)),
  };
  await microsecondsPerCall(store, put, (count) => count === keys);
  for (const [call, send] of Object.entries(calls)) {
    if (send === undefined) continue;
    const warmingCalls = CACHED.passesPerProcess * store.processes.length * cachedKeys;
    if (call === 'get') await microsecondsPerCall(store, send, (count) => count >= warmingCalls);
    const title = `${SIZED_CALLS[call as SizedCall]} of ${kilobytes} KB, ${SIZED_STORES[name]}`;
    const [collectionsBefore, rounds] = [collections?.() ?? 0, [] as number[]];
    while (rounds.length < (call === 'first' ? 1 : bench.rounds)) {
      const endMs = performance.now() + bench.seconds * 1000;
      const hasEnded = (count: number): boolean => (call === 'first' ? count === keys : performance.now() >= endMs);
      rounds.push(await microsecondsPerCall(store, send, hasEnded));
    }
    bench.report(plainFigure(sizedFigureName(call, kilobytes, name), `CPU time of a ${title}`, 'µs', rounds));
    if (collections === undefined) continue;
    const count = (collections() - collectionsBefore) / rounds.length;
    const figureName = sizedFigureName(call, kilobytes, 'collections');
    bench.report(plainFigure(figureName, `full garbage collections in a round, ${title}`, '', [count]));
  }
}

async function run(bench: Bench): Promise<readonly Figure[]> {
  for (const kilobytes of bench.quick ? [20] : VALUE_KILOBYTES) {
    for (const name of Object.keys(SIZED_STORES) as SizedStore[]) {
      const folder = fs.mkdtempSync(path.join(bench.folder, `${name}-`));
      const store = await STARTS[name]({ ...bench, folder }).catch((error: unknown) => {
        if (!(error instanceof Unavailable)) throw error;
        bench.say(`${error.message}, so the column of ${SIZED_STORES[name]} is missing`);
      });
      if (store === undefined) continue;
      try {
        await measure(bench, name, store, kilobytes);
      } finally {
        await store.close();
        for (const child of store.processes) await child.stop('SIGKILL');
        fs.rmSync(folder, { recursive: true });
      }
    }
  }
  return [];
}

export const valueSizes: Row = {
  name: 'value-sizes',
  title: "the servers' CPU time for documents of 2 KB to 200 KB, on one and three nodes, beside Redis and MongoDB",
  run,
};
