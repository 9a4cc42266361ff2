// Handles `cairn mirror promote` on any node of a standby. It runs the checks that do not affect the source, records
// that a promotion has begun, and waits for the result. The leader of the meta group does the work (promoter.ts), and
// continues even if this node or the caller fails.

import { wallMsAt } from '../../../base/clock-steps.ts';
import { CairnError, errorOrThrow } from '../../../base/errors.ts';
import type { PromotionJson } from '../../../base/promotion-json.ts';
import { isoTime } from '../../../base/times.ts';
import { retry } from '../../../replication/cluster/leader-rpc.ts';
import { Backoff } from '../../../ports/backoff.ts';
import { randomHex } from '../../../ports/random.ts';
import type { MirrorState } from '../state.ts';
import { isSourceRewound } from '../succession.ts';
import { answerWith, callFence, reasonsOf } from './fence-calls.ts';
import { forced } from './fence.ts';
import { sealing } from './promoter.ts';
import type { LivenessCheck } from './liveness-check.ts';
import type { RecordCopy } from './record-copy.ts';
import { isSealing, type Promoted } from './stages.ts';
import type { ListedStandby } from './standby-list.ts';
import type { MirrorContext } from '../context.ts';

interface PromoteOptions extends MirrorContext {
  readonly liveness: LivenessCheck;
  readonly recordCopy: RecordCopy;
  /** Why the last step on this node has failed, or null. */
  readonly failure: () => string | null;
}

/** The call waits this long for a promotion that has begun. */
const MAX_WAIT_MS = 15_000;
/** A replicator that has just lost or changed its source connects again within this time. */
const RECONNECT_MS = 3000;
/** The timeout for asking a source that may be down whether another standby has taken over. */
const SUCCESSOR_MS = 1000;
const PAUSES_MS = [5, 50] as const;
const FORCE = '`cairn mirror promote --force` works without the source, but loses the writes that this standby lacks';
const TWO_SOURCES = 'A forced promotion would create two sources, unless that cluster is lost or stopped for good';
const WAY_BACK =
  'To switch back, save the writes that the source lacks, start this cluster with empty data directories, ' +
  'and promote it when it has caught up with the source';

/** Rejects with `mirror_refused` if nothing was changed. After `unavailable` the promotion may continue. */
export async function promote(options: PromoteOptions, isForced: boolean): Promise<PromotionJson> {
  const { role, liveness } = options;
  if (isForced && (await role.latest()).fence) await completeFence(options);
  const state = await role.latest();
  if (state.promotion?.stage !== 'done') {
    mustBeStandby(state);
    await (isForced ? beginForced(options) : beginPlanned(options, state));
  }
  const promoted = await untilPromoted(options);
  const { lastRevision: revision, firstRevision, inexactPartitions } = promoted;
  // A successful response promises that every running node accepts writes.
  await liveness.run();
  const time = isoTime(wallMsAt(options.engine.clockSteps, revision));
  return {
    role: 'source',
    forced: promoted.isForced,
    revision,
    time,
    firstRevision,
    ...(inexactPartitions && { inexactPartitions }),
  };
}

function mustBeStandby({ role, isStandby, mark, fence }: MirrorState): void {
  if (role === 'source') throw refused('this cluster is a source already, so there is nothing to promote');
  if (!isStandby) throw refused("this is an edge, which can't become a source: only a mirror with --standby can");
  if (mark === null && !fence) throw refused('this standby has no complete copy of its source yet');
}

async function beginPlanned(options: PromoteOptions, before: MirrorState): Promise<void> {
  const { role, random, recordCopy } = options;
  if (isUnderWay(before)) return;
  const id = randomHex(random, 16);
  const checked = await check(options, id).catch(errorOrThrow);
  // Another call may have begun a promotion meanwhile, which makes these checks fail.
  if (isUnderWay(await role.latest())) return;
  if (checked instanceof CairnError)
    throw refused(`${checked.message}. Nothing was changed. ${adviceFor(role.state, checked)}`);
  await role.setting.update((state) => {
    if (isUnderWay(state!) || state!.promotion?.id === id) return null;
    return {
      ...state!,
      inherited: recordCopy.inherited,
      promotion: { stage: 'fencing', id, lastRevision: 0, ...checked },
    };
  });
}

/** The source has answered that it has another successor. */
class OtherSuccessor extends CairnError {}

/** Recommends `--force` only if no other cluster is known to have taken over. */
function adviceFor({ divergence, fence }: MirrorState, refusal: CairnError): string {
  if (isSourceRewound({ divergence })) return `The cause: ${divergence}`;
  if (divergence !== null) return `Another cluster is the source. ${TWO_SOURCES}. ${WAY_BACK}`;
  if (refusal instanceof OtherSuccessor) return `Another standby has taken over. ${TWO_SOURCES}`;
  if (fence === undefined) return FORCE;
  const found =
    `This cluster was demoted in favour of the standby ${JSON.stringify(fence.successor)}, ` +
    'which may be the source';
  return `${found}. ${TWO_SOURCES}. Only then run \`cairn mirror promote --force\``;
}

