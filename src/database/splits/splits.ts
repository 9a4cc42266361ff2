import { CairnError } from '../../base/errors.js';
import type { CopyProgress, SplitProgress, SplitStatus } from '../../base/split-json.js';
import { requireFeature } from '../../base/versions.js';
import type { Timer } from '../../ports/clock.js';
import { every, everyOnMetaLeader, everyWhenIdle } from '../../replication/cluster/jobs.js';
import { RpcEndpoint } from '../../replication/cluster/leader-rpc.js';
import type { ClusterMap } from '../../replication/cluster/members/cluster-map.js';
import { checkSplitTarget, committedCount, pendingSplit } from '../../replication/cluster/members/split-state.js';
import { Coordinator, MIRROR_PROBLEM, type CoordinatorOptions } from './coordinator.js';
import { Participant, type ParticipantOptions } from './participant.js';
import { SplitPolicy } from './policy.js';
import { SPLIT, SPLIT_STEP, type SplitRequest } from './requests.js';

export type SplitsOptions = ParticipantOptions & Omit<CoordinatorOptions, 'steps'>;

const REQUEST_MS = 5000;
/** The policy runs this many times within `stableMs`. */
const POLICY_CHECKS = 5;

/** The splits of partitions, on one node. README.md describes the steps. */
export class Splits {
  readonly participant: Participant;
  readonly coordinator: Coordinator;
  readonly #options: SplitsOptions;
  readonly #endpoint: RpcEndpoint<SplitRequest, SplitProgress>;
  readonly #policy: SplitPolicy;
  #timers: readonly Timer[] = [];

  constructor(options: SplitsOptions) {
    this.#options = options;
    this.participant = new Participant(options);
    const steps = new RpcEndpoint(options, SPLIT_STEP, REQUEST_MS, (request) => this.participant.handle(request));
    this.coordinator = new Coordinator({ ...options, steps });
    this.#endpoint = new RpcEndpoint(options, SPLIT, REQUEST_MS, (request) => this.#handle(request));
    this.#policy = new SplitPolicy({ ...options, replicationFactor: options.identity.replicationFactor });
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
    if (split === null) return { partitions, automatic, split };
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
  async request(request: SplitRequest): Promise<SplitProgress> {
    const { features } = this.#options;
    if (request.kind === 'progress' && !features.has('splits')) return { ...this.status, nodes: [] };
    requireFeature(features, 'splits', 'a split of the partitions');
    return this.#endpoint.callLeader(request);
  }

  #splitIfDue(): Promise<unknown> | null {
    const { clusterMap, host, settings } = this.#options;
    const map = clusterMap.current;
    if (map?.autoSplit !== true || this.hasFixedCount || settings.role.isMirror) return null;
    const partitions = this.#policy.wantedCount(map);
    const planned = pendingSplit(map.split, host.groups.length)?.to ?? host.groups.length;
    return partitions > planned ? this.request({ kind: 'split', partitions, isAutomatic: true }) : null;
  }

  /** Runs on the leader of the meta group. */
  async #handle(request: SplitRequest): Promise<SplitProgress> {
    const { clusterMap, host } = this.#options;
    if (!host.meta.isServing) throw host.notServing(host.meta);
    const isPrevented = request.kind === 'split' && request.isAutomatic === true && (await this.#hasFixedNode());
    const map = await clusterMap.change((current) => {
      if (current === null) throw new CairnError('unavailable', 'the cluster is still forming; retry');
      return isPrevented ? null : this.#changeOf(request, current);
    });
    const { status } = this;
    const reports = await this.coordinator.reports(map!, status.split?.partitions ?? 0);
    return { ...status, nodes: reports.map(({ steps: _steps, ...progress }) => progress) };
  }

  async #hasFixedNode(): Promise<boolean> {
    const map = this.#options.clusterMap.current;
    return map !== null && (await this.coordinator.reports(map, 0)).some(({ hasFixedCount }) => hasFixedCount);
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
        return this.#withSplit(map, request.partitions, request.isAutomatic === true);
      case 'cancel':
        if (split?.isAutomatic === true) {
          const remedy = 'turn automatic splits off to cancel it';
          throw new CairnError(
            'split_refused',
            `the cluster has begun this split by itself, and would again; ${remedy}`,
          );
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
  #withSplit(map: ClusterMap, to: number, isAutomatic: boolean): ClusterMap | null {
    const { host, clock, settings } = this.#options;
    const from = host.groups.length;
    const pending = pendingSplit(map.split, from);
    if (isAutomatic && (map.autoSplit !== true || pending?.isAutomatic === false || to <= (pending?.to ?? from))) {
      return null;
    }
    checkSplitTarget(from, to);
    if (to === from || to === pending?.to) return null;
    if (settings.role.isMirror) throw new CairnError('split_refused', MIRROR_PROBLEM);
    // Seals of earlier attempts count as aborted only while the map has their number.
    const attempt = map.split?.attempt ?? 0;
    const requestedAtMs = Math.floor(clock.wallMs());
    return { ...map, split: { from, to, stage: 'waiting', attempt, isAutomatic, requestedAtMs } };
  }
}
