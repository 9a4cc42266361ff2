import { CorruptionError } from '../../base/errors.ts';
import type { Logger } from '../../base/logger.ts';
import { bugPlanted } from '../../base/mutations.ts';
import { partitionLimitFactor } from '../../base/placement.ts';
import type { Revision } from '../../base/times.ts';
import { FEATURE_VERSIONS } from '../../base/versions.ts';
import type { DirectoryKeys } from '../../encoding/codec/keyring.ts';
import { Engine } from '../../storage/engine/engine.ts';
import { TABLES_DIRECTORY } from '../../storage/engine/open-tree.ts';
import type { EngineOptions } from '../../storage/engine/engine-options.ts';
import { Log } from '../../storage/log/log.ts';
import type { LogOptions } from '../../storage/log/log-options.ts';
import type { RoundTrips } from '../../replication/peers/round-trips.ts';
import type { PageThreads } from '../../storage/engine/pages/page-protocol.ts';
import type { BlockReaderThread } from '../../ports/block-reader-thread.ts';
import type { Clock, Timer } from '../../ports/clock.ts';
import { isOutOfSpace, type Disk } from '../../ports/disk.ts';
import type { Executor } from '../../ports/executor.ts';
import type { LogWriter } from '../../ports/log-writer.ts';
import type { Random } from '../../ports/random.ts';
import { emptyGroupState, type GroupState } from '../../storage/lsm/version/version-edit.ts';
import { decodeConfiguration, encodeConfiguration } from '../../replication/raft/configuration-codec.ts';
import { NO_CONFIGURATION } from '../../replication/raft/configuration.ts';
import type { MemberId } from '../../replication/raft/entry.ts';
import {
  DEFAULT_RAFT_OPTIONS,
  IDLE_HEARTBEAT_TICKS,
  NOTHING_LOST,
  type RaftEnvironment,
  type RaftOptions,
  type RaftStart,
} from '../../replication/raft/options.ts';
import { Pacing } from '../../replication/raft/pacing.ts';
import { Raft } from '../../replication/raft/raft.ts';
import { UncommittedBytes } from '../../replication/raft/uncommitted-bytes.ts';
import { Group } from '../../replication/groups/group.ts';
import { RevisionClock } from '../../replication/groups/revision-clock.ts';
import type { Position } from '../../replication/cluster/timelines.ts';
import { every } from '../../replication/cluster/jobs.ts';
import { initialReplicas } from '../../replication/cluster/members/bootstrap.ts';
import type { Leaders } from '../../replication/groups/leaders.ts';
import { GroupHost, type GroupHostOptions } from '../../replication/groups/group-host.ts';
import { groupIds, partitionOfGroup } from '../../replication/groups/group-ids.ts';
import { LogMonitor } from '../../replication/groups/host/log-monitor.ts';
import { LogRelease } from '../../replication/groups/log-release.ts';
import type { RaftTransport } from '../../replication/groups/host/raft-transport.ts';
import { GARBAGE_INTERVAL_MS, GarbageRounds } from './garbage-rounds.ts';
import { Ballast } from '../../storage/space/ballast.ts';
import { DiskSpace } from '../../storage/space/disk-space.ts';
import { withRemedy } from './damage-remedy.ts';
import { DirectoryWait } from './integrity/directory-wait.ts';
import { KeyRotation, ROTATION_INTERVAL_MS } from './key-rotation.ts';
import type { NodeJobs } from './node-jobs.ts';
import { writeIdentity, type NodeIdentity } from '../../replication/cluster/members/node-identity.ts';
import { committedSplit, finishSplit } from '../../replication/cluster/members/prepared-split.ts';
import { GroupRecovery, type RecoveredGroup } from '../../replication/groups/recovery/recover-groups.ts';
import { Repairs } from '../../replication/groups/recovery/repairs.ts';

const LOG_DIRECTORY = 'log';
/** When the log is about this many times as large as a memtable, the engine flushes. */
const LOG_TO_MEMTABLE = 4;
/** The disk's reserve has a log segment and this many memtables: for the last writes, for deletes, and for a purge. */
const RESERVED_MEMTABLES = 3;
/**
 * Raft's tick. A follower waits 1 to 2 s for its leader, and a leader sends heartbeats every 100
 * ms.
 */
