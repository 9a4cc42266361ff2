import { compareBytes, copyBytes } from '../../base/bytes.js';
import { CairnError } from '../../base/errors.js';
import { xxHash32 } from '../../base/hash.js';
import { bugPlanted } from '../../base/mutations.js';
import type { Revision } from '../../base/times.js';
import type { GroupHost } from '../../replication/groups/group-host.js';
import type { Reads } from '../reads/open-reads.js';
import { TimestampPins, type TimestampPinsOptions } from '../reads/timestamp-pins.js';
import { partitionOf } from '../../base/placement.js';
import { failpoint } from '../../base/failpoints.js';
import { ABSENT, BLOCKED, type Engine } from '../../storage/engine/engine.js';
import type { FoundRecord } from '../../storage/engine/point-read.js';
import { isAbsentAt, recordExpiresAt } from '../../storage/lsm/record.js';
import { isCorruption } from '../../storage/engine/damage/read-errors.js';
import { LATEST, spaceOf, USER_DATA } from '../../storage/lsm/row-key.js';
import { NO_ROUND_TRIPS, type RoundTrips } from '../../replication/peers/round-trips.js';
import { NO_MEMBER } from '../../replication/raft/entry.js';
import type { Group } from '../../replication/groups/group.js';
import type { RevisionClock } from '../../replication/groups/revision-clock.js';
import { overtaken } from '../reads/timestamps/all-reached.js';
import { succeedsWithin } from '../../ports/backoff.js';
import { Freshness, type Confirmed } from '../reads/freshness.js';
import type { HistoryBegin } from '../reads/history-begin.js';
import type { MirrorView } from '../reads/mirror-view.js';
import { SnapshotReads } from '../reads/snapshot-reads.js';
import { listVersions } from '../reads/key-versions.js';
import type { QuorumReads, ReadCallbacks } from '../reads/quorum-reads/quorum-reads.js';
import type { StoredVersion } from '../../encoding/codec/versions.js';
import type { LocalService, NodeStatus, Readiness } from './service.js';
import type { MultiGetResult, ReadOptions, Scan, ScanOptions, VersionsOptions, VersionsPage } from '../reads/scan.js';
import type { Command, Done } from '../commands/command.js';
import { isWithin, TXN } from '../commands/txn.js';
import { hashKey, type Key } from '../commands/key.js';
import type { OpenIntent } from '../transactions/open-record.js';
import type { Transactions } from '../transactions/transactions.js';
import type { Writer } from '../writes/writer.js';
import { shownVersion } from '../reads/read-version.js';
import { RecordView } from '../reads/record-view.js';
import type { TableReads } from '../reads/table-reads.js';

export interface NodeServiceOptions
  extends TimestampPinsOptions, Pick<Reads, 'quorumReads' | 'replicaReads' | 'readChunk'> {
  readonly nodeId: string;
  readonly revisionClock: RevisionClock;
  readonly historyBegin: HistoryBegin;
  readonly writer: Writer;
  readonly transactions: Transactions;
  /** Default: none. */
  readonly roundTrips?: RoundTrips;
  /** Returns why the node cannot authorize requests, or null. */
  readonly accessProblem: () => CairnError | null;
  /** Returns why the ports refuse new connections, or null. */
  readonly connectionProblem?: () => string | null;
  readonly status: () => NodeStatus;
}

/**
 * The node stays ready for this long without a leader. An election takes 1 to 2 s and all nodes
 * notice it at once, so a load balancer would have no ready node left.
 */
const ELECTION_MS = 3000;
/** Most transactions end much sooner. It takes three round trips more to ask, resolve and commit. */
const LOCK_TIMEOUT_MS = 250;

type Since = Pick<OpenIntent, 'revision' | 'sinceMs'>;

/** Stands for a key that may have been locked at any time. */
const NOT_KNOWN: Since = { revision: 1, sinceMs: 0 };

type ShowNewest<T> = (newest: FoundRecord | null, at: Revision) => T | Promise<T>;

const LINEARIZABLE: ReadOptions = { at: 0 };

/** The service over this node's own groups. */
export class NodeService implements LocalService {
  readonly nodeId: string;
  readonly found = new RecordView();
  triedPartition = 0;
  readonly #options: NodeServiceOptions;
  readonly #host: GroupHost;
  readonly #engine: Engine;
  readonly #roundTrips: RoundTrips;
  readonly #groups: readonly Group[];
  readonly #writer: Writer;
  readonly #transactions: Transactions;
  readonly #snapshotReads: SnapshotReads;
  readonly #mirrorView: MirrorView | undefined;
  readonly #freshness: Freshness<Group>;
  readonly #quorumReads: QuorumReads;
  #draining = false;
  #isReopening = false;
  /** When every partition was last known to have a leader. */
  #lastLedMs = -Infinity;

