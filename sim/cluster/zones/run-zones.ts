import { watchFailpoints } from '../../../src/base/failpoints.ts';
import { Prng } from '../../prng.ts';
import { MARK } from '../../checkers/encrypted-disks.ts';
import { Scheduler } from '../../ports/scheduler.ts';
import { checkHistory } from '../check-history.ts';
import { ClientHistory } from '../client-history.ts';
import { EtcdWorkload } from '../etcd/etcd-workload.ts';
import { drawFaultPlan, type PlannedFault } from '../fault-plan.ts';
import { inflict } from '../faults.ts';
import { AttachedFeatures } from '../features/attached-features.ts';
import { ClientOracle } from '../features/client-oracle.ts';
import { diceOf, NO_FEATURES, type Features } from '../features/features.ts';
import { drawQuerySetup, QueryWorkload } from '../queries/query-workload.ts';
import { Reached } from '../reached.ts';
import { FAULTS_MS, FIRST_FEATURE_FAULT, shortened, splitPlanOf, type RunOptions, type RunResult } from '../run.ts';
import { areLevel, checkSameState } from '../same-state.ts';
import { ADMINISTRATOR, SimCluster } from '../sim-cluster.ts';
import { Splitting } from '../splits/splitting.ts';
import { withPartitions } from '../swarm.ts';
import { Watching } from '../watching.ts';
import { Workload } from '../workload.ts';
import { describeScenario, drawScenario, type ZoneScenario } from './scenario.ts';
import { ZONE_SLOWNESS } from './zone-layout.ts';
import { ZoneLossCheck } from './zone-loss.ts';
import { ZonedCluster } from './zoned-cluster.ts';

/** The seed offset that makes the runs with zones independent of other runs. */
const ZONE_SEEDS = 2 ** 52;
/** The mean time between two calls of all clients together. A run lasts about 40 s. */
const CALL_EVERY_MS = 80;
const SHORT_PAUSE_MS = 1000;
const QUERY_SLOWNESS = 20;
/** The number of the first zone loss in the fault plan. */
const FIRST_LOSS = 101;
/** The pause before the next node gets its zone or joins. */
const NODE_PAUSE_MS = 1000;
const WATCH_CLIENT = 2000;
const CATCH_UP_MS = 40_000;
/** No phase of a run takes longer in virtual time. */
const STUCK_MS = 300_000;

/**
 * One seed with zones, slow links and the ticks of production. Clients work all the time. First
 * ordinary faults come, while nodes get their zones. Then one zone after the other is lost and comes
 * back. At the end the history is checked. By default the run has no other feature.
 */
export async function runZones(options: RunOptions, changes: Partial<ZoneScenario> = {}): Promise<RunResult> {
  const prng = new Prng(ZONE_SEEDS + options.seed);
  const drawn = drawScenario(prng.fork());
  const swarm = withPartitions(drawn.swarm, options.partitions);
  const run = new ZoneRun(options, prng, { ...drawn, swarm, ...changes });
  try {
    await run.live();
    return run.end(null);
  } catch (error) {
    return run.end(error instanceof Error ? error : new Error(String(error)));
  } finally {
    watchFailpoints(null);
  }
}

class ZoneRun {
  readonly #options: RunOptions;
  readonly #scenario: ZoneScenario;
  readonly #features: Features;
  readonly #attached: AttachedFeatures;
  readonly #prng: Prng;
  readonly #scheduler: Scheduler;
  readonly #reached = new Reached();
  readonly #history = new ClientHistory(() => this.#scheduler.nowMs);
  readonly #cluster: SimCluster;
  readonly #zones: ZonedCluster;
  readonly #workload: Workload;
  readonly #check: ZoneLossCheck;
  readonly #watching: Watching;
  readonly #queries: QueryWorkload | null;
  readonly #etcd: EtcdWorkload | null;
  readonly #splitting: Splitting | null;
  /** A zone loss is added when it happens, because its time is not known in advance. */
  readonly #plan: PlannedFault[] = [];
  /** Ends the long pauses of clients, which can last a minute. */
  #wakeClients: () => void = () => undefined;

