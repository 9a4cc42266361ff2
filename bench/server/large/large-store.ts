// The rows `large-*`: one node whose data is six times its cache, beside etcd and MongoDB.
import { Prng } from '../../../sim/prng.ts';
import { dropFromPageCache, withFilesCached } from '../../runner/data-files.ts';
import { RequestSequence, type Replayed } from '../../runner/replay.ts';
import { Unavailable, type Bar, type Bench, type Figure, type Row, type Series } from '../../runner/row.ts';
import { interleave, plainFigure, ratioFigure } from '../../runner/statistics.ts';
import { largeCairn, largeEtcd, largeMongo, restartedEtcd, smallCairn, untilIdle } from './loaded-stores.ts';
import type { LoadedStore } from './loaded-stores.ts';
import { latencyAgainstEtcd, latencyBesideCompactions } from './response-times.ts';
import { GET, RANGE, YCSB, type Workload } from './workloads.ts';

/** V8 compiles the hot code in these rounds, and the cache fills. */
const WARM_UP_ROUNDS = 5;
const CPU_BARS = new Map<Workload, Bar>([
  [GET, { reach: 2, aim: 1.5, better: 'lower' }],
  [RANGE, { reach: 10, aim: 4, better: 'lower' }],
]);

/** The name of the figure is the seed, so no figure finds the keys of an earlier figure in the cache. */
function sequenceOf(figure: string, workload: Workload, store: LoadedStore): RequestSequence {
  const prng = new Prng(Buffer.from(figure).reduce((seed, byte) => (seed * 31 + byte) >>> 0, 0));
  return new RequestSequence(store.target, () => workload.next(store, prng, store.keys), workload.connections);
}

function sizeOf({ keys }: LoadedStore): string {
  return `${keys.toLocaleString('en')} keys`;
}

/** Both nodes get their load at the same time, so both meet the same noise. */
async function cpuTimes(bench: Bench): Promise<Figure[]> {
  const stores = [await largeCairn(bench), await smallCairn(bench)];
  const figures: Figure[] = [];
  for (const [workload, bar] of CPU_BARS) {
    const name = `large-cpu-${workload.name}`;
    if (!bench.wants(name)) continue;
    const sequences = stores.map((store) => sequenceOf(name, workload, store));
    const rounds: Replayed[][] = [];
    await withFilesCached(bench, async () => {
      for (let round = bench.quick ? 0 : -WARM_UP_ROUNDS; round < bench.rounds; round++) {
        const results = await Promise.all(sequences.map((sequence) => sequence.round(bench.seconds)));
        if (round >= 0) rounds.push(results);
      }
    });
    const [large, small] = stores.map((store, i) => ({
      name: sizeOf(store),
      unit: 'µs',
      rounds: rounds.map((results) => results[i]!.serverUs),
    }));
    figures.push(ratioFigure(name, `${large!.name}: CPU time of a ${workload.title}`, bar, large!, small!));
  }
  return figures;
}

async function loadRate(bench: Bench): Promise<Figure[]> {
  const [etcd, cairn] = [await largeEtcd(bench), await largeCairn(bench)];
  const seriesOf = ({ name, loadedPerSecond }: LoadedStore): Series => ({
    name,
    unit: 'keys/s',
    rounds: [loadedPerSecond],
  });
  const bar: Bar = { reach: 2.8, aim: 5, better: 'higher' };
  const lastTenth = { name: 'last tenth', unit: 'keys/s', rounds: [cairn.lastTenthPerSecond] };
  const wholeLoad = { ...seriesOf(cairn), name: 'whole load' };
  return [
    ratioFigure('large-load-etcd', `loading ${sizeOf(cairn)}`, bar, seriesOf(cairn), seriesOf(etcd)),
    ratioFigure('large-load-end', `loading the last tenth of ${sizeOf(cairn)}`, null, lastTenth, wholeLoad),
  ];
}

