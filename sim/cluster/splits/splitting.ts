// The operator who splits the partitions of one cluster during a run. It must exist before the first node starts. A run
// calls `inflict` beside its other faults, and `finish` when all nodes are back.

import type { SplitRequest } from '../../../src/database/splits/requests.ts';
import type { SplitTuning } from '../../../src/database/splits/tuning.ts';
import type { Scheduler } from '../../ports/scheduler.ts';
import { Prng } from '../../prng.ts';
import { restart } from '../faults/inflict.ts';
import type { Host } from '../host.ts';
import { OperatorCalls } from '../operator-calls.ts';
import type { SimCluster } from '../sim-cluster.ts';
import { leftoverOf } from './leftovers.ts';
import { SplitFaults } from './split-faults.ts';
import type { PlannedSplit, SplitPlan } from './split-plan.ts';

const TIMEOUT_MS = 1500;
const POLL_MS = 50;
/** The operator changes its mind within this time, which is about what a split takes. */
const HESITATION_MS = 300;
/** The policy has this long to begin a split. It begins none if every node stores every key. */
const POLICY_MS = 1500;
/** Faults restart the policy's wait, so a cluster with enough nodes gets this much more time for its first split. */
const DISTURBED_POLICY_MS = 8000;
/** The faults at the steps of a split outlast the other faults by at most this time. */
const OVERTIME_MS = 3000;
/** After the healing, all splits finish within this time. */
const FINISH_MS = 60_000;
/** `SimCluster.hasLastingFaults` ends after this time, because a replica that stays in snapshots blocks a split. */
const LASTING_FAULTS_MS = 10_000;
const CLEANUP_MS = 10_000;

export interface SplittingOptions {
  readonly cluster: SimCluster;
  readonly scheduler: Scheduler;
  readonly plan: SplitPlan;
  /** Stretches the times, for a run with slower links or ticks than an ordinary one. */
  readonly slowness: number;
  /** The first split begins when this resolves, instead of at its planned time. */
  readonly firstSplit?: Promise<void> | undefined;
}

export class Splitting {
  readonly faults: SplitFaults;
  readonly #options: SplittingOptions;
  readonly #calls: OperatorCalls;
  #operating: Promise<void> = Promise.resolve();
  #isDone = false;
  #isFinishing = false;

  constructor(options: SplittingOptions) {
    const { cluster, scheduler, plan, slowness } = options;
    const prng = new Prng(plan.dice);
    this.#options = options;
    this.faults = new SplitFaults(options);
    this.#calls = new OperatorCalls({ cluster, scheduler, prng: prng.fork(), timeoutMs: TIMEOUT_MS * slowness });
    const times: Omit<SplitTuning, 'maxPartitionBytes'> = {
      pollMs: prng.pick([20, 100]) * slowness,
      drainMs: 100 * slowness,
      attemptMs: prng.pick([300, 1000]) * slowness,
      problemMs: prng.pick([300, 2000]) * slowness,
      stableMs: 300 * slowness,
      lastingMs: 500 * slowness,
      sampleMs: 300 * slowness,
    };
    cluster.splitTuning = () => ({ ...times, maxPartitionBytes: cluster.groups < cluster.largeBelow ? -1 : Infinity });
  }

  /** Begins the splits. Resolves when the faults at their steps are undone. The splits may go on. */
  async inflict(untilMs: number): Promise<void> {
    const { scheduler, plan, slowness } = this.#options;
    const endMs = scheduler.nowMs + untilMs + OVERTIME_MS * slowness;
    for (const fault of plan.faults) this.faults.armPlanned(fault);
    this.#operating = this.#operate().catch((error: unknown) => scheduler.fail(error));
    await this.#until(() => this.#isDone || scheduler.nowMs >= endMs);
    await this.faults.end();
  }

  /** Runs the world until the splits have ended, and have left nothing behind. */
  async finish(): Promise<void> {
    const { cluster, scheduler, slowness } = this.#options;
    this.#isFinishing = true;
    const faultsEndMs = scheduler.nowMs + LASTING_FAULTS_MS * slowness;
    const isDone = (): boolean => {
      if (scheduler.nowMs >= faultsEndMs) cluster.hasLastingFaults = false;
      return this.#isDone;
    };
    if (!(await scheduler.runUntil(isDone, FINISH_MS * slowness))) {
      const states = cluster.hosts.map(({ name, running }) => `${name} ${JSON.stringify(running?.node.splits.status)}`);
      throw new Error(
        `liveness: a split has not ended ${FINISH_MS * slowness} ms after the faults: ${states.join(', ')}`,
      );
    }
    await this.#operating;
    const leftover = (): string | undefined => cluster.hosts.map(leftoverOf).find((each) => each !== null);
    for (
      const endMs = scheduler.nowMs + CLEANUP_MS * slowness;
      leftover() !== undefined;
      await scheduler.runFor(POLL_MS)
    ) {
      if (scheduler.nowMs > endMs) throw new Error(`liveness: after the last split, ${leftover()}`);
    }
  }

