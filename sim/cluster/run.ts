import { watchFailpoints } from '../../src/base/failpoints.ts';
import { Prng } from '../prng.ts';
import { MARK } from '../checkers/encrypted-disks.ts';
import { Scheduler } from '../ports/scheduler.ts';
import { AccessChanges, type AccessChangesOptions } from './access-changes.ts';
import { FailpointInjector, drawArmedFailpoints, type ArmedFailpoint } from './armed-failpoints.ts';
import { checkHistory } from './check-history.ts';
import { checkVersions } from './check-versions.ts';
import { ClientHistory } from './client-history.ts';
import type { KeyFault } from './encryption/encrypting.ts';
import { EtcdWorkload } from './etcd/etcd-workload.ts';
import { drawFaultPlan, type PlannedFault } from './fault-plan.ts';
import { DAMAGES, inflict } from './faults.ts';
import { repairLimitMs } from './faults/damage-tables.ts';
import { checkBrokenLink } from './faults/broken-link.ts';
import { FilledDisks, REMOVALS } from './faults/filled-disks.ts';
import { endOutage, outlastsHealing } from './faults/outage.ts';
import { drawSlowReaders, perhapsWithShortLogs } from './faults/slow-reader.ts';
import { AttachedFeatures } from './features/attached-features.ts';
import { ClientOracle } from './features/client-oracle.ts';
import { chooses, diceOf, namesOf, NO_FEATURES, type Features } from './features/features.ts';
import { checkTxnQueuesIdle, HotKeys } from './hot-keys.ts';
import { RangeCommits } from './range-commits.ts';
import { KeyReuse } from './key-reuse.ts';
import { Converting, drawConversionKills, withShortHistory, type ConversionKill } from './queries/converting.ts';
import { drawQuerySetup, QueryWorkload } from './queries/query-workload.ts';
import { Reached } from './reached.ts';
import { ClusterRooms } from './rooms/cluster-rooms.ts';
import { Salvaging } from './salvaging.ts';
import { areLevel, checkSameState } from './same-state.ts';
import { ADMINISTRATOR, SimCluster } from './sim-cluster.ts';
import { asSmallCluster } from './small-cluster.ts';
import { checkLogsShrink } from './standing/flushed-logs.ts';
import { checkSharesReleased, scheduleLargeReads } from './standing/memory-shares.ts';
import { checkSeeksReleased } from './standing/seek-reservations.ts';
import { SchemaChanges } from './schema-changes.ts';
import { canSplit, drawSplitPlan, type SplitPlan } from './splits/split-plan.ts';
import { Splitting } from './splits/splitting.ts';
import { StandingChecks } from './standing/standing-checks.ts';
import {
  drawSwarm,
  MAX_FEW_GROUPS,
  mostlyTransactions,
  withPartitions,
  withTransactions,
  type Fault,
  type Swarm,
} from './swarm.ts';
import { Watching } from './watching.ts';
import { Workload } from './workload.ts';

/**
 * Rule recovery-within-5-s: a majority that can talk recovers in this time, whatever happened
 * before.
 */
