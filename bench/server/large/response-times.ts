// Response times in the large store. GETs and PUTs of random keys arrive together at a fixed rate, so a stall counts
// for each request that it delays.
import path from 'node:path';
import { Prng } from '../../../sim/prng.ts';
import { settle } from '../../runner/cairn-node.ts';
import { dropFromPageCache, withFilesCached } from '../../runner/data-files.ts';
import { replayAtRate, type Replayed, type Request } from '../../runner/replay.ts';
import type { Bar, Bench, Figure, Series } from '../../runner/row.ts';
import { ratioFigure } from '../../runner/statistics.ts';
import { compactingShare, provokeCompactions } from './compactions.ts';
import { documentOf } from './documents.ts';
import { largeCairn, restartedEtcd, untilIdle, type LoadedStore } from './loaded-stores.ts';

/** Of each operation. The rate must leave the slower store far from its limit. */
const REQUESTS_PER_SECOND = 1000;
const CONNECTIONS = 64;
const MAX_ROUNDS = 3;
/** A round lasts this many times `--seconds`. In a round of a few seconds, a single slow sync decides the p99. */
const ROUND_FACTOR = 10;
/** Long enough for a compaction of level 0 to end, and to remove its inputs. */
const COMPACTING_SECONDS = 12;
const BESIDE_COMPACTIONS: Bar = { reach: 5, aim: 2, better: 'lower' };
const OPERATIONS = ['get', 'put'] as const;

type Operation = (typeof OPERATIONS)[number];

/** One side of a comparison. */
class ResponseTimes {
  readonly #name: string;
  readonly #store: LoadedStore;
  readonly #prng: Prng;
  readonly #rounds: Record<Operation, Replayed>[] = [];

  constructor(name: string, store: LoadedStore, seed: number) {
    this.#name = name;
    this.#store = store;
    this.#prng = new Prng(seed);
  }

  async measure({ say }: Bench, seconds: number): Promise<void> {
    const [store, prng] = [this.#store, this.#prng];
    const send = (requestOf: (id: number) => Request): Promise<Replayed> =>
      replayAtRate(store.target, () => requestOf(prng.below(store.keys)), CONNECTIONS, seconds, REQUESTS_PER_SECOND);
    const [get, put] = await Promise.all([send((id) => store.get(id)), send((id) => store.put(documentOf(id, prng)))]);
    const describe = ({ p50Ms, p99Ms }: Replayed): string => `p50 ${p50Ms.toFixed(1)} ms, p99 ${p99Ms.toFixed(1)} ms`;
    say(`${this.#name}: GET ${describe(get)}; PUT ${describe(put)}`);
    this.#rounds.push({ get, put });
  }

  p99(operation: Operation): Series {
    return { name: this.#name, unit: 'ms', rounds: this.#rounds.map((round) => round[operation].p99Ms) };
  }
}

function titleOf(operation: Operation): string {
  return `p99 of a ${operation.toUpperCase()} at ${REQUESTS_PER_SECOND.toLocaleString('en')} /s`;
}

export async function latencyAgainstEtcd(bench: Bench): Promise<Figure[]> {
  const [etcd, cairn] = [await restartedEtcd(bench), await largeCairn(bench)];
  const [ours, theirs] = [new ResponseTimes(cairn.name, cairn, 1), new ResponseTimes(etcd.name, etcd, 1)];
  await withFilesCached(bench, async () => {
    for (let round = 0; round < Math.min(bench.rounds, MAX_ROUNDS); round++) {
      for (const side of [ours, theirs]) {
        await untilIdle([cairn, etcd]);
        await side.measure(bench, bench.quick ? bench.seconds : ROUND_FACTOR * bench.seconds);
      }
    }
  });
  return OPERATIONS.map((operation) =>
    ratioFigure(
      `large-latency-${operation}-etcd`,
      titleOf(operation),
      null,
      ours.p99(operation),
      theirs.p99(operation),
    ),
  );
}

export async function latencyBesideCompactions(bench: Bench): Promise<Figure[]> {
  const cairn = await largeCairn(bench);
  const tables = path.join(cairn.folder, 'cairn', 'tables');
  const [busy, quiet] = [new ResponseTimes('compactions', cairn, 2), new ResponseTimes('no compactions', cairn, 3)];
  const seconds = bench.quick ? bench.seconds : COMPACTING_SECONDS;
  for (let round = 0; round < Math.min(bench.rounds, MAX_ROUNDS); round++) {
    await settle(cairn.node);
    await dropFromPageCache(tables);
    await quiet.measure(bench, seconds);
    await provokeCompactions(cairn.node, cairn.keys);
    await dropFromPageCache(tables);
    const [share] = await Promise.all([compactingShare(cairn.node, seconds), busy.measure(bench, seconds)]);
    bench.say(`compactions ran ${Math.round(share * 100)} % of the time`);
  }
  return OPERATIONS.map((operation) => {
    const [name, title] = [`large-compacting-${operation}`, `${titleOf(operation)}, cold files beside compactions`];
    return ratioFigure(name, title, BESIDE_COMPACTIONS, busy.p99(operation), quiet.p99(operation));
  });
}