  async #operate(): Promise<void> {
    const { cluster, scheduler, plan, firstSplit } = this.#options;
    const startMs = scheduler.nowMs;
    for (const split of plan.splits) {
      await ((split === plan.splits[0] && firstSplit) ||
        scheduler.sleep(Math.max(0, startMs + split.atMs - scheduler.nowMs)));
      const before = cluster.groups;
      await this.#perform(split);
      await this.#until(() => this.#isAtRest || this.#givesUp);
      if (cluster.groups === before) continue;
      cluster.reached.count(`splits from ${before === 1 ? 'one partition' : 'several partitions'}`);
      if (before > cluster.lineage.foundingPartitions) cluster.reached.count('second splits');
    }
    this.#isDone = true;
  }

  async #perform({ fault, partitions, dice }: PlannedSplit): Promise<void> {
    const { cluster, scheduler, slowness } = this.#options;
    const prng = new Prng(dice);
    const from = cluster.groups;
    if (partitions <= from) return;
    if (fault === 'automatic-split') {
      await this.#leaveToPolicy();
      if (cluster.groups > from) return;
    } else if (fault !== 'manual-split') {
      const isCancelled = fault === 'cancelled-split';
      await this.#insist({ kind: 'split', partitions: isCancelled ? partitions : 2 * partitions });
      await scheduler.sleep(prng.unit() * HESITATION_MS * slowness);
      await this.#insist(isCancelled ? { kind: 'cancel' } : { kind: 'split', partitions });
      if (cluster.groups === from) cluster.reached.count(isCancelled ? 'splits cancelled' : 'splits retargeted');
      if (isCancelled && prng.chance(0.5)) return;
    }
    // A delayed copy of an earlier request may cancel the split, so the operator asks again.
    while (cluster.groups < partitions && !this.#givesUp) {
      await this.#insist({ kind: 'split', partitions });
      await scheduler.sleep(POLL_MS);
      await this.#until(() => this.#isAtRest || this.#givesUp);
    }
  }

  async #leaveToPolicy(): Promise<void> {
    const { cluster, scheduler, slowness } = this.#options;
    const from = cluster.groups;
    cluster.largeBelow = from + 1;
    cluster.fixesPartitions = false;
    const earlierStarts = new Map(cluster.hosts.map((host) => [host, host.options]));
    await this.#restartWhile((host) => host.options === earlierStarts.get(host) || host.options!.partitions > 0);
    await this.#insist({ kind: 'automatic', enabled: true });
    const endMs = scheduler.nowMs + DISTURBED_POLICY_MS * slowness;
    const hasFewNodes = ({ running }: Host): boolean =>
      running !== null &&
      (running.node.membership.map?.nodes.length ?? Infinity) <= running.node.identity.replicationFactor;
    await this.#until(() => cluster.groups > from || scheduler.nowMs >= endMs || cluster.hosts.some(hasFewNodes));
    // The policy keeps running after a split, when only further growth may raise the count.
    for (let count = 0; count < cluster.groups;) {
      count = cluster.groups;
      await scheduler.sleep(POLICY_MS * slowness);
      await this.#until(() => this.#isAtRest || this.#givesUp);
    }
    await this.#insist({ kind: 'automatic', enabled: false });
    if (cluster.groups > from) cluster.reached.count('automatic splits');
  }

  /** Restarts the nodes one at a time, until none has outdated options. A node that is down gets new options anyway. */
  async #restartWhile(isOutdated: (host: Host) => boolean): Promise<void> {
    const { cluster, scheduler } = this.#options;
    const outdated = (): Host[] => cluster.hosts.filter((host) => !host.isDown && isOutdated(host));
    for (; outdated().length > 0; await scheduler.sleep(POLL_MS)) {
      const host = outdated().find(({ running, isOut }) => running !== null && !isOut);
      if (host === undefined) continue;
      cluster.kill(host, 'exit');
      await restart(cluster, host);
    }
  }

  /** Repeats the request until a node accepts it, or a split has made it pointless. */
  async #insist(request: SplitRequest): Promise<void> {
    const { cluster, scheduler } = this.#options;
    const isPointless = (): boolean => request.kind === 'split' && request.partitions <= cluster.groups;
    while (!isPointless() && !this.#givesUp) {
      if ((await this.#calls.ask(({ splits }) => splits.request(request))) !== null) break;
      await scheduler.sleep(POLL_MS);
    }
    await this.#calls.settled();
  }

  /** Whether all running nodes have the same count, and know of no split. */
  get #isAtRest(): boolean {
    const { hosts, groups } = this.#options.cluster;
    const statuses = hosts.flatMap(({ running }) => running?.node.splits.status ?? []);
    const isOpening = hosts.some(({ isStarting, hasJoined }) => isStarting && hasJoined);
    const haveEnded = statuses.every(({ partitions, split }) => partitions === groups && split === null);
    return statuses.length > 0 && !isOpening && haveEnded;
  }

  /** A mirror cannot split. Its operator waits for a promotion only until the end of the run. */
  get #givesUp(): boolean {
    const { hosts } = this.#options.cluster;
    return this.#isFinishing && hosts.some(({ running }) => running?.node.mirror.role.isMirror === true);
  }

  async #until(isSo: () => boolean): Promise<void> {
    while (!isSo()) await this.#options.scheduler.sleep(POLL_MS);
  }
}