const TICK_MS = 50;
/** Applied entries that all groups together keep in memory for slow followers. */
const KEPT_ENTRIES_BYTES = 32 << 20;
/** The limit for uncommitted entries of all leaders on this node. Above it, writes fail with `overloaded`. */
export const MAX_UNCOMMITTED_BYTES: number = 64 << 20;
/** The limit for the entries that one group has in flight to a follower. It leaves room in the queue to that node. */
const MAX_SENT_BYTES = 32 << 20;
/** How often the node checks whether damaged groups are whole again. */
const REPAIR_CHECK_MS = 1000;
/** The `memoryShare` of a node with about 660 MiB. */
const LITTLE_MEMORY_SHARE = 1 / 4;
const START_REVIEW_MS = 1000;
/** The time for a reopening, and for the requests that have waited for it. */
const REOPENING_MS = 4000;
const LOST_END =
  'the newest segment of the write-ahead log is missing or cut short, so this node waits until the other nodes have ' +
  'repaired it. If most nodes lack theirs, stop all nodes, and accept the loss with `cairn salvage` or restore a backup';
const NOTHING_RECORDED = { index: 0, configuration: NO_CONFIGURATION };
/** A batch's part for one partition: an HTTP body of 16 MiB and what the operations add. */
export const MAX_ENTRY_BYTES: number = 17 << 20;

export function hasLittleMemory({ memoryShare = 1 }: Pick<LocalNodeOptions, 'memoryShare'>): boolean {
  return memoryShare < LITTLE_MEMORY_SHARE;
}

export interface LocalNodeOptions {
  /** The identity of the data directory, which no other process may use. */
  readonly identity: NodeIdentity;
  readonly dataDir: string;
  /** False if `dataDir` leads to another directory than at the start. Default: always true. */
  readonly isDirectoryInPlace?: () => Promise<boolean>;
  /** The keys for encryption at rest. The identity already lists the first key. */
  readonly keys?: DirectoryKeys;
  readonly memtableSizeBytes: number;
  readonly blockCacheSizeBytes: number;
  readonly logSegmentSizeBytes: number;
  /** Scales KEPT_ENTRIES_BYTES and the buffers of watches: 1, or less in a small container. */
  readonly memoryShare?: number;
  /** The number of workers that may share one compaction. Default: 1. */
  readonly compactionThreads?: number;
  /** The number of blocks that may be read through `disk` at once. */
  readonly concurrentReads?: number;
  readonly historyWindowMs: number;
  /** Compactions keep all history from this revision on. */
  readonly keepFrom?: Revision;
  readonly requestTimeoutMs: number;
  readonly disk: Disk;
  readonly clock: Clock;
  readonly random: Random;
  readonly executor: Executor<NodeJobs>;
  readonly logWriter: LogWriter;
  /** Reads blocks of tables; without it they are read through `disk`. */
  readonly blockReaderThread?: BlockReaderThread;
  readonly pageThreads?: PageThreads;
  readonly tableMetas?: EngineOptions['tableMetas'];
  readonly closedLogEnd?: LogOptions['closedLogEnd'];
  readonly logger: Logger;
  readonly transport: RaftTransport;
  readonly roundTrips: RoundTrips;
  readonly links: GroupHostOptions['links'];
  /** Knows the leaders of partitions that other nodes hold. */
  readonly directory: Leaders;
  /** The initial members that a new node has not connected to yet. */
  readonly missingMembers: () => readonly string[];
  /** The node can't go on, for example after a failed sync. The process must end. */
  readonly onFatal: (error: Error) => void;
  /** A write to the log has not returned for 30 s. The process must end. */
  readonly onHangingDisk: () => void;
  readonly onLogWrite?: (durationMs: number, bytes: number, records: number) => void;
  /** Largest part of a batch in one partition; the log's ring has twice the size. */
  readonly maxEntryBytes?: number;
  /** Sizes and limits that users have no option for; the simulator makes them tiny. */
  readonly tuning?: Pick<
    EngineOptions,
    'targetTableSizeBytes' | 'levelBaseSizeBytes' | 'level0' | 'tombstoneRuns' | 'seeks' | 'createBlockCache'
  > &
    Pick<LogOptions, 'ringBytes'> & {
      readonly garbageIntervalMs?: number;
      readonly rotationIntervalMs?: number;
      readonly tickMs?: number;
      readonly readersStayMs?: number | undefined;
      readonly maxUncommittedBytes?: number;
      readonly minKeptLogBytes?: number | undefined;
      readonly snapshotChunkBytes?: number | undefined;
      readonly raft?: Partial<RaftOptions>;
      /** Called when the groups are read from disk, before anything else happens to them. */
      readonly onRecovered?: (host: GroupHost, log: Log) => void;
    };
}

