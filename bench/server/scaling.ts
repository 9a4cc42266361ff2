// Nine nodes on one machine cannot show the rate of nine machines, but they can show the work that a request causes.
// This row compares one cluster of nine nodes with three separate clusters of three that are loaded together. Both
// sides are nine processes, so sharing the cores affects both alike. Equal CPU time per request is linear scaling.
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { startCairnCluster } from '../runner/cairn-cluster.js';
import { isInstalled } from '../runner/child.js';
import { byClient, CALLS_PER_NODE, loadKeys, overHttp, RANGES_PER_NODE, type Send } from '../runner/cluster-load.js';
import { valueOf } from '../runner/data-set.js';
import { Unavailable, type Bench, type Figure, type Row } from '../runner/row.js';
import { ratioFigure, sum } from '../runner/statistics.js';

const NODES = 9;
/** Nine processes that share a few cores need this long to optimize their code. */
export const WARM_UP_SECONDS = 16;

interface Workload {
  readonly name: string;
  readonly title: string;
  /** The acceptable efficiency and the goal. An efficiency of 1 is linear scaling. */
  readonly efficiency: readonly [reach: number, aim: number];
  readonly send: Send;
}

export const WORKLOADS: readonly Workload[] = [
  {
    name: 'scaling-client-get',
    title: 'GET by the client',
    efficiency: [0.6, 0.9],
    send: byClient((client, key) => client.get(key)),
  },
  { name: 'scaling-http-get', title: 'HTTP GET', efficiency: [0.55, 0.7], send: overHttp('GET', CALLS_PER_NODE) },
  { name: 'scaling-range', title: 'range of 100', efficiency: [0.25, 0.4], send: overHttp('RANGE', RANGES_PER_NODE) },
  {
    name: 'scaling-client-put',
    title: 'PUT by the client',
    efficiency: [0.88, 0.95],
    send: byClient((client, key) => client.put(key, valueOf(30))),
  },
  { name: 'scaling-http-put', title: 'HTTP PUT', efficiency: [0.88, 0.95], send: overHttp('PUT', CALLS_PER_NODE) },
];

interface Costs {
  /** For each round, in percent of a core. */
  readonly idle: readonly number[];
  /** For each workload and round, in µs per request. */
  readonly requests: readonly (readonly number[])[];
}

/** The sides run one after the other, because the idle work of one side would take CPU time from the other. */
async function measureSide(bench: Bench, clusterSize: number, workloads: readonly Workload[]): Promise<Costs> {
  const clusters = await Promise.all(
    Array.from({ length: NODES / clusterSize }, (_, i) => {
      const folder = path.join(bench.folder, `${clusterSize}-nodes-${i}`);
      return startCairnCluster({ ...bench, folder }, bench.partitions, [], clusterSize);
    }),
  );
  const cpuMs = (): number => sum(clusters.flatMap(({ nodes }) => nodes.map(({ child }) => child.cpuMs())));
  /** The CPU time of all nodes in each round, divided by the count that the round returns. */
  const cpuMsPerUnit = async (round: () => Promise<number>): Promise<number[]> => {
    const costs: number[] = [];
    while (costs.length < bench.rounds) {
      const beforeMs = cpuMs();
      const units = await round();
      costs.push((cpuMs() - beforeMs) / units);
    }
    return costs;
  };

  const roundMs = bench.seconds * 1000;
  const idle = (await cpuMsPerUnit(() => sleep(roundMs, roundMs))).map((cores) => cores * 100);
  for (const cluster of clusters) await loadKeys(cluster);
  const requests: number[][] = [];
  for (const { title, send } of workloads) {
    const load = async (seconds: number): Promise<number> =>
      sum(await Promise.all(clusters.map((cluster) => send(cluster, seconds))));
    if (!bench.quick) await load(WARM_UP_SECONDS);
    const microseconds = (await cpuMsPerUnit(() => load(bench.seconds))).map((ms) => ms * 1000);
    bench.say(`clusters of ${clusterSize}, ${title}: ${microseconds.map(Math.round).join(', ')} µs`);
    requests.push(microseconds);
  }
  await Promise.all(clusters.flatMap(({ nodes }) => nodes.map(({ child }) => child.stop('SIGKILL'))));
  return { idle, requests };
}

async function run(bench: Bench): Promise<readonly Figure[]> {
  if (!isInstalled('wrk')) throw new Unavailable('wrk is not installed');
  const workloads = WORKLOADS.filter(({ name }) => bench.wants(name));
  const three = await measureSide(bench, 3, workloads);
  const nine = await measureSide(bench, NODES, workloads);
  const figures = workloads.map(({ name, title, efficiency: [reach, aim] }, i) =>
    ratioFigure(
      name,
      `CPU time of all nodes: ${title}`,
      { reach: 1 / reach, aim: 1 / aim, better: 'lower' },
      { name: '9 nodes', unit: 'µs', rounds: nine.requests[i]! },
      { name: '3 x 3 nodes', unit: 'µs', rounds: three.requests[i]! },
    ),
  );
  const idle = ratioFigure(
    'scaling-idle',
    'CPU time of all nodes: idle, shortly after the start',
    { reach: 2, aim: 1, better: 'lower' },
    { name: '9 nodes', unit: '% of a core', rounds: nine.idle },
    { name: '3 x 3 nodes', unit: '% of a core', rounds: three.idle },
  );
  return [...figures, idle];
}

export const scaling: Row = {
  name: 'scaling',
  title: 'CPU time per request of one cluster of nine nodes, against three clusters of three',
  run,
};