  constructor(options: NodeServiceOptions) {
    this.nodeId = options.nodeId;
    this.#options = options;
    this.#host = options.host;
    this.#engine = options.engine;
    this.#roundTrips = options.roundTrips ?? NO_ROUND_TRIPS;
    this.#groups = options.host.groups;
    this.#transactions = options.transactions;
    this.#writer = options.writer;
    const timestamps = new TimestampPins(options);
    const { gate } = options.transactions;
    this.#snapshotReads = new SnapshotReads({ ...options, groups: this.#groups, timestamps, gate });
    this.#mirrorView = options.mirrorView;
    this.#freshness = new Freshness(options.host, options.clock, this.#roundTrips, () => this.#engine.clockSteps);
    this.#quorumReads = options.quorumReads;
  }

  get partitionCount(): number {
    return this.#groups.length;
  }

  tryGet(key: Uint8Array, start: number, length: number): 'found' | 'absent' | 'blocked' {
    const hash = xxHash32(key, start, length);
    const partition = partitionOf(key, start, length, hash, this.#groups.length);
    this.triedPartition = partition;
    const group = this.#groups[partition]!;
    if (!this.#host.readsAlone(group) || this.#transactions.locks.isLocked(partition)) return 'blocked';
    const code = this.#engine.lookup(spaceOf(group.replicaId, USER_DATA), key, start, length, hash, LATEST);
    if (code === BLOCKED) return 'blocked';
    if (code === ABSENT) return 'absent';
    const hit = this.#engine.hit;
    if (hit.bytes[hit.start] !== 0) {
      const at = Math.max(this.#host.now(), hit.revision);
      if (isAbsentAt(hit.bytes, hit.start, at)) {
        const expiry = recordExpiresAt(hit.bytes, hit.start);
        // A write from before the expiry that found the key may not be applied yet.
        const isDecided = expiry <= this.#options.timestamps.completeUpTo(partition);
        const bytes = key.subarray(start, start + length);
        if (!isDecided && group.findUnapplied(USER_DATA, { bytes, hash })) return 'blocked';
        return expiry === 0 || this.#tryRaiseClockDurably(at) ? 'absent' : 'blocked';
      }
    }
    this.found.set(hit.bytes, hit.start, hit.length, hit.revision, this.#engine.clockSteps);
    return 'found';
  }

  get(key: Key, options: ReadOptions): Promise<StoredVersion | null> {
    if (options.at !== 0) return this.#past(key, options.at);
    const group = this.#groups[key.partition]!;
    if (options.consistency === 'stale' || !this.#quorumReads.serves(group, key)) {
      return this.#latest(key, options, this.#shown);
    }
    return this.#quorumReads.get(group, key, this.#freshness.keep(group), this.#getWithRound);
  }

  /** See `QuorumReads.getUnconfirmed`. Returns false, and calls nothing, if this node cannot read the key that way. */
  getUnconfirmed(key: Key, { resolve, reject }: ReadCallbacks): boolean {
    const group = this.#groups[key.partition]!;
    if (!group.isCurrent || !this.#quorumReads.leadsWithQuorumOfTwo(group) || !this.#quorumReads.serves(group, key))
      return false;
    const bound = this.#freshness.keep(group);
    this.#quorumReads.getUnconfirmed(group, { key, bound, withRound: this.#getWithRound, resolve, reject });
    return true;
  }

  readonly #shown = (newest: FoundRecord | null, at: Revision): StoredVersion | null =>
    shownVersion(newest, at, this.#engine.clockSteps);

  readonly #getWithRound = (key: Key): Promise<StoredVersion | null> => this.#latest(key, LINEARIZABLE, this.#shown);

  async getAlone(key: Key, routed: () => Promise<StoredVersion | null>): Promise<StoredVersion | null> {
    const group = this.#groups[key.partition]!;
    if (!this.#host.readsAlone(group) || !this.#transactions.gate.isClear([group], LATEST, anyKey)) return routed();
    try {
      const newest = await this.#engine.read(spaceOf(group.replicaId, USER_DATA), key.bytes, key.hash, LATEST);
      if (newest === null) return null;
      if (recordExpiresAt(newest.record, 0) === 0) return this.#shown(newest, newest.revision);
      // A version that has not expired by now was also alive when the read began.
      const version = this.#shown(newest, Math.max(this.#host.now(), newest.revision));
      if (version !== null) return version;
    } catch (error) {
      if (!isCorruption(error)) throw error;
    }
    return routed();
  }

  async versions(key: Key, options: VersionsOptions): Promise<VersionsPage> {
    if (options.before > 1) await this.#options.historyBegin.check(options.before);
    const group = this.#groups[key.partition]!;
    const list = (revision: Revision, readAt: Revision): Promise<VersionsPage> =>
      listVersions(this.#engine, spaceOf(group.replicaId, USER_DATA), key.bytes, { revision, readAt }, options);
    const page = await (this.#mirrorView?.position.isOn === true
      ? this.#latestAtMirror(this.#mirrorView, group).then((timestamp) => list(timestamp, timestamp))
      : this.#latest(key, LINEARIZABLE, (newest, readAt) => list(newest?.revision ?? 0, readAt)));
    return { ...page, minRevision: Math.max(page.minRevision, this.#options.historyBegin.revision) };
  }

  /** Resolves with a new read timestamp of the source, when the local replica has everything up to it. */
  async #latestAtMirror(view: MirrorView, group: Group): Promise<Revision> {
    const timestamp = await view.latest();
    const index = view.mark.indexes[group.partition]!;
    await this.#host.whenReached(group, index);
    if (group.appliedIndex < index || timestamp < this.#engine.history.floor) throw overtaken();
    return timestamp;
  }

  async #past({ bytes: key, partition }: Key, at: Revision): Promise<StoredVersion | null> {
    return (await this.#snapshotReads.get([{ key, partition, found: null }], at)).versions[0]!;
  }

  /**
   * Finds the newest version of a key, which may be a tombstone or expired. Resolves with what
   * `show` makes of it, and of the timestamp at which expiry is judged.
   */
  async #latest<T>(key: Key, options: ReadOptions, show: ShowNewest<T>): Promise<T> {
    const { bytes, hash, partition } = key;
    const group = this.#groups[partition]!;
    // Expiry is judged at the start of the read. Judged later, a key that was written again in time
    // could seem absent.
    const alone = this.#host.readsAlone(group);
    const isStale = options.consistency === 'stale';
    const confirmed = alone ? null : isStale ? await this.#freshness.last(group) : await this.#freshness.pass(group);
    const now = confirmed === null ? this.#host.now() : confirmed.timestamp;
    const passLocks = (): Promise<void> | null =>
      isStale
        ? null
        : this.#transactions.gate.pass([group], now, (locked) => compareBytes(locked, bytes) === 0, LATEST);
    const passing = passLocks();
    if (passing !== null) await passing;
    const lock = isStale ? await this.#lockMet(group, bytes, now) : null;
    const complete = isStale ? Infinity : this.#options.timestamps.completeUpTo(group.partition);
    let version = await this.#engine.read(spaceOf(group.replicaId, USER_DATA), bytes, hash, LATEST);
    const expiry = version === null ? 0 : recordExpiresAt(version.record, 0);
    if (expiry > complete && expiry <= now && !bugPlanted('server-expired-before-decided')) {
      failpoint('server-expiry-met');
      await this.#options.timestamps.complete(group.partition, expiry, now);
      // A transaction that has found the value may have locked it just before.
      const passingAgain = passLocks();
      if (passingAgain !== null) await passingAgain;
      version = await this.#engine.read(spaceOf(group.replicaId, USER_DATA), bytes, hash, LATEST);
    }
    if (isStale) {
      const states = [confirmed, lock === null ? null : this.#stateBefore(lock, alone)];
      const ages = states.map((state) => (state === null ? 0 : this.#freshness.stalenessMs(state)));
      options.onStaleness?.(Math.max(...ages));
    }
    if (version === null) return show(null, now);
    const at = Math.max(now, version.revision);
    // With several voters, the round itself has bound their clocks to its timestamp.
    const isExpired = recordExpiresAt(version.record, 0) !== 0 && isAbsentAt(version.record, 0, at);
    // The source was fenced during this read. The key may still be alive by the clock of the new source.
    if (isExpired && this.#mirrorView?.position.isOn === true) {
      throw new CairnError(
        'unavailable',
        'the read was interrupted, because this cluster has just become a mirror of another cluster; retry',
      );
    }
    if (alone && isExpired) await this.#host.raiseClockDurably(at);
    return show(version, at);
  }

  /**
   * Returns the intent on the key of a stale read, if the outcome of its transaction is not known
   * in time. The transaction may have committed.
   */
  async #lockMet(group: Group, key: Uint8Array, now: Revision): Promise<Since | null> {
    const { records, gate } = this.#transactions;
    const { partition } = group;
    const isKey = (locked: Uint8Array): boolean => compareBytes(locked, key) === 0;
    const timeoutMs = LOCK_TIMEOUT_MS + 3 * this.#roundTrips.longestMs;
    const passing = gate.pass([group], now, isKey, LATEST, timeoutMs);
    if (passing === null || (await succeedsWithin(this.#options.clock, passing, timeoutMs))) return null;
    return records.isRead(partition) ? records.holderOf(partition, key) : NOT_KNOWN;
  }

  /** What was read from a locked key was current when the intent was written. */
  #stateBefore({ revision, sinceMs }: Since, isAlone: boolean): Confirmed {
    return isAlone ? { asOfMs: sinceMs, timestamp: revision } : this.#freshness.byWallClock(revision, sinceMs);
  }

  write(partition: number, command: Command, done: Done): CairnError | null {
    if (command.kind !== 'txn' || isWithin(command, partition)) return this.#writer.write(partition, command, done);
    const group = this.#groups[partition]!;
    const refusal = this.#host.refusalFor(group) ?? TXN.validate(command, this.#writer.limits);
    return refusal ?? this.#transactions.coordinator.begin(group, TXN.own(command), done);
  }

  writeNow(partition: number, command: Command, done: Done): CairnError | 'later' | null {
    return this.#writer.writeNow(partition, command, done);
  }

  async multiGet(keys: readonly Uint8Array[], options: ReadOptions): Promise<MultiGetResult> {
    const wanted = keys.map((view) => {
      const key = copyBytes(view);
      return { key, partition: hashKey(key, this.partitionCount).partition, found: null };
    });
    return this.#snapshotReads.get(wanted, options.at, options);
  }

  async openScan(options: ScanOptions): Promise<Scan> {
    return this.#snapshotReads.openScan(options);
  }

  /** Opens a snapshot of all keys, for workers. The caller must `close` it. */
  openTables(): Promise<TableReads> {
    return this.#snapshotReads.openTables();
  }

  /**
   * How many partitions have no known leader. Call it regularly: `readiness` needs to know when all
   * had one.
   */
  leaderlessPartitions(): number {
    const leaderless = this.#groups.filter((group) => this.#host.leaderOf(group) === null).length;
    if (leaderless === 0) this.#lastLedMs = this.#options.clock.monotonicMs();
    return leaderless;
  }

  readiness(): Readiness {
    const refusal = this.#host.proposing.trouble();
    const leaderless = this.leaderlessPartitions();
    const led = this.#groups.filter((group) => group.isServing).length;
    const isLed = this.#isReopening || this.#options.clock.monotonicMs() - this.#lastLedMs < ELECTION_MS;
    const { missingMembers } = this.#host;
    const accessProblem = this.#options.accessProblem();
    const leaders =
      missingMembers.length > 0
        ? `a new node starts only after it has connected to each initial member: it waits for ${missingMembers.join(', ')}`
        : leaderless > 0
          ? `${leaderless} ${leaderless === 1 ? 'partition has' : 'partitions have'} no leader`
          : `leads ${led} of ${this.#groups.length} ${this.#groups.length === 1 ? 'partition' : 'partitions'}`;
    return {
      ready: !this.#draining && isLed && accessProblem === null,
      connectionProblem: this.#options.connectionProblem?.() ?? null,
      laggingReplicas: this.#host.allGroups.filter(isLagging).length,
      checks: [
        { name: 'serving', ok: !this.#draining, detail: this.#draining ? 'draining' : 'taking requests' },
        { name: 'leaders', ok: isLed, detail: leaders },
        { name: 'writes', ok: refusal === null, detail: refusal?.message ?? 'accepted' },
        { name: 'rights', ok: accessProblem === null, detail: accessProblem?.message ?? 'known' },
      ],
    };
  }

  status(): NodeStatus {
    return this.#options.status();
  }

  /** The node closes, and reports its readiness until its successor serves. Meanwhile it needs no leaders. */
  keepReady(): void {
    this.#isReopening = this.readiness().ready;
  }

  /** From now on the node is not ready, but it still serves calls. */
  drain(): void {
    this.#draining = true;
  }

  /**
   * Raises the clock to `at`, so that a key that is reported as expired stays expired after a restart. Returns false if
   * `at` is above the durable bound, so the caller has to wait.
   */
  #tryRaiseClockDurably(at: Revision): boolean {
    if (at > this.#options.revisionClock.durableBound) return false;
    this.#options.revisionClock.raise(at);
    return true;
  }
}

function isLagging({ isPresent, isCurrent, raft }: Group): boolean {
  return isPresent && (raft.leader === NO_MEMBER || !isCurrent);
}

function anyKey(): boolean {
  return true;
}
