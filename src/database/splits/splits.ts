import { CairnError, splitRefused } from '../../base/errors.ts';
import type { CopyProgress, PlannedSplitJson, SplitProgress, SplitSpace, SplitStatus } from '../../base/split-json.ts';
import type { Timer } from '../../ports/clock.ts';
import { every, everyOnMetaLeader, everyWhenIdle } from '../../replication/cluster/jobs.ts';
import { checkFence, RpcEndpoint, type Fenced } from '../../replication/cluster/leader-rpc.ts';
import type { ClusterMap } from '../../replication/cluster/members/cluster-map.ts';
import {
  checkSplitTarget,
  committedCount,
  holdsMoves,
  pendingSplit,
  type SplitPlan,
  type SplitState,
} from '../../replication/cluster/members/split-state.ts';
import { bytesForCopy } from './children.ts';
import { SplitCoordinator, MIRROR_PROBLEM, type SplitCoordinatorOptions } from './coordinator.ts';
import { Participant, type ParticipantOptions } from './participant.ts';
import { findLargePartitions } from './partition-sizes.ts';
import { SplitPolicy } from './policy.ts';
import { SPLIT_RPC, SPLIT_STEP, type SplitRequest } from './requests.ts';

export type SplitsOptions = ParticipantOptions & Omit<SplitCoordinatorOptions, 'steps' | 'policy'>;

const REQUEST_MS = 5000;
/** The policy runs this many times within `stableMs`. */
const POLICY_CHECKS = 5;
/** `space` assumes this factor, which is that of the first split of three nodes. */
const USUAL_FACTOR = 4;

/** The splits of partitions, on one node. README.md describes the steps. */
export class Splits {
  readonly participant: Participant;
  readonly coordinator: SplitCoordinator;
  /** Undefined unless more nodes would need an automatic split. */
  space?: SplitSpace | undefined;
  readonly #options: SplitsOptions;
  readonly #endpoint: RpcEndpoint<SplitRequest, SplitProgress>;
  readonly #policy: SplitPolicy;
  #loggedPlan: string | undefined;
  #timers: readonly Timer[] = [];

