// The source's side of a promotion (rule planned-promotion-loses-nothing).
//
// A standby must not accept writes while its source does, and must know the source's last revision. So it *fences* the
// source: one compare-and-swap turns the source into a mirror, and names its successor. The leader of the meta group
// waits until all nodes know the new role, and chooses a last revision above their clocks. It seals the partitions at
// that revision, and stores the revision as the watermark. The successor learns the revision from its next heartbeat.
//
// An earlier, read-only call checks for temporary obstacles. The fence itself is rejected only for permanent reasons,
// so a delayed duplicate of a rejected request cannot fence the source.

import { wallMsAt } from '../../../base/clock-steps.ts';
import { invalidRequest, CairnError, errorOrThrow } from '../../../base/errors.ts';
import type { Revision } from '../../../base/times.ts';
import type { MirrorAnswer, MirrorFields } from '../link.ts';
import type { MirrorState } from '../state.ts';
import { FENCE_OUTCOMES, type FenceOutcome } from './fence-calls.ts';
import type { LivenessCheck } from './liveness-check.ts';
import type { Fence } from './stages.ts';
import type { MirrorContext } from '../context.ts';

const HISTORY_ID = /^[0-9a-f]{1,64}$/;

export class Fences {
  readonly #context: MirrorContext;
  readonly #liveness: LivenessCheck;

  constructor(context: MirrorContext, liveness: LivenessCheck) {
    this.#context = context;
    this.#liveness = liveness;
  }

  /**
   * Handles a standby's fence request, on any node. The fence is stored before it is confirmed, and `seal` completes it
   * later.
   */
  async answer(
    caller: { readonly standby: string; readonly historyId: string },
    request: NonNullable<MirrorFields['fence']>,
  ): Promise<MirrorAnswer> {
    const { role, clock, logger } = this.#context;
    const { standby: successor, historyId } = caller;
    const successorId = request.successorId ?? '';
    if (successor === '' || !HISTORY_ID.test(successorId)) {
      throw invalidRequest(
        'invalid request to demote the source: it lacks the name of the standby that takes over, ' +
          'or the history id that the standby will use',
      );
    }
    const before = outcomeOf(await role.latest(), historyId, successorId);
    if (request.isCheck === true && before === 'ready') return this.#check(successor);
    const isForced = request.isForced === true;
    const currentAtMs = isForced ? this.#lastFollowedMs(successor) : clock.wallMs();
    const fence = { successor, successorId, isForced, lastRevision: 0, currentAtMs };
    if (request.isCheck !== true) await role.setting.update((state) => state && fenced(state, historyId, fence));
    const outcome = outcomeOf(role.state, historyId, successorId);
    if (before === 'ready' && outcome === 'fenced') {
      logger.warn(
        { standby: successor, forced: fence.isForced },
        'this source is demoted and accepts no more writes of its own, because a standby is taking over',
      );
    }
    return { fenced: { outcome: FENCE_OUTCOMES[outcome], successor: role.state.fence?.successor ?? '' } };
  }

  /** Completes the fence on the leader of the meta group. After a CairnError it must be called again. */
  async seal({ generation, fence }: MirrorState): Promise<void> {
    const { role, partitions, clock, logger } = this.#context;
    const change = (next: (stored: Fence) => Partial<MirrorState>): Promise<unknown> =>
      role.setting.change((state) =>
        state?.fence && state.generation === generation && state.mark === null
          ? { ...state, ...next(state.fence) }
          : null,
      );
    const { lastRevision: revision, isForced } = fence!;
    if (revision === 0) {
      // The revision is stored first, so that all seals use the same revision, even across a leader change.
      const chosen = await this.#lastRevision(isForced);
      await change((stored) => ({ fence: { ...stored, lastRevision: stored.lastRevision || chosen } }));
      return;
    }
    const sealed = await partitions.seal(generation, { above: revision, highest: revision });
    await change(({ currentAtMs = clock.wallMs() }) => ({
      mark: { revision, indexes: sealed.map(({ index }) => index), currentAtMs },
    }));
    logger.info(
      { revision },
      'this cluster, which is handing over to a standby, has finished all writes that were in progress; ' +
        'the standby can now copy them and take over',
    );
  }

  /** Returns the latest time known to precede the promotion. A forced fence may arrive days after the promotion. */
  #lastFollowedMs(successor: string): number {
    const { role, standbys, engine } = this.#context;
    const listed = standbys.all.find(({ name }) => name === successor);
    return listed?.markedAtMs ?? wallMsAt(engine.clockSteps, listed?.heldFrom ?? role.state.history?.beganAt ?? 0);
  }

  async #lastRevision(isForced: boolean): Promise<Revision> {
    const { timestamps, host } = this.#context;
    const { clock, silent } = await this.#liveness.run();
    if (!isForced) mustBeNone(silent, 'unavailable');
    // A read that began before the liveness check may have advanced a leader's clock after that leader responded.
    return Math.max(clock, await timestamps.latestClock(host.groups.map(({ partition }) => partition)));
  }

  /** Rejects with `mirror_refused` if a planned fence could not be completed now. */
  async #check(successor: string): Promise<MirrorAnswer> {
    const { timestamps, host, standbys, mirrorFrom } = this.#context;
    mustBeNone((await this.#liveness.run()).silent, 'mirror_refused');
    await timestamps.latestClock(host.groups.map(({ partition }) => partition)).catch((error: unknown) => {
      throw new CairnError('mirror_refused', errorOrThrow(error).message);
    });
    const own =
      mirrorFrom === undefined ? [] : [{ name: mirrorFrom.standby, revision: host.now(), heldFrom: host.now() }];
    const others = standbys.all.filter(({ name }) => name !== successor && name !== mirrorFrom?.standby);
    return { fenced: { outcome: FENCE_OUTCOMES.ready, standbys: [...own, ...others] } };
  }
}

/** Returns the state after this request, or null if it changes nothing. */
function fenced(state: MirrorState, historyId: string, fence: Fence): MirrorState | null {
  if (state.history?.id !== historyId) return null;
  if (state.role === 'source') {
    return { ...state, role: 'mirror', generation: state.generation + 1, mark: null, fence, promotion: undefined };
  }
  const isOwn = state.fence?.successorId === fence.successorId;
  return isOwn && fence.isForced ? forced(state) : null;
}

/**
 * Marks a pending fence as forced, so that it stops waiting for unreachable nodes. Returns null if no fence is waiting.
 */
export function forced(state: MirrorState): MirrorState | null {
  const { fence, mark } = state;
  return fence && !fence.isForced && mark === null ? { ...state, fence: { ...fence, isForced: true } } : null;
}

function outcomeOf(
  { role, history, fence, promotion }: MirrorState,
  historyId: string,
  successorId: string,
): FenceOutcome {
  if (history?.id !== historyId) {
    // This standby may still begin that lineage, so the caller must ask again.
    if (promotion?.id === historyId && promotion.stage !== 'refused') return 'mirror';
    return history?.ancestors.some(({ id }) => id === historyId) === true ? 'superseded' : 'unrelated';
  }
  if (role === 'source') return 'ready';
  if (fence === undefined) return 'mirror';
  return fence.successorId === successorId ? 'fenced' : 'taken';
}

function mustBeNone(silent: readonly string[], code: 'unavailable' | 'mirror_refused'): void {
  if (silent.length === 0) return;
  const text = `every node of the source must respond, but ${silent.join(', ')} did not, and could keep serving clients`;
  throw new CairnError(code, `${text}. Start it, or remove it with \`cairn node remove\``);
}
