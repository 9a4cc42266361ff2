import { createNodeJobs } from '../node-jobs.ts';
import type { NodeOptions } from '../../src/server/node/node-options.ts';
import type { BackupTuning } from '../../src/streams/backup/write/tuning.ts';
import { gzipSync } from 'node:zlib';
import { assert } from '../../src/base/assert.ts';
import { CairnError, CorruptionError } from '../../src/base/errors.ts';
import { SILENT_LOGGER } from '../../src/base/logger.ts';
import type { Prng } from '../prng.ts';
import { HIGHEST_VERSION } from '../../src/base/versions.ts';
import { initialReplicas } from '../../src/replication/cluster/members/bootstrap.ts';
import type { KeyList } from '../../src/encoding/codec/encryption-keys.ts';
import type { SplitTuning } from '../../src/database/splits/tuning.ts';
import type { FeedTuning } from '../../src/streams/feeds/tuning.ts';
import type { Sinks } from '../../src/ports/sink.ts';
import type { LocalNode } from '../../src/server/node/local-node.ts';
import { openNode, type Node } from '../../src/server/node/node.ts';
import type { Member } from '../../src/replication/cluster/members/members.ts';
import type { Membership } from '../../src/replication/cluster/members/membership.ts';
import { makeDirectoryDurablySync } from '../../src/ports/file-io.ts';
import type { NodeJobs } from '../../src/server/node/node-jobs.ts';
import type { Scan } from '../../src/database/reads/scan.ts';
import { CheckedBlockCache } from '../checkers/checked-block-cache.ts';
import { ClockSpread } from './clock-spread.ts';
import { ClockCeiling } from '../checkers/clock-ceiling.ts';
import type { Scheduler } from '../ports/scheduler.ts';
import { simPageThreads } from '../ports/sim-page-reader.ts';
import { SimBlockReader } from '../ports/sim-block-reader.ts';
import type { SimDisk } from '../ports/sim-disk.ts';
import { SimLogWriter } from '../ports/sim-log-writer.ts';
import { SimMachine } from '../sim-machine.ts';
import type { ClusterClient } from './cluster-client.ts';
import { ClusterNetwork } from './cluster-network.ts';
import { hideOldEntries } from './faults/hidden-entries.ts';
import type { Promises } from './faults/promises.ts';
import { openDoor, type ClientCalls } from './front-door.ts';
import { DATA_DIR, DEFAULT_LOG_WRITE_MS, Host, Running } from './host.ts';
import { RaftWatch, type Election, type OnApplied, type OnEntry } from './raft-watch.ts';
import type { Reached } from './reached.ts';
import { BACKUP_TUNING } from './shared-target.ts';
import { SimClient } from './sim-client.ts';
import { Lineage } from './splits/lineage.ts';
import { SplitWatch } from './splits/split-watch.ts';
import { TINY_SEEKS, waitedSeeks } from './standing/seek-reservations.ts';
import { MIN_KEPT_ENTRIES, type Swarm } from './swarm.ts';
import { roundTripMs, zoneOf, type ZoneLayout } from './zones/zone-layout.ts';

const REQUEST_TIMEOUT_MS = 2_000;
const MAX_VALUE_BYTES = 14 * 1024;
const MAX_ENTRY_BYTES = 16 * 1024;
/** The overhead of an operation beyond its value, and of a batch beyond its operations. */
const OPERATION_BYTES = 64;
const BATCH_BYTES = 128;
/** The cluster map is an entry too. */
const MAP_BYTES = 2048;
/**
 * The limit for all leaders of a node together. At 500 bytes/ms, sending this much takes longer than an election
 * timeout.
 */
export const MAX_UNCOMMITTED_BYTES = 1024 * 1024;
/** The user of clients that must not be refused. */
export const ADMINISTRATOR = 'root';
export { DATA_DIR };
/** The longest values of a run fill an output, or do not fit. */
const TINY_MORSELS = { ownKeys: 1, outputBytes: 2500, summaryBytes: 200, maxMorselBytes: 8000 };
const PORT = 9091;
const DEAD_AFTER_MS = 3000;
/** The byte limit of an append is its entry limit times this. */
const APPEND_BYTES_PER_ENTRY = 500;

/** How far ahead of time the durable bound of a node's clock may be. */
export const CLOCK_LEAD_MS = 3000;
/** Short enough that the scrub runs beside compactions, repairs and crashes. */
const SCRUB_PASS_MS = 10_000;
/** Faults leave at least so many nodes. */
const MIN_NODES = 3;
/** How fast a clock may run with the fault `clock-drift`. */
const FASTEST_CLOCK = 2;
/** After this time a supervisor restarts a process that ended by itself. */
const SUPERVISOR_MS = 300;
const REOPEN_POLL_MS = 1;
/** The errors with which a node may reject its damaged log: a vote is lost, or may be lost. */
const LOST_VOTE = /a vote is lost|expected a valid record|all that its only voter has written/;
const LOST_END = /newest segment of the write-ahead log/;

/**
 * The errors for a node with a new disk whose old member has not been removed yet. After a power loss, the old member
 * counts as running until its connection breaks.
 */
