/**
 * Failpoints: named points in the code where the simulator may crash the node, pause it or cut its
 * network, as gofail does for etcd. Random crashes would rarely hit the few milliseconds of one
 * write or vote. In production a failpoint costs one comparison with null. Each sentence says what
 * has just happened.
 */
export const FAILPOINTS = {
  'raft-vote-given': 'a member has voted, and the vote is not on its disk',
  'raft-candidate-stands': 'a member stands for election in a new term',
  'raft-leader-elected': 'a candidate has won, and has not appended its first entry',
  'raft-leader-deposed': 'a leader steps down',
  'raft-transferee-told': 'a leader has told its successor to stand',
  'raft-entries-replaced': 'a follower drops entries that its leader does not have',
  'raft-replaced-while-written': 'a follower drops entries whose write is under way',
  'raft-append-rejected': 'a follower rejects an append because it lacks the entry before it',
  'raft-acknowledged': 'a follower tells its leader how much of the log its disk has',
  'raft-acknowledgement-lost': 'a leader learns that a member lost entries that it had acknowledged',
  'raft-committed': 'a leader has counted a majority for an entry',
  'raft-configuration-appended': 'a leader has appended a new configuration',
  'raft-snapshot-needed': 'a leader no longer has the entries that a member needs',
  'raft-snapshot-matched': 'a follower got a snapshot of entries that its log has, but uncommitted',
  'raft-snapshot-stale': 'a follower got a snapshot of entries that it has committed',
  'raft-repaired': 'a member that lost entries has them again, and may vote',
  'cluster-tick-set': 'the node sets the timer for the next tick of its Raft groups',
  'cluster-turn-sealed': 'the log record of a loop turn is complete in memory, and not on disk',
  'cluster-log-full': 'the log has no room for the entries of a group',
  'cluster-write-durable': 'the entries of a group are durable, and its Raft core does not know',
  'cluster-entries-applied': 'committed entries of a group are applied, and nobody who waits for them was told',
  'cluster-commit-recorded': 'the commit index of a group was appended to the log',
  'cluster-clock-bound-appended': 'a bound of the revision clock was appended to the log',
  'cluster-read-confirmed': 'a ReadIndex round was confirmed, and the read is not answered',
  'cluster-entries-loaded': 'entries for a slow follower were read back from the log',
  'cluster-leader-offered': 'a leader begins to hand a group to another node',
  'cluster-snapshot-received': 'a snapshot has arrived, and the Raft core has not accepted it',
  'cluster-snapshot-installing': 'a snapshot is about to replace the data of a group',
  'cluster-snapshot-installed': 'a snapshot has replaced the data of a group',
  'cluster-replica-joining': 'the node learns that it is a new member of a group',
  'cluster-replica-left': 'the node learns that it is no longer a member of a group',
  'meta-document-changed': 'the node has read a newer cluster map, or newer schemas',
  'cluster-instant-asked': 'a scan asks the leaders for a read timestamp',
  'cluster-instant-held': 'a leader has set a commit fence for a scan',
  'cluster-instant-confirmed': 'a leader lets a scan read, and ends its commit fence',
  'log-segment-begun': 'a new segment has its name, which is not durable',
  'log-record-written': 'records are on disk, and the main thread does not know',
  'log-segments-released': 'the log is about to give its oldest segments back',
  'log-start-copied': 'a start has copied the last records to a new segment, which has no name yet',
  'engine-memtable-frozen': 'a memtable is full and waits to be written as a table',
  'engine-memtable-written': 'a memtable is a table, and the manifest does not name it',
  'engine-manifest-written': 'an edit is in the manifest, and the node still uses the old tables',
  'engine-tables-compacted': 'a compaction has written its tables, and the manifest does not name them',
  'store-condition-read': 'the state that a condition needs was read from a table',
  'server-expiry-met': 'a get has found an expired value, and earlier writes may still commit',
  'server-part-read': 'a node is about to read its part of a scan for another node',
  'server-run-read': 'a node is about to read keys from its tables for a backup that another node keeps',
  'server-call-forwarded': 'a call was sent on to the leader of its partition',
  'server-call-failed': 'a call that was sent on has failed',
  'store-write-repeated': 'a write has come again, and its recorded answer was found',
  'backup-changes-due': 'changes were collected for a backup, and no file has them yet',
  'backup-base-begun': 'a read timestamp was chosen for a new full backup',
  'txn-lock-appended': 'the intent of a transaction is in the log of a partition, and not committed',
  'txn-locked': 'all intents of a transaction are committed, and it is not decided',
  'txn-decided': 'the commit record of a transaction is in the log of its primary partition, and not committed',
  'txn-committed': 'a transaction was committed, and nobody was told',
  'txn-lock-ended': 'the end of an intent is in the log of its partition, and not committed',
  'txn-lock-met': 'a reader has met an intent and asks what became of it',
  'split-tables-copied': 'the tables of the children are in the manifest, and the children lack the latest writes',
  'split-sealing': 'the cluster map says that an attempt to switch has begun',
  'split-partition-sealed': 'the seal of a partition is committed',
  'split-all-sealed': 'all partitions are sealed, and no node is prepared',
  'split-flushed': "a node has flushed the children's last rows, and has not recorded them",
  'split-prepared': 'a node has recorded its children, and has not responded',
  'split-all-prepared': 'all nodes are prepared, and the split is not committed',
  'split-committed': 'the cluster map says that the split has committed',
  'split-aborted': 'the cluster map says that an attempt to switch was aborted',
  'split-switching': 'identity.json has the new partition count, and the manifest has the old groups',
  'split-groups-replaced': 'the manifest has the new groups, and identity.json still has the record of the split',
  'peers-connected': 'a connection to another node is up',
} as const satisfies Readonly<Record<string, string>>;

export type Failpoint = keyof typeof FAILPOINTS;

/** Branches that the code seldom takes. The simulator may take one without the usual cause. */
export const DETOURS = {
  'cluster-applying-paused': 'applying entries pauses, so that the sockets are read',
  'engine-slice-ended': 'a compaction ends its slice before the table is full',
  'engine-range-as-page': 'a thread reads the page of a range, although the block cache would admit the range',
  'server-part-elsewhere': 'a scan reads a partition on another node although this node has it',
  'server-part-of-follower': 'a scan reads a partition on a follower although its leader is there',
  'peers-queue-full': 'a message or request finds the queue to another node full, and is dropped',
  'peers-bulk-broken': 'the connection of a snapshot breaks, although the network works',
  'server-share-too-small': 'a node is asked for one item of a page, although its share is larger',
  'etcd-journal-full': 'the journal of created and deleted keys drops its changes, although it has room',
  'etcd-range-waits': 'a Range closes its cursor and continues with a new cursor, although there is memory',
  'server-round-waits': 'gets wait for the end of the previous round, although the node is not busy',
} as const satisfies Readonly<Record<string, string>>;

export type Detour = keyof typeof DETOURS;

export interface FailpointWatcher {
  passed(name: Failpoint): void;
  /** True: the code must take this branch now. */
  takes(detour: Detour): boolean;
}

let watcher: FailpointWatcher | null = null;

/** Tells the simulator that the code has reached this failpoint. */
export function failpoint(name: Failpoint): void {
  if (watcher !== null) watcher.passed(name);
}

/** True if the simulator forces this branch. Use it in a condition beside the branch's usual cause. */
export function detour(name: Detour): boolean {
  return watcher !== null && watcher.takes(name);
}

/** Only the simulator calls it; null ends the watching. */
export function watchFailpoints(next: FailpointWatcher | null): void {
  watcher = next;
}
