// One seeded run of two clusters. The source has keys before the mirror starts. Clients work at
// both sites while faults come, the first of them during the first copy. Then all faults end, the
// mirror must catch up, and all answers are checked.
//
// Each site has key files, a backup target and feeds of its own. The operators of a standby keep asking
// for its backup and feeds, so these begin right after a promotion.

import { watchFailpoints } from '../../../src/base/failpoints.ts';
import { withoutDiscardedRows } from '../../checkers/mirrors/branches.ts';
import { Prng } from '../../prng.ts';
import type { KeyFault } from '../encryption/encrypting.ts';
import { EtcdWorkload } from '../etcd/etcd-workload.ts';
import type { PlannedFault } from '../fault-plan.ts';
import { AttachedFeatures } from '../features/attached-features.ts';
import { diceOf, NO_FEATURES, type Features } from '../features/features.ts';
import { Rooms } from '../rooms/rooms.ts';
import { FIRST_FEATURE_FAULT, ROOM_SEEDS, shortened, splitPlanOf, type RunOptions, type RunResult } from '../run.ts';
import { Splitting } from '../splits/splitting.ts';
import { repairLimitMs } from '../faults/damage-tables.ts';
import { ZONE_SLOWNESS } from '../zones/zone-layout.ts';
import type { ZoneLoss } from '../zones/zoned-cluster.ts';
import { drawMirrorFaults, Infliction, type MirrorFault } from './mirror-faults.ts';
import { drawWorkload, MirrorWorkload, type MirrorWorkloadShape } from './mirror-workload.ts';
import { MirrorWorld, type WorldShape } from './mirror-world.ts';
import { drawSiteFaults, inflictOnSites, type SiteFaults } from './site-faults.ts';
import { SiteOracle } from './site-oracle.ts';
import type { Site } from './site.ts';
import { drawLayout, drawZoneLoss, loseZone } from './source-zones.ts';
import { checkDiverged, drawSwitches, switchOver, withRewind, type Switch } from './switches.ts';

export const MIRROR_FAULTS_MS = 15_000;
/** The seed offset that makes these runs independent of other runs. */
const MIRROR_SEEDS = 2 ** 51;
/** The seed offset for rewinds, and the share of runs that have a rewind. */
const REWIND_SEEDS = 2 ** 37;
const REWIND_SHARE = 0.35;
const DAY_MS = 86_400_000;
/** Clients continue for this long after the faults, so that a mirror that was offline also serves them. */
const CALM_MS = 1500;
const ROOM_PAUSE_MS = 500;
const LOOK_MS = 25;
/** The number of the first fault within the first site. Each further site starts 100 higher. */
const FIRST_SITE_NUMBER = 201;
/** With shorter pauses than this, clients keep a run busy. */
const BUSY_PAUSE_MS = 100;
const COSTLY_PAUSE_MS = 300; /** As in `AttachOptions`, for a run without zones. */
const SLOWNESS = 2;

interface SitePlan extends SiteFaults {
  readonly attached: AttachedFeatures;
  readonly keyFaults: readonly KeyFault[];
  readonly splitting: Splitting | null;
  readonly splits: readonly PlannedFault[];
}

interface Plan {
  readonly faults: readonly PlannedFault<MirrorFault>[];
  readonly switches: readonly Switch[];
  readonly ofSites: readonly SitePlan[];
  /** A run loses at most one zone. */
  readonly zoneLosses: readonly PlannedFault<ZoneLoss>[];
}

/** Whether the source is rewound, if the seed's run in a campaign has mirrors. */
export function mayRewind(seed: number): boolean {
  return new Prng(REWIND_SEEDS + seed).chance(REWIND_SHARE);
}

