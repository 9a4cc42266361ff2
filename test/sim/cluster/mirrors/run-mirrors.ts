// One seeded run of two clusters. The source has keys before the mirror starts. Clients work at
// both sites while faults come, the first of them during the first copy. Then all faults end, the
// mirror must catch up, and all answers are checked.

import { watchFailpoints } from '../../../../src/base/failpoints.js';
import { Prng } from '../../../../src/base/prng.js';
import type { PlannedFault } from '../fault-plan.js';
import { shortened, type RunOptions, type RunResult } from '../run.js';
import { drawMirrorFaults, Infliction, MIRROR_FAULTS, type MirrorFault } from './mirror-faults.js';
import { drawWorkload, MirrorWorkload, type MirrorWorkloadShape } from './mirror-workload.js';
import { MirrorWorld, type WorldShape } from './mirror-world.js';
import { DISK_FAULTS, drawSiteFaults, inflictOnSites, type SiteFaults } from './site-faults.js';
import type { Site } from './site.js';
import { checkDiverged, drawSwitches, switchOver, type Switch } from './switches.js';

export const MIRROR_FAULTS_MS = 15_000;
/** Seeds these runs apart from the others. */
const MIRROR_SEEDS = 2 ** 51;
const DAY_MS = 86_400_000;
/** Clients go on for so long after the faults, so that a mirror that was away answers them too. */
const CALM_MS = 1500;
const LOOK_MS = 25;
/** The faults within the first site have the numbers from here on, and each further site 100 more. */
const FIRST_SITE_NUMBER = 201;
/** With shorter pauses than this, clients keep a run busy. */
const BUSY_PAUSE_MS = 100;

const READS = ['get', 'multi-get', 'range', 'query'];

/** A long campaign that did not reach all of these shows little, so it fails. */
export const MIRRORS_MUST_REACH = [
  ...[...MIRROR_FAULTS, ...DISK_FAULTS].map((fault) => `fault ${fault}`),
  ...['linearizable', 'stale', 'past'].flatMap((kind) => READS.map((read) => `${kind} ${read} of a mirror`)),
  ...['put', 'delete', 'expire'].map((kind) => `watch of a mirror told ${kind}`),
  ...['single', 'batch', 'txn'].map((form) => `${form} write through a mirror`),
  'stale quick get of a mirror',
  'linearizable list of versions of a mirror',
  'states of a watch of a mirror',
  'queries of a mirror answered by an index',
  'copies after an absence',
  'crashes amid a copy',
  'planned promotions',
  'planned promotions back',
  'promotions asked again after a crash',
  'forced promotions',
  'forced promotions back',
  'forced promotions with rows above the mark',
  'forced promotions that lost writes',
  'old sources that diverged after a forced promotion',
  'edges that diverged after a forced promotion',
  'edges that went on after a forced promotion',
  'users removed',
  'users checked after a promotion',
  'strikes at failpoints',
];

interface Plan {
  readonly faults: readonly PlannedFault<MirrorFault>[];
  readonly switches: readonly Switch[];
  readonly ofSites: readonly SiteFaults[];
}

export async function runMirrors(options: RunOptions, changes: WorldShape = {}): Promise<RunResult> {
  const { seed, only, untilMs = MIRROR_FAULTS_MS } = options;
  const prng = new Prng(MIRROR_SEEDS + seed);
  const load = drawWorkload(prng.fork());
  const shape = { ...drawShape(prng.fork(), load), ...changes };
  const faults = shortened(drawMirrorFaults(prng.fork(), MIRROR_FAULTS_MS), only, untilMs);
  const switches = shortened(drawSwitches(prng.fork(), shape.kind === 'standby' ? MIRROR_FAULTS_MS : 0), only, untilMs);
  const world = new MirrorWorld(shape);
  const workload = new MirrorWorkload(world, prng.fork(), load);
  const ofSites = world.sites.map((site, i): SiteFaults => {
    const { disks, ambushes } = drawSiteFaults(prng.fork(), site, FIRST_SITE_NUMBER + 100 * i, MIRROR_FAULTS_MS);
    return { site, disks: shortened(disks, only, untilMs), ambushes: shortened(ambushes, only, untilMs) };
  });
  let failure: Error | null = null;
  try {
    await live(world, workload, { faults, switches, ofSites }, untilMs);
  } catch (error) {
    failure = error instanceof Error ? error : new Error(String(error));
  } finally {
    watchFailpoints(null);
  }
  world.end();
  const { scheduler, swarm, reached, clients } = world;
  const counts = { operations: clients.operations, answered: clients.answered, virtualMs: scheduler.nowMs };
  const digest = scheduler.trace.digest;
  return {
    seed,
    digest,
    swarm,
    hasQueries: false,
    mirrors: describe(shape),
    plan: [...faults, ...switches, ...ofSites.flatMap(({ disks, ambushes }) => [...disks, ...ambushes])],
    reached,
    ...counts,
    failure,
  };
}