const HEAL_MS = 5_000;
/** Within this time all replicas must have moved, and leaving nodes must have left. */
const REPLACE_MS = 40_000;
/** How long faults are injected, in virtual time. */
export const FAULTS_MS = 8_000;
/** The number of the first fault of attached features in the plan. */
export const FIRST_FEATURE_FAULT = 1001;
/** The number of the first split in the plan. */
const FIRST_SPLIT = 2001;
/** The number of the first kill during a conversion. */
const FIRST_CONVERSION_KILL = 3001;
/** The seed offset for a conversion. */
export const CONVERSION_SEEDS = 2 ** 29;
/** The number of calls in a run. Many more would take too long to check. */
const CALLS = 1_500;
/** A run with queries has fewer ordinary calls, because the document clients add their own. */
const CALLS_BESIDE_QUERIES = 400;
/** Each scan asks every partition, so a call costs several times as much. */
const CALLS_WITH_MANY_GROUPS = 300;
/** In every nth seed, each partition is on one node only, if there are three. */
const SINGLE_REPLICAS_EVERY = 5;
/** In every nth seed, most calls are transactions over several partitions. */
const WIDE_TRANSACTIONS_EVERY = 4;
const IDEMPOTENCY_KEYS_EVERY = 5;
/** In every nth seed, leaders defer messages although clients read on all nodes. */
const ALWAYS_DEFERRING_EVERY = 3;
/** In every nth seed, most scans are exports and counts that workers read, unless a backup is kept. */
const EXPORTS_EVERY = 3;
const LOCKS_EVERY = 3;
/** In every nth seed, nodes that restart, are added or lose their disks find the cluster with --discover. */
const DISCOVERY_EVERY = 4;
/** In every nth seed, the ring of the log is as small as it can be. */
const SMALLEST_RING_EVERY = 7;
/** Every nth seed ends with a broken link. */
const BROKEN_LINK_EVERY = 4;
/** The number of calls that a new leader gets at once, some before it is ready to serve. */
const PROBES = 4;
const PROBE_WITHIN_MS = 12;
const PROBE_CLIENT = 1000;
/** A clock may run at half of its speed (`clock-drift`). */
const SLOWEST_CLOCK = 2;
/** The seed offset for armed failpoints. With their own generator, they do not change the other choices of a run. */
const FAILPOINT_SEEDS = 2 ** 40;
/** The seed offset for the choice of transactions. */
const TRANSACTION_SEEDS = 2 ** 41;
/** The seed offset for changes of schemas, and the share of runs that have some. */
const SCHEMA_SEEDS = 2 ** 43;
const SCHEMA_SHARE = 0.3;
/** The seed offset for changes of users and rights. */
const ACCESS_SEEDS = 2 ** 44;
const ACCESS_SHARE = 0.3;
/** Values of --auth-max-age. The short value can expire within a run. */
const AUTH_MAX_AGES_MS = [1500, 1500, 60_000];
/** A node checks that age once a second, so it may notice the expiry this much later. */
const AUTH_AGE_POLL_MS = 1000;
/** The seed offset for the client that uses its idempotency keys twice. */
const KEY_REUSE_SEEDS = 2 ** 46;
const HOT_KEY_SEEDS = 2 ** 47;
/** The seed offset for transactions that depend on ranges, and the share of runs that have some. */
const RANGE_SEEDS = 2 ** 32;
const RANGE_SHARE = 0.6;
const RANGE_PAUSE_MS = 250;
/** The seed offset for the clients of rooms. */
export const ROOM_SEEDS = 2 ** 30;
const ROOM_PAUSES_MS = [120, 400];
const RESERVED_SEEKS_EVERY = 7;
const LARGE_READ_SEEDS = 2 ** 37;
const FILLED_DISK_SEEDS = 2 ** 33;
const BROKEN_LINK_SEEDS = 2 ** 31;
const SALVAGE_SEEDS = 2 ** 39;
/** The seed offset for further slow readers. */
const SLOW_READER_SEEDS = 2 ** 52;
/** The seed offset for clients that watch. */
const WATCH_SEEDS = 2 ** 42;
const WATCH_CLIENT = 2000;
/** A fault that is not undone this long after its planned end may be waiting for the node that is out of service. */
const UNDONE_MS = 2_000;
/** No event of a run takes longer than this in virtual time; a run that waits longer is stuck. */
const STUCK_MS = 60_000;
/** Each node lists all versions in small pages, one after the other, so a long run needs a longer check. */
const VERSIONS_MS_PER_OPERATION = 50;

export interface RunOptions {
  readonly seed: number;
  /** Only these faults of the seed's plan, by number. */
  readonly only?: ReadonlySet<number> | undefined;
  /** Heals everything at this time. */
  readonly untilMs?: number;
  /** Two of three clients that watch have a filter, as they have in all runs with queries. */
  readonly filtersWatches?: boolean;
  /** Turns features on or off. Each kind of run has its own defaults for the features that are omitted. */
  readonly features?: Partial<Features>;
  /** By default each kind of run draws a small number; in a campaign, `partitionCountOf` decides. */
  readonly partitions?: number | undefined;
  /** Whether the run gets the faults of `drawSlowReaders`. False by default, and true in a campaign. */
  readonly hasSlowReaders?: boolean;
  /** Whether the run may end with `FilledDisks`. False by default, and true in a campaign. */
  readonly fillsDisks?: boolean;
  /** Whether the run may end with `checkBrokenLink`. False by default, and true in a campaign. */
  readonly mayBreakLink?: boolean;
  /** Whether the source of a run with mirrors is rewound. By default not; in a campaign, `mayRewind` decides. */
  readonly hasRewind?: boolean;
  /** Whether clients append and update (rooms/). By default not; in a campaign, half of the seeds do. */
  readonly hasRooms?: boolean;
  /** Whether an ordinary run with queries converts its indexes. By default not; in a campaign, `mayConvert` decides. */
  readonly hasConversion?: boolean;
}

