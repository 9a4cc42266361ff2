import type { Backups } from '../../streams/backup/backups.ts';
import type { ClusterVersion } from '../../replication/cluster/members/cluster-version.ts';
import type { Membership } from '../../replication/cluster/members/membership.ts';
import type { Group } from '../../replication/groups/group.ts';
import type { PeerCounters, PeerState, PeerStats } from '../../replication/peers/stats.ts';
import type { Lessor } from '../../database/etcd/leases/lessor.ts';
import type { ReplicaReads } from '../../database/reads/replica-reads/replica-reads.ts';
import type { ScanPool } from '../../database/reads/pool/scan-pool.ts';
import type { CommitFences } from '../../database/reads/timestamps/commit-fences.ts';
import type { ReadTimestamps } from '../../database/reads/timestamps/read-timestamps.ts';
import type { SchemaCache } from '../../database/schemas/schema-cache.ts';
import type { Transactions } from '../../database/transactions/transactions.ts';
import type { Watches } from '../../database/watch/watches.ts';
import { Durations, samplesBy, type Sample } from './durations.ts';
import type { Metrics } from './metrics.ts';

/** Adds a sample for each Raft group with a replica here: role, term, lag, elections. */
export function observeGroups(metrics: Metrics, groups: readonly Group[]): void {
  const present = (): readonly Group[] => groups.filter(({ isPresent }) => isPresent);
  const each = (value: (raft: Group['raft']) => number): Sample[] =>
    present().map(({ partition, raft }) => ({ labels: { partition }, value: value(raft) }));
  metrics.gauge(
    'cairn_group_role',
    "The Raft role of this node's replica in each group: 1 for the role in the label",
    ['partition', 'role'],
    () => present().map(({ partition, role }) => ({ labels: { partition, role }, value: 1 })),
  );
  metrics.gauge('cairn_group_term', 'The current Raft term of the group', ['partition'], () =>
    each(({ term }) => term),
  );
  metrics.gauge(
    'cairn_group_lag_entries',
    'Committed log entries that this node has not applied yet',
    ['partition'],
    () => each(({ commitIndex, appliedIndex }) => commitIndex - appliedIndex),
  );
  metrics.gauge(
    'cairn_group_follower_lag_entries',
    'On the leader: log entries that the follower has not acknowledged',
    ['partition', 'node'],
    () =>
      present().flatMap(({ partition, raft }) =>
        raft.progress.map(({ nodeId, match }) => ({
          labels: { partition, node: nodeId },
          value: raft.lastIndex - match,
        })),
      ),
  );
  metrics.counter('cairn_group_elections_total', 'Elections in which this replica was a candidate', ['partition'], () =>
    each(({ electionsStood }) => electionsStood),
  );
  metrics.counter('cairn_group_elections_won_total', 'Elections that this replica won', ['partition'], () =>
    each(({ electionsWon }) => electionsWon),
  );
}

/** Adds how many values were stored although they do not fit their schema. */
export function observeSchemas(metrics: Metrics, known: Pick<SchemaCache, 'warnings'>): void {
  const help = 'Values that violate their schema, and were stored because the schema only warns';
  metrics.counterOf('cairn_schema_warnings_total', help, () => known.warnings);
}

/** Every node has these metrics, because a node without an etcd port may lead the etcd keyspace. */
export function observeLeases(metrics: Metrics, lessor: Pick<Lessor, 'count' | 'expiredCount'>): void {
  metrics.gaugeOf(
    'cairn_etcd_leases',
    'Leases of the etcd keyspace on its leader; 0 on other nodes',
    () => lessor.count,
  );
  const help = 'Leases that expired while this node led the etcd keyspace';
  metrics.counterOf('cairn_etcd_leases_expired_total', help, () => lessor.expiredCount);
}

/** Adds how many partitions still have to move, each on the node that leads it, and how many copies are missing. */
export function observeMoves(metrics: Metrics, membership: Pick<Membership, 'ledMoves' | 'redundancy'>): void {
  metrics.gaugeOf(
    'cairn_missing_copies',
    'The replication factor or the accepted copies, minus the copies of the worst partition; 0 if there never was a peer',
    () => membership.redundancy?.missingCopies ?? 0,
  );
  metrics.gauge(
    'cairn_group_moves',
    'Partitions led by this node whose replicas have to move, by state: waiting or moving',
    ['state'],
    () => {
      const { waiting, moving } = membership.ledMoves ?? { waiting: 0, moving: 0 };
      return samplesBy('state', { waiting, moving });
    },
  );
}

