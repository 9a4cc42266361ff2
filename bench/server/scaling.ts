import path from 'node:path';
import { startCairnCluster } from '../runner/cairn-cluster.js';
import { root, runTool } from '../runner/child.js';
import type { Bench, Figure, Row } from '../runner/row.js';
import { ratioFigure } from '../runner/statistics.js';
import { measureWriteCosts, type SimulatedLoad } from '../runner/write-costs.js';

const SIZES = [3, 5, 7, 9];
/** The larger ones take a minute, and run no other code. */
const QUICK_SIZES = [3, 5];
const SIMULATION = path.join(root, 'dist/test/bench/simulated-load.js');

/**
 * Measures on three real nodes what each kind of work costs, then simulates larger clusters to
 * count how much work they do. So it needs no nine machines.
 */
async function run(bench: Bench): Promise<readonly Figure[]> {
  const cluster = await startCairnCluster(bench);
  const costs = await measureWriteCosts(cluster, bench);
  await cluster.stop();
  const loads: SimulatedLoad[] = [];
  const sizes = bench.quick ? QUICK_SIZES : SIZES;
  for (const nodes of sizes) {
    const printed = await runTool(process.execPath, [SIMULATION, String(nodes), JSON.stringify(costs)]);
    const load = JSON.parse(printed) as SimulatedLoad;
    const [least, most] = load.busy.map((share) => `${Math.round(share * 100)} %`);
    const puts = Math.round(load.putsPerNodeSecond).toLocaleString('en');
    bench.say(
      `${nodes} nodes: ${puts} /s each, ${load.framesPerPut.toFixed(2)} frames for a put, busy ${least} to ${most}`,
    );
    loads.push(load);
  }
  const series = (nodes: number): { name: string; unit: string; rounds: readonly number[] } => {
    return { name: `${nodes} nodes`, unit: '/s', rounds: [loads[sizes.indexOf(nodes)]!.putsPerNodeSecond] };
  };
  const bar = { reach: 0.8, aim: 0.95, better: 'higher' } as const;
  return [
    ratioFigure('scaling', 'PUTs per node, simulated with measured costs', bar, series(sizes.at(-1)!), series(3)),
  ];
}

export const scaling: Row = {
  name: 'scaling',
  title: 'PUTs per node of 9 nodes against 3, simulated with costs measured on three real ones',
  run,
};