export interface RunResult {
  readonly seed: number;
  /** A hash of all events. It is the same in each run of a seed. */
  readonly digest: string;
  readonly swarm: Swarm;
  readonly features: Features;
  /** Describes the zones of a run that has some. */
  readonly zones?: string;
  /** Describes the two clusters of a run with a mirror. */
  readonly mirrors?: string;
  readonly plan: readonly PlannedFault[];
  readonly reached: Reached;
  /** Calls that clients made. */
  readonly operations: number;
  readonly answered: number;
  readonly virtualMs: number;
  /** The violation, or null if the run has passed. */
  readonly failure: Error | null;
}

/**
 * One seed: a cluster, clients and faults, then healing, then every promise is checked. By default the seed
 * decides about queries and a backup, and the run has no other feature.
 */
export async function runCluster({
  seed,
  only,
  untilMs = FAULTS_MS,
  filtersWatches = false,
  features: given,
  partitions,
  hasSlowReaders = false,
  fillsDisks = false,
  mayBreakLink = false,
  hasRooms = false,
  hasConversion = false,
}: RunOptions): Promise<RunResult> {
  const prng = new Prng(seed);
  const sized = withPartitions(swarmOf(seed, prng), partitions);
  const founded = hasConversion ? withShortHistory(sized) : sized;
  const splits = given?.splits === true ? splitPlanOf({ seed, only, untilMs }, founded.groups, FAULTS_MS) : null;
  const drawn = withPartitions(founded, founded.groups, splits?.maxPartitions);
  const faults = drawFaultPlan(prng.fork(), drawn, FAULTS_MS);
  const armedFailpoints = drawArmedFailpoints(new Prng(FAILPOINT_SEEDS + seed), faults.length + 1, FAULTS_MS);
  const readerDice = new Prng(SLOW_READER_SEEDS + seed);
  const swarm = hasSlowReaders && armedFailpoints.length === 0 ? perhapsWithShortLogs(readerDice, drawn) : drawn;
  const slowReaders = hasSlowReaders
    ? drawSlowReaders(readerDice, swarm, faults.length + armedFailpoints.length + 1)
    : [];
  const scheduler = new Scheduler(prng);
  const reached = new Reached();
  const history = new ClientHistory(() => scheduler.nowMs);
  const ring = seed % SMALLEST_RING_EVERY === 0 ? ({ ringBytes: 'smallest' } as const) : {};
  const queryDice = diceOf('queries', seed);
  const chosen = { queries: chooses('queries', seed, queryDice), backups: chooses('backups', seed) };
  const features = { ...NO_FEATURES, ...chosen, ...given, splits: splits !== null };
  const setup = features.queries ? { queries: drawQuerySetup(queryDice) } : null;
  const cluster = new SimCluster({ scheduler, prng: prng.fork(), swarm, reached, ...ring, ...setup });
  const queries = setup && new QueryWorkload({ cluster, scheduler, prng: queryDice });
  const etcdDice = diceOf('etcd', seed).fork();
  const etcd = features.etcd ? new EtcdWorkload({ cluster, scheduler, history, prng: etcdDice, slowness: 1 }) : null;
  if (seed % LOCKS_EVERY === 0) etcd?.addLocks(etcdDice.fork());
  history.etcdViews = etcd?.views ?? null;
  // An idempotency key belongs to its user, so it no longer applies after authentication is turned on.
  cluster.discovery = seed % DISCOVERY_EVERY === 3 ? 'after the first start' : 'never';
  cluster.usesIdempotencyKeys = seed % IDEMPOTENCY_KEYS_EVERY === 4 && !changesAccess(seed);
  cluster.exportsWithWorkers = seed % EXPORTS_EVERY === 1 && !features.backups;
  cluster.reservesEverySeek = seed % RESERVED_SEEKS_EVERY === 5;
  const oracle = new ClientOracle(cluster, scheduler, history);
  const attached = new AttachedFeatures({ cluster, scheduler, oracle, features, seed, slowness: 1 });
  const conversionDice = new Prng(CONVERSION_SEEDS + seed);
  const converting =
    hasConversion && queries !== null
      ? new Converting({ cluster, scheduler, queries, prng: conversionDice.fork() })
      : null;
  const firstSplit = converting?.timeToSplit;
  const splitting = splits && new Splitting({ cluster, scheduler, plan: splits, slowness: 1, firstSplit });
  const kills = converting === null ? [] : drawConversionKills(conversionDice, FIRST_CONVERSION_KILL, FAULTS_MS);
  const plan = {
    splits: [...(splits?.splits ?? []), ...(splits?.faults ?? [])],
    conversionKills: shortened(kills, only, untilMs),
    calls: callsOf(splits?.splits.at(-1)?.partitions ?? swarm.groups, queries),
    faults: shortened([...faults, ...slowReaders], only, untilMs),
    armedFailpoints: shortened(armedFailpoints, only, untilMs),
    keyFaults: shortened(attached.drawFaults(FIRST_FEATURE_FAULT, FAULTS_MS), only, untilMs),
  };
  const { workload: shape } = swarm;
  const workload = new Workload({
    prng: prng.fork(),
    shape,
    history,
    reached,
    sleep: (ms) => scheduler.sleep(ms),
    nowMs: () => scheduler.nowMs,
    callEveryMs: (FAULTS_MS * shape.clients) / plan.calls,
    mark: features.encryption ? MARK : '',
  });
  const dice = new Prng(WATCH_SEEDS + seed);
  const watchings = Array.from({ length: dice.pick([0, 1, 3]) }, (_, i) => {
    const client = WATCH_CLIENT + i;
    const user = ADMINISTRATOR;
    const own = { prng: dice.fork(), client, user, isFiltered: (filtersWatches || queries !== null) && i !== 1 };
    return new Watching({ cluster, scheduler, history, reached, keys: workload.keys, ...own });
  });
  const schemaDice = new Prng(SCHEMA_SEEDS + seed);
  const schemas = schemaDice.chance(SCHEMA_SHARE)
    ? new SchemaChanges({ cluster, scheduler, prng: schemaDice, history, reached })
    : null;
  const access = accessOf(seed, { cluster, scheduler, history, reached });
  // A clock jump of a day expires the claims on idempotency keys.
  const keyReuse =
    cluster.usesIdempotencyKeys && !swarm.faults.has('clock-jump')
      ? new KeyReuse({ cluster, scheduler, prng: new Prng(KEY_REUSE_SEEDS + seed), reached })
      : null;
  const rangeDice = new Prng(RANGE_SEEDS + seed);
  const rangeOptions = { prng: rangeDice, keys: workload.keys, longestPauseMs: RANGE_PAUSE_MS };
  const ranges = rangeDice.chance(RANGE_SHARE)
    ? new RangeCommits({ cluster, scheduler, reached, ...rangeOptions })
    : null;
  const hotKeyOptions = { prng: new Prng(HOT_KEY_SEEDS + seed), comparesRanges: ranges !== null };
  const hotKeys = keyReuse && new HotKeys({ cluster, scheduler, reached, ...hotKeyOptions });
  const roomDice = new Prng(ROOM_SEEDS + seed);
  const rooms = hasRooms
    ? new ClusterRooms({ cluster, scheduler, prng: roomDice }, roomDice.pick(ROOM_PAUSES_MS), keyReuse !== null)
    : null;
  const salvaging = new Salvaging({
    cluster,
    scheduler,
    history,
    prng: new Prng(SALVAGE_SEEDS + seed),
    keys: attached.encryptionKeys,
    untilMs,
  });
  if (hasSlowReaders) scheduleLargeReads(cluster, scheduler, new Prng(LARGE_READ_SEEDS + seed), workload.keys, untilMs);
  let failure: Error | null = null;
  try {
    const others = { watchings, schemas, access, attached, keyReuse, hotKeys, ranges, rooms, queries, etcd, splitting };
    await live(scheduler, cluster, workload, swarm, plan, untilMs, reached, history, { ...others, converting });
    await salvaging.check();
    if (fillsDisks && canFillDisks(seed, swarm, features)) {
      const fillDice = new Prng(FILLED_DISK_SEEDS + seed);
      const disks = new FilledDisks(cluster, scheduler, fillDice, fillDice.pick([...REMOVALS]));
      await scheduler.run(disks.fill(), STUCK_MS);
      await scheduler.run(disks.checkEmptying(), 3 * STUCK_MS);
      reached.count('full disks that were emptied');
    } else if (mayBreakLink && seed % BROKEN_LINK_EVERY === 1 && !cluster.hasUsers) {
      // The requests of this check carry no token.
      await checkBrokenLink(cluster, scheduler, new Prng(BROKEN_LINK_SEEDS + seed));
    }
  } catch (error) {
    failure = error instanceof Error ? error : new Error(String(error));
  } finally {
    watchFailpoints(null);
  }
  cluster.countRunning();
  cluster.stopAll();
  const { trace } = scheduler;
  for (const operation of history.operations) trace.event(JSON.stringify(operation));
  for (const read of history.staleReads) trace.event(JSON.stringify(read));
  for (const transaction of history.transactions) trace.event(JSON.stringify(transaction));
  trace.event(scheduler.eventCount, ...cluster.network.fingerprint);
  return {
    seed,
    digest: trace.digest,
    swarm,
    features,
    plan: allOf(plan),
    reached,
    operations: history.asked,
    answered: history.answered,
    virtualMs: scheduler.nowMs,
    failure,
  };
}

