import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Cluster } from '../cluster.ts';
import { brokenReport, loadAverage, withSeconds, type Say } from '../reporting.ts';
import { endWithStarter, isInside, runInside, sandboxObstacle } from '../sandbox.ts';
import { ChaosViolation } from '../violation.ts';
import { buildNetwork } from '../world.ts';
import { readOptions, USAGE, type OneDownOptions } from './options.ts';
import { runTrial } from './trial.ts';

/** The default of the product. The shorter timeout of other chaos runs would free calls that wait at a cut-off node. */
const NODE_FLAGS = ['--request-timeout', '10s'];

/** `npm run chaos -- --one-down`. Returns the exit code. */
export async function oneDownMain(parameters: readonly string[], out: Say): Promise<number> {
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
  if (isInside()) endWithStarter();
  else if (sandboxObstacle() === null) return runInside(parameters);
  const directory = mkdtempSync(join(tmpdir(), 'cairn-one-down-'));
  try {
    await runTrials(options, directory, out);
  } catch (error) {
    out(brokenReport(error, directory, parameters.join(' ')));
    return 1;
  }
  rmSync(directory, { recursive: true, force: true });
  out('nothing was broken\n');
  return 0;
}

/** Runs all trials even if some fail, because the pattern of failures points to their cause. */
async function runTrials(options: OneDownOptions, directory: string, out: Say): Promise<void> {
  const say = withSeconds(out);
  const { links, places } = await buildNetwork(['n1', 'n2', 'n3']);
  out(`chaos: 3 nodes in ${directory}\nchaos: ${links.description}\n`);
  const trials = options.faults.flatMap((fault) => options.roles.map((role) => ({ fault, role })));
  const broken: string[] = [];
  for (const [index, partitions] of options.partitionCounts.entries()) {
    const cluster = new Cluster({
      directory: join(directory, `cluster-${index + 1}`),
      places,
      partitions,
      first: null,
    });
    cluster.flags = NODE_FLAGS;
    try {
      await cluster.startAll();
      for (const trial of trials) {
        const running = runTrial({ cluster, links }, trial, options);
        const { victim, waits, problems } = await Promise.race([running, cluster.crashed]);
        const title = `${trial.fault} of the ${trial.role} ${victim}, ${partitions} partitions`;
        say(`${title}: ${problems.length > 0 ? 'BROKEN' : 'ok'}; slowest ${waits}`);
        broken.push(...problems.map((problem) => `  ${title}, ${problem}`));
      }
    } finally {
      await cluster.killAll();
    }
  }
  out(`${loadAverage()}\n`);
  if (broken.length > 0) throw new ChaosViolation(`Rule clients-leave-failed-nodes:\n${broken.join('\n')}`);
}
