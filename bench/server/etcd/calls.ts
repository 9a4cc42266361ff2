// Cairn's etcd port and etcd get the same gRPC requests, from the same generator, at their leaders.
import { Prng } from '../../../sim/prng.ts';
import { KEY_COUNT, userKeyOf, VALUE_TEXT } from '../../runner/data-set.ts';
import { etcdGet, etcdPut } from '../../runner/etcd-requests.ts';
import { RequestSequence, type Request } from '../../runner/replay.ts';
import type { Bar, Bench, Figure, Row } from '../../runner/row.ts';
import { interleave, type Contestant } from '../../runner/statistics.ts';
import { againstEtcd, startStores, type EtcdStore } from './stores.ts';

interface Load {
  readonly name: string;
  readonly title: string;
  readonly bar: Bar | null;
  readonly connections: number;
  readonly streams: number;
  request(key: string): Request;
}

const RANGE = { title: 'linearizable Range of one key', request: (key: string) => etcdGet(key, VALUE_TEXT.length) };
const PUT = { title: 'Put', request: (key: string) => etcdPut([key, VALUE_TEXT]) };
/** A client of etcd sends its concurrent calls over one connection. */
const FEW_CLIENTS = { connections: 4, streams: 16 };
const MANY_CLIENTS = { connections: 64, streams: 1 };

/** The reads come first, because many writes slow down later reads of etcd 3.4. */
const LOADS: readonly Load[] = [
  { name: 'range', ...RANGE, ...FEW_CLIENTS, bar: { reach: 1.3, aim: 3, better: 'higher' } },
  { name: 'range-64', ...RANGE, ...MANY_CLIENTS, bar: null },
  { name: 'put', ...PUT, ...FEW_CLIENTS, bar: { reach: 1, aim: 2, better: 'higher' } },
  { name: 'put-64', ...PUT, ...MANY_CLIENTS, bar: null },
];

async function contestantOf(store: EtcdStore, load: Load): Promise<Contestant> {
  const prng = new Prng(1);
  const next = (): Request => load.request(userKeyOf(prng.below(KEY_COUNT)));
  const requests = new RequestSequence(await store.leader(), next, load.connections, load.streams);
  return { name: `${store.name} ${load.name}, /s`, run: async (seconds) => (await requests.round(seconds)).perSecond };
}

async function compare(nodeCount: 1 | 3, bench: Bench): Promise<Figure[]> {
  const stores = await startStores(bench, nodeCount);
  for (const store of stores) await store.fill(Array.from({ length: KEY_COUNT }, (_, i) => [userKeyOf(i), VALUE_TEXT]));
  const figures: Figure[] = [];
  for (const load of LOADS) {
    const contestants = await Promise.all(stores.map((store) => contestantOf(store, load)));
    const rates = await interleave(bench.rounds, bench.seconds, contestants, bench.say);
    const title = `${nodeCount === 1 ? 'one node' : 'three nodes'}: ${load.title}, ${load.connections} x ${load.streams}`;
    figures.push(againstEtcd(`etcd-${nodeCount}-${load.name}`, title, load.bar, rates));
  }
  return figures;
}

export const etcdCalls: readonly Row[] = ([1, 3] as const).map((nodeCount) => ({
  name: `etcd-calls-${nodeCount}`,
  title: `Put and Range over gRPC on ${nodeCount === 1 ? 'one node' : 'three nodes'}, against etcd`,
  run: (bench) => compare(nodeCount, bench),
}));
