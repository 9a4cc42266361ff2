// Advances a promotion through its stages (stages.ts), on the leader of the meta group. A step stores its result only
// if the stage has not changed meanwhile. So a step that `--force` or another leader has overtaken changes nothing.

import { CairnError } from '../../../base/errors.ts';
import type { Revision } from '../../../base/times.ts';
import { BACKUP_PLAN } from '../../backup/plan.ts';
import type { MirrorState } from '../state.ts';
import { isSourceRewound } from '../succession.ts';
import { answerWith, callFence, reasonsOf } from './fence-calls.ts';
import { RecordCopy } from './record-copy.ts';
import type { Fencing, Promotion, Sealing } from './stages.ts';
import { Undo } from './undo.ts';
import type { MirrorContext } from '../context.ts';

/**
 * The ancestors are limited, because each heartbeat carries them. A mirror that misses more promotions must start
 * empty.
 */
const MAX_ANCESTORS = 32;

export class Promoter {
  readonly recordCopy: RecordCopy;
  readonly #context: MirrorContext;
  readonly #undo: Undo;
  /** Makes the replicator on this node send its next heartbeat at once. */
  readonly #sendHeartbeat: () => void;

  constructor(context: MirrorContext, sendHeartbeat: () => void) {
    this.#context = context;
    this.recordCopy = new RecordCopy(context);
    this.#undo = new Undo(context);
    this.#sendHeartbeat = sendHeartbeat;
  }

  /** Asks the source to fence itself. The replicator then stores the source's last revision. */
  async fence(fencing: Fencing): Promise<void> {
    const { link, requestTimeoutMs } = this.#context;
    if (link === null)
      throw new CairnError(
        'unavailable',
        'the leader of this standby was started without --mirror-from, so it cannot reach the source; ' +
          'restart that node with the option',
      );
    const answers = await callFence(link, fencing.parentId, { successorId: fencing.id }, requestTimeoutMs);
    if (answerWith(answers, 'fenced') !== null) return this.#sendHeartbeat();
    const winner = answerWith(answers, 'taken', 'superseded');
    if (winner === null)
      throw new CairnError('unavailable', `the source has not confirmed its demotion: ${reasonsOf(answers)}`);
    await this.refuse(fencing, reasonsOf([winner]));
  }

  refuse(fencing: Fencing, reason: string): Promise<void> {
    this.#context.logger.warn({ reason }, 'the promotion was abandoned, and this cluster remains a standby');
    return this.#advance(fencing, () => ({ promotion: { stage: 'refused', id: fencing.id, reason } }));
  }

  /** Called when the watermark has reached the last revision of the fenced source. */
  async stopFollowing(fencing: Fencing): Promise<void> {
    await this.recordCopy.pass();
    const attempt = { id: fencing.id, standbys: fencing.standbys, unfencedId: null };
    return this.#advance(fencing, (state) => ({
      ...sealing(state, 'closing', attempt, this.#context.host.now()),
      inherited: this.recordCopy.inherited,
    }));
  }

  async undo({ generation, historyFrom }: MirrorState, promotion: Sealing): Promise<void> {
    const { partitions, logger } = this.#context;
    const sealed = await partitions.seal(generation, { above: promotion.firstRevision });
    const revision = Math.max(...sealed.map(({ entryRevision }) => entryRevision)) + 1;
    const plan = { generation, mark: promotion.lastRevision, revision };
    const { keys, inexactPartitions } = await this.#undo.run(plan, sealed);
    logger.info(
      { keys, mark: plan.mark },
      'the forced promotion has rolled back the changes after the last fully replicated revision',
    );
    const inexact = inexactPartitions.length > 0 && { inexactPartitions };
    if (inexact)
      logger.error(
        inexact,
        'the forced promotion cannot roll these partitions back to the last fully replicated revision, ' +
          'because their history is gone; check them for partial transactions',
      );
    // The new generation rejects delayed undo requests, which would otherwise revert users' writes.
    await this.#advance(promotion, () => ({
      generation: generation + 1,
      promotion: { ...promotion, ...inexact, stage: 'closing', firstRevision: Math.max(revision, historyFrom) + 1 },
    }));
  }

  async close({ generation }: MirrorState, promotion: Sealing): Promise<void> {
    const { partitions, standbys, settings, logger } = this.#context;
    const { id, isForced, lastRevision, nextRevision, firstRevision, unfencedId, inexactPartitions } = promotion;
    await partitions.seal(generation, { above: firstRevision - 1 });
    await standbys.inherit(id, promotion.standbys);
    await this.#advance(promotion, ({ history, historyFrom, sourceHasBackup, unfenced = [] }) => {
      // The first plan has the epoch 1, and is stored even if the start of the backup then fails.
      const backupEpoch = sourceHasBackup ? (settings.current(BACKUP_PLAN)?.epoch ?? 1) : undefined;
      const ancestors = [...history!.ancestors, { id: history!.id, lastRevision, nextRevision }].slice(-MAX_ANCESTORS);
      return {
        role: 'source',
        history: { id, beganAt: history!.beganAt, ancestors },
        // After a forced promotion, the history below `firstRevision` contains rows that were undone.
        historyFrom: isForced ? firstRevision - 1 : historyFrom,
        mark: null,
        copy: null,
        divergence: null,
        fence: undefined,
        revisionsAheadMs: undefined,
        promotion: { stage: 'done', id, isForced, lastRevision, firstRevision, inexactPartitions, backupEpoch },
        ...(unfencedId !== null && {
          unfenced: [...unfenced, { historyId: unfencedId, successorId: id }].slice(-MAX_ANCESTORS),
        }),
      };
    });
    logger.warn({ forced: isForced, revision: lastRevision }, 'this cluster was promoted, and accepts writes');
  }

  async #advance({ id, stage }: Promotion, next: (state: MirrorState) => Partial<MirrorState>): Promise<void> {
    await this.#context.role.setting.change((state) =>
      state?.promotion?.id === id && state.promotion.stage === stage ? { ...state, ...next(state) } : null,
    );
  }
}

/**
 * Returns the state that ends replication at the watermark, by a new generation. `now` is a revision of this cluster.
 */
export function sealing(
  { generation, mark, divergence }: MirrorState,
  stage: Sealing['stage'],
  attempt: Pick<Sealing, 'id' | 'standbys' | 'unfencedId'>,
  now: Revision,
): Pick<MirrorState, 'generation' | 'promotion'> {
  const lastRevision = mark!.revision;
  // A mirror can follow the new lineage only if its watermark is below that lineage's start, so a late start is better.
  const firstRevision = Math.max(lastRevision, now) + 1;
  // After a rewind, a mirror beyond this watermark lacks the writes that the source has lost, so it must diverge.
  const nextRevision = isSourceRewound({ divergence }) ? lastRevision + 1 : firstRevision;
  const revisions = { lastRevision, nextRevision, firstRevision };
  return { generation: generation + 1, promotion: { ...attempt, ...revisions, stage, isForced: stage === 'undoing' } };
}
