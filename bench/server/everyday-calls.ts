// The nodes' CPU time for the calls that applications make most: on one node, on three nodes, on three nodes with TLS
// and users, and on Redis. The stores take turns in each round, and one client in this process drives each of them in
// the same way.
import path from 'node:path';
import type { Redis as RedisClient } from 'ioredis6';
import { CairnClient } from '../../src/client/index.ts';
import { microsecondsPerCall } from '../runner/call-cost.ts';
import { startCairnCluster } from '../runner/cairn-cluster.ts';
import { startCairn, type CairnNode } from '../runner/cairn-node.ts';
import { isInstalled, type Child } from '../runner/child.ts';
import { VALUE_TEXT, valueOf } from '../runner/data-set.ts';
import { startRedis } from '../runner/redis.ts';
import type { Bench, Figure, Row } from '../runner/row.ts';
import { startSecureCluster, type SecureCluster } from '../runner/secure-cluster.ts';
import { plainFigure, sum } from '../runner/statistics.ts';
import { computedRate } from './targets/computed-rate.ts';
import type { Operation } from './targets/loads.ts';

const KEYS = 20_000;
const KEYS_PER_BATCH = 1000;
const TTL_SECONDS = 3600;
const WARM_UP_SECONDS = 4;
const VALUE = valueOf(30);

interface EverydayCall {
  readonly name: string;
  readonly title: string;
  /** The target for which a rate is computed from the cost of this call. */
  readonly target?: Operation;
  readonly cairn: (client: CairnClient) => Promise<unknown>;
  readonly redis?: (client: RedisClient) => Promise<unknown>;
}

const idOf = (number: number): string => String(number).padStart(6, '0');
const anyId = (): string => idOf(Math.floor(Math.random() * KEYS));
const tenKeys = (): string[] => Array.from({ length: 10 }, () => `user:${anyId()}`);

/** The reads come first, so that the flushes and compactions of the writes do not count as their CPU time. */
export const EVERYDAY_CALLS: readonly EverydayCall[] = [
  {
    name: 'get',
    title: '`get`',
    target: 'read',
    cairn: (c) => c.get(`user:${anyId()}`),
    redis: (r) => r.get(`user:${anyId()}`),
  },
  { name: 'many', title: '`getMany` of 10', cairn: (c) => c.getMany(tenKeys()), redis: (r) => r.mget(tenKeys()) },
  {
    name: 'page',
    title: '`rangePage` of 20',
    cairn: (c) => c.rangePage({ prefix: 'user:', startKey: `user:${anyId()}`, limit: 20 }),
  },
  {
    name: 'query',
    title: '`queryPage`, one value by an index',
    cairn: (c) => c.queryPage({ prefix: 'indexed:', filter: { mail: anyId() } }),
  },
  {
    name: 'put',
    title: '`put`',
    target: 'write',
    cairn: (c) => c.put(`user:${anyId()}`, VALUE),
    redis: (r) => r.set(`user:${anyId()}`, VALUE_TEXT),
  },
  {
    name: 'ttl',
    title: '`put` with a ttl',
    cairn: (c) => c.put(`session:${anyId()}`, VALUE, { ttlSeconds: TTL_SECONDS }),
    redis: (r) => r.set(`session:${anyId()}`, VALUE_TEXT, 'EX', TTL_SECONDS),
  },
  {
    name: 'increment',
    title: '`increment`',
    cairn: (c) => c.increment(`counter:${anyId()}`),
    redis: (r) => r.incr(`counter:${anyId()}`),
  },
  { name: 'patch', title: '`patch` of one member', cairn: (c) => c.patch(`user:${anyId()}`, { age: 31 }) },
  {
    name: 'transaction',
    title: '`transaction` with one read and two writes',
    cairn: (c) =>
      c.transaction(async (tx) => {
        const key = `user:${anyId()}`;
        tx.put(key, (await tx.get(key))!.value);
        tx.put(`log:${anyId()}`, 1);
      }),
  },
];

/** The columns of the table. */
export const EVERYDAY_STORES = {
  one: 'one node',
  three: 'three nodes',
  secure: 'three secure nodes',
  redis: 'Redis',
} as const;

