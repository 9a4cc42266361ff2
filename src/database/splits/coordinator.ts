import { CairnError, errorOrThrow, splitRefused } from '../../base/errors.ts';
import { failpoint } from '../../base/failpoints.ts';
import type { ClusterContext } from '../../replication/cluster/context.ts';
import type { ClusterMap } from '../../replication/cluster/members/cluster-map.ts';
import type { Membership } from '../../replication/cluster/members/membership.ts';
import { pendingSplit, type SplitState } from '../../replication/cluster/members/split-state.ts';
import type { Setting, Settings } from '../../replication/cluster/settings.ts';
import type { SplitPolicy } from './policy.ts';
import type { NodeReport } from './requests.ts';
import { askNode, askNodes, prepareSwitch, type SwitchAttemptOptions } from './switch-attempt.ts';

export interface SplitCoordinatorOptions extends SwitchAttemptOptions, Pick<ClusterContext, 'logger'> {
  readonly clusterMap: Setting<ClusterMap>;
  readonly settings: Pick<Settings, 'role'>;
  readonly membership: Pick<Membership, 'moves'>;
  readonly policy: Pick<SplitPolicy, 'isStillDue' | 'restartWait'>;
}

export const MIRROR_PROBLEM = 'a mirror cannot split; a standby can split after its promotion';
const MOVING_PROBLEM = 'replicas are moving between nodes';
const REPORT_MS = 2000;
const FLUSH_MS = 10_000;
const LONG_FLUSH_MS = 500;
/** After this many aborted attempts, the next attempts no longer wait for long requests. */
const DRAINING_ATTEMPTS = 3;
/** After this many aborted attempts, the copies are dropped, so that replicas can move. */
const MAX_ATTEMPTS = 8;
/** Each attempt delays clients, so the pause after an aborted attempt doubles up to this many times `attemptMs`. */
const MAX_PAUSE_FACTOR = 16;
/** A split yields when replicas have waited to move for this many times `problemMs`, while a copy stood still. */
const STALL_FACTOR = 6;

/**
 * Moves a split from stage to stage. It runs on the leader of the meta group, and keeps nothing that the next leader
 * would need: each decision is a compare-and-swap of the cluster map.
 */
export class SplitCoordinator {
  /** Counts the attempts to switch that this node has aborted. */
  abortedAttempts = 0;
  readonly #options: SplitCoordinatorOptions;
  /** When a problem first interrupted the copy. */
  #problemSinceMs: number | null = null;
  /** The previous report of each unfinished copy, and since when it stands still. Empty while no replica waits to move. */
  #copies = new Map<string, { readonly term: number; readonly steps: number; readonly sinceMs: number }>();
  #failures = 0;
  #restUntilMs = -Infinity;

  constructor(options: SplitCoordinatorOptions) {
    this.#options = options;
  }

  /** Takes the next step. Only one call may run at a time. */
  async reconcile(): Promise<void> {
    const { clusterMap, host, policy } = this.#options;
    const map = clusterMap.current;
    const split = pendingSplit(map?.split, host.groups.length);
    if (map === null || split === null || split.stage === 'committed') return;
    // An attempt ends within one call, so this attempt belongs to an earlier leader, or its end was not stored.
    if (split.stage === 'sealing') return this.#abort(split, 'the leader of the cluster map has changed');
    const reports = await this.reports(map, split.to);
    // The switch begins only if the map is still the same, so this check holds up to the seal.
    if (split.isAutomatic && !policy.isStillDue(map, split, reports)) await this.#withdraw(map, split);
    else if (split.stage === 'waiting') await this.#begin(split, reports);
    else await this.#supervise(map, split, reports);
  }

  reports({ nodes }: ClusterMap, to: number): Promise<NodeReport[]> {
    const silent = { state: 'not_reached', copiedBytes: 0, totalBytes: 0, steps: 0, hasFixedCount: false } as const;
    return Promise.all(
      nodes.map(async ({ nodeId }) => {
        const response = await askNode(this.#options, nodeId, { kind: 'report', to }, REPORT_MS).catch(errorOrThrow);
        return (response instanceof CairnError ? undefined : response.report) ?? { id: nodeId, ...silent };
      }),
    );
  }

  async #withdraw(map: ClusterMap, split: SplitState): Promise<void> {
    const { clusterMap, logger, policy } = this.#options;
    const cancelled = { ...split, stage: 'cancelled', problem: undefined } as const;
    await clusterMap.compareAndSwap(map.epoch, () => ({ ...map, split: cancelled }));
    policy.restartWait();
    logger.info(
      { partitions: split.to },
      'the automatic split is withdrawn, because the nodes or the data have changed',
    );
  }

