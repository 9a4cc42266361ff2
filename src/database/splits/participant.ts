import { CairnError, splitRefused } from '../../base/errors.ts';
import { failpoint } from '../../base/failpoints.ts';
import type { CopyProgress } from '../../base/split-json.ts';
import { succeedsWithin } from '../../ports/backoff.ts';
import type { Timer } from '../../ports/clock.ts';
import { isOutOfSpace, type Disk } from '../../ports/disk.ts';
import type { ClusterContext } from '../../replication/cluster/context.ts';
import type { ClusterMap } from '../../replication/cluster/members/cluster-map.ts';
import type { NodeIdentity } from '../../replication/cluster/members/node-identity.ts';
import { commitPreparedSplit, storePreparedSplit } from '../../replication/cluster/members/prepared-split.ts';
import {
  abortedUpTo,
  holdsMoves,
  pendingSplit,
  type PreparedSplit,
  type Seal,
} from '../../replication/cluster/members/split-state.ts';
import type { Setting, Settings } from '../../replication/cluster/settings.ts';
import type { Group } from '../../replication/groups/group.ts';
import { decodeConfiguration, encodeConfiguration } from '../../replication/raft/configuration-codec.ts';
import { isDirectoryOf } from '../../replication/raft/configuration.ts';
import { NO_MEMBER, type MemberId } from '../../replication/raft/entry.ts';
import type { Transactions } from '../transactions/transactions.ts';
import type { Writer } from '../writes/writer.ts';
import { Children, type ChildrenOptions } from './children.ts';
import type { LocalCopy } from './local-copy.ts';
import type { StepRequest, StepResponse } from './requests.ts';
import { SealStep, type Seals } from './seals.ts';

/** A reopening reads this much of the log in a few milliseconds. */
const SHORT_SEGMENT_BYTES = 1 << 20;
/** Compactions are deferred for this many times `attemptMs`: for the flushes of all nodes, and for the attempt. */
const DEFERRAL_FACTOR = 4;

/** New requests of clients wait at the ports until `release`. */
export interface RequestHold {
  /** Resolves when the requests that were in progress are answered. Streams don't count. */
  readonly drained: Promise<void>;
  release(): void;
}

export interface ParticipantOptions extends ClusterContext, Omit<ChildrenOptions, 'prepared'> {
  readonly identity: NodeIdentity;
  readonly dataDir: string;
  readonly disk: Disk;
  readonly clusterMap: Setting<ClusterMap>;
  readonly settings: Pick<Settings, 'role'>;
  readonly seals: Seals;
  readonly writer: Pick<Writer, 'execute'>;
  readonly transactions: Pick<Transactions, 'mayHaveIntents' | 'coordinator'>;
  /** The value of --partitions, or 0. */
  readonly partitions: number;
  /** Makes new client requests wait at the ports. */
  readonly holdRequests?: (() => RequestHold) | undefined;
  /** An attempt to switch is about to begin. */
  readonly onReopenSoon?: (() => void) | undefined;
  /** The node must be closed and opened again, and will then have another partition count. */
  readonly onReopen: () => void;
}

/** A node's part in a split: it follows the split's stage in the cluster map, and executes the steps of the switch. */
export class Participant {
  /** The latest result of `findLargePartitions`, for the reports. */
  largePartitions: readonly number[] = [];
  readonly #options: ParticipantOptions;
  readonly #children: Children;
  /** The record in identity.json. */
  #prepared: PreparedSplit | null;
  #hold: { readonly attempt: number; readonly requests: RequestHold; readonly timer: Timer } | null = null;
  /** True once the node has switched or is closing. */
  #isOver = false;

  constructor(options: ParticipantOptions) {
    this.#options = options;
    this.#prepared = options.identity.split ?? null;
    this.#children = new Children({ ...options, prepared: () => this.#undecided });
  }

  get progress(): CopyProgress {
    return this.#children.progress;
  }

  /** True if this node was started with --partitions, and the cluster has reached that count. A mirror never splits. */
  get hasFixedCount(): boolean {
    const { partitions, host, settings } = this.#options;
    return partitions > 0 && partitions <= host.groups.length && !settings.role.isMirror;
  }