/** The splits of a run whose faults last `durationMs`. Null if the cluster cannot split. Each site draws its own. */
export function splitPlanOf(
  { seed, only, untilMs = Infinity }: Pick<RunOptions, 'seed' | 'only' | 'untilMs'>,
  partitions: number,
  durationMs: number,
  site = 0,
): SplitPlan | null {
  if (!canSplit(partitions)) return null;
  const prng = new Prng(diceOf('splits', seed).fork().uint32() + site);
  const plan = drawSplitPlan(prng, partitions, FIRST_SPLIT + 100 * site, durationMs);
  return { ...plan, splits: shortened(plan.splits, only, untilMs), faults: shortened(plan.faults, only, untilMs) };
}

/** Every node must store every key, and nothing but a short history window may retain deleted values. */
export function canFillDisks(seed: number, swarm: Swarm, features: Features): boolean {
  const { nodes, replicationFactor, groups, limits, faults } = swarm;
  const isSmall =
    nodes <= Math.min(3, replicationFactor) && groups <= MAX_FEW_GROUPS && limits.memtableSizeBytes === 64 * 1024;
  const isPlain = namesOf(features).every((name) => name === 'encryption') && !changesAccess(seed);
  return isSmall && isPlain && limits.historyWindowMs < 1000 && !faults.has('node-change');
}