const OLD_PLACE = /had another data directory|is running in this cluster already/;

/** The errors with which an older release may refuse to start. */
const OLD_RELEASE = /has data format|can run cluster version/;

/** The setup of a cluster whose clients also write and query documents (queries/). */
export interface QuerySetup {
  /** The ranges of other clients begin here, as their checkers know no documents. */
  readonly firstOrdinaryKey: string;
  /** The extra room in an entry for index rows. */
  readonly indexRowBytes: number;
  readonly buildStepKeys: number;
  readonly queryStepKeys: number;
}

/** Gives the nodes their keys for encryption at rest (encryption/). */
export interface ClusterKeys {
  readonly rotationIntervalMs: number;
  /** The keys of the process that begins on this host now. */
  starting(host: Host): KeyList;
  /** Whether the process has ended because it was given a wrong key on purpose. */
  explains(host: Host, error: unknown): boolean;
}

/** Makes a cluster one of several in a world (mirrors/). */
export interface SiteSetup {
  /** The names of its nodes begin with this instead of `n`. */
  readonly name: string;
  /** The network of the first cluster. Undefined for the first cluster, which creates the network. */
  readonly network: ClusterNetwork | undefined;
  /** How far all its wall clocks are ahead. */
  readonly skewMs: number;
  /** Changes the options of a process that starts. */
  optionsOf(options: NodeOptions): NodeOptions;
  onRunning(host: Host, running: Running): void;
}

export interface SimClusterOptions {
  readonly scheduler: Scheduler;
  readonly prng: Prng;
  readonly swarm: Swarm;
  readonly reached: Reached;
  /** Size of the log's ring. The smallest one is full whenever the disk is slow. */
  readonly ringBytes?: number | 'smallest';
  /** Where the processes on a machine can keep a backup. By default nowhere. */
  readonly backups?: (machine: SimMachine) => NonNullable<NodeOptions['backups']>;
  /** By default tiny times and sizes. */
  readonly backupTuning?: BackupTuning;
  readonly queries?: QuerySetup;
  /** By default all nodes share a rack, and ticks are five times as fast as in production. */
  readonly zones?: ZoneLayout | undefined;
  readonly site?: SiteSetup;
}

/**
 * A cluster of whole nodes (Raft, replicas, log, engine) in one process under one seeded scheduler.
 */
export class SimCluster {
  readonly #hosts: Host[];
  readonly network: ClusterNetwork;
  /** A disk was lost, so no other one may be lost in this run. */
  hasLostDisk = false;
  #lastNumber = 0;
  /** In a cluster of two nodes, the one whose clock jumps. */
  wrongClock: Host | null = null;
  /** A clock has jumped a day ahead. */
  hasLeapt = false;
  /** The only node whose disk may lose data. */
  damaged: Host | null = null;
  /** True once the disk of that node has lost data without a trace. */
  hasForgotten = false;
  /** A copy of all disks exists, and will be put back. */
  hasCopy = false;
  /** As --auth-max-age. */
  authMaxAgeMs = 60_000;
  /** Returns the node's API, authenticated as this user. */
  enter: (running: Running, user: string) => ClientCalls = openDoor;
  /** What the feeds of a process deliver to. Null: the nodes have no feeds. */
  feeds: ((machine: SimMachine) => { readonly sinks: Sinks; readonly tuning?: Partial<FeedTuning> }) | null = null;
  /** As in the options, for the processes that start from now on. */
  backups: SimClusterOptions['backups'];
  backupTuning: BackupTuning;
  /** Null: the nodes don't encrypt. */
  keys: ClusterKeys | null = null;
  /** There are users, so a node rejects requests when it cannot refresh their rights. */
  hasUsers = false;
  /** The time since which the administrator has had a valid login, or Infinity. */
  loggedInMs = -Infinity;
  /** Call its `look` method whenever a clock is changed. */
  readonly clocks: ClockCeiling;
  /** The times, in microseconds, at which a node has extended ttls because it did not know its peers' clocks yet. */
  readonly laggedAt: number[] = [];
  /** The ranges whose readers never come back. A real port would close them after its timeout. */
  readonly abandonedScans: { readonly running: Running; readonly scan: Scan }[] = [];
  readonly #scheduler: Scheduler;
  readonly #prng: Prng;
  readonly #swarm: Swarm;
  readonly #ringBytes: number | 'smallest';
  readonly #queries: QuerySetup | undefined;
  readonly zones: ZoneLayout | undefined;
  readonly #site: SiteSetup | undefined;
  /** Clients repeat their writes with an Idempotency-Key instead of a session. */
  usesIdempotencyKeys = false;
  /** As in `QuerySetup`, for a run without queries. */
  firstOrdinaryKey = '';
  /** When processes start with --discover, so that nobody tells a node whether to join. */
  discovery: 'never' | 'after the first start' | 'always' = 'never';
  /** Most scans are exports and counts, and workers read all but their first key. */
  exportsWithWorkers = false;
  /** Every block counts as large, so scans wait for each other as they do among large values. */
  reservesEverySeek = false;
  /**
   * Whether nodes look for steps of the wall clock. Most checkers compute expiries from revisions alone. So by default
   * nodes look only as long as the faults allow no step, and a node that finds a step fails the run.
   */
  convertsTimes: boolean | 'until a step is possible' = 'until a step is possible';
  readonly #clockSpread: ClockSpread;
  readonly #reached: Reached;
  readonly #watch: RaftWatch;
  readonly lineage: Lineage;
  readonly #splitWatch: SplitWatch;
  /** For the nodes that open from now on. Null: as in production. */
  splitTuning: (() => Partial<SplitTuning>) | null = null;
  /** The data justifies a split by size while the cluster has fewer partitions than this. */
  largeBelow = 0;
  /** False ends two faults that outlast the healing: hidden log entries, and leader changes during index builds. */
  hasLastingFaults = true;
  /** True from the first call of `healAll`. */
  #isHealed = false;
  /** Restarts pass --partitions too, which prevents automatic splits. */
  fixesPartitions = true;
  /** The highest cluster version of the newest release. Tests of upgrades pretend that a later release exists. */
  newestVersion: number = HIGHEST_VERSION;
  #lastReplaced: string | null = null;
  /** Send queues sometimes drop messages, although the links work. */
  hasFullQueues = false;
  /**
   * Makes clients call the node immediately. Called while the node becomes a leader, or when it resumes after a pause.
   */
  probe: (node: string, withinMs?: number) => void = () => {};