export interface LocalNode {
  readonly identity: NodeIdentity;
  readonly engine: Engine;
  readonly log: Log;
  readonly host: GroupHost;
  readonly revisionClock: RevisionClock;
  /** The position that was recovered from disk. Null unless the node was the only member of its cluster. */
  readonly recovered: Position | null;
  readonly encryption: Pick<KeyRotation, 'status'>;
  /** Largest payload of one entry. */
  readonly maxEntryBytes: number;
  /** A write to the log has not returned for too long. */
  readonly isDiskHanging: boolean;
  /** Merges all tables, and replaces the manifest and the log. Resolves to false if an old file of those two remains. */
  compact(): Promise<boolean>;
  /** Moves what the log must keep into tables and new segments. Resolves to false if an old segment remains. */
  readonly replaceLog: () => Promise<boolean>;
  /** Finishes what was accepted, then closes all files. */
  close(): Promise<void>;
}

/**
 * Opens the data of a node: first manifest and tables, then the log, whose committed entries go
 * back into memtables. Resolves when the groups whose only voter is this node serve.
 */
export async function openLocalNode(given: LocalNodeOptions): Promise<LocalNode> {
  const directoryWait = new DirectoryWait(given);
  const options = { ...given, disk: directoryWait.disk, executor: directoryWait.executor };
  const { clock, disk, dataDir, tuning } = options;
  const space = diskSpaceOf(options);
  await space.prepareStart();
  const parts: Parts = { log: null, host: null, revisionClock: null, logRelease: null, watching: null, groups: [] };
  const engine = await openEngine(options, parts, space).catch(async (error: unknown) => {
    if (isOutOfSpace(error)) await space.releaseAfterFailedStart();
    throw withRemedy(error, dataDir);
  });
  let isRepairable = true;
  try {
    const split = committedSplit(options.identity);
    if (options.closedLogEnd !== undefined) void engine.splits.deferCompactions(REOPENING_MS);
    const identity = split === null ? options.identity : await finishSplit(engine, disk.blocking, dataDir, split);
    const states = await groupStates(engine, identity);
    const firstReplicas = initialReplicas(identity);
    const replay = new GroupRecovery(engine, identity.nodeId, firstReplicas, states);
    isRepairable = states.some(({ configuration }, i) => isShared(configuration, firstReplicas[i]!));
    await space.measure();
    const log = openLog(options, parts, engine, replay, isRepairable);
    parts.log = log;
    const logWatch = new LogMonitor(log, options.onHangingDisk);
    // The monitor also runs while the node starts: its first entries wait for the disk.
    const watching = every(clock, tuning?.tickMs ?? TICK_MS, () => logWatch.tick());
    parts.watching = watching;
    const recovered = replay.result();
    const repairs = openRepairs(options, recovered);
    const revisionClock = openClock(options, parts, engine, log, recovered);
    const position = { lastChange: lastRevisionOf(recovered), revision: revisionClock.floor };
    const host = openGroups(options, parts, { engine, log, logWatch, recovered, repairs, revisionClock });
    tuning?.onRecovered?.(host, log);
    // On a full copy-on-write file system, the first entries may need the ballast's space.
    const reviewing = every(clock, START_REVIEW_MS, () => void space.review().catch(options.onFatal));
    await host.startAlone().finally(() => reviewing.cancel());
    const bound: NodeIdentity = { ...identity, logId: Buffer.from(log.logId).toString('hex') };
    if (identity.logId === '') writeIdentity(disk.blocking, dataDir, bound);

    space.review().catch(options.onFatal);
    const intervalMs = tuning?.garbageIntervalMs ?? GARBAGE_INTERVAL_MS;
    const rounds = new GarbageRounds({ engine, host, intervalMs });
    const garbage = every(clock, intervalMs, () => {
      space.review().catch(options.onFatal);
      if (host.proposing.isDiskFull) purge(engine, host, revisionClock).catch(options.onFatal);
      rounds.run().catch(options.onFatal);
      parts.logRelease?.releaseExcess().catch(options.onFatal);
    });
    const isWhole = (groupId: number): boolean => host.allGroups[groupId]?.raft.repairing !== true;
    const checkRepairs = (): void => repairs.finished(isWhole, () => engine.flush());
    const repairing = repairs.count === 0 ? null : every(clock, REPAIR_CHECK_MS, checkRepairs);
    const rotationMs = tuning?.rotationIntervalMs ?? ROTATION_INTERVAL_MS;
    const rotation = new KeyRotation({
      ...options,
      engine,
      log,
      logRelease: parts.logRelease!,
      intervalMs: rotationMs,
    });
    const replaceLog = (): Promise<boolean> => parts.logRelease!.erase(options.onFatal);
    directoryWait.isEnabled = true;
    return {
      replaceLog,
      identity: bound,
      engine,
      log,
      host,
      revisionClock,
      recovered: host.allGroups.every(({ isServing, raft }) => isServing && raft.configuration.members.length === 1)
        ? position
        : null,
      encryption: rotation,
      maxEntryBytes: options.maxEntryBytes ?? MAX_ENTRY_BYTES,
      get isDiskHanging() {
        return logWatch.isHanging;
      },
      async compact() {
        // The history floor cannot pass the clock's durable bound, which stands still on an idle node.
        await host.raiseClockDurably(host.now())?.catch(() => undefined);
        await engine.compact();
        // Old edits contain the first and last keys of removed tables. The engine reports its failures itself.
        const isRewritten = await engine
          .rewriteManifest(async () => {})
          .then(
            () => true,
            () => false,
          );
        return (await replaceLog()) && isRewritten;
      },
      async close() {
        directoryWait.isEnabled = false;
        garbage.cancel();
        rounds.close();
        repairing?.cancel();
        const rotated = rotation.close();
        parts.logRelease?.close();
        await host.close();
        await engine.close();
        await rotated;
        // A repair that is being written down may wait for a flush.
        await repairs.close();
        await space.close();
        await log.close(() => revisionClock.stop());
        watching.cancel();
      },
    };
  } catch (error) {
    // The caller unlocks the directory next, so nothing may write to it any more. Only the first
    // error is reported.
    await parts.log?.close().catch(() => undefined);
    parts.watching?.cancel();
    await engine.close().catch(() => undefined);
    await space.close();
    if (isOutOfSpace(error)) await space.releaseAfterFailedStart();
    throw withRemedy(error, dataDir, isRepairable);
  }
}