function callsOf(groups: number, queries: QueryWorkload | null): number {
  if (groups > MAX_FEW_GROUPS) return CALLS_WITH_MANY_GROUPS;
  return queries === null ? CALLS : CALLS_BESIDE_QUERIES;
}

/** Whether users and their rights change in the seed's run. */
export function changesAccess(seed: number, prng = new Prng(ACCESS_SEEDS + seed)): boolean {
  return prng.chance(ACCESS_SHARE);
}

function accessOf(seed: number, options: Omit<AccessChangesOptions, 'prng'>): AccessChanges | null {
  const prng = new Prng(ACCESS_SEEDS + seed);
  if (!changesAccess(seed, prng)) return null;
  const { cluster } = options;
  cluster.hasUsers = true;
  cluster.authMaxAgeMs = prng.pick(AUTH_MAX_AGES_MS);
  const changes = new AccessChanges({ ...options, prng });
  cluster.enter = (running, user) => changes.enter(running, user);
  return changes;
}

/** Whether most calls of the seed's ordinary run are transactions over several partitions. */
export function hasWideTransactions(seed: number): boolean {
  return seed % WIDE_TRANSACTIONS_EVERY === 2;
}

/** Draws the configuration of a seed's run. `prng` is that seed's generator. */
export function swarmOf(seed: number, prng = new Prng(seed)): Swarm {
  const drawn = asSmallCluster(seed, drawSwarm(prng));
  const isSingle = seed % SINGLE_REPLICAS_EVERY === 0 && drawn.nodes === 3;
  const faults = new Set(drawn.faults);
  // A long pause needs nodes that join, and uses up the one disk loss that a run allows.
  if (!faults.has('node-change')) faults.delete('long-pause');
  if (faults.has('long-pause')) for (const fault of DAMAGES) faults.delete(fault);
  // The only replica may be on its way to the damaged disk.
  if (isSingle && faults.has('node-change')) for (const fault of DAMAGES) faults.delete(fault);
  const dice = new Prng(TRANSACTION_SEEDS + seed);
  const isWide = hasWideTransactions(seed);
  const { limits } = drawn;
  // A transaction has several requests in flight between nodes. With a lower limit, its keys stay locked for seconds.
  const requestsUnderWay = Math.max(limits.requestsUnderWay, isWide ? 64 : 16);
  return {
    ...drawn,
    limits: { ...limits, requestsUnderWay, ...(seed % ALWAYS_DEFERRING_EVERY === 0 ? { readersStayMs: 0 } : {}) },
    ...(isSingle ? { replicationFactor: 1 } : {}),
    ...(isWide ? { groups: dice.pick([2, 4]) } : {}),
    faults,
    workload: isWide ? mostlyTransactions(drawn.workload, dice) : withTransactions(drawn.workload, dice),
  };
}

