import { CairnError } from '../../base/errors.ts';
import type { CopyProgress } from '../../base/split-json.ts';
import { isOutOfSpace } from '../../ports/disk.ts';
import type { ClusterContext } from '../../replication/cluster/context.ts';
import type { PreparedSplit } from '../../replication/cluster/members/split-state.ts';
import { RETRIES } from '../../storage/lsm/row-key.ts';
import { FIRST_WRITE_PREFIX } from '../writes/idempotency/row-placement.ts';
import { EngineClosing } from '../../storage/engine/retry.ts';
import { LocalCopy, type LocalCopyOptions } from './local-copy.ts';
import type { NodeReport } from './requests.ts';
import type { SplitTuning } from './tuning.ts';

export interface ChildrenOptions extends LocalCopyOptions, Pick<ClusterContext, 'logger'> {
  readonly foundingPartitions: number;
  readonly memtableSizeBytes: number;
  readonly splitTuning: SplitTuning;
  /** The children that a commit may still need. */
  readonly prepared: () => PreparedSplit | null;
  readonly onFatal: (error: Error) => void;
}

/** Beside the copy, the disk needs room for this many memtables: for flushes, compactions and the log. */
const SPARE_MEMTABLES = 8;
const GIB = 2 ** 30;

/** The free disk space that this node needs for a split into `to` partitions. */
export function bytesForCopy(
  { host, engine, memtableSizeBytes }: Omit<ChildrenOptions, 'prepared'>,
  to: number,
): number {
  const furtherChildren = Math.max(0, to / host.groups.length - 1);
  // A small disk keeps twice its reserve instead, so that the copy does not end the retention holds of consumers.
  let neededBytes = 2 * engine.space.fitMargin((SPARE_MEMTABLES * memtableSizeBytes) / 2);
  for (const { replicaId } of host.groups.filter(({ isPresent }) => isPresent)) {
    // Every child gets all idempotency records, except for first-write rows.
    const retryBytes =
      engine.splits.replicaBytes(replicaId, RETRIES) -
      engine.splits.replicaBytes(replicaId, RETRIES, FIRST_WRITE_PREFIX);
    neededBytes += engine.splits.replicaBytes(replicaId) + furtherChildren * retryBytes;
  }
  return neededBytes;
}

/** Starts the copy of this node's replicas when a split wants it, restarts it, and drops the children nobody needs. */
export class Children {
  readonly #options: ChildrenOptions;
  #copy: LocalCopy | null = null;
  /** True until a copy has succeeded or failed, and while children are being dropped. */
  #isBusy = false;
  /** No copy begins before `untilMs`. The leader of the meta group has given up by then. */
  #failure: { readonly message: string; readonly untilMs: number } | null = null;
  /** Children may also be left from before a restart. */
  #mayHaveUnused = true;
  #isListening = false;

  constructor(options: ChildrenOptions) {
    this.#options = options;
  }

  /** The copy, if its children are up to date. */
  get ready(): LocalCopy | null {
    return this.#copy?.state === 'ready' && this.#storageProblem === null ? this.#copy : null;
  }

  get progress(): CopyProgress {
    return this.#copy ?? { copiedBytes: 0, totalBytes: 0 };
  }

