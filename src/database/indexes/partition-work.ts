// An index is built while clients write. From the entry that adopts its definition on, every write
// keeps the rows of its own keys. What remains are the keys that existed before, and two kinds of
// intents:
//
// - An intent from before the adoption is resolved without rows, and may create a key that no scan
//   has seen. So the build begins only when all of those are gone.
// - A later intent is resolved with rows, but at the revision of its commit, which may lie in the
//   past. So a step waits for the locks of its keys.
//
// Workers compute the rows (index-page.ts). A mirror builds in another way: see mirror-build.ts.

import { copyBytes } from '../../base/bytes.ts';
import { CairnError } from '../../base/errors.ts';
import { immediateSuccessor, successorOfPrefix } from '../../base/key-ranges.ts';
import type { Revision } from '../../base/times.ts';
import type { ClusterContext } from '../../replication/cluster/context.ts';
import type { Settings } from '../../replication/cluster/settings.ts';
import { indexStart, type Index } from '../commands/index-rows.ts';
import type { Group } from '../../replication/groups/group.ts';
import type { Cursor } from '../../storage/lsm/cursor.ts';
import { INDEXES, LATEST, spaceOf, USER_DATA } from '../../storage/lsm/row-key.ts';
import { Slice } from '../../ports/slice.ts';
import { AdoptStep } from '../schemas/adopt-step.ts';
import { idOfProgress, readProgress, type IndexProgress } from '../index-catalog/index-progress.ts';
import type { SchemaCache } from '../schemas/schema-cache.ts';
import type { LeaderLocks } from '../transactions/leader-locks.ts';
import type { OpenRecords } from '../transactions/open-records.ts';
import type { Step } from '../writes/step.ts';
import type { Writer } from '../writes/writer.ts';
import { IndexPage, type IndexPageOptions } from './index-page.ts';
import { BuildStep, RemovalStep, type IndexStep, type StepOwner } from './index-steps.ts';
import { MirrorBuildStep, MirrorPage } from './mirror-build.ts';
import type { Pacer } from './pacer.ts';
import type { ReplicaIndexes } from './replica-indexes.ts';

/** A page ends with the value that passes this size. */
const MAX_SCANNED_PAGE_BYTES = 256 << 10;
/** The pause while older intents are open, or while the engine is behind. */
const POLL_MS = 50;
const MAX_LOCK_WAIT_MS = 1000;
/** The steps that share a commit are applied in one turn of the event loop, for which clients wait. */
const MAX_BUILD_STEP_KEYS = 128;

export interface WorkCounts {
  stepsAppended: number;
  /** Builds that found an intent from before their index. */
  waitsForOlderIntents: number;
  /** Builds that resumed from a progress row. */
  buildsResumed: number;
}

export interface PartitionWorkOptions extends ClusterContext, Omit<IndexPageOptions, keyof ClusterContext> {
  readonly known: Pick<SchemaCache, 'epoch' | 'indexes'>;
  readonly writer: Pick<Writer, 'execute'>;
  readonly records: Pick<OpenRecords, 'of' | 'isRead'>;
  readonly locks: Pick<LeaderLocks, 'isKeyLocked'>;
  readonly replicas: ReplicaIndexes;
  readonly settings: Pick<Settings, 'role'>;
  readonly pacer: Pacer;
  readonly counts: WorkCounts;
}

/** The build or the removal of one index. */
interface Task {
  readonly id: number;
  /** Null for a removal. */
  readonly index: Index | null;
  /** The revision of the progress row when it was read. Before the first step, that of the adoption. */
  readonly revision: Revision;
  progress: IndexProgress | null;
  /** The values of a build that no step has handled yet. */
  page: IndexPage | null;
  /** The page after that, which a worker reads meanwhile. */
  nextPage: Promise<IndexPage> | null;
  /** The rows of a removal that no step has handled yet. */
  listed: Uint8Array[];
  /** Nothing follows what is listed. */
  isListedAll: boolean;
  hasWaited: boolean;
}