/** By default the seed decides about indexes, and the run has no other feature. */
export async function runMirrors(options: RunOptions, changes: WorldShape = {}): Promise<RunResult> {
  const { seed, only, untilMs = MIRROR_FAULTS_MS, hasRewind = false } = options;
  const prng = new Prng(MIRROR_SEEDS + seed);
  const drawn = drawWorkload(prng.fork());
  const features = { ...NO_FEATURES, queries: drawn.hasIndexes, ...options.features, mirrors: true };
  const longestPauseMs = Math.max(drawn.longestPauseMs, isCostly(features) ? COSTLY_PAUSE_MS : 0);
  const load = { ...drawn, longestPauseMs, hasIndexes: features.queries, isMarked: features.encryption };
  const shape = { ...drawShape(prng.fork(), load, features), sourcePartitions: options.partitions, ...changes };
  const faults = shortened(drawMirrorFaults(prng.fork(), MIRROR_FAULTS_MS), only, untilMs);
  const promotions = drawSwitches(prng.fork(), shape.kind === 'standby' ? MIRROR_FAULTS_MS : 0);
  const switches = shortened(
    hasRewind ? withRewind(promotions, prng.fork(), MIRROR_FAULTS_MS) : promotions,
    only,
    untilMs,
  );
  const world = new MirrorWorld(shape);
  const workload = new MirrorWorkload(world, prng.fork(), load);
  // The checkers of the etcd keyspace know only one branch.
  features.etcd &&= !hasRewind && promotions.every(({ fault }) => fault === 'planned-promotion');
  const etcd = features.etcd ? etcdWorkloadOf(world, seed) : null;
  // The checkers of Raft and of logs cannot follow a cluster back to an earlier partition count.
  features.splits &&= !hasRewind;
  const slowness = features.zones ? ZONE_SLOWNESS : SLOWNESS;
  const ofSites = world.sites.map((site, i): SitePlan => {
    const dice = prng.fork();
    // The faults that damage a disk keep track of it, and could not follow a rewind.
    const { disks, armedFailpoints } = drawSiteFaults(
      dice,
      site,
      FIRST_SITE_NUMBER + 100 * i,
      MIRROR_FAULTS_MS,
      !hasRewind,
    );
    const isEdge = site.following?.standby === '';
    const attached = new AttachedFeatures({
      cluster: site.cluster,
      scheduler: world.scheduler,
      oracle: new SiteOracle(world, site),
      features: isEdge ? { ...features, feeds: false, backups: false } : features,
      seed: dice.uint32(),
      slowness,
    });
    const { cluster } = site;
    const plan = features.splits && !isEdge ? splitPlanOf(options, cluster.groups, MIRROR_FAULTS_MS, i) : null;
    const keyFaults = shortened(attached.drawFaults(FIRST_FEATURE_FAULT + 100 * i, MIRROR_FAULTS_MS), only, untilMs);
    return {
      site,
      attached,
      keyFaults,
      splitting: plan && new Splitting({ cluster, scheduler: world.scheduler, plan, slowness }),
      splits: plan === null ? [] : [...plan.splits, ...plan.faults],
      disks: shortened(disks, only, untilMs),
      armedFailpoints: shortened(armedFailpoints, only, untilMs),
    };
  });
  const zoneLosses = shortened(
    features.zones ? [drawZoneLoss(diceOf('zones', seed).fork(), untilMs)] : [],
    only,
    Infinity,
  );
  const rooms = options.hasRooms === true ? roomsOf(world, seed) : null;
  let failure: Error | null = null;
  try {
    await live(world, workload, etcd, rooms, { faults, switches, ofSites, zoneLosses }, untilMs);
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
    features,
    mirrors: describe(shape),
    plan: [
      ...faults,
      ...switches,
      ...zoneLosses,
      ...ofSites.flatMap((each) => [...each.disks, ...each.armedFailpoints, ...each.keyFaults, ...each.splits]),
    ],
    reached,
    ...counts,
    failure,
  };
}

function etcdWorkloadOf(world: MirrorWorld, seed: number): EtcdWorkload {
  const { a, b, scheduler, zones } = world;
  const standby = { cluster: b.cluster, promotions: () => world.promotionRevisions };
  const slowness = zones === undefined ? SLOWNESS : ZONE_SLOWNESS;
  return new EtcdWorkload({ cluster: a.cluster, standby, scheduler, prng: diceOf('etcd', seed).fork(), slowness });
}

/** The rooms lie under a prefix that every mirror has, and some calls go through a mirror. */
function roomsOf(world: MirrorWorld, seed: number): Rooms {
  const { scheduler, reached, clients } = world;
  const prng = new Prng(ROOM_SEEDS + seed);
  const anySite = (): Site => (prng.chance(0.3) ? prng.pick(world.mirrors) : world.source);
  const shape = { prefix: 'a/chat:', longestPauseMs: ROOM_PAUSE_MS, usesIdempotencyKeys: true };
  return new Rooms({
    scheduler,
    prng,
    reached,
    ...shape,
    ask: (call) => clients.ask(anySite(), ({ service }) => call(service)),
  });
}

/** These features take much CPU time, so their runs have slower clients and the ticks of production. */
function isCostly({ zones, feeds, backups, encryption }: Features): boolean {
  return zones || feeds || backups || encryption;
}

