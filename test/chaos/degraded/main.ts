import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Prng } from '../../../sim/prng.ts';
import { preloadObstacle } from '../../integration/preload.ts';
import { brokenReport, loadAverage, withSeconds, type Say } from '../reporting.ts';
import { endWithStarter, isInside, runInside, sandboxObstacle } from '../sandbox.ts';
import { milliseconds } from '../system.ts';
import { ChaosViolation } from '../violation.ts';
import { buildWorld } from '../world.ts';
import { readOptions, USAGE, type DegradedOptions } from './options.ts';
import { failuresOf, tableOf } from './samples.ts';
import { Scenario } from './scenario.ts';
import { SlowDisks } from './slow-disks.ts';

const SHOWN_FAILURES_PER_PHASE = 5;

/** `npm run chaos -- --degraded`. Returns the exit code. */
export async function degradedMain(parameters: readonly string[], out: Say): Promise<number> {
  let options;
  try {
    options = readOptions(parameters);
  } catch (error) {
    out(`${(error as Error).message}\n\n${USAGE}\n`);
    return 2;
  }
  if (options === null) {
    out(`${USAGE}\n`);
    return 0;
  }
  const obstacle = preloadObstacle();
  if (obstacle !== null) {
    out(`--degraded cannot slow down disks: ${obstacle}\n`);
    return 2;
  }
  if (isInside()) endWithStarter();
  else if (sandboxObstacle() === null) return runInside(parameters);
  return runDegraded(options, parameters.join(' '), out);
}

async function runDegraded(options: DegradedOptions, flags: string, out: Say): Promise<number> {
  const { partitions, clients, seed, phaseMs, keep } = options;
  const directory = mkdtempSync(join(tmpdir(), 'cairn-degraded-'));
  const prng = new Prng(seed);
  const hasSmallDisk = options.faults.includes('full-disk');
  const world = await buildWorld({ directory, nodes: 3, partitions, clients, prng: prng.fork(), hasSmallDisk });
  const { cluster, links, load, smallDisk } = world;
  cluster.servesEtcd = true;
  out(`chaos: seed ${seed}, 3 nodes with ${partitions} partitions in ${directory}\nchaos: ${links.description}\n`);
  const faults = options.faults.filter((name) => name !== 'full-disk' || smallDisk !== null);
  if (faults.length < options.faults.length) out('chaos: full-disk is left out, because it needs namespaces\n');

  const scenario = new Scenario({ ...world, disks: new SlowDisks(cluster) }, prng.fork(), withSeconds(out));
  let code = 1;
  try {
    await Promise.race([scenario.run(faults, phaseMs), cluster.crashed]).finally(() =>
      out(`\n${tableOf(scenario.phases)}\n${loadAverage()}\n`),
    );
    checkAvailability(scenario);
    out(`${load.operations} further calls checked\n${load.bank.summary}\nnothing was broken\n`);
    code = 0;
  } catch (error) {
    out(brokenReport(error, directory, flags));
  }
  await cluster.killAll();
  if (code === 0 && !keep) {
    await smallDisk?.unmount();
    rmSync(directory, { recursive: true, force: true });
  }
  return code;
}

function checkAvailability({ phases }: Scenario): void {
  const lines = [...phases].flatMap(([phase, samples]) =>
    failuresOf(samples)
      .slice(0, SHOWN_FAILURES_PER_PHASE)
      .map(
        ({ call, node, startedMs, error }) =>
          `  ${phase}, ${call} on ${node} at ${milliseconds(startedMs)}: ${String(error)}`,
      ),
  );
  if (lines.length > 0) throw new ChaosViolation(`calls failed at healthy nodes:\n${lines.join('\n')}`);
}
