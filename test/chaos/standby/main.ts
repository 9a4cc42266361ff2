import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Prng } from '../../../sim/prng.ts';
import { brokenReport, loadAverage, withSeconds, type Say } from '../reporting.ts';
import { Geography, LINKS } from '../zones/geography.ts';
import { runInZones } from '../zones/launch.ts';
import { ZoneNetwork } from '../zones/network.ts';
import { readOptions, USAGE, type StandbyOptions } from './options.ts';
import { buildSite, runScenario } from './scenario.ts';
import { Tellers } from './tellers.ts';

/** `npm run chaos -- --standby`. Returns the exit code. */
export function standbyMain(parameters: readonly string[], out: Say): Promise<number> {
  return runInZones({ flag: '--standby', usage: USAGE, readOptions, run: runStandby }, parameters, out);
}

async function runStandby(options: StandbyOptions, flags: string, out: Say): Promise<number> {
  const { roundTripMs, clients, seed, partitions, keep } = options;
  const directory = mkdtempSync(join(tmpdir(), 'cairn-standby-'));
  // Each cluster takes the subnet of one zone, and the third subnet stays empty.
  const network = await ZoneNetwork.build(
    new Geography(
      0,
      LINKS.map(() => roundTripMs),
    ),
  );
  const sites = [
    await buildSite(network, 'a', 'eu', directory, partitions),
    await buildSite(network, 'b', 'us', directory, partitions),
  ] as const;
  const tellers = new Tellers(new Prng(seed), clients);
  out(`chaos: seed ${seed}, the clusters eu and us with ${partitions} partitions in ${directory}\n`);
  out(`chaos: a network namespace for each node, a round trip of ${roundTripMs} ms between the clusters\n`);
  out(`chaos: ${network.description}\n`);
  let code = 1;
  try {
    const crashes = sites.map(({ cluster }) => cluster.crashed);
    const findings = await Promise.race([runScenario(network, sites, tellers, withSeconds(out)), ...crashes]);
    out(`\n${[...findings, summary(tellers), loadAverage(), 'nothing was broken'].join('\n')}\n`);
    code = 0;
  } catch (error) {
    out(brokenReport(error, directory, flags));
  }
  await Promise.all(sites.map(({ cluster }) => cluster.killAll()));
  if (code === 0 && !keep) rmSync(directory, { recursive: true, force: true });
  return code;
}

function summary({ acknowledged, failures }: Tellers): string {
  const failed = [...failures].map(([code, count]) => `${count} ${code}`).join(', ') || 'none';
  return `${acknowledged.size} transfers acknowledged; calls that the application had to repeat: ${failed}`;
}