/** One figure for each peer. */
async function rates(
  bench: Bench,
  workload: Workload,
  peers: readonly LoadedStore[],
  bar: Bar | null,
): Promise<Figure[]> {
  const cairn = await largeCairn(bench);
  const name = `large-${workload.name}`;
  const stores = [cairn, ...peers];
  const contestants = stores.map((store) => {
    const sequence = sequenceOf(name, workload, store);
    const cores: number[] = [];
    const run = async (seconds: number): Promise<number> => {
      const { perSecond, generatorCores } = await sequence.round(seconds, () => untilIdle(stores));
      cores.push(generatorCores);
      return perSecond;
    };
    return { name: store.name, run, cores };
  });
  const results = await withFilesCached(bench, () => interleave(bench.rounds, bench.seconds, contestants, bench.say));
  const [ours, ...others] = contestants.map((contestant, i): Series => ({
    name: contestant.name,
    unit: '/s',
    rounds: results[i]!,
    generatorCores: contestant.cores.slice(-bench.rounds),
  }));
  const title = `${sizeOf(cairn)}: ${workload.title}, ${workload.connections} connections`;
  return others.map((other) => ratioFigure(`${name}-${other.name.toLowerCase()}`, title, bar, ours!, other));
}

async function uniformReads(bench: Bench): Promise<Figure[]> {
  const peers = [await restartedEtcd(bench)];
  return [
    ...(bench.wants('large-get-etcd') ? await rates(bench, GET, peers, null) : []),
    ...(await rates(bench, RANGE, peers, { reach: 1.5, aim: 3, better: 'higher' })),
  ];
}

async function installedPeers(bench: Bench): Promise<LoadedStore[]> {
  const peers: LoadedStore[] = [];
  const missing: string[] = [];
  for (const start of [restartedEtcd, largeMongo]) {
    try {
      peers.push(await start(bench));
    } catch (error) {
      if (!(error instanceof Unavailable)) throw error;
      missing.push(error.message);
    }
  }
  if (peers.length === 0) throw new Unavailable(missing.join('; '));
  for (const message of missing) bench.say(message);
  return peers;
}

/** etcd maps its file into memory, where the pages cannot be dropped. So Cairn runs alone. */
async function coldReads(bench: Bench): Promise<Figure[]> {
  const cairn = await largeCairn(bench);
  const figures: Figure[] = [];
  for (const workload of [GET, RANGE]) {
    const name = `large-cold-${workload.name}`;
    const sequence = sequenceOf(name, workload, cairn);
    const run = async (seconds: number): Promise<number> =>
      (await sequence.round(seconds, () => dropFromPageCache(cairn.folder))).perSecond;
    const [rounds = []] = await interleave(bench.rounds, bench.seconds, [{ name: workload.title, run }], bench.say);
    figures.push(plainFigure(name, `${sizeOf(cairn)}: ${workload.title}, page cache dropped`, '/s', rounds));
  }
  return figures;
}

async function peakMemory(bench: Bench): Promise<Figure[]> {
  const cairn = await largeCairn(bench);
  const figure = plainFigure('large-peak', `${sizeOf(cairn)}: peak memory`, 'MB', [cairn.node.child.peakMegabytes()]);
  return [{ ...figure, bar: { reach: 900, aim: 700, better: 'lower' } }];
}

/** The uniform reads precede the writes of YCSB, and `large-cold` follows all rows that need the page cache. */
export const largeStore: readonly Row[] = [
  { name: 'large-cpu', title: 'CPU time of reads in a large store, against a small store', run: cpuTimes },
  { name: 'large-load', title: 'loading a large store in random order, against etcd', run: loadRate },
  { name: 'large-reads', title: 'GETs and ranges at random keys, against etcd', run: uniformReads },
  ...YCSB.map((workload) => ({
    name: `large-${workload.name}`,
    title: `${workload.title}, against etcd and MongoDB`,
    run: async (bench: Bench) => rates(bench, workload, await installedPeers(bench), null),
  })),
  { name: 'large-latency', title: 'response times at a fixed rate, against etcd', run: latencyAgainstEtcd },
  { name: 'large-cold', title: 'GETs and ranges with the files dropped from the page cache', run: coldReads },
  { name: 'large-peak', title: 'peak memory of the node during the load and the rows above', run: peakMemory },
  { name: 'large-compacting', title: 'response times with cold files and compactions', run: latencyBesideCompactions },
].map((row) => ({ ...row, group: 'large' }));