/** Parts of a node that call each other. Each is null until it is open. */
interface Parts {
  log: Log | null;
  host: GroupHost | null;
  revisionClock: RevisionClock | null;
  logRelease: LogRelease | null;
  watching: Timer | null;
  groups: readonly Group[];
}

function openEngine(options: LocalNodeOptions, parts: Parts, space: DiskSpace): Promise<Engine> {
  const { blockReaderThread, keys, onFatal } = options;
  return Engine.open({
    ...options.tuning,
    directory: options.dataDir,
    disk: options.disk,
    executor: options.executor,
    clock: options.clock,
    ...(keys && { keys, random: options.random }),
    memtableSizeBytes: options.memtableSizeBytes,
    blockCacheSizeBytes: options.blockCacheSizeBytes,
    ...(blockReaderThread === undefined ? {} : { blockReaderThread }),
    pageThreads: options.pageThreads,
    tableMetas: options.tableMetas,
    compactionThreads: options.compactionThreads ?? 1,
    hasLittleMemory: hasLittleMemory(options),
    concurrentReads: options.concurrentReads,
    historyWindowMs: options.historyWindowMs,
    ...(options.keepFrom === undefined ? {} : { keepFrom: options.keepFrom }),
    nowRevision: () => parts.revisionClock?.boundNow() ?? 0,
    captureAppliedState: () => ({
      groups: parts.groups.filter((group) => group.isPresent && !group.isInstalling).map(groupState),
      clockBound: parts.log?.clockBound ?? 0,
    }),
    onFlushed: () => void parts.logRelease?.run().catch(onFatal),
    space,
    onError: onFatal,
    log: options.logger,
  });
}