function drawShape(prng: Prng, { longestPauseMs }: MirrorWorkloadShape, features: Features): WorldShape {
  const { zones, feeds } = features;
  const kind = prng.chance(0.4) ? 'edge' : 'standby';
  return {
    seed: prng.uint32(),
    kind,
    sourceNodes: zones ? 3 : prng.pick([1, 3]),
    mirrorNodes: kind === 'edge' ? 1 : 3,
    hasEdge: kind === 'standby' && prng.chance(0.6),
    skewMs: prng.pick([0, 700, -700, 60_000, -60_000, DAY_MS, -DAY_MS]),
    roundTripMs: prng.pick([2, 30, 100, 200]),
    historyWindowMs: prng.pick([1500, 3000, 600_000]),
    limits: { memtableSizeBytes: prng.pick([16, 64]) * 1024, snapshotAfterEntries: prng.pick([5, 10_000]) },
    tuning: {
      // Heartbeats are most of the events of seven nodes with the tick of ordinary runs. Production has 50 ms.
      tickMs: isCostly(features) || longestPauseMs < BUSY_PAUSE_MS ? 50 : prng.pick([10, 25, 25, 50]),
      mirror: { pageBytes: prng.pick([100, 2000, 256 << 10]) },
      // A source holds the history of a standby for as long as that of a feed.
      ...(!feeds && { feeds: { historyMs: prng.pick([2000, DAY_MS]) } }),
    },
    ...(zones && { zones: drawLayout(prng) }),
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
  etcd: EtcdWorkload | null,
  rooms: Rooms | null,
  { faults, switches, ofSites, zoneLosses }: Plan,
  untilMs: number,
): Promise<void> {
  const { scheduler } = world;
  const ofSource = (): AttachedFeatures => ofSites.find(({ site }) => site === world.source)!.attached;
  world.onRewind = () => ofSource().rewinding();
  await world.startSource();
  await world.run(workload.fill());
  const fail = (error: unknown): void => scheduler.fail(error);
  for (const site of world.mirrors) site.start().catch(fail);
  const working = workload.run().catch(fail);
  etcd?.start();
  rooms?.start();
  const switching = switchOver(world, switches).catch(fail);
  for (const site of world.sites) watchMarks(world, site);
  const inflicted = faults.map((fault) => new Infliction(world, fault).run());
  for (const { attached, keyFaults, splitting } of ofSites) {
    attached.start();
    inflicted.push(attached.inflict(keyFaults));
    if (splitting !== null) inflicted.push(splitting.inflict(untilMs));
  }
  const undone = Promise.all([scheduler.sleep(untilMs), inflictOnSites(world, ofSites), ...inflicted]);
  // A repair that never ends must fail by its own rule, whose message names the table.
  await world.run(undone, repairLimitMs(world.a.cluster));
  for (const { cluster } of world.sites) cluster.healAll();
  for (const { attached } of ofSites) attached.heal();
  await world.run(switching);
  for (const { splitting } of ofSites) await splitting?.finish();
  for (const { name, cluster } of [world.a, world.b]) {
    const what = name === 'a' ? 'sources' : 'promoted standbys';
    if (cluster.groups > cluster.lineage.foundingPartitions) world.reached.count(`${what} that split`);
  }
  await world.until('all nodes run', () =>
    world.sites.every(({ cluster, nodes }) => nodes.length === cluster.hosts.length),
  );
  await world.catchUp();
  for (const loss of zoneLosses) await loseZone(world, loss);
  await world.run(ofSource().settle());
  await world.pass(CALM_MS);
  workload.stop();
  if (rooms !== null) await world.run(rooms.stop());
  await world.run(working);
  if (etcd !== null) await world.run(etcd.finish());
  await world.catchUp();
  await checkDiverged(world);
  await workload.users?.check();
  await world.run(workload.queryAllIndexes());
  await world.check();
  // An inexact partition of a forced promotion may have only a part of a transaction.
  if (world.fork?.isExact !== false)
    rooms?.check(withoutDiscardedRows(world.historyAt(world.source), world.fork), world);
  if (rooms !== null && world.promotions > 0) world.reached.count('rooms checked after a promotion');
  const newest = Math.max(0, ...world.source.committedRows().map(({ revision }) => revision));
  for (const { site, attached } of ofSites)
    await (site === world.source ? attached.finish(newest) : attached.finishAsMirror());
}

/** Polls the site's watermark. Reading it fails the run if it has decreased. */
function watchMarks(world: MirrorWorld, site: Site, wasCopying = false): void {
  const { isCopying = wasCopying, mark } = site;
  if (isCopying && !wasCopying && mark > 0) world.reached.count('copies after an absence');
  world.scheduler.schedule(LOOK_MS, () => watchMarks(world, site, isCopying));
}