  constructor(options: SimClusterOptions) {
    const { scheduler, prng, swarm, reached, ringBytes = 64 * 1024, backups, backupTuning } = options;
    this.#queries = options.queries;
    this.zones = options.zones;
    this.#site = options.site;
    this.#ringBytes = ringBytes;
    this.backups = backups;
    this.backupTuning = backupTuning ?? BACKUP_TUNING;
    this.#scheduler = scheduler;
    this.#prng = prng;
    this.#swarm = swarm;
    this.#reached = reached;
    const lineage = (this.lineage = new Lineage(swarm.groups));
    const firstVoters = this.#clockVoters();
    // The children of a split move to any nodes.
    const laterVoters = swarm.replicationFactor === 1 ? firstVoters : Math.max(MIN_NODES, swarm.replicationFactor);
    this.clocks = new ClockCeiling({
      wallMs: () => new Map(this.hosts.map(({ name, machine }) => [name, machine.clock.wallMs()])),
      get groups() {
        return lineage.partitions === swarm.groups || swarm.nodes <= MIN_NODES ? firstVoters : laterVoters;
      },
      nowMs: () => scheduler.nowMs,
      fastestRate: this.fastestClock,
    });
    this.#watch = new RaftWatch(
      reached,
      lineage,
      // Revisions of a site follow those of the other site, whatever its own clocks show.
      options.site === undefined ? this.clocks : null,
      (error) => scheduler.fail(error),
      (news, node) => {
        if (news === 'elected') this.probe(node);
        else this.#lastReplaced = node;
      },
    );
    this.#splitWatch = new SplitWatch(this, scheduler, (split) => this.#watch.split(split));
    this.#hosts = this.#founders.map((name) => this.#newHost(name));
    this.#clockSpread = ClockSpread.join(scheduler, this);
    // The clocks are recorded now, because a fault may set one back before the first check.
    this.clocks.look();
    this.network = options.site?.network ?? this.#makeNetwork();
  }

  #newHost(name: string): Host {
    const host = new Host(name, SimMachine.inWorld(this.#scheduler, this.#prng.fork()));
    if (this.zones !== undefined && this.zones.startsUnnamed !== true) host.zone = zoneOf(this.zones, name);
    host.machine.clock.jumpWall(this.#site?.skewMs ?? 0);
    return host;
  }

  /** All machines but those whose nodes were removed. */
  get hosts(): readonly Host[] {
    return this.#hosts;
  }

  get historyWindowMs(): number {
    return this.#swarm.limits.historyWindowMs;
  }

  get reached(): Reached {
    return this.#reached;
  }

  /**
   * The voters of each group. Their clocks limit how far ahead its leader may be. A single voter
   * follows the clocks of all nodes.
   */
  #clockVoters(): readonly (readonly string[])[] | number {
    const { groups: partitions, replicationFactor, faults } = this.#swarm;
    if (faults.has('node-change') || this.zones !== undefined) return Math.max(MIN_NODES, replicationFactor);
    const members = this.#founders;
    if (replicationFactor === 1) return [members];
    // Most partitions share their voters, and the ceiling is computed for each set after each step.
    const sets = initialReplicas({ members, partitions, replicationFactor });
    return [...new Map(sets.map((voters) => [voters.toSorted().join(), voters])).values()];
  }

  /** The longest call of a client. */
  get #longestCallBytes(): number {
    const { longestBatch, longestValueBytes } = this.#swarm.workload;
    return longestBatch * (longestValueBytes + OPERATION_BYTES) + BATCH_BYTES;
  }

  /** Entries are only as large as the clients need, so that the queues between nodes can be small. */
  get #maxEntryBytes(): number {
    return Math.min(MAX_ENTRY_BYTES, this.#longestCallBytes + MAP_BYTES + (this.#queries?.indexRowBytes ?? 0));
  }

  #makeNetwork(): ClusterNetwork {
    const { hasMessageFaults, limits, workload, sealsBytes = 0 } = this.#swarm;
    const zones = this.zones;
    return new ClusterNetwork({
      // The first letter of a node's name is that of its cluster.
      roundTripMs: zones && ((a, b) => (a[0] === b[0] ? roundTripMs(zones, a, b) : null)),
      scheduler: this.#scheduler,
      prng: this.#prng,
      hasMessageFaults,
      limits,
      maxEntryBytes: this.#maxEntryBytes,
      maxAppendBytes: limits.entriesPerMessage * APPEND_BYTES_PER_ENTRY,
      callsBytes: Math.max(sealsBytes, workload.clients * Math.min(MAX_ENTRY_BYTES, this.#longestCallBytes)),
    });
  }

  /**
   * The node that last replaced a part of a log, or all of it. Its disk is a good target for
   * faults.
   */
  get lastReplaced(): Host | undefined {
    return this.hosts.find(({ name }) => name === this.#lastReplaced);
  }

  /** Registers a listener for each new leader. */
  watchElections(hear: (election: Election) => void): void {
    this.#watch.onElection = hear;
  }

  watchEntries(hear: OnEntry): void {
    this.#watch.onEntry.push(hear);
  }

  watchApplied(hear: OnApplied): void {
    this.#watch.onApplied.push(hear);
  }

  /** Where a range of ordinary clients begins on the wire, if they ask for one from `startKey` on. */
  rangeStart(startKey: string): string {
    return startKey || (this.#queries?.firstOrdinaryKey ?? this.firstOrdinaryKey);
  }

  /** The number of partitions. A node that has not switched yet still has fewer. */
  get groups(): number {
    return this.lineage.partitions;
  }

  /** Whether a split may keep partitions sealed, or a running node has not switched yet. */
  get isSwitching(): boolean {
    const nodes = this.hosts.flatMap(({ running }) => running?.node ?? []);
    const attempts = new Set(nodes.map(({ membership }) => membership.map?.split?.attempt ?? 0));
    const isAtSwitch = ({ splits: { status } }: Node): boolean =>
      status.partitions < this.groups || status.split?.stage === 'switching';
    // A node that has not heard of an attempt does not know that it was aborted.
    return attempts.size > 1 || nodes.some(isAtSwitch);
  }

  /** How many times faster than the simulated time a node's clock may run. */
  get fastestClock(): number {
    return this.#swarm.faults.has('clock-drift') ? FASTEST_CLOCK : 1;
  }

  /** The size of a log segment. */
  get segmentBytes(): number {
    return Math.max(64 * 1024, this.#swarm.limits.logSegmentSizeBytes);
  }

  get names(): string[] {
    return this.hosts.map(({ name }) => name);
  }

  get #founders(): string[] {
    return Array.from({ length: this.#swarm.nodes }, (_, i) => `${this.#site?.name ?? 'n'}${i + 1}`);
  }

  async startAll(): Promise<void> {
    await Promise.all(this.hosts.map((host) => this.start(host)));
  }

  /** Resolves when the node is up, or when it was killed before that. */
  async start(host: Host): Promise<void> {
    assert(host.isDown, `${host.name} is up already`);
    host.isStarting = true;
    const killed = new Promise<void>((resolve) => {
      host.endOfLife = resolve;
    });
    const { machine } = host;
    const opened = machine.events.run(() => this.#open(host));
    await Promise.race([opened.catch((error: unknown) => this.#ended(host, machine, error)), killed]);
  }

  async #open(host: Host): Promise<void> {
    const { machine, name } = host;
    const { clock, disk, random } = machine;
    const { limits, groups, replicationFactor } = this.#swarm;
    makeDirectoryDurablySync(disk.blocking, DATA_DIR);
    this.#splitWatch.lookAtDisk(host);
    const partitions = this.fixesPartitions || !(host.hasBegun || host.isJoiner) ? groups : 0;
    const addressOf = (nodeId: string): Member => ({ nodeId, host: nodeId, port: PORT });
    const others = this.names.filter((other) => other !== name).map(addressOf);
    const place = host.isJoiner
      ? { cluster: [], join: others, partitions: 0, replicationFactor: 0 }
      : { cluster: this.#founders.map(addressOf), join: [], partitions, replicationFactor };
    const discovers = this.discovery === 'always' || (this.discovery !== 'never' && (host.hasBegun || host.isJoiner));
    const discovering = { cluster: [], join: [], partitions, replicationFactor };
    // A page must fit in an empty send queue, like any other response.
    const pageBytes = Math.ceil(this.#maxEntryBytes / 4);
    const feeds = this.feeds?.(machine);
    // Every second node has reader threads, and a cache so small that its memory is reused all the time.
    const hasBlockReader = this.names.indexOf(name) % 2 === 1;
    const options: NodeOptions = {
      ...place,
      ...(discovers && { ...discovering, discover: this.names.map(addressOf) }),
      nodeId: name,
      zone: host.zone,
      highestVersion: host.highestVersion,
      dataDir: DATA_DIR,
      host: name,
      peerPort: PORT,
      advertiseHost: '',
      clientPort: () => 0,
      memtableSizeBytes: limits.memtableSizeBytes,
      compactionThreads: 3,
      blockCacheSizeBytes: (hasBlockReader ? 32 : 1024) * 1024,
      ...(hasBlockReader && { blockReaderThread: blockReaderOf(machine) }),
      ...(hasBlockReader && { pageThreads: simPageThreads(disk.blocking, clock, () => disk.readDelayMs) }),
      logSegmentSizeBytes: this.segmentBytes,
      historyWindowMs: limits.historyWindowMs,
      requestTimeoutMs: REQUEST_TIMEOUT_MS,
      maxValueBytes: MAX_VALUE_BYTES,
      maxEntryBytes: this.#maxEntryBytes,
      deadAfterMs: this.zones === undefined ? DEAD_AFTER_MS : (this.zones.deadAfterMs ?? Infinity),
      disk,
      network: this.network.attach(name, machine),
      clock,
      random,
      executor: machine.executor<NodeJobs>(createNodeJobs(disk.blocking, gzipSync, machine.nonces)),
      logWriter: logWriterOf(host),
      access: { maxAgeMs: this.authMaxAgeMs },
      logger: {
        ...SILENT_LOGGER,
        // Tests watch this method of the shared logger, also after the node has started.
        warn: (fields, message) => SILENT_LOGGER.warn(fields, message),
        error: (_fields, message) => this.#checkAlarm(host, message),
      },
      about: () => ({ version: '0', startedAtMs: 0, httpLibrary: '' }),
      ...(this.backups && { backups: this.backups(machine) }),
      ...(feeds && { feeds }),
      ...(this.keys && { encryptionKeys: this.keys.starting(host) }),
      onOpened: (opened) => this.#opened(host, machine, opened),
      onFatal: (error) => this.#ended(host, machine, error),
      onHangingDisk: () => this.#endedHanging(host, machine),
      onRemoved: () => {
        if (host.machine === machine) this.#removed(host);
      },
      onReopen: () =>
        void this.#reopen(host, machine, given).catch((error: unknown) => this.#ended(host, machine, error)),
      tuning: {
        onRecovered: (groups, log) => {
          // Otherwise leaders would read old entries from the log's segments, and would not send snapshots.
          if (limits.snapshotAfterEntries === MIN_KEPT_ENTRIES)
            hideOldEntries(
              log,
              groups,
              () => this.#isHealed,
              () => !this.hasLastingFaults,
            );
          this.#watch.started(groups, log, !host.hasBegun);
        },
        ringBytes: this.#ringBytes === 'smallest' ? smallestRingBytes(this.#maxEntryBytes) : this.#ringBytes,
        ...(this.zones === undefined && { tickMs: 10 }),
        createBlockCache: (bytes) => new CheckedBlockCache(bytes, (error) => this.#ended(host, machine, error)),
        readersStayMs: limits.readersStayMs,
        snapshotChunkBytes: limits.snapshotChunkBytes,
        minKeptLogBytes: limits.minKeptLogBytes,
        ...(this.#swarm.faults.has('flipped-table-byte') && { scrubPassMs: SCRUB_PASS_MS }),
        // A simulation has few keys, so each deleted key begins a tombstone run.
        tombstoneRuns: { lookRows: 1, runScanRows: 1 },
        ...(this.reservesEverySeek && { seeks: TINY_SEEKS }),
        maxUncommittedBytes: MAX_UNCOMMITTED_BYTES,
        raft: {
          maxSentBytes: limits.inFlightBytes,
          maxAppendBytes: limits.entriesPerMessage * APPEND_BYTES_PER_ENTRY,
          maxBytesInMemory: limits.snapshotAfterEntries * 200,
        },
        peers: this.network.peerLimits,
        formerPeersMs: 0,
        replicaReads: { pageBytes },
        minCleanedTtlMs: 1,
        // Watches that are far behind spill to scratch files.
        watches: { indexBytes: limits.memtableSizeBytes / 2 },
        ...(this.exportsWithWorkers && { pool: TINY_MORSELS }),
        ...(this.#queries && {
          indexes: { stepKeys: this.#queries.buildStepKeys },
          queries: { stepKeys: this.#queries.queryStepKeys, stepBytes: pageBytes },
          // Half of the nodes begin an aggregate without a merge of partitions. Each node continues the reads of both kinds.
          planner: { minRowsOfPartition: this.hosts.indexOf(host) % 2 === 0 ? 0 : Infinity },
        }),
        ...(this.keys && { rotationIntervalMs: this.keys.rotationIntervalMs }),
        ...(this.splitTuning && { splits: this.splitTuning() }),
        ignoresClockSteps: () => this.#ignoresClockSteps(host),
        backups: this.backupTuning,
        feeds: feeds?.tuning ?? {},
        routed: { maxCalls: limits.requestsUnderWay },
        carry: (transport) => this.network.carry(machine, transport),
      },
    };
    host.options = options;
    const given = host.changeOptions(this.#site?.optionsOf(options) ?? options);
    await this.#run(host, machine, given);
  }

  #ignoresClockSteps({ name, running }: Host): boolean {
    if (typeof this.convertsTimes === 'boolean') return !this.convertsTimes;
    if (this.#clockSpread.allowsStep()) return true;
    if (running !== null && running.node.engine.clockSteps.length > 0)
      this.#scheduler.fail(new Error(`rule times-mean-the-wall-clock: ${name} has a step, but no clock was set back`));
    return false;
  }

  async #run(host: Host, machine: SimMachine, options: NodeOptions): Promise<void> {
    const node = await openNode(options);
    if (host.machine !== machine) return;
    void node.membership.start();
    host.isStarting = false;
    host.running = new Running(machine, node);
    this.#splitWatch.cover(host.running);
    this.#site?.onRunning(host, host.running);
  }

  /** Called when the node's groups are open. The start goes no further if the node was killed or removed meanwhile. */
  #opened(host: Host, machine: SimMachine, node: LocalNode): Promise<void> | void {
    const isRemoved = !node.host.meta.isPresent && node.host.meta.lastMemberId !== 0;
    if (host.machine === machine && isRemoved) this.#removed(host);
    if (host.machine !== machine || host.isGone) return new Promise(() => {});
    const hasFormed = host.isJoiner && node.identity.members.length > 0;
    assert(!hasFormed, `rule discovery-is-unanimous: ${host.name} has formed a second cluster`);
    host.flipped = null;
    host.hasBegun = true;
    this.#reached.count('starts');
    if (node.log.recovered.tornBytes > 0) this.#reached.count('torn tails');
    if (host.isJoiner && !host.hasJoined) this.#reached.count('nodes joined');
    host.hasJoined = true;
    this.#recordClockLag(node.host);
  }

  #recordClockLag(host: LocalNode['host']): void {
    const get = (): number => {
      const lag = Reflect.get(Object.getPrototypeOf(host) as object, 'clockLag', host) as number;
      if (lag > 0) this.laggedAt.push(this.#scheduler.nowMs * 1000);
      return lag;
    };
    Object.defineProperty(host, 'clockLag', { get });
  }

  // --- Nodes that come and go.

  /** A machine with an empty disk, whose node is to join. */
  add(name: string): Host {
    const host = this.#newHost(name);
    host.isJoiner = true;
    this.#hosts.push(host);
    this.clocks.look();
    return host;
  }

  /**
   * Destroys the disk. The machine gets a new one, and the node joins again when its old member is
   * gone.
   */
  loseDisk(host: Host): void {
    this.kill(host, 'power-loss');
    host.damagedTables = null;
    const wallMs = host.machine.clock.wallMs();
    host.machine = SimMachine.inWorld(this.#scheduler, this.#prng.fork());
    host.machine.clock.jumpWall(wallMs - host.machine.clock.wallMs());
    host.isJoiner = true;
    host.hasJoined = false;
  }

  /** Replaces the disk of a node that is down. */
  setDisk(host: Host, disk: SimDisk): void {
    assert(host.isDown, `${host.name} is down`);
    host.machine = host.machine.next(this.#prng.fork(), disk);
  }

  /** Copies all disks at one instant. Returns a function that restores the copies, for which all nodes must be down. */
  copyDisks(prng: Prng): () => void {
    const copies = this.hosts.map((host) => ({ host, disk: host.machine.disk.crashImage(prng) }));
    this.hasCopy = true;
    return () => {
      for (const { host, disk } of copies) {
        disk.capacityBytes = host.machine.disk.capacityBytes;
        this.setDisk(host, disk);
      }
      this.hasCopy = false;
      this.#watch.rewound();
    };
  }

  /** The disk of a node that is down has lost some of what the node has promised. */
  forgot({ members, partitions }: Promises): void {
    this.hasForgotten = true;
    for (const [groupId, member] of members) this.#watch.forgot(this.lineage.groupOf(groupId, partitions), member);
  }

  /** A number that no node has had. */
  nextNumber(): number {
    this.#lastNumber = Math.max(this.#lastNumber, this.#swarm.nodes) + 1;
    return this.#lastNumber;
  }

  sleep(ms: number): Promise<void> {
    return this.#scheduler.sleep(ms);
  }

  /** Whether nodes come and go in this run. */
  get changesNodes(): boolean {
    return this.#swarm.faults.has('node-change');
  }

  /** Copies the tables of a node that is down from a good disk. */
  repairTables(host: Host): void {
    host.damagedTables?.repair(host.machine.disk);
    host.damagedTables = null;
  }

  /**
   * Whether the cluster can lose this node's disk: every group has three voters, and the others
   * have all that is committed. The node `away` need not have it, but each group must have a
   * majority without both nodes.
   */
  isSafeWithout({ name }: Host, away?: Host): boolean {
    const leaders = this.#hosts.flatMap(
      ({ running, machine }) =>
        (machine.events.isPaused ? undefined : running?.node.host.allGroups.filter((group) => group.isServing)) ?? [],
    );
    const groups = new Set(leaders.map(({ groupId }) => groupId));
    if (groups.size <= this.groups || this.isSwitching) return false;
    return leaders.every(({ raft: { configuration, progress, commitIndex, id, durableIndex } }) => {
      const others = configuration.voters.filter((voter) => {
        const { nodeId } = configuration.member(voter)!;
        return nodeId !== name && nodeId !== away?.name;
      });
      if (others.length * 2 <= configuration.voters.length) return false;
      const matches = others.map((voter) =>
        voter === id ? durableIndex : (progress.find((member) => member.id === voter)?.match ?? 0),
      );
      return !configuration.joint && configuration.voters.length >= 3 && matches.every((match) => match >= commitIndex);
    });
  }

  /** The membership of another node that is up. */
  otherThan(host: Host): Membership | undefined {
    const isThere = (other: Host): boolean => other.running !== null && !other.isOut && !other.machine.events.isPaused;
    return this.#hosts.find((other) => other !== host && isThere(other))?.running?.node.membership;
  }

  #removed(host: Host): void {
    this.#reached.count('nodes removed');
    this.kill(host, 'exit');
    host.isGone = true;
    this.#hosts.splice(this.#hosts.indexOf(host), 1);
  }

  /** The process or the whole machine stops in the middle of whatever it does. */
  kill(host: Host, end: 'power-loss' | 'exit'): void {
    this.network.detach(host.name, end);
    this.#reached.count(host.isStarting ? 'killed while starting' : 'killed while running');
    this.#retire(host);
    this.clocks.crashed(CLOCK_LEAD_MS);
    this.#clockSpread.crashed(CLOCK_LEAD_MS);
    host.machine = host.machine.next(this.#prng.fork(), end);
    this.#reached.count(end === 'exit' ? 'kills' : 'power losses');
  }

  /**
   * The process has ended by itself. If a fault explains that, it is started again. Otherwise the
   * run fails.
   */
  #ended(host: Host, machine: SimMachine, error: unknown): void {
    if (host.machine !== machine || machine.disk.isOff) return;
    if (this.keys?.explains(host, error) === true) {
      this.kill(host, 'exit');
      this.#startSoon(host);
      return;
    }
    const { flipped, damagedTables } = host;
    if (damagedTables?.explain(error) === true) {
      this.#reached.count('starts refused for a damaged table');
      this.kill(host, 'exit');
      this.repairTables(host);
      this.#startSoon(host);
      return;
    }
    if (host.highestVersion < this.newestVersion && error instanceof CairnError && OLD_RELEASE.test(error.message)) {
      this.#reached.count(host.hasJoined ? 'starts of an older release refused' : 'joins of an older release refused');
      this.kill(host, 'exit');
      host.highestVersion = this.newestVersion;
      this.#startSoon(host);
      return;
    }
    const isRefused = flipped !== null && error instanceof CorruptionError && LOST_VOTE.test(error.message);
    const isEarly = host.isJoiner && error instanceof CairnError && OLD_PLACE.test(error.message);
    if (!host.mayFail && !isRefused && !isEarly) {
      this.#scheduler.fail(error);
      return;
    }
    if (isEarly) this.#reached.count('joins refused while the old node was there');
    else this.#reached.count(isRefused ? 'starts refused for a lost vote' : 'ended by an error of the disk');
    this.kill(host, 'exit');
    if (isRefused) {
      flipped.flip(host.machine.disk);
      host.flipped = null;
    }
    this.#startSoon(host);
  }

  /** The other nodes repair a member, so no other check would notice a false alarm. */
  #checkAlarm({ name }: Host, message: string): void {
    if (this.hasForgotten || !LOST_END.test(message)) return;
    this.#scheduler.fail(new Error(`rule lost-end-is-damage: no disk has lost data, but ${name} logs: ${message}`));
  }

  #endedHanging(host: Host, machine: SimMachine): void {
    if (host.machine !== machine || machine.disk.isOff) return;
    this.#reached.count('ended by a log write that did not return');
    this.kill(host, 'exit');
    this.#startSoon(host);
  }

  /** The node has switched to more partitions. Its process closes the node and opens another, as `ReopeningNode` does. */
  async #reopen(host: Host, machine: SimMachine, options: NodeOptions): Promise<void> {
    if (host.machine !== machine || machine.disk.isOff) return;
    this.#splitWatch.lookAtDisk(host);
    // A node may switch while it is still opening.
    do await new Promise<void>((resolve) => machine.events.schedule(REOPEN_POLL_MS, resolve));
    while (host.machine === machine && host.running === null);
    if (host.machine !== machine) return;
    const running = host.running!;
    for (const hear of running.onClosing) hear();
    running.isClosed = true;
    this.#count(running);
    host.running = null;
    host.isStarting = true;
    await running.node.close();
    if (host.machine !== machine) return;
    const { blockReaderThread, tuning } = options;
    await this.#run(host, machine, {
      ...options,
      isStartStored: running.node.timelines.isStored,
      closedLogEnd: running.node.log.end,
      logWriter: logWriterOf(host),
      ...(blockReaderThread && { blockReaderThread: blockReaderOf(machine) }),
      tuning: { ...tuning, ...(this.splitTuning && { splits: this.splitTuning() }) },
    });
    this.#reached.count('nodes reopened after a split');
  }

  #startSoon(host: Host): void {
    const { machine: next } = host;
    this.#scheduler.schedule(SUPERVISOR_MS, () => {
      if (host.machine === next && host.isDown && !host.isOut) void this.start(host);
    });
  }

  #retire(host: Host): void {
    if (host.running !== null) this.#count(host.running);
    host.running = null;
    host.isStarting = false;
    host.endOfLife();
  }

  /** Adds the node's statistics to the coverage counters. */
  #count({ node }: Running): void {
    const { engine, host, timestamps, replicaReads, scanPool, peers, service, transactions, indexes, queries } = node;
    const { flushedTables, compactions } = engine.stats();
    const { counters } = peers;
    const { forwardedCalls, retries } = service.routing;
    const done: Readonly<Record<string, number>> = {
      instants: timestamps.rounds - timestamps.failedRounds,
      'instants given up': timestamps.failedRounds,
      'seeks that waited for memory': waitedSeeks(engine),
      'tables flushed': flushedTables,
      compactions,
      'snapshots sent': host.snapshots.sent,
      'snapshots resumed': host.snapshots.resumed,
      'snapshots installed': host.snapshots.received,
      'damaged replicas repaired': host.tableRepairs.repairedCount,
      'entries read back from segments': host.loadedEntries,
      'frames sent': counters.sentFrames,
      'frames received': counters.receivedFrames,
      'messages sent': counters.sentMessages,
      'messages received': counters.receivedMessages,
      'connections lost': counters.lostConnections,
      'connections refused': counters.refusedConnections,
      'messages to full queues': counters.overflowedMessages,
      'requests refused': counters.refusedRequests,
      'requests of unknown outcome': counters.unknownRequests,
      'bulk streams broken': counters.brokenBulkStreams,
      'calls forwarded': forwardedCalls,
      'transactions handed over': transactions.coordinator.handovers,
      'transactions that waited in order': transactions.coordinator.queue.outcomes.admitted,
      'calls tried again': retries,
      'parts read elsewhere': replicaReads.requests,
      'parts taken over': replicaReads.failures,
      'keys read by workers': scanPool.keys.worker,
      'steps of index builds and removals': indexes.stats.stepsAppended,
      'index builds that met an older lock': indexes.stats.waitsForOlderIntents,
      'queries planned again': queries.stats.replans,
    };
    for (const [what, count] of Object.entries(done)) this.#reached.count(what, count);
  }

  /** Switches all machines off, so that nothing keeps memory. */
  stopAll(): void {
    for (const { machine } of this.hosts) machine.powerOff();
  }

  countRunning(): void {
    for (const { running } of this.hosts) if (running !== null) this.#count(running);
  }

  leaderOf(partition: number): Host | undefined {
    return this.hosts.find(({ running }) => {
      const groups = running?.node.host.groups;
      return groups?.length === this.groups && groups[partition]!.isServing;
    });
  }

  /** A client that asks the given node first, or any node. */
  client(node: string | null = null, user = ADMINISTRATOR): ClusterClient {
    return new SimClient(this, this.#scheduler, this.#prng.fork(), node, user);
  }

  /** Ends the faults of links, disks, logs, clocks and processes. A node that is out stays out. */
  healAll(): void {
    this.#isHealed = true;
    this.network.healAll();
    for (const host of this.hosts) {
      host.mayFail = false;
      if (!host.isOut) host.logWriteMs = DEFAULT_LOG_WRITE_MS;
      host.machine.disk.capacityBytes = Infinity;
      host.machine.disk.heal();
      host.machine.clock.drift(1);
      host.machine.events.resume(false);
    }
  }

  /** Whether each replica votes, as far as running nodes know. */
  get hasAllVoters(): boolean {
    const groups = this.hosts.flatMap(({ running }) => running?.node.host.groups ?? []);
    const replicas = Math.min(this.#swarm.replicationFactor, this.hosts.length);
    // With an even number of replicas, one may be a learner.
    const most = replicas % 2 === 0 ? replicas - 1 : replicas;
    return groups.every(({ isPresent, raft }) => {
      const { voters, joint } = raft.configuration;
      return !isPresent || (!joint && voters.length >= most);
    });
  }

  /** Every group is led by a node that serves. */
  get isWhole(): boolean {
    return Array.from({ length: this.groups }, (_, partition) => this.leaderOf(partition)).every(Boolean);
  }
}

function logWriterOf(host: Host): SimLogWriter {
  const { disk, clock, events, prng, nonces } = host.machine;
  return new SimLogWriter({
    disk: disk.blocking,
    clock,
    latencyMs: () => Math.max(prng.unit() * host.logWriteMs, host.logHangsUntilMs - events.nowMs),
    random: nonces,
  });
}

function blockReaderOf({ disk, clock }: SimMachine): SimBlockReader {
  return new SimBlockReader(disk.blocking, clock, () => disk.readDelayMs);
}

/** A ring has room for two entries and what the log itself needs (log/log-options.ts). */
function smallestRingBytes(maxEntryBytes: number): number {
  return 4096 * Math.ceil((2.7 * (maxEntryBytes + 2048)) / 4096);
}
