// The changes of the etcd keyspace, for the watches of the etcd API.
//
// An etcd key has no expiry and no intent, so each of its changes is an entry of one partition. For these keys, the
// applied revision of the local replica is resolved without a round. Other keys share the partition, so this class
// keeps its own resolved revision. The rounds of the change feed advance it if the local replica lags or is absent.

import { etcdPartition } from '../../base/etcd-keys.ts';
import type { Revision } from '../../base/times.ts';
import { sharedNextTurn } from '../../ports/slice.ts';
import type { Group } from '../../replication/groups/group.ts';
import type { Change, ChangeList, IsAbandoned } from './change.ts';
import type { ChangeFeed } from './change-feed.ts';
import type { ChangeReader, IndexOf } from './change-reader.ts';
import { SharedReads, type ReadKeys, type SharedReadsOptions } from './shared-reads.ts';
import type { Topic } from './topic.ts';

export interface EtcdChangesOptions extends Omit<SharedReadsOptions, 'indexOf'> {
  readonly groups: readonly Group[];
  readonly feed: ChangeFeed;
  readonly reader: ChangeReader;
}

export class EtcdChanges {
  readonly partitions: readonly number[];
  /** Streams that begin a pass after this promise share their reads. */
  readonly nextTurn: () => Promise<void>;
  readonly #options: EtcdChangesOptions;
  readonly #group: Group;
  readonly #reads: SharedReads;
  /** The topics know of all changes up to this revision, and the first `#index` entries contain those changes. */
  #resolved: Revision = 0;
  #index = 0;
  readonly #indexOf: IndexOf = () => this.#index;

  constructor(options: EtcdChangesOptions) {
    const { groups, clock, read } = options;
    this.#options = options;
    this.nextTurn = sharedNextTurn(clock);
    this.#group = groups[etcdPartition(groups.length)]!;
    this.partitions = [this.#group.partition];
    this.#reads = new SharedReads({
      clock,
      indexOf: this.#indexOf,
      read: (request, indexOf) => read({ ...request, isEtcd: true }, indexOf),
    });
  }

  /**
   * Advances the resolved revision and returns it. The result may be a closed timestamp above the last entry, so it
   * must not reach a client. Do not call this while an entry is being applied.
   */
  resolve(): Revision {
    const { feed } = this.#options;
    const { partition, appliedRevision, appliedIndex } = this.#group;
    this.#advance(appliedRevision, appliedIndex);
    if (feed.follows(partition)) this.#advance(feed.resolvedRevision(this.partitions), feed.indexOf(partition));
    return this.#resolved;
  }

  #advance(revision: Revision, index: number): void {
    if (revision <= this.#resolved) return;
    this.#resolved = revision;
    this.#index = index;
  }

  /** Notifies the topic's listeners that one of its keys may have changed at this revision. */
  changed(topic: Topic, revision: Revision): void {
    if (revision <= this.#resolved || revision <= topic.newest) return;
    topic.newest = revision;
    const listeners = topic.listeners!;
    if (listeners.size === 0) return;
    for (const listener of listeners) listener.changedAfter(this.#resolved);
    listeners.clear();
  }

  /** Reads one list, which has whole revisions. The value of each `previous` is a whole record. */
  read(keys: ReadKeys, after: Revision, upTo: Revision, isAbandoned: IsAbandoned): Promise<ChangeList> {
    return this.#reads.read(keys, after, null, upTo, isAbandoned);
  }

  /** Returns the change at `from`, and perhaps later changes, with their previous records. */
  previous(changes: readonly Change[], from: number): Promise<readonly Change[]> {
    return this.#options.reader.previous(changes, from, this.#indexOf, true);
  }
}