/** Rejects if a planned promotion could leave both clusters without writes for long. */
async function check(
  { role, link, partitions, mirrorView, recordCopy, clock, requestTimeoutMs }: PromoteOptions,
  id: string,
): Promise<{ parentId: string; standbys: readonly ListedStandby[] }> {
  if (role.state.divergence !== null) throw refused('this standby has diverged from its source');
  if (link === null) throw refused('this node was started without --mirror-from, so it knows no source');
  const caughtUp = await retry(new Backoff(clock, RECONNECT_MS, 100, 500), () => mirrorView.latest());
  const { history, generation } = role.state;
  const askSource = async (timeoutMs: number): ReturnType<typeof callFence> => {
    const answers = await callFence(link, history!.id, { successorId: id, isCheck: true }, timeoutMs);
    if (answerWith(answers, 'taken', 'superseded') === null || answerWith(answers, 'ready') !== null) return answers;
    throw new OtherSuccessor('mirror_refused', `the source did not confirm the promotion: ${reasonsOf(answers)}`);
  };
  if (caughtUp instanceof CairnError) {
    // A source that has handed over to another standby can't be followed, but it is not lost.
    if (role.state.fence === undefined) await askSource(SUCCESSOR_MS);
    throw refused(
      `this standby cannot catch up with its source: ${caughtUp.message.replace(/; (retry|a stale .*)$/, '')}`,
    );
  }
  await recordCopy.catchUp().catch((error: unknown) => {
    throw refused(`the source's idempotency records could not be copied: ${errorOrThrow(error).message}`);
  });
  // Sealing the current generation changes no data, and proves that each partition of the standby can commit.
  await partitions.seal(generation);
  const answers = await askSource(2 * requestTimeoutMs);
  const ready = answerWith(answers, 'ready');
  if (ready === null) throw refused(`the source did not confirm the promotion: ${reasonsOf(answers)}`);
  return { parentId: history!.id, standbys: ready.standbys };
}

/** A fenced source has a watermark only when its fence is complete. */
async function completeFence(options: PromoteOptions): Promise<void> {
  await options.role.setting.update((state) => forced(state!));
  await until(options, ({ mark, fence }) => (mark !== null || !fence ? true : null));
}

async function beginForced({ role, host, random }: PromoteOptions): Promise<void> {
  const newId = randomHex(random, 16);
  await role.setting.update((state) => {
    const { promotion, fence, history } = state!;
    if (promotion?.stage === 'done' || isSealing(promotion)) return null;
    mustBeStandby(state!);
    if (state!.mark === null)
      throw refused('this cluster is still being demoted from source to standby, so it was not promoted; retry');
    // A planned promotion keeps its id, because the source may already be fenced for that id.
    const { id, standbys } = promotion?.stage === 'fencing' ? promotion : { id: newId, standbys: [] };
    // If this cluster is a fenced source, the cluster that may still accept writes is its successor.
    const unfencedId = fence?.successorId ?? history!.id;
    return { ...state!, ...sealing(state!, 'undoing', { id, standbys, unfencedId }, host.now()) };
  });
}

function untilPromoted(options: PromoteOptions): Promise<Promoted> {
  return until(options, ({ promotion }) => {
    if (promotion === undefined)
      throw refused(
        'this cluster was promoted, but another standby has already taken over from it; see `cairn mirror status`',
      );
    if (promotion.stage === 'refused') throw refused(promotion.reason);
    return promotion.stage === 'done' ? promotion : null;
  });
}

async function until<T>({ role, clock, failure }: PromoteOptions, found: (state: MirrorState) => T | null): Promise<T> {
  for (const backoff = new Backoff(clock, MAX_WAIT_MS, ...PAUSES_MS); !backoff.areOver; await backoff.pause()) {
    const result = found(role.state);
    if (result !== null) return result;
  }
  const { promotion } = role.state;
  if (!isUnderWay(role.state))
    throw new CairnError(
      'unavailable',
      'this cluster cannot be promoted until its demotion from source to standby has finished; retry',
    );
  const isFencing = promotion?.stage === 'fencing';
  const reason =
    failure() ?? (isFencing ? 'the promotion waits for all nodes of the source, and for their last changes' : null);
  const text = `the promotion has begun, and continues in the background${reason === null ? '' : ` (${reason})`}`;
  throw new CairnError('unavailable', `${text}. Repeat the call to wait for it${isFencing ? `. ${FORCE}` : ''}`);
}

function isUnderWay({ promotion }: MirrorState): boolean {
  return promotion !== undefined && promotion.stage !== 'refused';
}

function refused(message: string): CairnError {
  return new CairnError('mirror_refused', message);
}
