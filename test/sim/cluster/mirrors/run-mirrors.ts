// One seeded run of two clusters. The source has keys before the mirror starts. Clients work at
// both sites while faults come, the first of them during the first copy. Then all faults end, the
// mirror must catch up, and all answers are checked.

import { Prng } from '../../../../src/base/prng.js';
import type { PlannedFault } from '../fault-plan.js';
import { shortened, type RunOptions, type RunResult } from '../run.js';
import { drawMirrorFaults, Infliction, MIRROR_FAULTS, type MirrorFault } from './mirror-faults.js';
import { drawWorkload, MirrorWorkload } from './mirror-workload.js';
import { MirrorWorld, type WorldShape } from './mirror-world.js';
import { drawSwitches, switchOver } from './switches.js';

export const MIRROR_FAULTS_MS = 15_000;
/** Seeds these runs apart from the others. */
const MIRROR_SEEDS = 2 ** 51;
const DAY_MS = 86_400_000;
/** Clients go on for so long after the faults, so that a mirror that was away answers them too. */
const CALM_MS = 1500;
const LOOK_MS = 25;

const READS = ['get', 'multi-get', 'range', 'query'];

/** A long campaign that did not reach all of these shows little, so it fails. */
export const MIRRORS_MUST_REACH = [
  ...MIRROR_FAULTS.map((fault) => `fault ${fault}`),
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
];

export async function runMirrors(options: RunOptions, changes: WorldShape = {}): Promise<RunResult> {
  const { seed, only, untilMs = MIRROR_FAULTS_MS } = options;
  const prng = new Prng(MIRROR_SEEDS + seed);
  const shape = { ...drawShape(prng.fork()), ...changes };
  const plan = shortened(drawMirrorFaults(prng.fork(), MIRROR_FAULTS_MS), only, untilMs);
  const switches = drawSwitches(prng.fork(), shape.kind === 'standby' ? MIRROR_FAULTS_MS : 0);
  const switchPlan = shortened(switches, only, untilMs);
  const world = new MirrorWorld(shape);
  const workload = new MirrorWorkload(world, prng.fork(), drawWorkload(prng.fork()));
  let failure: Error | null = null;
  try {
    await live(world, workload, plan, switchPlan, untilMs);
  } catch (error) {
    failure = error instanceof Error ? error : new Error(String(error));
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
    plan: [...plan, ...switchPlan],
    reached,
    ...counts,
    failure,
  };
}

function drawShape(prng: Prng): WorldShape {
  const kind = prng.pick(['edge', 'standby'] as const);
  return {
    seed: prng.uint32(),
    kind,
    sourceNodes: prng.pick([1, 3]),
    mirrorNodes: kind === 'edge' ? 1 : 3,
    skewMs: prng.pick([0, 700, -700, 60_000, -60_000, DAY_MS, -DAY_MS]),
    roundTripMs: prng.pick([2, 30, 100, 200]),
    historyWindowMs: prng.pick([1500, 3000, 600_000]),
    limits: { memtableSizeBytes: prng.pick([16, 64]) * 1024, snapshotAfterEntries: prng.pick([5, 10_000]) },
    // A source holds the history of a standby for as long as that of a feed.
    tuning: {
      mirror: { pageBytes: prng.pick([100, 2000, 256 << 10]) },
      feeds: { historyMs: prng.pick([2000, DAY_MS]) },
    },
  };
}

function describe({ kind, mirrorNodes, skewMs, roundTripMs, historyWindowMs }: WorldShape): string {
  const mirror = kind === 'edge' ? 'an edge' : `a standby of ${mirrorNodes} nodes`;
  return `${mirror}, ${roundTripMs} ms away, with clocks ${skewMs} ms ahead; the history window is ${historyWindowMs} ms`;
}

async function live(
  world: MirrorWorld,
  workload: MirrorWorkload,
  plan: readonly PlannedFault<MirrorFault>[],
  switches: readonly PlannedFault[],
  untilMs: number,
): Promise<void> {
  const { scheduler } = world;
  await world.startSource();
  await world.run(workload.fill());
  const fail = (error: unknown): void => scheduler.fail(error);
  world.b.start().catch(fail);
  const working = workload.run().catch(fail);
  const switching = switchOver(world, switches).catch(fail);
  watchMarks(world);
  await world.run(Promise.all([scheduler.sleep(untilMs), ...plan.map((fault) => new Infliction(world, fault).run())]));
  for (const { cluster } of [world.a, world.b]) cluster.healAll();
  await world.until('all nodes run', () =>
    [world.a, world.b].every(({ cluster, nodes }) => nodes.length === cluster.hosts.length),
  );
  await world.run(switching);
  await world.catchUp();
  await world.pass(CALM_MS);
  workload.stop();
  await world.run(working);
  await world.catchUp();
  await world.check();
}

/** A site fails the run when a look finds that its mark has fallen. */
function watchMarks(world: MirrorWorld, wasCopying = false): void {
  const { isCopying = wasCopying, mark } = world.mirror;
  if (isCopying && !wasCopying && mark > 0) world.reached.count('copies after an absence');
  world.scheduler.schedule(LOOK_MS, () => watchMarks(world, isCopying));
}