  constructor(options: RunOptions, prng: Prng, scenario: ZoneScenario) {
    this.#options = options;
    this.#scenario = scenario;
    this.#prng = prng;
    const { swarm, layout } = scenario;
    const scheduler = (this.#scheduler = new Scheduler(prng));
    const shared = { scheduler, reached: this.#reached, history: this.#history };
    const queryDice = prng.fork();
    const splits = options.features?.splits === true ? splitPlanOf(options, swarm.groups, FAULTS_MS) : null;
    const features = (this.#features = { ...NO_FEATURES, ...options.features, zones: true, splits: splits !== null });
    const setup = features.queries ? { queries: drawQuerySetup(queryDice) } : null;
    const cluster = (this.#cluster = new SimCluster({ ...shared, prng: prng.fork(), swarm, zones: layout, ...setup }));
    this.#splitting = splits && new Splitting({ cluster, scheduler, plan: splits, slowness: ZONE_SLOWNESS });
    if (splits !== null) this.#plan.push(...splits.splits, ...splits.faults);
    this.#queries = setup && new QueryWorkload({ cluster, scheduler, prng: queryDice });
    const oracle = new ClientOracle(cluster, scheduler, this.#history);
    const { seed } = options;
    this.#attached = new AttachedFeatures({ cluster, scheduler, oracle, features, seed, slowness: ZONE_SLOWNESS });
    const etcd = { cluster, scheduler, prng: diceOf('etcd', seed).fork(), slowness: ZONE_SLOWNESS };
    this.#etcd = features.etcd ? new EtcdWorkload(etcd) : null;
    this.#history.etcdViews = this.#etcd?.views ?? null;
    this.#zones = new ZonedCluster(cluster, scheduler, layout);
    const stopped = new Promise<void>((resolve) => (this.#wakeClients = resolve));
    this.#workload = new Workload({
      ...shared,
      prng: prng.fork(),
      shape: swarm.workload,
      sleep: (ms) => (ms < SHORT_PAUSE_MS ? scheduler.sleep(ms) : Promise.race([scheduler.sleep(ms), stopped])),
      nowMs: () => scheduler.nowMs,
      callEveryMs: CALL_EVERY_MS * swarm.workload.clients,
      mark: features.encryption ? MARK : '',
    });
    this.#check = new ZoneLossCheck(cluster, scheduler, this.#workload);
    const watcher = { prng: prng.fork(), client: WATCH_CLIENT, user: ADMINISTRATOR, isFiltered: false };
    this.#watching = new Watching({ ...shared, ...watcher, cluster, keys: this.#workload.keys });
  }

  async live(): Promise<void> {
    const cluster = this.#cluster;
    const workload = this.#workload;
    const { clients } = this.#scenario.swarm.workload;
    const running = Promise.all([
      cluster.startAll(),
      ...Array.from({ length: clients }, (_, number) => workload.run(number, cluster.client())),
    ]);
    const watching = this.#watching.run();
    this.#attached.start();
    this.#queries?.start(QUERY_SLOWNESS);
    this.#etcd?.start();
    await this.#run(Promise.all([this.#inflictFaults(), this.#arrange()]));
    await this.#splitting?.finish();
    await this.#run(this.#loseZones());
    this.#attached.heal();
    await this.#run(this.#attached.settle());
    workload.stop();
    this.#wakeClients();
    await this.#run(Promise.all([running, this.#queries?.stop(), this.#check.ended()]));
    await this.#checkEnd(watching);
  }

  async #inflictFaults(): Promise<void> {
    const { only, untilMs = FAULTS_MS } = this.#options;
    const faults = shortened(drawFaultPlan(this.#prng.fork(), this.#scenario.swarm, FAULTS_MS), only, untilMs);
    const keyFaults = shortened(this.#attached.drawFaults(FIRST_FEATURE_FAULT, FAULTS_MS), only, untilMs);
    this.#plan.push(...faults, ...keyFaults);
    const splitting = this.#splitting;
    if (splitting !== null) watchFailpoints({ passed: (name) => splitting.faults.passed(name), takes: () => false });
    await Promise.all([
      splitting?.inflict(untilMs),
      inflict(this.#cluster, this.#scheduler, faults, this.#reached, this.#history),
      this.#attached.inflict(keyFaults),
    ]);
    this.#cluster.healAll();
  }

  async #arrange(): Promise<void> {
    const { layout, leaderZone } = this.#scenario;
    if (layout.startsUnnamed === true) {
      await this.#zones.nameZones(NODE_PAUSE_MS);
      this.#reached.count('zones named in a running cluster');
    }
    await this.#zones.joinOthers(NODE_PAUSE_MS);
    if (leaderZone !== null) await this.#zones.setLeaderZone(leaderZone);
  }

  async #loseZones(): Promise<void> {
    const { only } = this.#options;
    await this.#settle();
    for (const [i, { zone, loss, extraMs }] of this.#scenario.losses.entries()) {
      const number = FIRST_LOSS + i;
      if (only?.has(number) === false) continue;
      await this.#check.writeKeys();
      const planned = { number, atMs: this.#scheduler.nowMs, fault: `${loss} ${zone}`, durationMs: 0, dice: 0 };
      this.#plan.push(planned);
      this.#reached.count(`fault ${loss}`);
      const undo = this.#zones.lose(zone, loss);
      planned.durationMs = (await this.#check.served(zone, this.#zones.hostsOutside(zone))) + extraMs;
      await this.#scheduler.sleep(extraMs);
      await undo();
      await this.#settle();
    }
  }

  async #settle(): Promise<void> {
    const { leaderZone } = this.#scenario;
    await this.#zones.settled();
    if (leaderZone === null) return;
    await this.#zones.ledFrom(leaderZone);
    this.#reached.count('leaders gathered in the leader zone');
  }

  async #checkEnd(watching: Promise<void>): Promise<void> {
    const cluster = this.#cluster;
    const lastEtcdWrite = this.#etcd === null ? 0 : await this.#run(this.#etcd.finish());
    const final = await this.#run(this.#workload.readAll(cluster.client(), 20));
    if (final === undefined) throw new Error('liveness: not every key could be read after all zones were back');
    const newest = Math.max(lastEtcdWrite, ...[...final.values()].map((value) => value?.revision ?? 0));
    this.#watching.hurry();
    await this.#until('the watch tells the last write', () => this.#watching.told >= newest);
    this.#watching.stop();
    await this.#run(watching);
    this.#history.addWatches(this.#watching.stories);
    const reachedAt = (wallMs: number): number => cluster.clocks.reachedAtMs(wallMs) * 1000;
    checkHistory(this.#history, final, 1, reachedAt, Infinity, cluster.laggedAt);
    await this.#attached.finish(newest);
    await this.#until('every replica applies everything', () => areLevel(cluster));
    await this.#run(checkSameState(cluster, this.#workload.keys));
    if (this.#etcd !== null) await this.#run(this.#etcd.checkCopies());
    if (this.#queries !== null) await this.#run(this.#queries.checks.checkAll());
  }

  #run<T>(promise: Promise<T>): Promise<T> {
    return this.#scheduler.run(promise, STUCK_MS);
  }

  async #until(what: string, isSo: () => boolean): Promise<void> {
    if (await this.#scheduler.runUntil(isSo, CATCH_UP_MS)) return;
    throw new Error(`liveness: expected within ${CATCH_UP_MS} ms that ${what}`);
  }

  end(failure: Error | null): RunResult {
    const { trace, eventCount, nowMs } = this.#scheduler;
    const { operations, asked, answered } = this.#history;
    this.#cluster.countRunning();
    this.#cluster.stopAll();
    for (const operation of operations) trace.event(JSON.stringify(operation));
    trace.event(eventCount);
    return {
      seed: this.#options.seed,
      digest: trace.digest,
      swarm: this.#scenario.swarm,
      features: this.#features,
      zones: describeScenario(this.#scenario),
      plan: this.#plan,
      reached: this.#reached,
      operations: asked,
      answered,
      virtualMs: nowMs,
      failure,
    };
  }
}