  async #begin(split: SplitState, reports: readonly NodeReport[]): Promise<void> {
    const { logger } = this.#options;
    const problem = this.#problemOf(reports) ?? (this.#hasMoves ? MOVING_PROBLEM : undefined);
    this.#problemSinceMs = null;
    this.#copies.clear();
    if (problem !== undefined) {
      if (problem !== split.problem) await this.#change(split, { problem });
    } else if (!this.#isResting && (await this.#change(split, { stage: 'copying', problem }))) {
      const cause = split.isAutomatic ? 'the cluster has gained nodes or data' : 'it was requested';
      logger.info({ partitions: split.to }, `a split begins, because ${cause}`);
    }
  }

  async #supervise(map: ClusterMap, split: SplitState, reports: readonly NodeReport[]): Promise<void> {
    const { clock, logger, splitTuning } = this.#options;
    if (this.#stalledMs(reports) >= STALL_FACTOR * splitTuning.problemMs) {
      if (await this.#change(split, { stage: 'waiting', problem: MOVING_PROBLEM }))
        logger.warn({}, 'the split makes no progress, and will begin again when the waiting replicas have moved');
      return;
    }
    const problem = this.#problemOf(reports);
    if (problem === undefined) {
      this.#problemSinceMs = null;
      if (reports.every(({ state }) => state === 'ready') && !this.#isResting) await this.#switch(map, split);
      return;
    }
    this.#problemSinceMs ??= clock.monotonicMs();
    if (clock.monotonicMs() - this.#problemSinceMs < splitTuning.problemMs) return;
    await this.#change(split, { stage: 'waiting', problem });
  }

  /** How long a copy has stood still while replicas waited. A copy that hangs reports no problem (rule stalled-work-yields). */
  #stalledMs(reports: readonly NodeReport[]): number {
    const { clock, host } = this.#options;
    const { term } = host.meta.raft;
    const nowMs = clock.monotonicMs();
    const earlier = this.#copies;
    this.#copies = new Map();
    if (!this.#hasMoves) return 0;
    let stalledMs = 0;
    for (const { id, steps } of reports.filter(({ state }) => state !== 'ready')) {
      const previous = earlier.get(id);
      const sinceMs = previous?.term === term && steps <= previous.steps ? previous.sinceMs : nowMs;
      this.#copies.set(id, { term, steps, sinceMs });
      stalledMs = Math.max(stalledMs, nowMs - sinceMs);
    }
    return stalledMs;
  }

  get #hasMoves(): boolean {
    const { moves } = this.#options.membership;
    return moves === null || moves.waiting + moves.moving > 0;
  }

  #problemOf(reports: readonly NodeReport[]): string | undefined {
    if (this.#options.settings.role.isMirror) return MIRROR_PROBLEM;
    // The nodes reopen after a split, and would elect leaders before they have found the broken link again.
    const { ends } = this.#options.host.health.brokenLinks;
    if (ends.length > 0) return `nodes ${ends.join(', ')} have a broken link; check the firewalls and routes`;
    const silent = reports.find(({ state }) => state === 'not_reached');
    if (silent !== undefined) return `node ${silent.id} does not respond; start it, or remove it from the cluster`;
    const unable = reports.find(({ problem }) => problem !== undefined);
    return unable && `node ${unable.id}: ${unable.problem}`;
  }

  get #isResting(): boolean {
    return this.#options.clock.monotonicMs() < this.#restUntilMs;
  }

  async #switch(map: ClusterMap, split: SplitState): Promise<void> {
    const { clusterMap, settings } = this.#options;
    const flushed = await this.#flushAll(map).catch(errorOrThrow);
    if (flushed instanceof CairnError) return this.#abort(split, flushed.message);
    const sealing = await clusterMap.compareAndSwap(map.epoch, () => ({
      ...map,
      split: { ...split, stage: 'sealing', attempt: map.epoch + 1 },
    }));
    failpoint('split-sealing');
    try {
      await prepareSwitch(this.#options, sealing!, this.#failures < DRAINING_ATTEMPTS);
      // Any other change of the map aborts the attempt, so no node can have joined without preparing.
      await clusterMap.change((current) => {
        if (current!.epoch !== sealing!.epoch) throw splitRefused('the cluster map has changed');
        if (settings.role.isMirror || !settings.role.isSettled) throw splitRefused(MIRROR_PROBLEM);
        const balancedNodes = (split.nodes ?? 0) > (map.balancedNodes ?? 0) ? split.nodes : map.balancedNodes;
        return { ...current!, balancedNodes, split: { ...current!.split!, stage: 'committed', problem: undefined } };
      });
      failpoint('split-committed');
    } catch (error) {
      await this.#abort(sealing!.split!, errorOrThrow(error).message);
    }
  }

  /** A long flush is repeated, because the writes that arrived meanwhile would be flushed while clients wait. */
  async #flushAll(map: ClusterMap): Promise<void> {
    const { clock } = this.#options;
    const startedMs = clock.monotonicMs();
    const flush = (): Promise<unknown> => askNodes(this.#options, map, { kind: 'flush' }, FLUSH_MS);
    await flush();
    if (clock.monotonicMs() - startedMs > LONG_FLUSH_MS) await flush();
  }

  /** Writes resume, and the nodes keep their copies for the next attempt. Does nothing if the attempt has committed. */
  async #abort(split: SplitState, reason: string): Promise<void> {
    const { clock, logger, splitTuning } = this.#options;
    const isLast = this.#failures + 1 === MAX_ATTEMPTS;
    const problem = `the switch was aborted, and will be retried: ${reason}`;
    if (!(await this.#change(split, { stage: isLast ? 'waiting' : 'copying', problem }))) return;
    failpoint('split-aborted');
    this.abortedAttempts++;
    this.#restUntilMs = clock.monotonicMs() + splitTuning.attemptMs * Math.min(2 ** this.#failures, MAX_PAUSE_FACTOR);
    this.#failures = isLast ? 0 : this.#failures + 1;
    logger.warn({ reason }, 'the switch to the new partitions was aborted, and will be retried');
  }

  /** Resolves with false if the split is no longer in the state `seen`. */
  async #change(seen: SplitState, fields: Partial<SplitState>): Promise<boolean> {
    let isSame = false;
    await this.#options.clusterMap.change((current) => {
      const { split } = current!;
      isSame = split?.to === seen.to && split.stage === seen.stage && split.attempt === seen.attempt;
      return isSame ? { ...current!, split: { ...split!, ...fields } } : null;
    });
    return isSame;
  }
}
