// The operator who upgrades a cluster with text indexes, and the kills that wait for the stages of its conversion. It
// must exist before the first node starts. A run calls `inflict` beside its other faults. When all nodes are back, it
// calls `finishUpgrade`, lets its splits end, and calls `finish`.

import { FEATURE_VERSIONS } from '../../../src/base/versions.ts';
import { InvariantViolation } from '../../checkers/invariant-violation.ts';
import type { Scheduler } from '../../ports/scheduler.ts';
import { Prng } from '../../prng.ts';
import { exit, losePower } from '../failpoint-faults.ts';
import type { PlannedFault } from '../fault-plan.ts';
import { restart } from '../faults/inflict.ts';
import type { Host } from '../host.ts';
import { OperatorCalls } from '../operator-calls.ts';
import type { SimCluster } from '../sim-cluster.ts';
import type { Swarm } from '../swarm.ts';
import { stageOf, STAGES, type Stage } from './conversion-stages.ts';
import type { QueryWorkload } from './query-workload.ts';

const NEW_VERSION = FEATURE_VERSIONS['ordered-times'];
/** A conversion ends one history window after its switch, so a run cannot afford a longer window. */
const MAX_HISTORY_WINDOW_MS = 3000;
const TIMEOUT_MS = 1500;
/** A build takes only some milliseconds. */
const POLL_MS = 5;
const RETRY_MS = 50;
const LONGEST_TIME_AT_OLD_VERSION_MS = 1500;
/** The successors are stored about a second after the upgrade, and the switch a second later. */
const LONGEST_TIME_TO_SPLIT_MS = 1200;
const KILL_DELAYS_MS = [0, 20, 1000];
const LONGEST_DOWN_MS = 500;
/** The kills outlast the other faults by at most this time, because an upgrade needs all nodes. */
const OVERTIME_MS = 4000;
/** In a healed cluster, an upgrade ends within this time, and so does a conversion apart from its history window. */
const FINISH_MS = 20_000;
/** The clients go on for this long after the conversion. */
const CONVERTED_MS = 300;

const STAGE_OF_KILL = {
  'kill-after-upgrade': 'upgraded',
  'kill-amid-successors': 'building',
  'kill-after-switch': 'switched',
} as const satisfies Record<string, Stage>;

export type ConversionKill = PlannedFault<keyof typeof STAGE_OF_KILL>;

export interface ConvertingOptions {
  readonly cluster: SimCluster;
  readonly scheduler: Scheduler;
  readonly queries: QueryWorkload;
  readonly prng: Prng;
}

export function withShortHistory(swarm: Swarm): Swarm {
  const historyWindowMs = Math.min(swarm.limits.historyWindowMs, MAX_HISTORY_WINDOW_MS);
  return { ...swarm, limits: { ...swarm.limits, historyWindowMs } };
}

/** Draws two to four kills, which are numbered from `firstNumber`. */
export function drawConversionKills(prng: Prng, firstNumber: number, durationMs: number): ConversionKill[] {
  const others = (['kill-after-upgrade', 'kill-amid-successors'] as const).filter(() => prng.chance(0.5));
  return ([...others, 'kill-amid-successors', 'kill-after-switch'] as const).map((fault, i) => {
    return { number: firstNumber + i, atMs: 0, fault, durationMs, dice: prng.uint32() };
  });
}

export class Converting {
  /** Resolves shortly after the upgrade, so that a split meets the builds of the successors. */
  readonly timeToSplit: Promise<void>;
  readonly #options: ConvertingOptions;
  readonly #calls: OperatorCalls;
  readonly #upgraded = Promise.withResolvers<void>();
  /** A new cluster begins at the lowest version of its nodes, so one node with the old release is enough. */
  readonly #oldHost: Host;
  /** The latest stage that any node has reached. */
  #stage: Stage = 'old version';
  /** True while the run checks that the cluster recovers. The operator then restarts no node. */
  #isRecovering = false;

  constructor(options: ConvertingOptions) {
    const { cluster, scheduler, queries, prng } = options;
    this.#options = options;
    this.#calls = new OperatorCalls({ cluster, scheduler, prng: prng.fork(), timeoutMs: TIMEOUT_MS });
    this.#oldHost = prng.pick(cluster.hosts);
    this.#oldHost.highestVersion = NEW_VERSION - 1;
    this.timeToSplit = this.#upgraded.promise.then(() => scheduler.sleep(prng.unit() * LONGEST_TIME_TO_SPLIT_MS));
    queries.expectConversion();
  }