/** Before its first step, a removal still has the progress of the build, which may say "ready". */
function isFinished({ index, progress }: Task): boolean {
  return progress === null || (index !== null && progress.phase === 'ready');
}

/** The builds and removals of one partition, for one term of its leader, one set of indexes and one role. */
export class PartitionWork implements StepOwner {
  readonly #options: PartitionWorkOptions;
  readonly #group: Group;
  readonly #term: number;
  readonly #epoch: number;
  readonly #isMirror: boolean;
  #tasks: Task[] = [];
  #isStopped = false;

  constructor(options: PartitionWorkOptions, group: Group) {
    this.#options = options;
    this.#group = group;
    this.#term = group.raft.term;
    this.#epoch = options.known.epoch;
    this.#isMirror = options.settings.role.isMirror;
  }

  get isCurrent(): boolean {
    const { isServing, raft } = this.#group;
    const { known, settings } = this.#options;
    const isSameWork = known.epoch === this.#epoch && settings.role.isMirror === this.#isMirror;
    return !this.#isStopped && isServing && raft.term === this.#term && isSameWork;
  }

  get buildCount(): number {
    return this.#tasks.filter(({ index }) => index !== null).length;
  }

  get removalCount(): number {
    return this.#tasks.length - this.buildCount;
  }

  stop(): void {
    this.#isStopped = true;
  }

  refusal(): CairnError | null {
    return this.isCurrent
      ? null
      : new CairnError(
          'not_ready',
          'a step of the index build was discarded, because the leader or the index definitions changed; ' +
            'the build continues automatically if the index still exists',
        );
  }

  timed(evaluate: () => void, onlyCopies: boolean): void {
    this.#options.pacer.timed(evaluate, onlyCopies);
  }

  /** Resolves when nothing is left to do with this set. After a rejection it may be called again. */
  async run(): Promise<void> {
    const { host, replicas, settings } = this.#options;
    // A step whose outcome is unknown may still be in the log.
    await host.whenApplied(this.#group);
    const adopted = await replicas.adoptedEpoch(this.#group);
    // Wait for the newer set. Without it, this node would mistake a new index for a removed index.
    if (adopted > this.#epoch) return;
    if (adopted < this.#epoch) await this.#execute(new AdoptStep());
    this.#tasks = await this.#readTasks();
    // An earlier leader may have written under a role that this node has not heard of.
    const confirming = this.buildCount > 0 ? settings.role.confirm() : null;
    if (confirming !== null) await confirming;
    const tasks = this.#tasks;
    try {
      await this.#runTasks();
    } finally {
      for (const { page, nextPage } of tasks) {
        page?.close();
        nextPage?.then((unused) => unused.close()).catch(() => undefined);
      }
    }
  }

  async #runTasks(): Promise<void> {
    const { engine, pacer } = this.#options;
    while (this.#tasks.length > 0) {
      this.#checkCurrent();
      const hasRoom = engine.pressure === 'none' && !engine.hasLargeBacklog;
      const task = hasRoom ? this.#tasks.find((each) => this.#mayContinue(each)) : undefined;
      if (task === undefined) await pacer.sleep(POLL_MS);
      else if (task.index === null) await this.#remove(task);
      else if (this.#isMirror) await this.#advanceOnMirror(task, task.index);
      else await this.#advance(task, task.index);
      this.#tasks = this.#tasks.filter((each) => !isFinished(each));
    }
  }

  /** Builds come first, as somebody waits for them. */
  async #readTasks(): Promise<Task[]> {
    const { known, counts } = this.#options;
    const tasks: Task[] = [];
    await this.#scan(INDEXES, new Uint8Array(0), indexStart(1), (row) => {
      const id = idOfProgress(row.key, row.keyStart);
      const index = known.indexes.find(id) ?? null;
      const progress = readProgress(row.value, row.valueStart, row.valueLength);
      if (index !== null && progress.phase !== 'building') return true;
      if (index !== null && progress.last.length > 0) counts.buildsResumed++;
      tasks.push({
        id,
        index,
        revision: row.revision,
        progress,
        page: null,
        nextPage: null,
        listed: [],
        isListedAll: false,
        hasWaited: false,
      });
      return true;
    });
    return tasks.sort((a, b) => Number(a.index === null) - Number(b.index === null));
  }

  #mayContinue(task: Task): boolean {
    const { records, counts } = this.#options;
    const { partition } = this.#group;
    if (task.index === null || task.progress!.last.length > 0) return true;
    if (!records.isRead(partition)) return false;
    const hasOlder = records.of(partition).intents.values.some(({ revision }) => revision < task.revision);
    if (!hasOlder) return true;
    if (!task.hasWaited) counts.waitsForOlderIntents++;
    task.hasWaited = true;
    return false;
  }