function diskSpaceOf(options: LocalNodeOptions): DiskSpace {
  const { disk, dataDir, logger, memtableSizeBytes, logSegmentSizeBytes } = options;
  const reserveBytes = RESERVED_MEMTABLES * memtableSizeBytes + logSegmentSizeBytes;
  return new DiskSpace({
    disk,
    directory: `${dataDir}/${TABLES_DIRECTORY}`,
    logger,
    reserveBytes,
    ballast: new Ballast(options),
  });
}

/** `host.now()` stands still while the log is full, so the time comes from the clock itself. */
function purge(engine: Engine, host: GroupHost, revisionClock: RevisionClock): Promise<void> {
  const now = revisionClock.now();
  // If the log takes no record, the history floor goes as far as the durable bound allows.
  return engine.purge(now, () => host.raiseClockDurably(now)?.catch(() => undefined) ?? Promise.resolve());
}

/** Reads the log into `replay`. `isRepairable`: other nodes may have what is damaged here. */
function openLog(
  options: LocalNodeOptions,
  parts: Parts,
  engine: Engine,
  replay: GroupRecovery,
  isRepairable: boolean,
): Log {
  const { clock, identity, logger, memtableSizeBytes, logSegmentSizeBytes, onFatal, onLogWrite } = options;
  const startedMs = clock.monotonicMs();
  const log = Log.open(
    {
      directory: `${options.dataDir}/${LOG_DIRECTORY}`,
      disk: options.disk,
      clock,
      random: options.random,
      ...(options.keys && { keys: options.keys }),
      writer: options.logWriter,
      closedLogEnd: options.closedLogEnd,
      allowsRollback: identity.format < FEATURE_VERSIONS['kept-log-end'],
      expectedLogId: identity.logId === '' ? null : Buffer.from(identity.logId, 'hex'),
      maxEntryBytes: options.maxEntryBytes ?? MAX_ENTRY_BYTES,
      segmentBytes: logSegmentSizeBytes,
      // The log keeps as many spares as one flush may release. The next memtable will need them.
      maxSpareCount: 1 + Math.round(memtableSizeBytes / logSegmentSizeBytes),
      isRepairable,
      onLostEnd: ({ message }) => {
        logger.error({ damage: message }, LOST_END);
        replay.lostEnd(clock.wallMs());
        Repairs.open(
          options.disk,
          options.dataDir,
          replay.result().map(({ raft }) => raft),
        );
      },
      ...options.tuning,
      onDurable: (sequence) => parts.host?.durable(sequence),
      space: engine.space,
      onAdmission: () => parts.host?.admissionChanged(),
      onNoSpace: () => void parts.logRelease?.shrink().catch(onFatal),
      onEntriesReleased: (ranges) => parts.host?.logReleased(ranges),
      onFatal,
      // Small records fill whole blocks of 512 bytes, so segments may be full long before the
      // memtable. A flush releases them.
      sizeBoundBytes: LOG_TO_MEMTABLE * memtableSizeBytes + 2 * logSegmentSizeBytes,
      onWarning: (message) => {
        logger.info({}, `flushing: ${message}`);
        clock.defer(() => void engine.flush());
      },
      ...(onLogWrite === undefined ? {} : { onWrite: onLogWrite }),
    },
    replay,
  );
  const { entryCount, tornBytes } = log.recovered;
  if (entryCount > 0 || tornBytes > 0) {
    const elapsedMs = Math.round(clock.monotonicMs() - startedMs);
    logger.info({ entries: entryCount, replayed: replay.appliedCount, tornBytes, elapsedMs }, 'log recovered');
  }
  return log;
}

