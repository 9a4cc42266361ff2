// A switchover has two sides. The source is *fenced*, so that it accepts no more writes (fence.ts), and the standby is
// *promoted* to be the new source (promoter.ts). Each side takes several steps, and any node may crash between them.
//
// So each cluster stores its stage in the setting `mirror` (stages.ts), and this file derives the next step from that
// setting alone. The leader of the meta group repeats the step until the setting changes (task-runner.ts). A new leader
// therefore continues where the old leader stopped. README.md lists the steps.

import type { PromotionJson } from '../../../base/promotion-json.ts';
import type { MirrorState } from '../state.ts';
import { Fences } from './fence.ts';
import { promote } from './promote.ts';
import { Promoter } from './promoter.ts';
import type { LivenessCheck } from './liveness-check.ts';
import { isSealing, type FormerSource } from './stages.ts';
import { TaskRunner, type Task } from './task-runner.ts';
import { CairnError, errorOrThrow } from '../../../base/errors.ts';
import { answerWith, callFence, isLineageOver, reasonsOf } from './fence-calls.ts';
import type { MirrorContext } from '../context.ts';

const RETRY_MS = 200;
const FENCE_INTERVAL_MS = 1000;

export class Switchover {
  readonly fences: Fences;
  readonly #context: MirrorContext;
  readonly #promoter: Promoter;
  readonly #liveness: LivenessCheck;
  readonly #stepRunner: TaskRunner;
  /** Fences former sources. This work has its own runner, because it continues during later fences and promotions. */
  readonly #formerSourceRunner: TaskRunner;

  constructor(context: MirrorContext, liveness: LivenessCheck, sendHeartbeat: () => void) {
    this.#context = context;
    this.#liveness = liveness;
    this.#promoter = new Promoter(context, sendHeartbeat);
    this.fences = new Fences(context, this.#liveness);
    this.#stepRunner = new TaskRunner(context, () => this.#nextStep(context.role.state));
    this.#formerSourceRunner = new TaskRunner(context, () => this.#formerSourceTask(context.role.state));
  }

  promote(isForced: boolean): Promise<PromotionJson> {
    const parts = { liveness: this.#liveness, recordCopy: this.#promoter.recordCopy };
    return promote({ ...this.#context, ...parts, failure: () => this.#stepRunner.failure }, isForced);
  }

  /** Starts or stops tasks to match the setting. Call it after each change, and when the node starts or stops. */
  reconcile(isRunning: boolean): void {
    this.#stepRunner.reconcile(isRunning);
    this.#formerSourceRunner.reconcile(isRunning);
  }

  #formerSourceTask({ unfenced }: MirrorState): Task | null {
    if (unfenced === undefined) return null;
    const name = `fence for ${unfenced.at(-1)?.successorId}`;
    return { name, intervalMs: FENCE_INTERVAL_MS, run: () => this.#fenceFormerSources(unfenced) };
  }

  /** Returns the step that this cluster must run next, or null if no fence or promotion is unfinished. */
  #nextStep(state: MirrorState): Task | null {
    const { fence, mark, promotion, history, divergence } = state;
    const promoter = this.#promoter;
    const task = (name: string, run: Task['run'], intervalMs = RETRY_MS): Task => ({
      name: `${name} ${promotion?.id ?? state.generation}`,
      intervalMs,
      run,
    });
    // This cluster is a fenced source. It has no watermark until its partitions are sealed.
    if (fence && mark === null)
      return task(`seal ${fence.lastRevision} ${fence.isForced}`, () => this.fences.seal(state));
    if (promotion === undefined || promotion.stage === 'refused' || promotion.stage === 'done') return null;
    // This cluster is being promoted, and has already stopped following its source.
    if (isSealing(promotion)) {
      const step = promotion.stage === 'undoing' ? 'undo' : 'close';
      return task(step, () => promoter[step](state, promotion));
    }
    // The stage is `fencing`: this cluster follows its source until it has the last write.
    if (divergence !== null || history!.id !== promotion.parentId) {
      return task('refuse', () => promoter.refuse(promotion, 'another cluster has become the source meanwhile'));
    }
    const { lastRevision } = promotion;
    const hasAllWrites = lastRevision > 0 && mark!.revision >= lastRevision;
    if (hasAllWrites) return task('stop following', () => promoter.stopFollowing(promotion));
    // The fence request is repeated, to learn whether the source has been promoted again itself.
    return task('fence', () => promoter.fence(promotion), FENCE_INTERVAL_MS);
  }

  /**
   * A forced promotion leaves a source behind that may still accept writes. The promoted cluster stores that fact,
   * shows it to operators, and repeats the fence request until it arrives. The cluster continues even after it has
   * handed its role to another cluster, because no other cluster knows of that source.
   *
   * Runs on the leader of the meta group. Rejects while any former source may still accept writes.
   */
  async #fenceFormerSources(all: readonly FormerSource[]): Promise<void> {
    const failures = await Promise.all(all.map((each) => this.#fenceFormerSource(each).catch(errorOrThrow)));
    const failure = failures.find((each) => each instanceof CairnError);
    if (failure === undefined) return;
    const text = `the former source is not demoted, so both clusters may take writes: ${failure.message}`;
    throw new CairnError('unavailable', text);
  }

  /** Forgets the former sources, which an operator declares gone. Rejects with `name_not_found` if there is none. */
  async forgetFormerSources(): Promise<void> {
    const { role } = this.#context;
    const { unfenced = [] } = await role.latest();
    if (unfenced.length === 0)
      throw new CairnError(
        'name_not_found',
        'there is no former source to forget: none is waiting to be demoted after a forced promotion',
      );
    for (const each of unfenced) await this.#forgetFormerSource(each);
  }

  async #fenceFormerSource(former: FormerSource): Promise<void> {
    const { link, requestTimeoutMs, logger } = this.#context;
    if (link === null)
      throw new CairnError(
        'unavailable',
        'this node cannot reach the former source, because the node was started without --mirror-from',
      );
    const fence = { successorId: former.successorId, isForced: true };
    const answers = await callFence(link, former.historyId, fence, requestTimeoutMs);
    const confirmed = answerWith(answers, 'fenced', 'taken');
    if (confirmed === null && !isLineageOver(answers)) throw new CairnError('unavailable', reasonsOf(answers));
    await this.#forgetFormerSource(former);
    if (confirmed?.outcome === 'fenced')
      logger.info({ endpoint: confirmed.endpoint }, 'the former source has been demoted');
    else
      logger.warn(
        { reason: reasonsOf(answers) },
        'stopped trying to demote the former source, because it was rebuilt or replaced; ' +
          'another cluster may be accepting writes as well as this one',
      );
  }

  #forgetFormerSource({ successorId }: FormerSource): Promise<void> {
    return this.#context.role.setting.update((state) => {
      const { unfenced = [] } = state!;
      const others = unfenced.filter((each) => each.successorId !== successorId);
      if (others.length === unfenced.length) return null;
      return { ...state!, unfenced: others.length > 0 ? others : undefined };
    });
  }
}
