import { CairnError } from '../../base/errors.ts';
import { failpoint } from '../../base/failpoints.ts';
import type { PartitionLayout } from '../../base/placement.ts';
import type { Executor } from '../../ports/executor.ts';
import { Slice } from '../../ports/slice.ts';
import type { ClusterContext } from '../../replication/cluster/context.ts';
import type { Group } from '../../replication/groups/group.ts';
import type { Entry } from '../../replication/raft/entry.ts';
import type { ChildTables, ParentReplica } from '../../storage/engine/split/child-tables.ts';
import type { Log } from '../../storage/log/log.ts';
import { ChildWriter } from './child-writer.ts';
import { LogFollower } from './log-follower.ts';
import { ChildRouter } from './row-routing.ts';
import type { SplitJobs } from './split-job.ts';

/** The memory for log entries, for all parents together. It is used twice: for recent entries, and for reads. */
const CATCH_UP_BYTES = 4 << 20;

export interface LocalCopyOptions extends Pick<ClusterContext, 'host' | 'engine' | 'clock'> {
  readonly log: Pick<Log, 'readEntries' | 'end' | 'endSegment'>;
  readonly executor: Pick<Executor<SplitJobs>, 'run'>;
}

/**
 * Copies all replicas of this node into their children, and keeps the children up to date. The workers copy the tables.
 * Then the main thread inserts the rows of the entries that the parents have applied meanwhile, and of each later entry.
 */
export class LocalCopy {
  readonly layout: PartitionLayout;
  readonly totalBytes: number;
  state: 'copying' | 'catching_up' | 'ready' | 'stopped' = 'copying';
  /** The replica id of the new partition 0. Null until the children are part of the tree. */
  firstReplicaId: number | null = null;
  readonly #options: LocalCopyOptions;
  readonly #followers: ReadonlyMap<Group, LogFollower>;
  #tables: Pick<ChildTables, 'progress' | 'steps' | 'stop'> | null = null;
  #replayedEntries = 0;

  constructor(options: LocalCopyOptions, layout: PartitionLayout) {
    const { host, engine } = options;
    const parents = host.groups.filter(({ isPresent }) => isPresent);
    this.#options = options;
    this.layout = layout;
    this.totalBytes = parents.reduce((sum, { replicaId }) => sum + engine.splits.replicaBytes(replicaId), 0);
    this.#followers = new Map(parents.map((group) => [group, new LogFollower(group)]));
  }

  get copiedBytes(): number {
    return Math.round((this.#tables?.progress ?? 0) * this.totalBytes);
  }

  /** Rises for as long as the copy advances. */
  get steps(): number {
    return (this.#tables?.steps ?? 0) + this.#replayedEntries;
  }

  has(group: Group): boolean {
    return this.#followers.has(group);
  }

  /** Resolves when the children are up to date. The caller drops the children if it rejects. */
  async run(): Promise<void> {
    const { engine, host, log, clock } = this.#options;
    const { partitionCount } = this.layout;
    const childCount = partitionCount / host.groups.length;
    const parents = [...this.#followers.keys()].map((group) => this.#parentOf(group, childCount));
    const { tables, firstReplicaId } = engine.splits.copyToChildren(parents, partitionCount);
    this.#tables = tables;
    this.firstReplicaId = await firstReplicaId;
    failpoint('split-tables-copied');
    this.#enter('catching_up');
    const writer = new ChildWriter(engine, new ChildRouter(this.layout), this.firstReplicaId, childCount);
    const shared = { engine, log, clock, slice: new Slice(clock), maxBytes: CATCH_UP_BYTES / parents.length };
    await Promise.all(
      Array.from(this.#followers, ([{ partition }, follower]) =>
        follower.catchUp({
          ...shared,
          write: (entry) => {
            writer.write(partition, entry);
            this.#replayedEntries++;
          },
        }),
      ),
    );
    this.#enter('ready');
  }

  applied(group: Group, entry: Entry): void {
    this.#followers.get(group)?.applied(entry);
  }

  /** The children stay as they are. */
  stop(): void {
    this.state = 'stopped';
    this.#tables?.stop();
    for (const follower of this.#followers.values()) follower.stop();
  }

  #enter(state: LocalCopy['state']): void {
    if (this.state === 'stopped') throw new CairnError('unavailable', 'the copy was stopped');
    this.state = state;
  }

  #parentOf({ replicaId, partition }: Group, childCount: number): ParentReplica {
    const { layout } = this;
    const runSlice: ParentReplica['runSlice'] = (input) =>
      this.#options.executor.run('splitSlice', { ...input, layout }, 'background');
    return { replicaId, firstChild: partition * childCount, childCount, runSlice };
  }
}