  constructor(options: SplitsOptions) {
    this.#options = options;
    this.participant = new Participant(options);
    const steps = new RpcEndpoint(options, SPLIT_STEP, REQUEST_MS, (request) => this.participant.handle(request));
    this.#policy = new SplitPolicy({ ...options, replicationFactor: options.identity.replicationFactor });
    this.coordinator = new SplitCoordinator({ ...options, steps, policy: this.#policy });
    this.#endpoint = new RpcEndpoint(options, SPLIT_RPC, REQUEST_MS, (request) => this.#handle(request));
  }

  start(): void {
    const { clock, host, logger, partitions, splitTuning } = this.#options;
    if (partitions > host.groups.length) {
      logger.warn(
        { partitions: host.groups.length },
        `--partitions ${partitions} has no effect, because the cluster has fewer partitions; ` +
          'omit the option, or run `cairn cluster split`',
      );
    }
    this.#timers = [
      every(clock, splitTuning.pollMs, () => this.participant.reconcile()),
      everyOnMetaLeader(this.#options, splitTuning.pollMs, () => this.coordinator.reconcile()),
      everyWhenIdle(this.#options, splitTuning.stableMs / POLICY_CHECKS, () => this.#splitIfDue()),
      everyWhenIdle(this.#options, splitTuning.stableMs, () => this.#measureSpace()),
      everyWhenIdle(this.#options, splitTuning.sampleMs, () => this.#measurePartitions()),
    ];
    this.participant.reconcile();
  }

  close(): void {
    for (const timer of this.#timers) timer.cancel();
    this.participant.close();
  }

  /** What this node knows. */
  get status(): SplitStatus {
    const { clusterMap, host } = this.#options;
    const partitions = host.groups.length;
    const automatic = clusterMap.current?.autoSplit === true;
    const split = pendingSplit(clusterMap.current?.split, partitions);
    const planned = this.#planned;
    if (split === null) return { partitions, automatic, split, ...(planned && { planned }) };
    const { to, stage, isAutomatic, requestedAtMs, problem } = split;
    return {
      partitions,
      automatic,
      split: {
        partitions: to,
        stage: stage === 'waiting' || stage === 'copying' ? stage : 'switching',
        isAutomatic,
        requestedAt: new Date(requestedAtMs).toISOString(),
        ...(problem !== undefined && { problem }),
      },
    };
  }

  get hasFixedCount(): boolean {
    return this.participant.hasFixedCount;
  }

  get localProgress(): CopyProgress {
    return this.participant.progress;
  }

  /**
   * Asks the leader of the meta group, and resolves when the request is stored. The split itself runs in the
   * background. Rejects with `split_refused` or `invalid_request`. It is safe to repeat a request.
   */
  request(request: SplitRequest): Promise<SplitProgress> {
    return this.#endpoint.callLeader(request);
  }

  get #planned(): PlannedSplitJson | undefined {
    const { clusterMap, host } = this.#options;
    const plan = clusterMap.current?.plannedSplit;
    if (plan?.term !== host.meta.raft.term || plan.to <= host.groups.length || !this.#mayBeDue) return undefined;
    return describePlan(plan);
  }

  get #isAutomatic(): boolean {
    const { clusterMap, settings } = this.#options;
    return clusterMap.current?.autoSplit === true && !this.hasFixedCount && !settings.role.isMirror;
  }

  get #activeNodes(): number {
    return this.#options.clusterMap.current?.nodes.filter(({ state }) => state === 'active').length ?? 0;
  }

  /** While every node stores every key, no split is due, so the nodes neither sample nor report. */
  get #mayBeDue(): boolean {
    return this.#isAutomatic && this.#activeNodes > this.#options.identity.replicationFactor;
  }

  async #measurePartitions(): Promise<void> {
    const { participant } = this;
    participant.largePartitions = this.#mayBeDue
      ? await findLargePartitions(this.#options, participant.largePartitions)
      : [];
  }

  async #measureSpace(): Promise<void> {
    const { clusterMap, engine, host, identity } = this.#options;
    const { length } = host.groups;
    const hasFewPartitions = length <= Math.max(this.#activeNodes, identity.replicationFactor);
    this.space =
      this.#isAutomatic && hasFewPartitions && !holdsMoves(clusterMap.current?.split, length)
        ? { neededBytes: bytesForCopy(this.#options, USUAL_FACTOR * length), freeBytes: await engine.space.freeBytes() }
        : undefined;
  }

  async #splitIfDue(): Promise<void> {
    const { clusterMap, host } = this.#options;
    this.#logPlan();
    const map = clusterMap.current;
    if (map === null || !host.meta.isServing) return;
    const pending = pendingSplit(map.split, host.groups.length);
    // A change of the map would abort the switch.
    if (pending?.stage === 'sealing' || pending?.stage === 'committed') return;
    const decides = this.#mayBeDue && pending?.isAutomatic !== false;
    if (!decides) this.#policy.restartWait();
    const {
      due,
      plannedSplit,
      balancedNodes = map.balancedNodes,
    } = decides ? this.#policy.decide(map, await this.coordinator.reports(map, 0)) : {};
    const next = { ...map, plannedSplit, balancedNodes };
    if (due !== undefined && pending === null) next.split = { ...this.#newSplit(map, due.to, true), ...due };
    if (JSON.stringify(next) !== JSON.stringify(map)) await clusterMap.compareAndSwap(map.epoch, () => next);
  }

  /** Every node logs the plan, because an operator probably reads the log of the node that has just joined. */
  #logPlan(): void {
    const { logger } = this.#options;
    const { planned, split } = this.status;
    const text = planned?.message;
    if (text === this.#loggedPlan) return;
    this.#loggedPlan = text;
    if (text !== undefined) logger.info({}, text);
    else if (split === null) logger.info({}, 'the automatic split is no longer planned');
  }

  /** Runs on the leader of the meta group. */
  async #handle(request: SplitRequest & Fenced): Promise<SplitProgress> {
    const { clusterMap, host } = this.#options;
    if (!host.meta.isServing) throw host.notServing(host.meta);
    const map = await clusterMap.change((current) => {
      if (current === null) throw new CairnError('unavailable', 'the cluster is still forming; retry');
      const next = this.#changeOf(request, current);
      if (next !== null) checkFence(request, current.epoch, 'the cluster map');
      return next;
    });
    const { status } = this;
    const reports = await this.coordinator.reports(map!, status.split?.partitions ?? 0);
    return { ...status, nodes: reports.map(({ steps: _steps, largePartitions: _large, ...progress }) => progress) };
  }

  #changeOf(request: SplitRequest, map: ClusterMap): ClusterMap | null {
    if (request.kind === 'progress') return null;
    const { length } = this.#options.host.groups;
    if (committedCount(map.split, length) > length) {
      throw new CairnError('not_ready', 'the nodes are switching to the new partitions; retry');
    }
    const split = pendingSplit(map.split, length);
    const cancelled = split && ({ ...split, stage: 'cancelled', problem: undefined } as const);
    switch (request.kind) {
      case 'split':
        return this.#withSplit(map, request.partitions);
      case 'cancel':
        if (split?.isAutomatic === true) {
          const remedy = 'turn automatic splits off to cancel it';
          throw splitRefused(`the cluster has begun this split by itself, and would again; ${remedy}`);
        }
        return cancelled && { ...map, split: cancelled };
      case 'automatic': {
        if (request.enabled === (map.autoSplit === true)) return null;
        const cancels = !request.enabled && cancelled?.isAutomatic === true;
        return { ...map, autoSplit: request.enabled, ...(cancels && { split: cancelled }) };
      }
    }
  }

  /** A request for another count replaces the split in progress, and the copies begin again. */
  #withSplit(map: ClusterMap, to: number): ClusterMap | null {
    const { host, settings } = this.#options;
    const from = host.groups.length;
    const pending = pendingSplit(map.split, from);
    checkSplitTarget(from, to);
    if (to === from) return null;
    // A split that an operator has asked for must not be withdrawn.
    if (to === pending?.to) return pending.isAutomatic ? { ...map, split: { ...pending, isAutomatic: false } } : null;
    if (settings.role.isMirror) throw splitRefused(MIRROR_PROBLEM);
    return { ...map, split: this.#newSplit(map, to, false) };
  }

  #newSplit(map: ClusterMap, to: number, isAutomatic: boolean): SplitState {
    const { host, clock } = this.#options;
    // Seals of earlier attempts count as aborted only while the map has their number.
    const attempt = map.split?.attempt ?? 0;
    const requestedAtMs = Math.floor(clock.wallMs());
    return { from: host.groups.length, to, stage: 'waiting', attempt, isAutomatic, requestedAtMs };
  }
}

function describePlan({ to, reason, beginsAtMs }: SplitPlan): PlannedSplitJson {
  const beginsAt = new Date(beginsAtMs).toISOString();
  const cause = reason === 'nodes' ? 'the cluster has more nodes than before' : 'most partitions are large';
  const message =
    `an automatic split into ${to} partitions will begin at ${beginsAt.replace(/\.\d+/, '')}, because ${cause}; ` +
    `start it now with \`cairn cluster split --partitions ${to}\`, ` +
    'or prevent it with `cairn cluster split --automatic off`; a split cannot be undone' +
    (reason === 'nodes' ? ', so if you are replacing a node, remove the old node before that time' : '');
  return { partitions: to, reason, beginsAt, message };
}