  /** The record, unless its attempt is aborted. A full disk can keep such a record from being removed. */
  get #undecided(): PreparedSplit | null {
    return (this.#prepared?.attempt ?? 0) > this.#options.seals.abortedUpTo ? this.#prepared : null;
  }

  /** Call it when the cluster map has changed, and periodically. */
  reconcile(): void {
    const { clusterMap, host, seals } = this.#options;
    if (this.#isOver) return;
    const split = clusterMap.current?.split;
    const pending = pendingSplit(split, host.groups.length);
    seals.abortedUpTo = Math.max(seals.abortedUpTo, abortedUpTo(split, host.groups.length));
    if (pending?.stage === 'committed') return this.splitElsewhere();
    if (this.#hold !== null && this.#hold.attempt <= seals.abortedUpTo) this.#release();
    if (this.#prepared !== null && this.#prepared.attempt <= seals.abortedUpTo) this.#store(null);
    this.#children.reconcile(holdsMoves(split, host.groups.length) ? split!.to : null);
  }

  /**
   * The cluster has more partitions than this node. A split commits only after all nodes have prepared it, so the
   * record of this node belongs to that split.
   */
  splitElsewhere(): void {
    const { disk, dataDir, host, logger, onReopen } = this.#options;
    const prepared = this.#undecided;
    if (this.#isOver || prepared === null) return;
    const split = { ...prepared, leadsMeta: host.meta.isServing, lastTerms: host.groups.map(({ raft }) => raft.term) };
    if (!this.#writeIdentity(() => commitPreparedSplit(disk.blocking, dataDir, split))) return;
    this.close();
    failpoint('split-switching');
    logger.info({ partitions: split.to }, 'the split has committed: switching to the new partitions');
    onReopen();
  }

  /** Held requests stay held, because only the next node can serve them. */
  close(): void {
    this.#isOver = true;
    this.#hold?.timer.cancel();
    this.#children.stop();
  }

  async handle(request: StepRequest): Promise<StepResponse> {
    const { nodeId, clusterMap } = this.#options;
    if (request.kind === 'report') {
      const { hasFixedCount, largePartitions } = this;
      return { report: { id: nodeId, hasFixedCount, largePartitions, ...(await this.#children.report(request.to)) } };
    }
    if (request.kind === 'flush') return this.#flushBeforeHold().then(() => ({}));
    if ((clusterMap.current?.epoch ?? 0) < request.attempt) await clusterMap.latest();
    this.#requireCurrent(request.attempt);
    if (request.kind === 'hold') return { isDrained: await this.#holdRequests(request.attempt) };
    if (request.kind === 'seal') return { seals: await this.#sealAll(request.attempt, request.partitions) };
    await this.#prepare(request.attempt, request.seals);
    return {};
  }

  /**
   * Clients wait while the node flushes, closes and reads its log again. This step leaves little of that work: a small
   * memtable, no compaction to clean up, and a short log. Safety does not depend on it.
   */
  async #flushBeforeHold(): Promise<void> {
    const { engine, log, host, clock } = this.#options;
    const { attemptMs, drainMs } = this.#options.splitTuning;
    this.#options.onReopenSoon?.();
    const compactions = succeedsWithin(clock, engine.splits.deferCompactions(DEFERRAL_FACTOR * attemptMs), attemptMs);
    if (log.end.end > SHORT_SEGMENT_BYTES) {
      log.endSegment();
      // The flush releases the ended segment only if all its entries are applied.
      const applied = host.allGroups.map(async (group) => host.whenReached(group, group.raft.lastIndex));
      await succeedsWithin(clock, Promise.all(applied), drainMs);
    }
    await Promise.all([engine.flush(), compactions]);
  }

  #requireCurrent(attempt: number): void {
    const split = pendingSplit(this.#options.clusterMap.current?.split, this.#options.host.groups.length);
    if (this.#isOver || split?.attempt !== attempt || split.stage !== 'sealing')
      throw splitRefused('the attempt has ended');
  }

  async #holdRequests(attempt: number): Promise<boolean> {
    const { holdRequests, clock, splitTuning } = this.#options;
    if (holdRequests === undefined) return true;
    // Without a leader of the meta group, the outcome stays unknown. Reads can be served meanwhile.
    const startTimer = (): Timer => clock.setTimer(splitTuning.attemptMs + splitTuning.drainMs, () => this.#release());
    this.#hold ??= { attempt, requests: holdRequests(), timer: startTimer() };
    return succeedsWithin(clock, this.#hold.requests.drained, splitTuning.drainMs);
  }

  #release(): void {
    this.#hold?.timer.cancel();
    this.#hold?.requests.release();
    this.#hold = null;
  }

  async #sealAll(attempt: number, partitions: readonly number[]): Promise<Seal[]> {
    const { host, seals, transactions } = this.#options;
    seals.drainingAttempt = attempt;
    // Waiting transactions cannot begin before the switch, after which their outcome would be reported as unknown.
    transactions.coordinator.queue.rejectWaiting();
    const led = host.groups.filter(({ isServing, partition }) => isServing && partitions.includes(partition));
    const sealed = await Promise.all(led.map((group) => this.#seal(group, attempt)));
    return sealed.filter((seal) => seal !== null);
  }

  /** Resolves with null if the partition cannot be sealed yet. */
  async #seal(group: Group, attempt: number): Promise<Seal | null> {
    const { seals, writer, transactions } = this.#options;
    const { partition } = group;
    const step = new SealStep(seals, group, attempt, () => transactions.mayHaveIntents(group));
    if ((await writer.execute(partition, step)) instanceof CairnError) return null;
    failpoint('split-partition-sealed');
    const { appliedIndex: index, appliedTerm: term, appliedRevision: revision } = group;
    const { configuration, configurationIndex: configIndex } = group.raft;
    if (!group.isServing || configuration.joint || configIndex > index) return null;
    const encoded = Buffer.from(encodeConfiguration(configuration)).toString('base64');
    return { partition, index, term, revision, configIndex, configuration: encoded };
  }

  async #prepare(attempt: number, seals: readonly Seal[]): Promise<void> {
    const { host, engine } = this.#options;
    if (this.#prepared?.attempt === attempt) return;
    const copy = this.#children.ready;
    if (copy === null || seals.length !== host.groups.length) throw splitRefused('the copy is not complete');
    const parents = seals.map((seal) => ({ ...seal, memberId: this.#memberIdIn(seal) }));
    const held = parents.filter(({ memberId }) => memberId !== NO_MEMBER);
    await Promise.all(held.map(async ({ partition, index }) => host.whenReached(host.groups[partition]!, index)));
    // The flush also makes the stage durable, so this node moves no replica even after a restart.
    await engine.flush();
    failpoint('split-flushed');
    this.#requireCurrent(attempt);
    if (this.#children.ready !== copy) throw splitRefused('the copy has begun again');
    for (const parent of parents) this.#requireCopied(copy, parent);
    const split = { attempt, to: copy.layout.partitionCount, firstReplicaId: copy.firstReplicaId!, parents };
    if (!this.#store(split)) throw splitRefused('the disk is full');
    failpoint('split-prepared');
  }

  /** The sealed configuration decides who has the children. This node may not know yet that it was added or removed. */
  #memberIdIn({ configuration }: Seal): MemberId {
    const { members } = decodeConfiguration(Buffer.from(configuration, 'base64'));
    return members.find((member) => isDirectoryOf(member, this.#options.identity))?.id ?? NO_MEMBER;
  }

  #requireCopied(copy: LocalCopy, { partition, index, memberId }: PreparedSplit['parents'][number]): void {
    const group = this.#options.host.groups[partition]!;
    const { raft } = group;
    const isSame = raft.id === memberId && raft.configurationIndex <= index && !raft.repairing;
    if (memberId === NO_MEMBER ? copy.has(group) : !copy.has(group) || !isSame) {
      throw splitRefused(`the replicas of partition ${partition} are still moving`);
    }
  }

  #store(prepared: PreparedSplit | null): boolean {
    const { disk, dataDir } = this.#options;
    if (!this.#writeIdentity(() => storePreparedSplit(disk.blocking, dataDir, prepared))) return false;
    this.#prepared = prepared;
    return true;
  }

  /** False if the disk is full or has failed. `reconcile` tries again. */
  #writeIdentity(write: () => unknown): boolean {
    try {
      write();
      return true;
    } catch (error) {
      if (!isOutOfSpace(error)) this.#options.onFatal(error as Error);
      return false;
    }
  }
}