/**
 * Adds the versions. An upgrade is due while the lowest of all nodes' highest versions is above the
 * cluster's.
 */
export function observeVersion(metrics: Metrics, version: Pick<ClusterVersion, 'current' | 'highest'>): void {
  metrics.gaugeOf(
    'cairn_cluster_version',
    'The cluster version, which decides the formats that nodes may write and send',
    () => version.current,
  );
  metrics.gaugeOf(
    'cairn_highest_cluster_version',
    'The highest cluster version that this node can run',
    () => version.highest,
  );
}

/**
 * Adds the cost of reads over several partitions: the rounds of this node, and the commit fences
 * that leaders here have kept for all nodes.
 */
export function observeReadTimestamps(
  metrics: Metrics,
  timestamps: Pick<ReadTimestamps, 'rounds' | 'failedRounds' | 'endedFences'>,
  fences: Pick<CommitFences, 'count' | 'fencedMs'>,
): void {
  metrics.counterOf(
    'cairn_instant_rounds_total',
    'Rounds in which this node asked the partition leaders for a common timestamp, ' +
      'to read several partitions consistently',
    () => timestamps.rounds,
  );
  metrics.counterOf(
    'cairn_instant_rounds_failed_total',
    'Attempts to agree on a timestamp for a read of several partitions that failed and were repeated',
    () => timestamps.failedRounds,
  );
  metrics.counterOf(
    'cairn_instant_holds_ended_total',
    'Attempts to agree on a timestamp for a read of several partitions that failed because a leader resumed ' +
      'its commits too early',
    () => timestamps.endedFences,
  );
  metrics.counterOf(
    'cairn_instant_held_seconds_total',
    'Seconds for which leaders on this node paused commits, ' +
      'so that reads of several partitions got a consistent snapshot',
    () => fences.fencedMs / 1000,
  );
  metrics.gaugeOf(
    'cairn_instant_holds',
    'Reads of several partitions for which leaders on this node are pausing commits',
    () => fences.count,
  );
}

/**
 * Adds what became of transactions over several partitions that this node led, and the intents here.
 */
export function observeTransactions(
  metrics: Metrics,
  { coordinator, locks, records, outcomes }: Pick<Transactions, 'coordinator' | 'locks' | 'records' | 'outcomes'>,
  timestamps: Pick<ReadTimestamps, 'repeatedRounds'>,
): void {
  const durations = new Durations();
  const waits = new Durations();
  coordinator.onEnded = (durationMs) => durations.observe(durationMs);
  locks.onWaited = (durationMs) => waits.observe(durationMs);
  metrics.counter('cairn_transactions_total', 'Transactions over several partitions', ['result'], () =>
    samplesBy('result', coordinator.results),
  );
  metrics.counterOf(
    'cairn_transaction_attempts_total',
    'Attempts to run transactions over several partitions, including retries',
    () => coordinator.attempts,
  );
  metrics.counterOf(
    'cairn_transaction_handovers_total',
    'Transactions that were handed to the leader of a key or a range that transactions compete for, to reduce conflicts',
    () => coordinator.handovers,
  );
  metrics.histogram(
    'cairn_transaction_duration_seconds',
    'Duration of transactions over several partitions, in seconds',
    () => [[{}, durations]],
  );
  metrics.gaugeOf(
    'cairn_locked_keys',
    'Keys that transactions have currently locked in the replicas on this node',
    () => records.locked().keys,
  );
  metrics.gaugeOf(
    'cairn_lock_age_seconds_max',
    'Age in seconds of the oldest lock of a transaction on this node',
    () => records.locked().oldestMs / 1000,
  );
  metrics.histogram('cairn_lock_wait_seconds', 'Seconds that writes have waited for a locked key', () => [[{}, waits]]);
  metrics.counter(
    'cairn_lock_questions_total',
    "Lookups of a transaction's outcome, made when a read finds a locked key or a leader finds an old lock",
    ['asker'],
    () => samplesBy('asker', outcomes.questions),
  );
  metrics.gaugeOf(
    'cairn_decisions',
    'Commit records that are kept because other partitions may still hold locks of their transactions',
    () => records.commitRecordCount,
  );
  metrics.counterOf(
    'cairn_instants_repeated_total',
    'Attempts to agree on a timestamp for a read of several partitions that were repeated because ' +
      'of an open transaction',
    () => timestamps.repeatedRounds,
  );
}

