import { etcdPartition } from '../../../src/base/etcd-keys.ts';
import { META_GROUP } from '../../../src/replication/groups/group-ids.ts';
import type { CommittedEntry } from '../../checkers/etcd/timeline.ts';
import { WrittenEntries } from '../../checkers/queries/written-entries.ts';
import type { Scheduler } from '../../ports/scheduler.ts';
import type { Running } from '../host.ts';
import type { SimCluster } from '../sim-cluster.ts';

/** Records the log of the keyspace's partition in one cluster. It must exist before the first node starts. */
export class KeyspaceLog {
  readonly #cluster: SimCluster;
  /** The highest revision in the log of any partition, for each count of partitions. */
  readonly #highestByCount = new Map<number, number>();
  #highestOfKeyspace = 0;
  readonly #entries: WrittenEntries;
  /** The time at which each entry was appended, by term and revision. */
  readonly #appendedMs = new Map<string, number>();
  /** The last process of each node. A response can outlive the process whose history floor has caused it. */
  readonly #processes = new Map<string, Running>();
  #applied = { group: 0, index: 0, term: 0 };
  #historyFloor = 0;

  constructor(cluster: SimCluster, scheduler: Scheduler) {
    this.#cluster = cluster;
    this.#entries = new WrittenEntries(cluster.lineage);
    const hasKeyspace = (group: number): boolean => {
      const { partition, partitions } = cluster.lineage.placeOf(group);
      return partition === etcdPartition(partitions);
    };
    cluster.watchEntries((group, entry, previousTerm) => {
      if (group === META_GROUP) return;
      const { partitions } = cluster.lineage.placeOf(group);
      this.#highestByCount.set(partitions, Math.max(this.#highestByCount.get(partitions) ?? 0, entry.revision));
      if (!hasKeyspace(group)) return;
      this.#entries.add(group, entry, previousTerm);
      this.#highestOfKeyspace = Math.max(this.#highestOfKeyspace, entry.revision);
      const name = `${entry.term} ${entry.revision}`;
      if (!this.#appendedMs.has(name)) this.#appendedMs.set(name, scheduler.nowMs);
    });
    cluster.watchApplied((group, index, term) => {
      // A child has a higher number than its parent.
      const isLater = group === this.#applied.group ? index > this.#applied.index : group > this.#applied.group;
      if (isLater && hasKeyspace(group)) this.#applied = { group, index, term };
    });
  }

  /** The highest revision of any entry, committed or not. After a split, the keyspace starts from the highest seal. */
  get ceiling(): number {
    const ofParents = [...this.#highestByCount].filter(([partitions]) => partitions < this.#cluster.groups);
    return Math.max(this.#highestOfKeyspace, ...ofParents.map(([, revision]) => revision));
  }

  /** The highest history floor that any node has had. */
  historyFloor(): number {
    const earlier = [...this.#processes.values()];
    for (const { name, running } of this.#cluster.hosts) if (running !== null) this.#processes.set(name, running);
    for (const { node } of [...earlier, ...this.#processes.values()]) {
      this.#historyFloor = Math.max(this.#historyFloor, node.engine.history.floor);
    }
    return this.#historyFloor;
  }

  /** The committed entries between two revisions. An entry in which a mirror has copied older rows counts as empty. */
  committed(after: number, upTo: number): CommittedEntry[] {
    const applied = this.#applied;
    return this.#entries
      .upTo(applied.group, applied.index, applied.term)
      .filter(({ revision }) => revision > after && revision <= upTo)
      .map(({ term, revision, rows }) => ({
        revision,
        rows: rows.some((row) => row.revision <= after) ? [] : rows,
        appendedMs: this.#appendedMs.get(`${term} ${revision}`)!,
      }));
  }
}