  /** `to` is the partition count of the wanted copy, or null. Call it periodically. */
  reconcile(to: number | null): void {
    const copy = this.#copy;
    // A replica that was removed before the split may leave during the copy. No switch would accept its children.
    const hasLeftReplica = copy !== null && this.#options.host.groups.some((each) => !each.isPresent && copy.has(each));
    if (copy !== null && (copy.layout.partitionCount !== to || hasLeftReplica)) this.stop();
    const problem = this.#copy === null ? null : this.#storageProblem;
    if (problem !== null) this.#fail(problem);
    if (this.#copy !== null || this.#isBusy || this.#options.prepared() !== null) return;
    if (this.#mayHaveUnused) this.#run(this.#dropUnused());
    else if (to !== null && this.#problem === null) this.#run(this.#makeCopy(to));
  }

  /** The children stay until `reconcile` drops them. */
  stop(): void {
    this.#copy?.stop();
    this.#copy = null;
  }

  async report(to: number): Promise<Omit<NodeReport, 'id' | 'hasFixedCount'>> {
    const copy = this.#copy?.layout.partitionCount === to ? this.#copy : null;
    const problem = this.#problem ?? (copy === null ? await this.#spaceProblem(to) : null);
    const state = copy === null || copy.state === 'stopped' ? 'idle' : copy.state;
    const { copiedBytes = 0, totalBytes = 0, steps = 0 } = copy ?? {};
    return { state, copiedBytes, totalBytes, steps, ...(problem !== null && { problem }) };
  }

  /** Damage may have hit the children, and a full disk needs their space. */
  get #storageProblem(): string | null {
    const { host, engine } = this.#options;
    // A damaged log also marks the groups that this node has no replica of, and no leader ever repairs those.
    const lacksEntries = host.allGroups.some(({ isPresent, raft }) => isPresent && raft.repairing);
    if (lacksEntries || engine.damage.replicas.size > 0) return 'damaged data must be repaired first';
    return host.proposing.isUnable || engine.space.isInReserve || engine.pressureReason === 'disk_full'
      ? 'the disk is full'
      : null;
  }

  get #problem(): string | null {
    const { host, clock } = this.#options;
    if (this.#failure !== null && clock.monotonicMs() < this.#failure.untilMs) return this.#failure.message;
    const isBehind = host.groups.some((group) => group.isPresent && (group.isInstalling || !group.isCurrent));
    return this.#storageProblem ?? (isBehind ? 'a replica is catching up or leaving' : null);
  }

  async #spaceProblem(to: number): Promise<string | null> {
    const neededBytes = bytesForCopy(this.#options, to);
    if ((await this.#options.engine.space.freeBytes()) >= neededBytes) return null;
    return `the disk needs ${Math.ceil(neededBytes / GIB)} GiB of free space for a copy of the data`;
  }

  #fail(reason: string): void {
    const { clock, logger, splitTuning } = this.#options;
    this.stop();
    const untilMs = clock.monotonicMs() + 2 * splitTuning.problemMs;
    this.#failure = { message: `the copy has failed: ${reason}`, untilMs };
    logger.warn({ reason }, 'the copy for a split has failed, and will be retried');
  }

  #run(work: Promise<void>): void {
    this.#isBusy = true;
    void work
      .catch((error: unknown) => {
        if (!(error instanceof EngineClosing)) this.#options.onFatal(error as Error);
      })
      .finally(() => (this.#isBusy = false));
  }

  async #dropUnused(): Promise<void> {
    await this.#options.engine.splits.dropUnusedReplicas();
    this.#mayHaveUnused = false;
  }

  async #makeCopy(partitionCount: number): Promise<void> {
    const { foundingPartitions, clock, logger } = this.#options;
    const startedMs = clock.monotonicMs();
    const copy = new LocalCopy(this.#options, { partitionCount, foundingPartitions });
    this.#copy = copy;
    this.#mayHaveUnused = true;
    this.#listen();
    logger.info({ partitions: partitionCount, bytes: copy.totalBytes }, 'copying the replicas for a split');
    try {
      await copy.run();
      logger.info({ elapsedMs: Math.round(clock.monotonicMs() - startedMs) }, 'the replicas are copied for the split');
    } catch (error) {
      if (!(error instanceof CairnError) && !isOutOfSpace(error)) throw error;
      if (this.#copy === copy) this.#fail((error as Error).message);
    }
  }

  /** The listeners are added at the first copy, so that a cluster that never splits pays nothing for them. */
  #listen(): void {
    if (this.#isListening) return;
    this.#isListening = true;
    for (const group of this.#options.host.groups) {
      group.onApplied({
        entry: (entry) => this.#copy?.applied(group, entry),
        // A snapshot has replaced the parent, or this node has become a member. The copy begins again.
        gap: () => {
          if (group.isPresent || this.#copy?.has(group) === true) this.stop();
        },
      });
    }
  }
}