/** The actors other than the clients that read and write. An actor is null if the run does not have it. */
interface Others {
  readonly watchings: readonly Watching[];
  readonly schemas: SchemaChanges | null;
  readonly access: AccessChanges | null;
  readonly attached: AttachedFeatures;
  readonly keyReuse: KeyReuse | null;
  readonly hotKeys: HotKeys | null;
  readonly ranges: RangeCommits | null;
  readonly rooms: ClusterRooms | null;
  readonly queries: QueryWorkload | null;
  readonly etcd: EtcdWorkload | null;
  readonly splitting: Splitting | null;
  readonly converting: Converting | null;
}

interface Plan {
  readonly faults: readonly PlannedFault<Fault>[];
  readonly armedFailpoints: readonly ArmedFailpoint[];
  readonly keyFaults: readonly KeyFault[];
  readonly splits: readonly PlannedFault[];
  readonly conversionKills: readonly ConversionKill[];
  /** The number of calls that clients make during the faults. */
  readonly calls: number;
}

function allOf({ faults, keyFaults, armedFailpoints, splits, conversionKills }: Plan): PlannedFault[] {
  return [...faults, ...keyFaults, ...armedFailpoints, ...splits, ...conversionKills];
}

async function live(
  scheduler: Scheduler,
  cluster: SimCluster,
  workload: Workload,
  { workload: { clients }, faults }: Swarm,
  plan: Plan,
  untilMs: number,
  reached: Reached,
  history: ClientHistory,
  {
    watchings,
    schemas,
    access,
    attached,
    keyReuse,
    hotKeys,
    ranges,
    rooms,
    queries,
    etcd,
    splitting,
    converting,
  }: Others,
): Promise<void> {
  const probes: Promise<void>[] = [];
  cluster.probe = (node, withinMs = PROBE_WITHIN_MS) => {
    for (let i = 0; i < PROBES; i++) {
      const client = cluster.client(node);
      scheduler.schedule(
        withinMs * ((i + 1) / PROBES),
        () => void probes.push(workload.once(PROBE_CLIENT + i, client)),
      );
    }
    etcd?.probe(node, withinMs);
  };
  const injector = new FailpointInjector(cluster, scheduler, reached);
  watchFailpoints({
    passed: (name) => {
      injector.passed(name);
      splitting?.faults.passed(name);
    },
    takes: (name) => injector.takes(name),
  });
  // A split may outlast the faults, and needs clients until it ends.
  const calls = splitting === null ? plan.calls : 2 * plan.calls;
  const running = Promise.all([
    cluster.startAll(),
    ...Array.from({ length: clients }, (_, number) =>
      workload.run(number, cluster.client(null, access?.anyUser()), Math.ceil(calls / clients)),
    ),
  ]);
  schemas?.start();
  access?.start();
  attached.start();
  keyReuse?.start();
  hotKeys?.start();
  ranges?.start();
  rooms?.start();
  queries?.start();
  etcd?.start();
  if (schemas !== null) etcd?.addSchema();
  const watching = Promise.all(watchings.map((each) => each.run()));
  const onProbe = (probe: Promise<void>): void => void probes.push(probe);
  const standing = new StandingChecks({ cluster, scheduler, workload, plan: allOf(plan), reached, onProbe });
  let isUndone = false;
  const endOutageIfStuck = async (): Promise<void> => {
    if (!isUndone) await endOutage(cluster);
  };
  // A node that wants to join may have to wait for the one that is out.
  void scheduler.sleep(untilMs + UNDONE_MS).then(endOutageIfStuck);
  const faulty = [
    inflict(cluster, scheduler, plan.faults, reached, history),
    injector.run(plan.armedFailpoints),
    attached.inflict(plan.keyFaults),
    splitting?.inflict(untilMs) ?? Promise.resolve(),
    converting?.inflict(plan.conversionKills, untilMs) ?? Promise.resolve(),
  ];
  // A repair that never ends must fail by its own rule, whose message names the table.
  await scheduler.run(Promise.all(faulty), STUCK_MS + repairLimitMs(cluster));
  isUndone = true;
  await scheduler.runFor(Math.max(0, untilMs - scheduler.nowMs));
  cluster.healAll();
  attached.heal();
  const isOneOut = await scheduler.run(outlastsHealing(cluster), STUCK_MS);
  // A leaving node may end during a call, which its client gives up after 4 s.
  const healMs = (faults.has('node-change') ? 2 : 1) * HEAL_MS;
  let healedMs = scheduler.nowMs + healMs;
  const isWhole = await scheduler.runUntil(() => cluster.isWhole, HEAL_MS);
  if (!isWhole) throw new Error(`liveness: not every group has a leader ${HEAL_MS} ms after everything was healed`);
  if (schemas !== null) {
    // Every key must accept every value again. This waits for all nodes that received a schema change.
    await scheduler.run(schemas.end(), STUCK_MS);
    healedMs = scheduler.nowMs + healMs;
  }
  if (access !== null) {
    if (access.needsAllNodes) await scheduler.run(endOutage(cluster), STUCK_MS);
    await scheduler.run(access.end(), STUCK_MS);
    healedMs = scheduler.nowMs + healMs;
  }
  const unsettledMs = scheduler.nowMs;
  await scheduler.run(attached.settle(), STUCK_MS);
  if (scheduler.nowMs > unsettledMs) healedMs = scheduler.nowMs + healMs;
  const isWritten = await scheduler.run(workload.writeAll(cluster.client(), healedMs), STUCK_MS);
  if (!isWritten) throw new Error(`liveness: not every key was written ${HEAL_MS} ms after everything was healed`);
  if (isOneOut) reached.count('majorities that did without a node');
  await scheduler.run(endOutage(cluster), STUCK_MS);
  await converting?.finishUpgrade();
  queries?.calmDown(HEAL_MS);
  await splitting?.finish();
  await converting?.finish();
  workload.stop();
  standing.stop();
  if (rooms !== null) await scheduler.run(rooms.stop(), STUCK_MS);
  if (queries !== null) await scheduler.run(queries.stop(), STUCK_MS);
  const lastEtcdWrite = etcd === null ? 0 : await scheduler.run(etcd.finish(), STUCK_MS);
  await scheduler.run(running, STUCK_MS);
  if (hotKeys !== null) await scheduler.run(hotKeys.check(), STUCK_MS);
  if (ranges !== null) await scheduler.run(ranges.stop(), STUCK_MS);
  if (keyReuse !== null) await scheduler.run(keyReuse.check(), STUCK_MS);
  // Nobody writes while all is read.
  await scheduler.run(Promise.all(probes), STUCK_MS);
  const final = await scheduler.run(workload.readAll(cluster.client(), 20), STUCK_MS);
  if (final === undefined) throw new Error('liveness: not every key could be read after everything was healed');
  const reachedAt = (wallMs: number): number => cluster.clocks.reachedAtMs(wallMs) * 1000;
  const newest = Math.max(lastEtcdWrite, ...[...final.values()].map((value) => value?.revision ?? 0));
  for (const each of watchings) each.hurry();
  const areTold = await scheduler.runUntil(() => watchings.every(({ told }) => told >= newest), REPLACE_MS);
  for (const each of watchings) each.stop();
  if (!areTold) throw new Error(`liveness: not every watch has told the last write ${REPLACE_MS} ms after it`);
  await scheduler.run(watching, STUCK_MS);
  for (const { stories } of watchings) history.addWatches(stories);
  const clockSlack = faults.has('clock-drift') ? SLOWEST_CLOCK : 1;
  const authMaxAgeMs = (cluster.authMaxAgeMs + AUTH_AGE_POLL_MS) * clockSlack;
  checkHistory(history, final, clockSlack, reachedAt, authMaxAgeMs, cluster.laggedAt);
  if (access !== null) {
    if (!(await scheduler.runUntil(() => access.isKnown, REPLACE_MS))) {
      throw new Error(`liveness: not every node knows the rights ${REPLACE_MS} ms after everything was healed`);
    }
    const difference = access.difference();
    if (difference !== null) throw new Error(`access: ${difference}`);
  }
  await attached.finish(newest);
  const levelMs = faults.has('node-change') ? REPLACE_MS : HEAL_MS;
  const isLevel = await scheduler.runUntil(() => areLevel(cluster), levelMs);
  if (!isLevel)
    throw new Error(`liveness: not every replica has applied everything ${levelMs} ms after the last write`);
  if (!(await scheduler.runUntil(() => areLevel(cluster) && cluster.hasAllVoters, REPLACE_MS))) {
    throw new Error(`liveness: not every partition has all its voters ${REPLACE_MS} ms after everything was healed`);
  }
  const knowRights = (): boolean => cluster.hosts.every(({ running }) => running?.node.access.known.problem === null);
  if (!(await scheduler.runUntil(knowRights, HEAL_MS))) {
    throw new Error(`liveness: a node does not know the rights of users ${HEAL_MS} ms after its start`);
  }
  // A node that ends in the middle of a check would never answer it. This wait must come last, because replicas may
  // move during any other wait.
  const isQuiet = (): boolean => !cluster.hosts.some(({ isLeaving }) => isLeaving) && areLevel(cluster) && knowRights();
  await scheduler.runUntil(isQuiet, REPLACE_MS);
  await scheduler.run(checkSameState(cluster, workload.keys), STUCK_MS);
  if (etcd !== null) await scheduler.run(etcd.checkCopies(), STUCK_MS);
  const versionsMs = STUCK_MS + VERSIONS_MS_PER_OPERATION * history.operations.length;
  await scheduler.run(checkVersions(cluster, history.operations, reached), versionsMs);
  if (queries !== null) await scheduler.run(queries.checks.checkAll(), 2 * STUCK_MS);
  ranges?.check();
  rooms?.checkCommitted();
  // The rivals have no user, and authentication may still be on.
  if (ranges !== null && access === null) await scheduler.run(ranges.checkRivals(), STUCK_MS);
  await checkLogsShrink(cluster, scheduler);
  await checkSharesReleased(cluster, scheduler);
  await checkTxnQueuesIdle(cluster, scheduler);
  await checkSeeksReleased(cluster.hosts, scheduler);
}

export function shortened<Planned extends PlannedFault>(
  plan: readonly Planned[],
  only: ReadonlySet<number> | undefined,
  untilMs: number,
): Planned[] {
  return plan
    .filter(({ number, atMs }) => atMs < untilMs && (only === undefined || only.has(number)))
    .map((fault) => ({ ...fault, durationMs: Math.min(fault.durationMs, untilMs - fault.atMs) }));
}
