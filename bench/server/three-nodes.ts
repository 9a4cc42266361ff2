import type { Prng } from '../../sim/prng.ts';
import { binaryLoad, buildBinaryLoad } from '../runner/binary-load.ts';
import { startCairnCluster, type CairnCluster } from '../runner/cairn-cluster.ts';
import { KEY_COUNT, preload, userKeyOf, VALUE_TEXT } from '../runner/data-set.ts';
import { etcdGet, etcdPut } from '../runner/etcd-requests.ts';
import { Etcd } from '../runner/etcd.ts';
import { httpLoad, httpLoadTool } from '../runner/http-load.ts';
import type { Request, RequestSequence } from '../runner/replay.ts';
import type { Bar, Bench, Figure, Row } from '../runner/row.ts';
import { interleave, ratioFigure, type Contestant } from '../runner/statistics.ts';

const CLIENTS = 64;
const STREAMS = 16;
/** Time for leaderships to follow the load, and for V8 to compile hot code. */
const SETTLING_SECONDS = 10;

interface Comparison {
  readonly name: string;
  readonly title: string;
  readonly against: string;
  readonly unit: string;
  readonly bar: Bar;
  readonly needsKeys?: true;
  ours(cluster: CairnCluster, seconds: number): Promise<number>;
  theirs(etcd: Etcd): RequestSequence;
}

function randomPut(prng: Prng): Request {
  return etcdPut([userKeyOf(prng.below(KEY_COUNT)), VALUE_TEXT]);
}

function randomGet(prng: Prng): Request {
  return etcdGet(userKeyOf(prng.below(KEY_COUNT)), VALUE_TEXT.length);
}

/** Runs both clusters on this machine. One is idle while the other one is measured. */
async function compare(comparison: Comparison, bench: Bench): Promise<readonly Figure[]> {
  const { folder, rounds, seconds, say } = bench;
  const { name, title, against, unit, bar } = comparison;
  buildBinaryLoad();
  const etcd = await Etcd.start(folder);
  const cluster = await startCairnCluster(bench);
  if (comparison.needsKeys === true) {
    await preload(cluster.nodes[0]!);
    await etcd.fill(Array.from({ length: KEY_COUNT }, (_, i) => [userKeyOf(i), VALUE_TEXT]));
  }
  const requests = comparison.theirs(etcd);
  if (!bench.quick) await comparison.ours(cluster, SETTLING_SECONDS);
  const contestants: Contestant[] = [
    { name: `Cairn, ${unit}`, run: (duration) => comparison.ours(cluster, duration) },
    { name: `${against}, ${unit}`, run: async (duration) => (await requests.round(duration)).perSecond },
  ];
  const [ours = [], theirs = []] = await interleave(rounds, seconds, contestants, say);
  await Promise.all([cluster.stop(), etcd.stop()]);
  return [
    ratioFigure(name, title, bar, { name: 'Cairn', unit, rounds: ours }, { name: against, unit, rounds: theirs }),
  ];
}

const comparisons: readonly Comparison[] = [
  {
    name: 'three-nodes-http-put',
    title: `three nodes: HTTP PUT to one node, ${CLIENTS} outstanding (${httpLoadTool()})`,
    against: 'etcd put-64',
    unit: '/s',
    bar: { reach: 2.5, aim: 5, better: 'higher' },
    ours: ({ nodes }, seconds) => httpLoad('PUT', nodes[0]!.httpUrl, CLIENTS, seconds),
    theirs: (etcd) => etcd.requests(randomPut, CLIENTS),
  },
  {
    name: 'three-nodes-binary-put',
    // This load generator does not know the leaders, so two of three requests take a hop.
    title: `three nodes: binary PUT, ${(CLIENTS * STREAMS).toLocaleString('en')} outstanding, connections spread over the nodes`,
    against: 'etcd put-1024',
    unit: '/s',
    bar: { reach: 1.5, aim: 4, better: 'higher' },
    ours: async ({ nodes }, seconds) => {
      const ports = nodes.map(({ clientPort }) => clientPort);
      const load = { op: 'put', connections: CLIENTS, pipeline: STREAMS, keys: KEY_COUNT } as const;
      return (await binaryLoad({ ...load, port: ports, seconds })).perSecond;
    },
    theirs: (etcd) => etcd.requests(randomPut, CLIENTS, STREAMS),
  },
  {
    name: 'three-nodes-http-get',
    title: `three nodes: linearizable HTTP GET from one node, ${CLIENTS} outstanding (${httpLoadTool()})`,
    against: 'etcd get-64',
    unit: '/s',
    bar: { reach: 3.5, aim: 6, better: 'higher' },
    needsKeys: true,
    ours: ({ nodes }, seconds) => httpLoad('GET', nodes[0]!.httpUrl, CLIENTS, seconds),
    theirs: (etcd) => etcd.requests(randomGet, CLIENTS),
  },
  {
    name: 'three-nodes-single-put',
    title: 'three nodes: PUT of a single binary client at one node',
    against: 'etcd put-1',
    unit: '/s',
    bar: { reach: 1.1, aim: 2, better: 'higher' },
    ours: async ({ nodes }, seconds) => {
      const load = { op: 'put', connections: 1, pipeline: 1, keys: KEY_COUNT } as const;
      return (await binaryLoad({ ...load, port: nodes[0]!.clientPort, seconds })).perSecond;
    },
    theirs: (etcd) => etcd.requests(randomPut, 1),
  },
];

export const threeNodes: readonly Row[] = comparisons.map((comparison) => ({
  name: comparison.name,
  title: `${comparison.title}, against ${comparison.against}`,
  run: (bench: Bench) => compare(comparison, bench),
}));