function openRepairs({ dataDir, disk, logger }: LocalNodeOptions, recovered: readonly RecoveredGroup[]): Repairs {
  const repairs = Repairs.open(
    disk,
    dataDir,
    recovered.map(({ raft }) => raft),
  );
  if (repairs.count > 0) {
    const text = 'the write-ahead log is damaged: some replicas must fetch their lost entries from other nodes';
    logger.error({ groups: repairs.count }, text);
  }
  return repairs;
}

/** The clock begins above all timestamps that an earlier process of this node may have given. */
function openClock(
  { clock }: LocalNodeOptions,
  parts: Parts,
  engine: Engine,
  log: Log,
  recovered: readonly RecoveredGroup[],
): RevisionClock {
  const flushedBound = log.recovered.endedCleanly ? 0 : engine.recovered.clockBound;
  const bound = Math.max(flushedBound, log.clockBound, lastRevisionOf(recovered));
  // Before the groups are open, nothing is known of other clocks.
  const revisionClock = new RevisionClock(clock, bound, (ms) => parts.host?.clusterClocks.capAt(ms) ?? -Infinity);
  parts.revisionClock = revisionClock;
  return revisionClock;
}

function lastRevisionOf(recovered: readonly RecoveredGroup[]): Revision {
  return Math.max(...recovered.map(({ raft, revision }) => raft.log.entries.at(-1)?.revision ?? revision));
}

interface OpenParts {
  readonly engine: Engine;
  readonly log: Log;
  readonly logWatch: LogMonitor;
  readonly recovered: readonly RecoveredGroup[];
  readonly repairs: Repairs;
  readonly revisionClock: RevisionClock;
}

function openGroups(options: LocalNodeOptions, parts: Parts, open: OpenParts): GroupHost {
  const { clock, random, tuning } = options;
  const { engine, log, recovered, repairs, revisionClock } = open;
  const pacing = new Pacing();
  const openCore = coreFactory(options, parts, revisionClock, pacing, options.identity.partitions);
  const limitFactor = partitionLimitFactor(options.identity.partitions);
  const groups = recovered.map((start) => {
    const raft = openCore(repairs.bounded(start.raft));
    return new Group(start.raft.group, { ...start, raft, limitFactor });
  });
  parts.groups = groups;
  const forget = async (group: Group): Promise<void> => parts.host?.changes.forget(group);
  parts.logRelease = new LogRelease(engine, log, clock, groups, forget, tuning?.minKeptLogBytes);
  const [meta, ...partitions] = groups;
  const host = new GroupHost({
    ...options,
    engine,
    log,
    logWatch: open.logWatch,
    revisionClock,
    pacing,
    readersStayMs: tuning?.readersStayMs,
    snapshotChunkBytes: tuning?.snapshotChunkBytes,
    nodeId: options.identity.nodeId,
    meta: meta!,
    groups: partitions,
    newCore: (group, id) => openCore(emptyStart(group, id)),
    tickMs: tuning?.tickMs ?? TICK_MS,
    firstReadToken: randomToken(random),
  });
  parts.host = host;
  return host;
}

/**
 * Makes the Raft cores of this node. They share the limits of what they keep and have uncommitted.
 */