  /** Appends one step of a build. */
  async #advance(task: Task, index: Index): Promise<void> {
    const { locks, stepKeys } = this.#options;
    const isDone = await this.#appendPaced(task, async () => {
      const page = await this.#pageOf(task, index);
      const values = page.peek(Math.min(stepKeys, MAX_BUILD_STEP_KEYS));
      const locked = values.findIndex(({ key }) => locks.isKeyLocked(this.#group, key.bytes));
      return locked === 0
        ? null
        : new BuildStep(this, index.id, page, locked < 0 ? values : values.slice(0, locked), 0);
    });
    if (isDone) return;
    // Queue for the lock of a single key. Many keys might never be unlocked at the same time.
    await this.#take(task, new BuildStep(this, index.id, task.page!, task.page!.peek(1), MAX_LOCK_WAIT_MS));
  }

  /** Returns a page with values, unless the build has no values left. */
  async #pageOf(task: Task, index: Index): Promise<IndexPage> {
    const read = (startKey: Uint8Array): Promise<IndexPage> =>
      IndexPage.read(this.#options, this.#group, index, { startKey, endKey: successorOfPrefix(index.prefix) });
    while (task.page === null || (task.page.isEmpty && task.page.next !== null)) {
      this.#checkCurrent();
      task.page?.close();
      task.page = await (task.nextPage ?? read(task.page?.next ?? startOf(task)));
      // Several partitions need not read ahead, because one appends while another waits for its page.
      const { next } = task.page;
      task.nextPage = next !== null && this.#options.host.groups.length === 1 ? read(next) : null;
      // The promise is awaited later. This handler prevents an unhandled rejection until then.
      task.nextPage?.catch(() => undefined);
    }
    return task.page;
  }

  /** Appends one step of a removal. */
  async #remove(task: Task): Promise<void> {
    await this.#appendPaced(task, async () => {
      if (task.listed.length === 0) await this.#list(task);
      return new RemovalStep(this, task.id, task.listed, task.isListedAll);
    });
  }

  /** Does what `advance` does for a build on a mirror. Each step has a page of its own. */
  async #advanceOnMirror(task: Task, index: Index): Promise<void> {
    const { engine, settings, pacer, stepKeys } = this.#options;
    const hasStep = await this.#appendPaced(task, async () => {
      const page = new MirrorPage(engine, index);
      let bytes = 0;
      const visit = (row: Cursor): boolean => {
        if (page.values.length === stepKeys || page.isFull || bytes >= MAX_SCANNED_PAGE_BYTES) return false;
        pacer.timed(() => page.add(row));
        bytes += row.keyLength + row.valueLength;
        return true;
      };
      // A value that has expired by this cluster's clock may be alive at the watermark.
      const isLast = await this.#scan(USER_DATA, startOf(task), successorOfPrefix(index.prefix), visit, 0);
      await page.leaveOutStored(this.#group);
      // Versions that were replaced before the scan reached them have no index rows. From this revision on,
      // no such version is visible.
      const wholeFrom = isLast ? await settings.role.highestRevision(this.#group) : null;
      if (wholeFrom === null && page.values.length === 0) return null;
      return new MirrorBuildStep(this, page, wholeFrom);
    });
    if (!hasStep) await pacer.sleep(POLL_MS);
  }

  /**
   * Appends the step that `prepare` returns, and resolves with whether there was one. The next step need not wait for
   * the commit, so that a single partition can use all permits of the pacer. A step is appended only in the term of
   * this work, so it commits only after all earlier steps. The outcome of a task's last step therefore covers them all.
   */
  #appendPaced(task: Task, prepare: () => Promise<IndexStep | null>): Promise<boolean> {
    return new Promise((resolve, reject) => {
      const applied = this.#options.pacer.run(async () => {
        const step = await prepare();
        if (step !== null) await this.#take(task, step, () => resolve(true));
        return step !== null;
      });
      applied.then(resolve, reject);
    });
  }

  /** Resolves when the step is applied. Calls `mayContinue` when it is appended, unless it is the task's last step. */
  async #take(task: Task, step: IndexStep, mayContinue?: () => void): Promise<void> {
    step.onAppended = () => {
      this.#options.counts.stepsAppended++;
      task.listed = task.listed.slice(step.takenCount);
      task.page?.drop(step.takenCount);
      task.progress = step.progress;
      if (!isFinished(task)) return mayContinue?.();
      // The other tasks of the partition may take hours.
      task.page?.close();
      task.page = null;
    };
    const outcome = await this.#options.writer.execute(this.#group.partition, step);
    // After `key_locked` nothing was written, and the next step avoids the key or waits for it.
    if (outcome instanceof CairnError && outcome.code !== 'key_locked') throw outcome;
  }

  async #execute(step: Step): Promise<void> {
    const outcome = await this.#options.writer.execute(this.#group.partition, step);
    if (outcome instanceof CairnError) throw outcome;
  }

  /** Lists the next rows of a removal. */
  async #list(task: Task): Promise<void> {
    const listed: Uint8Array[] = [];
    let bytes = 0;
    task.isListedAll = await this.#scan(INDEXES, startOf(task), indexStart(task.id + 1), (row) => {
      if (listed.length === this.#options.stepKeys || bytes >= MAX_SCANNED_PAGE_BYTES) return false;
      listed.push(copyBytes(row.key, row.keyStart, row.keyLength));
      bytes += row.keyLength + row.valueLength;
      return true;
    });
    task.listed = listed;
  }

  /**
   * Visits the newest rows of a range until `visit` returns false. Resolves with whether all rows were
   * visited. `expiryAt` defaults to the applied revision: a row that has expired by then is absent for all
   * later entries.
   */
  async #scan(
    namespace: number,
    startKey: Uint8Array,
    endKey: Uint8Array | null,
    visit: (row: Cursor) => boolean,
    expiryAt: Revision = this.#group.appliedRevision,
  ): Promise<boolean> {
    this.#checkCurrent();
    const { engine, clock } = this.#options;
    const spaces = [spaceOf(this.#group.replicaId, namespace)];
    const cursor = engine.scan({ spaces, startKey, endKey, at: LATEST, expiryAt });
    const slice = new Slice(clock);
    const load = async (): Promise<void> => {
      await cursor.load();
      if (slice.isOver) await slice.turn();
      this.#checkCurrent();
    };
    try {
      while (!cursor.seekToFirst()) await load();
      while (cursor.valid && visit(cursor)) {
        if (slice.step()) await slice.turn();
        while (!cursor.next()) await load();
      }
      return !cursor.valid;
    } finally {
      cursor.close();
    }
  }

  #checkCurrent(): void {
    const refusal = this.refusal();
    if (refusal !== null) throw refusal;
  }
}

/** Where the next page of a task begins. */
function startOf({ id, index, progress }: Task): Uint8Array {
  const { phase, last } = progress!;
  const hasBegun = last.length > 0 && (phase === 'removing') === (index === null);
  return hasBegun ? immediateSuccessor(last) : (index?.prefix ?? indexStart(id));
}
