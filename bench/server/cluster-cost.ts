// What a GET costs in a cluster of three, as a multiple of its cost on three separate nodes, which share the cores
// alike. A stale GET needs no other node, so it shows what the cluster's code costs without any network.
import path from 'node:path';
import { encodeRequestFrame, wire } from '../../src/encoding/codec/client-protocol.ts';
import { compiled } from '../runner/c-program.ts';
import { startCairnCluster, type CairnCluster } from '../runner/cairn-cluster.ts';
import { startCairn } from '../runner/cairn-node.ts';
import { isInstalled } from '../runner/child.ts';
import { preload, rangeKeyOf } from '../runner/data-set.ts';
import { Unavailable, type Bar, type Bench, type Figure, type Row } from '../runner/row.ts';
import { ratioFigure, sum } from '../runner/statistics.ts';
import { LoadGenerator } from './growing-cluster/generator.ts';
import type { Layout } from './growing-cluster/layout.ts';
import { httpRequest, LOAD_KEYS, PREPARED_ID, type Load } from './growing-cluster/loads.ts';

const NAMES = ['n1', 'n2', 'n3'];
const WARM_UP_SECONDS = 6;
/** On both sides, each node has all keys and gets a third of the requests. */
const EVEN_LAYOUT: Layout = { partitions: [{ leader: 0, voters: [0, 1, 2] }], isSettled: true };

type CostLoad = Load & { readonly bar: Bar };

function binaryGet(name: string, title: string, consistency: number, bar: Bar): CostLoad {
  const request: Load['request'] = (number) => {
    const key = rangeKeyOf(number);
    return { key, bytes: encodeRequestFrame({ id: PREPARED_ID, get: { key: Buffer.from(key), consistency } }) };
  };
  return { name, title, bar, request, routing: 'least-busy', inFlightPerNode: 256, minResponseBytes: 90, bars: {} };
}

const LOADS: readonly CostLoad[] = [
  binaryGet('get', 'binary GET', wire.Consistency.LINEARIZABLE, { reach: 2.5, aim: 1.5, better: 'lower' }),
  binaryGet('stale-get', 'stale binary GET', wire.Consistency.STALE, { reach: 1.3, aim: 1, better: 'lower' }),
  {
    name: 'http-get',
    title: 'HTTP GET',
    bar: { reach: 1.4, aim: 1.15, better: 'lower' },
    request: (number) => httpRequest('GET', rangeKeyOf(number)),
    routing: 'any-node',
    inFlightPerNode: 64,
    minResponseBytes: 90,
    bars: {},
  },
];

async function microsecondsOf(generator: LoadGenerator, load: Load, seconds: number): Promise<number> {
  await generator.prepare(load);
  const { nodes, perSecond, errors, firstError } = await generator.run(load, 0.2, seconds);
  if (errors > 0) throw new Error(`${load.title}: expected no errors, found ${errors} (${firstError})`);
  return (sum(nodes.map(({ allMs }) => allMs)) * 1000) / perSecond;
}

async function run(bench: Bench): Promise<readonly Figure[]> {
  if (!isInstalled('chrt')) throw new Unavailable('chrt of util-linux is not installed');
  compiled('routed-load');
  const cluster = await startCairnCluster(bench, 1);
  const separate = await Promise.all(NAMES.map((name) => startCairn(path.join(bench.folder, `separate-${name}`))));
  for (const node of [cluster.nodes[0]!, ...separate]) await preload(node, LOAD_KEYS, rangeKeyOf);
  const sides: readonly Pick<CairnCluster, 'nodes'>[] = [cluster, { nodes: separate }];
  const generators = sides.map(
    ({ nodes }, i) => new LoadGenerator(nodes, path.join(bench.folder, `requests-${i}`), async () => EVEN_LAYOUT),
  );

  for (const load of LOADS.filter(({ name }) => bench.wants(`cluster-cost-${name}`))) {
    if (!bench.quick) for (const generator of generators) await microsecondsOf(generator, load, WARM_UP_SECONDS);
    const costs: number[][] = [[], []];
    for (let round = 0; round < bench.rounds; round++) {
      for (const [i, generator] of generators.entries())
        costs[i]!.push(await microsecondsOf(generator, load, bench.seconds));
    }
    const ours = { name: 'a cluster of three', unit: 'µs', rounds: costs[0]! };
    const reference = { name: 'three separate nodes', unit: 'µs', rounds: costs[1]! };
    bench.report(ratioFigure(`cluster-cost-${load.name}`, `CPU time of a ${load.title}`, load.bar, ours, reference));
  }
  return [];
}

export const clusterCost: Row = {
  name: 'cluster-cost',
  title: 'CPU time of a GET in a cluster of three, against three separate nodes',
  run,
};
