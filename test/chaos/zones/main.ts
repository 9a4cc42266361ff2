import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Prng } from '../../../sim/prng.ts';
import { brokenReport, loadAverage, withSeconds, type Say } from '../reporting.ts';
import { isMissed, lineOf } from './figure.ts';
import { LINKS } from './geography.ts';
import { runInZones } from './launch.ts';
import { readOptions, USAGE, type ZoneOptions } from './options.ts';
import { Scenario } from './scenario.ts';
import { buildZoneWorld, type ZoneWorld } from './world.ts';

/** `npm run chaos -- --zones`. Returns the exit code. */
export function zonesMain(parameters: readonly string[], out: Say): Promise<number> {
  return runInZones({ flag: '--zones', usage: USAGE, readOptions, run: runZones }, parameters, out);
}

async function runZones(options: ZoneOptions, flags: string, out: Say): Promise<number> {
  const { geography, seed, partitions, clients } = options;
  const say = withSeconds(out);
  const directory = mkdtempSync(join(tmpdir(), 'cairn-zones-'));
  const world = await buildZoneWorld(directory, geography, partitions, new Prng(seed), clients);
  const { cluster, network } = world;
  cluster.mutation = options.mutation;
  const links = LINKS.map(([from, to]) => `${from}-${to} ${geography.roundTripMs(from, to)} ms`);
  out(`chaos: seed ${seed}, the nodes ${geography.nodes.join(', ')} with ${partitions} partitions in ${directory}\n`);
  out(`chaos: a network namespace for each node, round trips ${links.join(', ')}\nchaos: ${network.description}\n`);
  const scenario = new Scenario(world, options, say);
  let code = 1;
  try {
    await Promise.race([scenario.run(), cluster.crashed]);
    out(`\n${summary(scenario, world)}\n`);
    const missed = scenario.figures.filter(isMissed).length;
    if (missed === 0 || options.ignoresTimes) code = 0;
    else out(`TOO SLOW: ${missed} of ${scenario.figures.length} figures are above their limits\nlogs: ${directory}\n`);
  } catch (error) {
    out(brokenReport(error, directory, flags));
  }
  await cluster.killAll();
  if (code === 0 && !options.keep) rmSync(directory, { recursive: true, force: true });
  return code;
}

function summary({ figures, findings }: Scenario, { load }: ZoneWorld): string {
  const { tally, checked, undecided, operations, bank } = load;
  return [
    ...figures.map(lineOf),
    loadAverage(),
    ...findings,
    `${operations} calls in ${checked} generations checked, ${undecided} undecided`,
    `${tally.ok} ok, ${tally.unknown} unknown, ${tally.failed} failed for sure`,
    bank.summary,
    'no answer was wrong, and no write was lost',
  ].join('\n');
}