interface Store {
  readonly name: keyof typeof EVERYDAY_STORES;
  readonly processes: readonly Child[];
  /** Null if the store has no such call. */
  callOf(call: EverydayCall): (() => Promise<unknown>) | null;
  close(): Promise<unknown>;
}

export function everydayFigureName(call: string, store: string): string {
  return `everyday-${call}-${store}`;
}

async function filledCairn(
  name: Store['name'],
  nodes: readonly CairnNode[],
  credentials: SecureCluster['credentials'] = {},
): Promise<Store> {
  const endpoints = nodes.map(({ clientPort }) => `127.0.0.1:${clientPort}`);
  const client = new CairnClient({ endpoints, ...credentials });
  await client.createIndex('by-mail', { prefix: 'indexed:', fields: ['mail'] });
  for (let first = 0; first < KEYS; first += KEYS_PER_BATCH) {
    const ids = Array.from({ length: KEYS_PER_BATCH }, (_, i) => idOf(first + i));
    await client.batch(
      ids.flatMap((id) => [
        { put: `user:${id}`, value: VALUE },
        { put: `session:${id}`, value: VALUE, ttlSeconds: TTL_SECONDS },
        { put: `indexed:${id}`, value: { mail: id, ...VALUE } },
      ]),
    );
  }
  const processes = nodes.map(({ child }) => child);
  return { name, processes, callOf: (call) => () => call.cairn(client), close: () => client.close() };
}

async function filledRedis(folder: string): Promise<Store> {
  const { child, port } = await startRedis(folder, 'synced');
  const { Redis } = await import('ioredis6');
  // Like Cairn's client, ioredis then sends the calls of one turn together.
  const client = new Redis({ host: '127.0.0.1', port, enableAutoPipelining: true });
  await client.mset(new Map(Array.from({ length: KEYS }, (_, i) => [`user:${idOf(i)}`, VALUE_TEXT])));
  const callOf: Store['callOf'] = ({ redis }) => (redis === undefined ? null : () => redis(client));
  return { name: 'redis', processes: [child], callOf, close: () => client.quit() };
}

async function measure(bench: Bench, call: EverydayCall, stores: readonly Store[]): Promise<void> {
  const sides = stores.flatMap((store) => {
    const send = store.callOf(call);
    return send === null ? [] : [{ store, send, rounds: [] as number[][] }];
  });
  if (!bench.quick)
    for (const { store, send } of sides) await microsecondsPerCall(store.processes, send, WARM_UP_SECONDS);
  for (let round = 0; round < bench.rounds; round++) {
    for (const { store, send, rounds } of sides)
      rounds.push(await microsecondsPerCall(store.processes, send, bench.seconds));
  }
  for (const { store, rounds } of sides) {
    const title = `CPU time of ${call.title}, ${EVERYDAY_STORES[store.name]}`;
    bench.report(plainFigure(everydayFigureName(call.name, store.name), title, 'µs', rounds.map(sum)));
    if (store.name === 'secure' && call.target !== undefined)
      bench.report(computedRate(everydayFigureName(call.target, 'rate'), call.target, rounds));
  }
}

async function run(bench: Bench): Promise<readonly Figure[]> {
  const secure = await startSecureCluster(path.join(bench.folder, 'secure'));
  const stores = [
    await filledCairn('one', [await startCairn(path.join(bench.folder, 'one'))]),
    await filledCairn('three', (await startCairnCluster(bench)).nodes),
    await filledCairn('secure', secure.nodes, secure.credentials),
  ];
  if (isInstalled('redis-server')) stores.push(await filledRedis(bench.folder));
  else bench.say('redis-server is not installed, so its column is missing');
  try {
    for (const call of EVERYDAY_CALLS)
      if (bench.wants(everydayFigureName(call.name, 'one'))) await measure(bench, call, stores);
  } finally {
    for (const store of stores) await store.close();
  }
  return [];
}

export const everydayCalls: Row = {
  name: 'everyday-calls',
  title: "the nodes' CPU time for the client's usual calls, on one, three and three secure nodes, beside Redis",
  run,
};
