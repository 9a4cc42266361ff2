// Puts fences and promotions together on one node. While the setting `mirror` names unfinished work,
// the leader of the meta group does its next step, and repeats one that has failed. Otherwise no timer runs.

import type { PromotionJson } from '../../../base/promotion-json.js';
import type { MirrorState } from '../state.js';
import { Fences, type FencesOptions } from './fence.js';
import { promote, type PromoteOptions } from './promote.js';
import { Promoter, type PromoterOptions } from './promoter.js';
import { LivenessCheck, type LivenessCheckOptions } from './liveness-check.js';
import { isSealing, type FormerSource } from './stages.js';
import { TaskRunner, type Task } from './task-runner.js';
import { Undo, type UndoOptions } from './undo.js';
import { CairnError, errorOrThrow } from '../../../base/errors.js';
import { answerWith, callFence, isLineageOver, reasonsOf } from './fence-calls.js';

export type SwitchoverOptions = Omit<
  FencesOptions & PromoteOptions & PromoterOptions & LivenessCheckOptions & UndoOptions,
  'liveness' | 'undo' | 'failure'
>;

const RETRY_MS = 200;
const FENCE_AGAIN_MS = 1000;

export class Switchover {
  readonly fences: Fences;
  readonly formerSources: FormerSources;
  readonly #options: SwitchoverOptions;
  readonly #promoter: Promoter;
  readonly #liveness: LivenessCheck;
  readonly #steps: TaskRunner;
  /** Fences former sources. This work has its own runner, because it continues during later fences and promotions. */
  readonly #fencing: TaskRunner;

  constructor(options: SwitchoverOptions) {
    this.#options = options;
    this.#liveness = new LivenessCheck(options);
    this.#promoter = new Promoter({ ...options, undo: new Undo(options) });
    this.fences = new Fences({ ...options, liveness: this.#liveness });
    this.formerSources = new FormerSources(options);
    this.#steps = new TaskRunner(options, () => this.#taskOf(options.role.state));
    this.#fencing = new TaskRunner(options, () => this.#fencingOf(options.role.state));
  }

  promote(isForced: boolean): Promise<PromotionJson> {
    return promote({ ...this.#options, liveness: this.#liveness, failure: () => this.#steps.failure }, isForced);
  }

  /** Call it after each change of the state, and when the node starts or stops. */
  reconcile(isRunning: boolean): void {
    this.#steps.reconcile(isRunning);
    this.#fencing.reconcile(isRunning);
  }

  #fencingOf({ unfenced }: MirrorState): Task | null {
    if (unfenced === undefined) return null;
    const name = `fence for ${unfenced.at(-1)?.successorId}`;
    return { name, intervalMs: FENCE_AGAIN_MS, run: () => this.formerSources.fence(unfenced) };
  }

  #taskOf(state: MirrorState): Task | null {
    const { fence, mark, promotion, history, divergence } = state;
    const promoter = this.#promoter;
    const task = (name: string, run: Task['run'], intervalMs = RETRY_MS): Task => ({
      name: `${name} ${promotion?.id ?? state.generation}`,
      intervalMs,
      run,
    });
    if (fence && mark === null)
      return task(`seal ${fence.lastRevision} ${fence.isForced}`, () => this.fences.seal(state));
    if (promotion === undefined || promotion.stage === 'refused' || promotion.stage === 'done') return null;
    if (isSealing(promotion)) {
      const step = promotion.stage === 'undoing' ? 'undo' : 'close';
      return task(step, () => promoter[step](state, promotion));
    }
    if (divergence !== null || history!.id !== promotion.parentId) {
      return task('refuse', () => promoter.refuse(promotion, 'another cluster has become the source meanwhile'));
    }
    const { lastRevision } = promotion;
    const hasAll = lastRevision > 0 && mark!.revision >= lastRevision;
    if (hasAll) return task('stop following', () => promoter.stopFollowing(promotion));
    // The fence request is repeated, to learn whether the source has been promoted again itself.
    return task('fence', () => promoter.fence(promotion), FENCE_AGAIN_MS);
  }
}

/**
 * A forced promotion leaves a source behind that may still take writes. The promoted cluster stores that, shows it to
 * operators, and sends a fence until one arrives. It continues even after it has handed its role to another cluster, as
 * nobody else knows of that source.
 */
class FormerSources {
  readonly #options: SwitchoverOptions;

  constructor(options: SwitchoverOptions) {
    this.#options = options;
  }

  /** Runs on the leader of the meta group. Rejects while any former source may still accept writes. */
  async fence(all: readonly FormerSource[]): Promise<void> {
    const failures = await Promise.all(all.map((each) => this.#fence(each).catch(errorOrThrow)));
    const failure = failures.find((each) => each instanceof CairnError);
    if (failure === undefined) return;
    const text = `the former source is not fenced, so both clusters may take writes: ${failure.message}`;
    throw new CairnError('unavailable', text);
  }

  /** Forgets the former sources, which an operator declares gone. Rejects with `name_not_found` if there is none. */
  async forget(): Promise<void> {
    const { role } = this.#options;
    const { unfenced = [] } = await role.latest();
    if (unfenced.length === 0)
      throw new CairnError('name_not_found', 'this cluster has no former source left to fence');
    for (const each of unfenced) await this.#drop(each);
  }

  async #fence(former: FormerSource): Promise<void> {
    const { link, requestTimeoutMs, logger } = this.#options;
    if (link === null) throw new CairnError('unavailable', 'this node was started without --mirror-from');
    const fence = { successorId: former.successorId, isForced: true };
    const answers = await callFence(link, former.historyId, fence, requestTimeoutMs);
    const confirmed = answerWith(answers, 'fenced', 'taken');
    if (confirmed === null && !isLineageOver(answers)) throw new CairnError('unavailable', reasonsOf(answers));
    await this.#drop(former);
    if (confirmed?.outcome === 'fenced') logger.info({ endpoint: confirmed.endpoint }, 'the former source is fenced');
    else
      logger.warn({ reason: reasonsOf(answers) }, 'the former source is gone, and another cluster may take writes too');
  }

  #drop({ successorId }: FormerSource): Promise<void> {
    return this.#options.role.setting.update((state) => {
      const { unfenced = [] } = state!;
      const others = unfenced.filter((each) => each.successorId !== successorId);
      if (others.length === unfenced.length) return null;
      return { ...state!, unfenced: others.length > 0 ? others : undefined };
    });
  }
}
