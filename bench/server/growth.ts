// What nine nodes with their default partition count cost, beside nine nodes with 64 partitions, and what they gain over
// three nodes. All three clusters get their load at the same time, so all meet the same noise. On machines of their own,
// the busiest node would limit the rate of a cluster.
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { startCairnCluster, type CairnCluster } from '../runner/cairn-cluster.js';
import { isInstalled } from '../runner/child.js';
import { loadKeys, type Send } from '../runner/cluster-load.js';
import { buildForBench } from '../runner/commit-build.js';
import { Unavailable, type Bar, type Bench, type Figure, type Row, type Series } from '../runner/row.js';
import { ratioFigure, sum } from '../runner/statistics.js';
import { microsecondsOf } from './partitions.js';
import { WARM_UP_SECONDS, WORKLOADS } from './scaling.js';

const FORMER_PARTITIONS = 64;
const COST_BAR: Bar = { reach: 1, aim: 0.6, better: 'lower' };
const GAIN_BAR: Bar = { reach: 1, aim: 1 / 3, better: 'lower', stretch: true };

/** Sends nothing. A second counts as one request. */
const idle: Send = (_, seconds) => sleep(seconds * 1000, seconds);

async function run(bench: Bench): Promise<readonly Figure[]> {
  if (!isInstalled('wrk')) throw new Unavailable('wrk is not installed');
  const build = bench.against === undefined ? undefined : await buildForBench(bench.against);
  const inFolder = (name: string): Bench => ({ ...bench, folder: path.join(bench.folder, name) });
  const clusters: CairnCluster[] = [
    await startCairnCluster(inFolder('nine'), undefined, [], 9),
    await startCairnCluster({ ...inFolder('former'), build }, FORMER_PARTITIONS, [], 9),
    await startCairnCluster(inFolder('three')),
  ];
  const names = ['9 nodes', `9 nodes of ${bench.against?.slice(0, 7) ?? 'today'} with 64 partitions`, '3 nodes'];
  for (const cluster of clusters) await loadKeys(cluster);
  const workloads = [{ name: 'scaling-idle', title: 'an idle second', send: idle }, ...WORKLOADS];
  for (const { name: scalingName, title, send } of workloads) {
    const name = scalingName.replace('scaling', 'nine-nodes');
    if (!bench.wants(name)) continue;
    const round = (seconds: number): Promise<number[][]> =>
      Promise.all(clusters.map((cluster) => microsecondsOf(cluster, send, seconds)));
    if (!bench.quick) await round(WARM_UP_SECONDS);
    const rounds: number[][][] = [];
    while (rounds.length < bench.rounds) rounds.push(await round(bench.seconds));
    const series = (side: number, costOf: (byNode: number[]) => number): Series => ({
      name: names[side]!,
      unit: 'µs',
      rounds: rounds.map((sides) => costOf(sides[side]!)),
    });
    const busiest = (byNode: number[]): number => Math.max(...byNode);
    bench.report(ratioFigure(name, `CPU time of all nodes: ${title}`, COST_BAR, series(0, sum), series(1, sum)));
    if (send === idle) continue;
    const text = `CPU time of the busiest node: ${title}`;
    bench.report(ratioFigure(`${name}-busiest`, text, GAIN_BAR, series(0, busiest), series(2, busiest)));
  }
  return [];
}

export const growth: Row = {
  name: 'nine-nodes',
  title: 'nine nodes with their default partition count, against 64 partitions and against three nodes',
  run,
};
