// The faults of ordinary runs within one cluster of a world: faults at failpoints, and disks that fail or lose data.

import { FAILPOINTS, watchFailpoints } from '../../../src/base/failpoints.ts';
import type { Prng } from '../../prng.ts';
import { FailpointInjector, drawArmedFailpoints, type ArmedFailpoint } from '../armed-failpoints.ts';
import { ClientHistory } from '../client-history.ts';
import { drawFaultPlan, type PlannedFault } from '../fault-plan.ts';
import { inflict } from '../faults.ts';
import type { Splitting } from '../splits/splitting.ts';
import type { Fault } from '../swarm.ts';
import type { MirrorWorld } from './mirror-world.ts';
import type { Site } from './site.ts';

const OF_ANY_DISK = ['power-loss', 'disk-full', 'disk-error', 'slow-log'] as const;
/** These faults lose data, which two other disks must therefore have. */
const OF_ONE_DISK_IN_THREE = ['flipped-disk-byte', 'flipped-table-byte', 'lost-log-tail', 'disk-set-back'] as const;
export const DISK_FAULTS: readonly Fault[] = [...OF_ANY_DISK, ...OF_ONE_DISK_IN_THREE];

/** Each site draws independently, so most runs have disk faults or armed failpoints at some site. */
const DISK_SHARE = 0.35;
const FAILPOINT_SHARE = 0.35;

export interface SiteFaults {
  readonly site: Site;
  readonly disks: readonly PlannedFault<Fault>[];
  readonly armedFailpoints: readonly ArmedFailpoint[];
}

/** Draws fewer than 100 faults, numbered from `firstNumber`. */
export function drawSiteFaults(
  prng: Prng,
  site: Site,
  firstNumber: number,
  durationMs: number,
  mayLoseData: boolean,
): SiteFaults {
  const possible = site.cluster.hosts.length >= 3 && mayLoseData ? DISK_FAULTS : OF_ANY_DISK;
  const faults = new Set(prng.chance(DISK_SHARE) ? possible.filter(() => prng.chance(0.6)) : []);
  const disks = drawFaultPlan(prng, { faults, faultEveryMs: prng.pick([1000, 3000]) }, durationMs).map((fault, i) => ({
    ...fault,
    number: firstNumber + i,
  }));
  const armedFailpoints = prng.chance(FAILPOINT_SHARE)
    ? drawArmedFailpoints(prng, firstNumber + disks.length, durationMs)
    : [];
  // That detour cuts the rows of these runs into thousands of tables, and a run then takes ten times as long.
  return { site, disks, armedFailpoints: armedFailpoints.filter(({ fault }) => fault !== 'engine-slice-ended') };
}

/** Resolves when all are undone. The caller ends the watching of failpoints. */
export async function inflictOnSites(
  { scheduler, reached }: MirrorWorld,
  all: readonly (SiteFaults & { readonly splitting: Splitting | null })[],
): Promise<void> {
  const sites = all.map((faults) => ({
    ...faults,
    watcher: new FailpointInjector(faults.site.cluster, scheduler, reached),
  }));
  const watcherHere = (): FailpointInjector | undefined =>
    sites.find(
      ({ site, armedFailpoints }) =>
        armedFailpoints.length > 0 && site.cluster.hosts.some(({ machine }) => machine.events === scheduler.process),
    )?.watcher;
  watchFailpoints({
    passed: (name) => {
      watcherHere()?.passed(name);
      for (const { splitting } of sites) splitting?.faults.passed(name);
    },
    takes: (name) => watcherHere()?.takes(name) ?? false,
  });
  // None of these faults has a client of its own.
  const history = new ClientHistory(() => scheduler.nowMs);
  await Promise.all(
    sites.flatMap(({ site, disks, armedFailpoints, watcher }) => [
      inflict(site.cluster, scheduler, disks, reached, history),
      watcher.run(armedFailpoints),
    ]),
  );
  for (const name of Object.keys(FAILPOINTS)) reached.count('faults at failpoints', reached.get(`fault at ${name}`));
}