function drawShape(prng: Prng, { longestPauseMs }: MirrorWorkloadShape): WorldShape {
  const kind = prng.chance(0.4) ? 'edge' : 'standby';
  return {
    seed: prng.uint32(),
    kind,
    sourceNodes: prng.pick([1, 3]),
    mirrorNodes: kind === 'edge' ? 1 : 3,
    hasEdge: kind === 'standby' && prng.chance(0.6),
    skewMs: prng.pick([0, 700, -700, 60_000, -60_000, DAY_MS, -DAY_MS]),
    roundTripMs: prng.pick([2, 30, 100, 200]),
    historyWindowMs: prng.pick([1500, 3000, 600_000]),
    limits: { memtableSizeBytes: prng.pick([16, 64]) * 1024, snapshotAfterEntries: prng.pick([5, 10_000]) },
    tuning: {
      // Heartbeats are most of the events of seven nodes with the tick of ordinary runs. Production has 50 ms.
      tickMs: longestPauseMs < BUSY_PAUSE_MS ? 50 : prng.pick([10, 25, 25, 50]),
      mirror: { pageBytes: prng.pick([100, 2000, 256 << 10]) },
      // A source holds the history of a standby for as long as that of a feed.
      feeds: { historyMs: prng.pick([2000, DAY_MS]) },
    },
  };
}

function describe({ kind, mirrorNodes, hasEdge, skewMs, roundTripMs, historyWindowMs }: WorldShape): string {
  const mirror = kind === 'edge' ? 'an edge' : `a standby of ${mirrorNodes} nodes`;
  const edge = hasEdge === true ? ', and an edge' : '';
  return `${mirror}, ${roundTripMs} ms away, with clocks ${skewMs} ms ahead${edge}; the history window is ${historyWindowMs} ms`;
}

async function live(
  world: MirrorWorld,
  workload: MirrorWorkload,
  { faults, switches, ofSites }: Plan,
  untilMs: number,
): Promise<void> {
  const { scheduler } = world;
  await world.startSource();
  await world.run(workload.fill());
  const fail = (error: unknown): void => scheduler.fail(error);
  for (const site of world.mirrors) site.start().catch(fail);
  const working = workload.run().catch(fail);
  const switching = switchOver(world, switches).catch(fail);
  for (const site of world.sites) watchMarks(world, site);
  const inflicted = faults.map((fault) => new Infliction(world, fault).run());
  await world.run(Promise.all([scheduler.sleep(untilMs), inflictOnSites(world, ofSites), ...inflicted]));
  for (const { cluster } of world.sites) cluster.healAll();
  await world.run(switching);
  await world.until('all nodes run', () =>
    world.sites.every(({ cluster, nodes }) => nodes.length === cluster.hosts.length),
  );
  await world.catchUp();
  await world.pass(CALM_MS);
  workload.stop();
  await world.run(working);
  await world.catchUp();
  await checkDiverged(world);
  await workload.users?.check();
  await world.check();
}

/** A site fails the run when a look finds that its mark has fallen. */
function watchMarks(world: MirrorWorld, site: Site, wasCopying = false): void {
  const { isCopying = wasCopying, mark } = site;
  if (isCopying && !wasCopying && mark > 0) world.reached.count('copies after an absence');
  world.scheduler.schedule(LOOK_MS, () => watchMarks(world, site, isCopying));
}
