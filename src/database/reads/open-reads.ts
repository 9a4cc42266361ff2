import type { ClusterContext } from '../../replication/cluster/context.ts';
import type { LeaderCache } from '../../replication/cluster/members/leader-cache.ts';
import type { PeerTransport } from '../../replication/peers/transport.ts';
import type { Executor } from '../../ports/executor.ts';
import { SliceScheduler } from '../../ports/slice-scheduler.ts';
import type { Transactions } from '../transactions/transactions.ts';
import { Freshness } from './freshness.ts';
import { LocalGets, type LocalGetsOptions } from './local-gets.ts';
import { Confirmations } from './quorum-reads/confirmations.ts';
import { PeerRanks } from './quorum-reads/peer-ranks.ts';
import { RemoteGets, type RemoteGetsOptions } from './quorum-reads/remote-gets.ts';
import { RoundSchedule } from './quorum-reads/round-schedule.ts';
import { PART, ReplicaReads, type ReplicaReadsOptions } from './replica-reads/replica-reads.ts';
import { ReplicaReadServer } from './replica-reads/replica-read-server.ts';
import type { ScanJobs } from './pool/scan-job.ts';
import { ScanPool, type ScanPoolLimits, type ScanPoolOptions } from './pool/scan-pool.ts';
import { CHUNK_RESPONSE_MS, RUN } from './backup-chunks/chunk-rpc.ts';
import { ChunkServer, type ChunkJobs } from './backup-chunks/chunk-server.ts';
import type { TableReadsOptions } from './table-reads.ts';
import { TIMEOUT_MS } from './timestamps/all-reached.ts';
import { CommitFences } from './timestamps/commit-fences.ts';
import { ReadTimestamps } from './timestamps/read-timestamps.ts';
import { TIMESTAMP } from './timestamps/timestamp-round.ts';

/**
 * All ranges and long multi-gets together get this much of a loop turn. A health check, a write and a heartbeat each
 * need several turns, so their time must not grow with the number of readers.
 */
const READS_PER_TURN_MS = 20;

export interface ReadsOptions
  extends
    ClusterContext,
    RemoteGetsOptions,
    Pick<LocalGetsOptions, 'revisionClock' | 'mirrorView'>,
    Pick<ScanPoolOptions, 'workers'> {
  readonly executor: Executor<ChunkJobs & ScanJobs>;
  readonly directory: LeaderCache;
  readonly peers: Pick<PeerTransport, 'isResponding'>;
  readonly tuning?: {
    readonly replicaReads?: Pick<ReplicaReadsOptions, 'pageBytes'>;
    readonly pool?: Partial<ScanPoolLimits>;
  };
}

export interface Reads extends Pick<TableReadsOptions, 'readChunk'> {
  readonly fences: CommitFences;
  readonly timestamps: ReadTimestamps;
  readonly replicaReads: ReplicaReads;
  /** The caller serves PART with it, after a check of the reader's rights. */
  readonly replicaReadServer: ReplicaReadServer;
  readonly confirmations: Confirmations;
  readonly localGets: LocalGets;
  readonly remoteGets: RemoteGets;
  readonly scanPool: ScanPool;
}

/** Opens the parts of a snapshot read, which sees several partitions at one read timestamp. */
export function openReads(options: ReadsOptions, transactions: Transactions): Reads {
  const { host, peers, clock, ask, serve } = options;
  const { gate } = transactions;
  const fences = new CommitFences(host, clock, transactions);
  const timestamps = new ReadTimestamps({
    ...options,
    fences,
    ask: (nodeId, request, timeoutMs) => ask(TIMESTAMP, nodeId, request, timeoutMs),
    replicaTimeoutMs: TIMEOUT_MS,
  });
  const pool = new ScanPool({ ...options, limits: options.tuning?.pool });
  const scheduler = new SliceScheduler(clock, { budgetMs: READS_PER_TURN_MS, accounting: 'elapsed' });
  const replicaReadServer = new ReplicaReadServer({ ...options, gate, pool, scheduler });
  const replicaReads = new ReplicaReads({
    ...options,
    server: replicaReadServer,
    isResponsive: (nodeId) => peers.isResponding(nodeId) && host.health.isHealthy(nodeId),
    ask: (nodeId, request, timeoutMs) => ask(PART, nodeId, request, timeoutMs),
    gate,
    pool,
    scheduler,
    ...options.tuning?.replicaReads,
  });
  const chunkServer = new ChunkServer({ ...options, gate });
  serve(TIMESTAMP, (request) => {
    host.readElsewhere();
    return fences.handle(request);
  });
  serve(RUN, (request) => chunkServer.handle(request));
  const peerRanks = new PeerRanks(options);
  const schedule = new RoundSchedule(options, peerRanks);
  const remoteGets = new RemoteGets(options, peerRanks, schedule);
  const freshness = new Freshness(host, timestamps, clock, options.roundTrips, () => options.engine.clockSteps);
  const confirmations = new Confirmations(options, freshness, peerRanks, schedule);
  return {
    fences,
    timestamps,
    replicaReads,
    replicaReadServer,
    remoteGets,
    confirmations,
    localGets: new LocalGets({ ...options, transactions, timestamps, freshness, confirmations }),
    readChunk: (nodeId, request) =>
      nodeId === options.nodeId ? chunkServer.handle(request) : ask(RUN, nodeId, request, CHUNK_RESPONSE_MS),
    scanPool: pool,
  };
}