/** Adds the watches of this node's clients, and the events that they have delivered. */
export function observeWatches(
  metrics: Metrics,
  watches: Pick<Watches, 'count' | 'deliveredChanges'> & { readonly feed: Pick<Watches['feed'], 'rounds'> },
): void {
  metrics.gaugeOf('cairn_watches', 'Watches that clients have open on this node', () => watches.count);
  metrics.counterOf(
    'cairn_watch_events_total',
    'Changes delivered to clients of this node, counted for each watch',
    () => watches.deliveredChanges,
  );
  metrics.counterOf(
    'cairn_watch_rounds_total',
    'Rounds in which this node asked the partition leaders up to which revision it can send changes to watches',
    () => watches.feed.rounds,
  );
}

/** Adds the cost of reads of partitions that have no replica here. */
export function observeReplicaReads(metrics: Metrics, replicaReads: Pick<ReplicaReads, 'requests' | 'failures'>): void {
  metrics.counterOf(
    'cairn_part_requests_total',
    'Requests that this node sent to other nodes to read their partitions',
    () => replicaReads.requests,
  );
  metrics.counterOf(
    'cairn_part_failures_total',
    'Requests to read partitions that failed, and were sent to another node',
    () => replicaReads.failures,
  );
}

/** Adds which threads read for counts, exports and queries. The main thread reads when workers are busy or late. */
export function observeScans(metrics: Metrics, { keys }: Pick<ScanPool, 'keys'>): void {
  metrics.counter(
    'cairn_scan_keys_total',
    'Keys read for counts, exports and the scans of queries, by the thread that read them',
    ['thread'],
    () => samplesBy('thread', keys),
  );
}

/** Adds the progress of the backup. Only the node that runs the backup reports it, so alerts aggregate by cluster. */
export function observeBackup(metrics: Metrics, clusterId: string, backups: Pick<Backups, 'plan' | 'progress'>): void {
  const enabled = '1 if a backup is configured for the cluster';
  metrics.gauge('cairn_backup_enabled', enabled, ['cluster_id'], () => {
    const { plan } = backups;
    return plan === null ? [] : [{ labels: { cluster_id: clusterId }, value: Number(plan.address !== '') }];
  });
  const reach =
    'The latest time to which the backup can restore the data, in seconds since 1970; ' +
    'reported by the node that runs the backup';
  metrics.gauge('cairn_backup_restorable_timestamp_seconds', reach, ['cluster_id'], () => {
    const untilMs = backups.progress?.restorableUntilMs ?? null;
    return untilMs === null ? [] : [{ labels: { cluster_id: clusterId }, value: untilMs / 1000 }];
  });
}

/** Adds what the connections to other nodes measure. */
export function observePeers(metrics: Metrics, stats: () => PeerStats): void {
  const read = (name: string, help: string, value: (peer: PeerState) => number | null): void =>
    metrics.gauge(name, help, ['node'], () =>
      stats().peers.flatMap((peer) => {
        const found = value(peer);
        return found === null ? [] : [{ labels: { node: peer.nodeId }, value: found }];
      }),
    );
  const count = (name: string, help: string, counter: keyof PeerCounters): void =>
    metrics.counterOf(name, help, () => stats()[counter]);
  read('cairn_peer_up', '1 while messages can be sent to that peer', ({ up }) => Number(up));
  read('cairn_peer_round_trip_seconds', 'Median round-trip time of the last pings to that peer', ({ roundTripMs }) =>
    roundTripMs === null ? null : roundTripMs / 1000,
  );
  read('cairn_peer_queued_bytes', 'Bytes that wait to be sent to that peer', ({ queuedBytes }) => queuedBytes);
  count('cairn_peer_sent_bytes_total', 'Bytes of messages sent to other nodes', 'sentBytes');
  count('cairn_peer_received_bytes_total', 'Bytes of messages received from other nodes', 'receivedBytes');
  count('cairn_peer_sent_messages_total', 'Messages sent to other nodes', 'sentMessages');
  count('cairn_peer_received_messages_total', 'Messages received from other nodes', 'receivedMessages');
  count(
    'cairn_peer_sent_frames_total',
    'Network frames sent to other nodes; a frame can carry several messages',
    'sentFrames',
  );
  count(
    'cairn_peer_received_frames_total',
    'Network frames received from other nodes; a frame can carry several messages',
    'receivedFrames',
  );
  count(
    'cairn_peer_dropped_messages_total',
    'Messages to other nodes that were dropped because there was no connection or the queue was full',
    'droppedMessages',
  );
  count('cairn_peer_lost_connections_total', 'Connections to other nodes that ended', 'lostConnections');
}