function coreFactory(
  { random, roundTrips, tuning, memoryShare = 1 }: LocalNodeOptions,
  parts: Parts,
  revisionClock: RevisionClock,
  pacing: Pacing,
  partitionCount: number,
): (start: RaftStart) => Raft {
  const maxUncommittedBytes = tuning?.maxUncommittedBytes ?? MAX_UNCOMMITTED_BYTES;
  const factor = partitionLimitFactor(partitionCount);
  const uncommitted = new UncommittedBytes(
    bugPlanted('cluster-uncommitted-unbounded') ? Infinity : maxUncommittedBytes,
    // A single partition has to leave room only for the meta group.
    partitionCount === 1 ? 1 / factor : 1,
  );
  const keptBytesPerShare = (memoryShare * KEPT_ENTRIES_BYTES) / (partitionCount * factor + 1);
  const optionsWith = (shares: number): RaftOptions => ({
    ...DEFAULT_RAFT_OPTIONS,
    idleHeartbeatTicks: IDLE_HEARTBEAT_TICKS,
    maxBytesInMemory: keptBytesPerShare * shares,
    maxSentMessages: DEFAULT_RAFT_OPTIONS.maxSentMessages * shares,
    maxSentBytes: Math.min(MAX_SENT_BYTES, DEFAULT_RAFT_OPTIONS.maxSentBytes * shares),
    promotionLag: DEFAULT_RAFT_OPTIONS.promotionLag * shares,
    ...tuning?.raft,
  });
  const [metaOptions, options] = [optionsWith(1), optionsWith(factor)];
  // The cores share these objects, which therefore stay in the CPU cache during a turn.
  const environment: RaftEnvironment = {
    random: (bound) => random.uint32() % bound,
    clock: () => revisionClock.now(),
    promisedClock: () => revisionClock.promised,
    wallClock: () => revisionClock.wall,
    durableClock: () => revisionClock.durableBound,
    raiseClock: (revision) => {
      if (!bugPlanted('cluster-clock-not-raised')) revisionClock.raise(revision);
    },
    nextRevision: (above, group) => parts.host!.nextRevisionAbove(partitionOfGroup(group), above),
    readToken: () => parts.host!.readToken,
    hasSlowLinks: () => roundTrips.longestMs > 0,
    // A node that is shutting down or has a broken link is as poor a successor as a slow node.
    isSlow: (nodeId) => parts.host?.health.isFit(nodeId) === false || parts.host?.health.isStopping(nodeId) === true,
    uncommitted,
    pacing,
  };
  // The meta group defers nothing, because every node acts on what it commits.
  const metaEnvironment = { ...environment, pacing: undefined };
  return (start) =>
    partitionOfGroup(start.group) < 0
      ? new Raft(start, metaEnvironment, metaOptions)
      : new Raft(start, environment, options);
}

/** The state of each group in the manifest. In a new directory this makes the groups. */
async function groupStates(engine: Engine, identity: NodeIdentity): Promise<GroupState[]> {
  const ids = groupIds(identity.partitions);
  const known = engine.replicas.groupStates();
  const isNew = identity.logId === '';
  const replicaIds = isNew ? await engine.replicas.createAll(ids) : [];
  return ids.map((groupId, i) => {
    const state = isNew ? emptyGroupState(groupId, replicaIds[i]!) : known.get(groupId);
    if (state === undefined) {
      throw new CorruptionError('manifest', `the replicas of ${ids.length} groups`, `no replica of group ${groupId}`);
    }
    return state;
  });
}

/** Whether other nodes may have the group too, and can repair what is lost here. */
function isShared(configuration: Uint8Array, bornOn: readonly string[]): boolean {
  return (configuration.length === 0 ? bornOn : decodeConfiguration(configuration).members).length !== 1;
}

/**
 * The start of an empty replica. The group's term and vote stay (rule new-directory-new-member).
 */
function emptyStart(group: Group, id: MemberId): RaftStart {
  const { term, vote } = group.raft.hardState;
  return {
    group: group.groupId,
    id,
    hardState: { term, vote, commit: 0 },
    log: { baseIndex: 0, baseTerm: 0, runs: [], revision: 0, entries: [] },
    appliedIndex: 0,
    configuration: NOTHING_RECORDED,
    ...NOTHING_LOST,
  };
}

/** The first read token of this process. It is random, because a stored counter would need a write at each start. */
function randomToken(random: Random): number {
  return 1 + (random.uint32() % 2 ** 20) * 2 ** 32 + random.uint32();
}

/** The applied state of the group, for the manifest. */
function groupState(group: Group): GroupState {
  const { raft } = group;
  const { term, vote } = raft.hardState;
  const { index, configuration } = raft.configurationAt(group.appliedIndex) ?? NOTHING_RECORDED;
  return {
    groupId: group.groupId,
    replicaId: group.replicaId,
    appliedIndex: group.appliedIndex,
    appliedTerm: group.appliedTerm,
    revision: group.appliedRevision,
    term,
    vote,
    memberId: raft.id,
    hasLeft: false,
    configIndex: index,
    configuration: encodeConfiguration(configuration),
    hasOpenTransactions: group.hasOpenTransactions,
  };
}
