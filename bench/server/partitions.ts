// What a cluster of three nodes gains from fewer partitions. Both clusters get their load at the same time, so both meet
// the same noise. The busiest node has a figure of its own, because with one partition a single node leads all writes.
import path from 'node:path';
import { binaryLoad, buildBinaryLoad } from '../runner/binary-load.ts';
import { MANY_PARTITIONS, startCairnCluster, type CairnCluster } from '../runner/cairn-cluster.ts';
import { isInstalled } from '../runner/child.ts';
import { byClient, CALLS_PER_NODE, CLUSTER_KEYS, loadKeys, overHttp } from '../runner/cluster-load.ts';
import { RANGES_PER_NODE, type Send } from '../runner/cluster-load.ts';
import { buildForBench } from '../runner/commit-build.ts';
import { valueOf } from '../runner/data-set.ts';
import { sendLoad } from '../runner/http-load.ts';
import { Unavailable, type Bar, type Bench, type Figure, type Row } from '../runner/row.ts';
import { ratioFigure, sum } from '../runner/statistics.ts';

/** Six processes that share a few cores need this long to optimize their code. */
const WARM_UP_SECONDS = 10;
const BATCHES_PER_NODE = 8;
const BUSIEST_NODE_BAR: Bar = { reach: 1, aim: 1.5, better: 'higher' };

interface Workload {
  readonly name: string;
  readonly title: string;
  /** The acceptable gain of one partition, and the goal. */
  readonly gain: readonly [reach: number, aim: number];
  readonly send: Send;
}

/** The reads come first, so that both clusters have the same data for them. */
const WORKLOADS: readonly Workload[] = [
  { name: 'http-get', title: 'HTTP GET', gain: [1.05, 1.5], send: overHttp('GET', CALLS_PER_NODE) },
  {
    name: 'client-get',
    title: 'GET by the client',
    gain: [1.05, 1.5],
    send: byClient((client, key) => client.get(key)),
  },
  { name: 'range', title: 'range of 100', gain: [1.7, 3], send: overHttp('RANGE', RANGES_PER_NODE) },
  { name: 'http-put', title: 'HTTP PUT', gain: [1.7, 2.5], send: overHttp('PUT', CALLS_PER_NODE) },
  {
    name: 'client-put',
    title: 'PUT by the client',
    gain: [1.7, 2.5],
    send: byClient((client, key) => client.put(key, valueOf(30))),
  },
  { name: 'transaction', title: 'transaction over 5 keys', gain: [4, 10], send: sendTransactions },
  { name: 'batch', title: 'batch of 100', gain: [1.7, 2.5], send: sendBatches },
];

async function sendTransactions({ nodes }: CairnCluster, seconds: number): Promise<number> {
  const { requests, refused } = await binaryLoad({
    op: 'txn',
    txn: { puts: 5, compares: false },
    port: nodes.map(({ clientPort }) => clientPort),
    connections: CALLS_PER_NODE,
    pipeline: 1,
    // The load generator counts the keys of each hash tag, and has a tag for each of the 64 partitions.
    keys: Math.round(CLUSTER_KEYS / MANY_PARTITIONS),
    seconds,
  });
  return requests - refused;
}

async function sendBatches({ nodes }: CairnCluster, seconds: number): Promise<number> {
  const results = await Promise.all(nodes.map(({ httpUrl }) => sendLoad('BATCH', httpUrl, BATCHES_PER_NODE, seconds)));
  return sum(results.map(({ requests }) => requests));
}

/** The CPU time of each node, divided by the requests to the whole cluster. */
async function microsecondsOf(cluster: CairnCluster, send: Send, seconds: number): Promise<number[]> {
  const beforeMs = cluster.nodes.map(({ child }) => child.cpuMs());
  const requests = await send(cluster, seconds);
  return cluster.nodes.map(({ child }, i) => ((child.cpuMs() - beforeMs[i]!) * 1000) / requests);
}

async function run(bench: Bench): Promise<readonly Figure[]> {
  if (!isInstalled('wrk')) throw new Unavailable('wrk is not installed');
  buildBinaryLoad();
  const { against, partitions = 1 } = bench;
  const build = against === undefined ? undefined : await buildForBench(against);
  const clusters = await Promise.all([
    startCairnCluster({ ...bench, folder: path.join(bench.folder, 'reference'), build }, MANY_PARTITIONS),
    startCairnCluster({ ...bench, folder: path.join(bench.folder, 'measured') }, partitions),
  ]);
  const names = [`${against?.slice(0, 7) ?? 'today'} with ${MANY_PARTITIONS}`, `today with ${partitions}`];
  for (const cluster of clusters) await loadKeys(cluster);
  for (const { name, title, gain, send } of WORKLOADS.filter((each) => bench.wants(`partitions-${each.name}`))) {
    const round = (seconds: number): Promise<number[][]> =>
      Promise.all(clusters.map((cluster) => microsecondsOf(cluster, send, seconds)));
    if (!bench.quick) await round(WARM_UP_SECONDS);
    const rounds: number[][][] = [];
    while (rounds.length < bench.rounds) rounds.push(await round(bench.seconds));
    const report = (suffix: string, nodes: string, bar: Bar, costOf: (byNode: number[]) => number): void => {
      const [reference, measured] = names.map((side, i) => ({
        name: side,
        unit: 'µs',
        rounds: rounds.map((sides) => costOf(sides[i]!)),
      }));
      const text = `${title}, ${nodes}: CPU time of ${names[0]} partitions, over ${names[1]}`;
      bench.report(
        ratioFigure(`partitions-${name}${suffix}`, text, partitions === 1 ? bar : null, reference!, measured!),
      );
    };
    report('', 'all nodes', { reach: gain[0], aim: gain[1], better: 'higher' }, sum);
    report('-busiest', 'busiest node', BUSIEST_NODE_BAR, (byNode) => Math.max(...byNode));
  }
  return [];
}

export const fewerPartitions: Row = {
  name: 'partitions',
  title: 'three nodes: CPU time per request with 64 partitions, against one partition at the same time',
  run,
};
