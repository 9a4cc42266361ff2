// Puts fences and promotions together on one node. While the setting `mirror` names unfinished work,
// the leader of the meta group does its next step, and repeats one that has failed. Otherwise no timer runs.

import { errorOrThrow } from '../../base/errors.js';
import { bugPlanted } from '../../base/mutations.js';
import type { PromotionJson } from '../../base/promotion-json.js';
import { every } from '../../cluster/jobs.js';
import type { Timer } from '../../ports/clock.js';
import type { MirrorState } from '../state.js';
import { Fences, type FencesOptions } from './fence.js';
import { promote, type PromoteOptions } from './promote.js';
import { Promoter, type PromoterOptions } from './promoter.js';
import { RollCall, type RollCallOptions } from './roll-call.js';
import { isSealing } from './stages.js';
import { Undo, type UndoOptions } from './undo.js';

export type SwitchoverOptions = Omit<
  FencesOptions & PromoteOptions & PromoterOptions & RollCallOptions & UndoOptions,
  'rollCall' | 'undo' | 'failure'
>;

interface Task {
  /** Tasks with one name do the same work. */
  readonly name: string;
  /** It begins again so long after its last begin, until the state asks for something else. */
  readonly intervalMs: number;
  readonly run: () => Promise<void>;
}

const TICK_MS = 100;
const RETRY_MS = 200;
const FENCE_AGAIN_MS = 1000;
const FORMER_SOURCE_MS = 5000;

export class Switchover {
  readonly fences: Fences;
  readonly #options: SwitchoverOptions;
  readonly #promoter: Promoter;
  readonly #rollCall: RollCall;
  #timer: Timer | null = null;
  /** A task that still runs does not delay another one: it may wait for a source that is gone. */
  #last: { readonly name: string; readonly againMs: number; isBusy: boolean; failure: string | null } | null = null;

  constructor(options: SwitchoverOptions) {
    this.#options = options;
    this.#rollCall = new RollCall(options);
    this.#promoter = new Promoter({ ...options, undo: new Undo(options) });
    this.fences = new Fences({ ...options, rollCall: this.#rollCall });
  }

  promote(isForced: boolean): Promise<PromotionJson> {
    return promote(
      { ...this.#options, rollCall: this.#rollCall, failure: () => this.#last?.failure ?? null },
      isForced,
    );
  }

  /** Call it after each change of the state, and when the node starts or stops. */
  reconcile(isRunning: boolean): void {
    const { role, host, clock, logger } = this.#options;
    const task = isRunning ? this.#taskOf(role.state) : null;
    if (task === null) {
      this.#timer?.cancel();
      this.#timer = this.#last = null;
      return;
    }
    this.#timer ??= every(clock, TICK_MS, () => this.reconcile(true));
    const before = this.#last?.name === task.name ? this.#last : null;
    const nowMs = clock.monotonicMs();
    if (!host.meta.isServing || (before !== null && (before.isBusy || nowMs < before.againMs))) return;
    const last = { name: task.name, againMs: nowMs + task.intervalMs, isBusy: true, failure: before?.failure ?? null };
    this.#last = last;
    const failed = (error: unknown): string => {
      const reason = errorOrThrow(error).message;
      if (reason !== last.failure && last === this.#last)
        logger.warn({ reason }, 'a step of a promotion will be repeated');
      return reason;
    };
    // The state changes within the apply of an entry, where nothing may be proposed.
    void Promise.resolve()
      .then(task.run)
      .then(() => null, failed)
      .then((failure) => Object.assign(last, { failure, isBusy: false }));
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
    if (promotion === undefined || promotion.stage === 'refused') return null;
    if (promotion.stage === 'done') {
      if (promotion.unfencedId === null) return null;
      return task('fence the former source', () => promoter.fenceFormerSource(promotion), FORMER_SOURCE_MS);
    }
    if (isSealing(promotion)) {
      const step = promotion.stage === 'undoing' ? 'undo' : 'close';
      return task(step, () => promoter[step](state, promotion));
    }
    if (divergence !== null || history!.id !== promotion.parentId) {
      return task('refuse', () => promoter.refuse(promotion, 'another cluster has become the source meanwhile'));
    }
    const { lastRevision } = promotion;
    const hasAll = lastRevision > 0 && (mark!.revision >= lastRevision || bugPlanted('promotion-before-last-revision'));
    if (hasAll) return task('stop following', () => promoter.stopFollowing(promotion));
    // It is repeated to learn whether the source has been promoted itself.
    return task('fence', () => promoter.fence(promotion), FENCE_AGAIN_MS);
  }
}