  /** Begins the upgrade. Resolves when the kills are undone. The conversion may go on. */
  async inflict(kills: readonly ConversionKill[], untilMs: number): Promise<void> {
    const { scheduler } = this.#options;
    const endMs = scheduler.nowMs + untilMs + OVERTIME_MS;
    Promise.all([this.#upgrade(), this.#watch()]).catch((error: unknown) => scheduler.fail(error));
    await Promise.all([scheduler.sleep(untilMs), ...kills.map((kill) => this.#kill(kill, endMs))]);
    this.#isRecovering = true;
  }

  /** Runs the world until the cluster has the new version. */
  async finishUpgrade(): Promise<void> {
    this.#isRecovering = false;
    if (await this.#options.scheduler.runUntil(() => this.#stage !== 'old version', FINISH_MS)) return;
    throw new Error(`liveness: the cluster was not upgraded ${FINISH_MS} ms after the faults`);
  }

  /** Runs the world until all nodes know that the conversion has ended. */
  async finish(): Promise<void> {
    const { cluster, scheduler, queries } = this.#options;
    const limitMs = FINISH_MS + cluster.historyWindowMs;
    const stages = (): string[] => cluster.hosts.map(({ running }) => (running ? stageOf(running.node) : 'down'));
    if (!(await scheduler.runUntil(() => stages().every((stage) => stage === 'ended'), limitMs))) {
      const problem = `the conversion has not ended ${limitMs} ms after the faults: ${stages().join(', ')}`;
      throw new InvariantViolation('switch-after-successors', problem);
    }
    queries.expectInstants();
    cluster.reached.count('conversions');
    await scheduler.runFor(CONVERTED_MS);
  }

  async #upgrade(): Promise<void> {
    const { cluster, scheduler, queries, prng } = this.#options;
    const host = this.#oldHost;
    while (!queries.hasLastingIndexServed) await scheduler.sleep(RETRY_MS);
    host.highestVersion = NEW_VERSION;
    await scheduler.sleep(prng.unit() * LONGEST_TIME_AT_OLD_VERSION_MS);
    do {
      if (!this.#isRecovering && host.running !== null && host.running.node.version.highest < NEW_VERSION) {
        cluster.kill(host, 'exit');
        await restart(cluster, host);
      }
      await scheduler.sleep(RETRY_MS);
    } while ((await this.#calls.ask(({ upgrade }) => upgrade.run())) !== NEW_VERSION);
  }

  async #watch(): Promise<void> {
    const { cluster, scheduler } = this.#options;
    for (let partitions = cluster.groups; this.#stage !== 'ended'; await scheduler.sleep(POLL_MS)) {
      const stages = cluster.hosts.flatMap(({ running }) => (running === null ? [] : stageOf(running.node)));
      this.#stage = STAGES.findLast((stage) => stage === this.#stage || stages.includes(stage))!;
      if (this.#stage !== 'old version') this.#upgraded.resolve();
      if (cluster.groups > partitions) this.#count('splits');
      partitions = cluster.groups;
    }
  }

  /** Hits the node that takes the steps of the conversion, or one that builds an index. */
  async #kill({ fault, dice }: ConversionKill, endMs: number): Promise<void> {
    const { cluster, scheduler } = this.#options;
    const prng = new Prng(dice);
    while (STAGES.indexOf(this.#stage) < STAGES.indexOf(STAGE_OF_KILL[fault])) {
      if (scheduler.nowMs >= endMs) return;
      await scheduler.sleep(POLL_MS);
    }
    await scheduler.sleep(prng.unit() * prng.pick(KILL_DELAYS_MS));
    const busy = cluster.hosts.filter(
      ({ running }) =>
        running !== null && (running.node.host.meta.isServing || running.node.indexes.stats.building > 0),
    );
    if (busy.length === 0) return;
    this.#count('kills');
    await prng.pick([exit, losePower])(this.#options, prng.pick(busy), prng, LONGEST_DOWN_MS);
  }

  #count(events: 'kills' | 'splits'): void {
    const { reached } = this.#options.cluster;
    if (this.#stage === 'old version' || this.#stage === 'ended') return;
    reached.count(`${events} during a conversion`);
    reached.count(`${events} during a conversion: ${this.#stage}`);
  }
}
