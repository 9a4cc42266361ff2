import { errorOrThrow, startedWithout, type CairnError } from '../../base/errors.ts';
import type { Revision } from '../../base/times.ts';
import type { GroupHost } from '../../replication/groups/group-host.ts';
import type { Reads } from '../reads/open-reads.ts';
import { TimestampPins, type TimestampPinsOptions } from '../reads/timestamp-pins.ts';
import type { Engine } from '../../storage/engine/engine.ts';
import type { FoundRecord } from '../../storage/engine/point-read.ts';
import { spaceOf, USER_DATA } from '../../storage/lsm/row-key.ts';
import type { Group } from '../../replication/groups/group.ts';
import { overtaken } from '../reads/timestamps/all-reached.ts';
import type { HistoryBegin } from '../reads/history-begin.ts';
import type { MirrorView } from '../reads/mirror-view.ts';
import { SnapshotReads } from '../reads/snapshot-reads.ts';
import { listVersions } from '../reads/key-versions.ts';
import type { LocalGets } from '../reads/local-gets.ts';
import type { StoredVersion, VersionView } from '../../encoding/codec/versions.ts';
import type { LocalService, NodeStatus, Readiness } from './service.ts';
import type {
  MultiGetResult,
  ReadOptions,
  Scan,
  ScanOptions,
  TriedGet,
  TryOptions,
  VersionsOptions,
  VersionsPage,
} from '../reads/scan.ts';
import type { Command, Done, Txn, UpdateOne } from '../commands/command.ts';
import { comparedRanges } from '../commands/range-compare.ts';
import { isReadOnly, isWithin, TXN_SPEC } from '../commands/txn.ts';
import { isUpdateOneCall, UPDATE_ONE_SPEC } from '../commands/update-one.ts';
import type { UpdateOneCalls } from './update-one-calls.ts';
import { hashKey, type Key } from '../commands/key.ts';
import type { Transactions } from '../transactions/transactions.ts';
import type { Repeat } from '../writes/discarded-writes.ts';
import type { Writer } from '../writes/writer.ts';
import { shownVersion } from '../reads/read-version.ts';
import type { TableReads } from '../reads/table-reads.ts';

export interface NodeServiceOptions
  extends TimestampPinsOptions, Pick<Reads, 'localGets' | 'replicaReads' | 'readChunk'> {
  readonly nodeId: string;
  readonly historyBegin: HistoryBegin;
  readonly writer: Writer;
  readonly transactions: Transactions;
  /** Returns why the node cannot authorize requests, or null. */
  readonly accessProblem: () => CairnError | null;
  /** Whether any other node responds to this node's calls. */
  readonly reachesPeer: () => boolean;
  /** Returns why the ports refuse new connections, or null. */
  readonly connectionProblem?: () => string | null;
  /** Whether the next start would still need `--upgrade-data`. An operator removes that flag when the node is ready. */
  readonly isRaising?: () => boolean;
  readonly status: () => NodeStatus;
}

/**
 * The node stays ready for this long without a leader. An election may take 2 s and all nodes
 * notice it at once, so a load balancer would have no ready node left.
 */
const ELECTION_MS = 3000;

/** The service over this node's own groups. */
export class NodeService implements LocalService {
  readonly nodeId: string;
  /** The calls use the service of the whole cluster, which is built on this one. */
  updateOneCalls: UpdateOneCalls | null = null;
  readonly #options: NodeServiceOptions;
  readonly #host: GroupHost;
  readonly #engine: Engine;
  readonly #groups: readonly Group[];
  readonly #writer: Writer;
  readonly #transactions: Transactions;
  readonly #snapshotReads: SnapshotReads;
  readonly #mirrorView: MirrorView | undefined;
  readonly #gets: LocalGets;
  #draining = false;
  #isReopening = false;
  /** When every partition was last known to have a leader. */
  #lastLedMs = -Infinity;

  constructor(options: NodeServiceOptions) {
    this.nodeId = options.nodeId;
    this.#options = options;
    this.#host = options.host;
    this.#engine = options.engine;
    this.#groups = options.host.groups;
    this.#transactions = options.transactions;
    this.#writer = options.writer;
    const timestamps = new TimestampPins(options);
    const { gate } = options.transactions;
    this.#snapshotReads = new SnapshotReads({ ...options, groups: this.#groups, timestamps, gate });
    this.#mirrorView = options.mirrorView;
    this.#gets = options.localGets;
  }

  get partitionCount(): number {
    return this.#groups.length;
  }

  get found(): VersionView {
    return this.#gets.found;
  }

  get triedPartition(): number {
    return this.#gets.triedPartition;
  }

  get stalenessMs(): number {
    return this.#gets.stalenessMs;
  }

  tryGet(key: Uint8Array, start: number, length: number, options?: TryOptions, nowMs?: number): TriedGet {
    return this.#gets.tryGet(key, start, length, options, nowMs);
  }

  get(key: Key, options: ReadOptions): Promise<StoredVersion | null> {
    return options.at === 0 ? this.#gets.readNewest(key, options, this.#shown) : this.#past(key, options.at);
  }

  readonly #shown = (newest: FoundRecord | null, at: Revision): StoredVersion | null =>
    shownVersion(newest, at, this.#engine.clockSteps);

  async versions(key: Key, options: VersionsOptions): Promise<VersionsPage> {
    if (options.before > 1) await this.#options.historyBegin.check(options.before);
    const group = this.#groups[key.partition]!;
    const list = (revision: Revision, readAt: Revision): Promise<VersionsPage> =>
      listVersions(this.#engine, spaceOf(group.replicaId, USER_DATA), key.bytes, { revision, readAt }, options);
    const page = await (this.#mirrorView?.position.isOn === true
      ? this.#latestAtMirror(this.#mirrorView, group).then((timestamp) => list(timestamp, timestamp))
      : this.#gets.readNewest(key, { at: 0 }, (newest, readAt) => list(newest?.revision ?? 0, readAt)));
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

  async #past({ bytes: key, hash, partition }: Key, at: Revision): Promise<StoredVersion | null> {
    return (await this.#snapshotReads.get([{ key, hash, partition, found: null }], at)).versions[0]!;
  }

  write(partition: number, command: Command, done: Done): CairnError | null {
    if (isUpdateOneCall(command)) return this.#updateOne(partition, command, done);
    if (command.kind !== 'txn') return this.#writer.write(partition, command, done);
    const foreign = this.#foreignRevision(command);
    if (foreign !== null || isWithin(command, partition))
      return foreign ?? this.#writer.write(partition, command, done);
    const group = this.#groups[partition]!;
    const refusal = this.#host.refusalFor(group) ?? TXN_SPEC.validate(command, this.#writer.limits);
    return refusal ?? this.#transactions.coordinator.begin(group, TXN_SPEC.own(command), done);
  }

  writeNow(partition: number, command: Command, done: Done, repeat?: Repeat): CairnError | 'later' | null {
    if (isUpdateOneCall(command)) return 'later';
    if (command.kind === 'txn' && (isReadOnly(command) || !isWithin(command, partition))) return 'later';
    const foreign = command.kind === 'txn' ? this.#foreignRevision(command) : null;
    return foreign ?? this.#writer.writeNow(partition, command, done, repeat);
  }

  #updateOne(partition: number, call: UpdateOne, done: Done): CairnError | null {
    if (this.updateOneCalls === null) return startedWithout('updateOne');
    const refusal =
      this.#host.refusalFor(this.#groups[partition]!) ?? UPDATE_ONE_SPEC.validate(call, this.#writer.limits);
    if (refusal === null) void this.updateOneCalls.run(call).catch(errorOrThrow).then(done);
    return refusal;
  }

  /** A range that a lost cluster has shown would seem unchanged if it is empty in this cluster. */
  #foreignRevision(txn: Txn): CairnError | null {
    for (const { since } of comparedRanges(txn)) {
      const problem = since > 0 ? this.#options.historyBegin.problem(since) : null;
      if (problem !== null) return problem;
    }
    return null;
  }

  multiGet(keys: readonly Uint8Array[], options: ReadOptions): Promise<MultiGetResult> {
    const wanted = keys.map((key) => {
      const { hash, partition } = hashKey(key, this.partitionCount);
      return { key, hash, partition, found: null };
    });
    return this.#snapshotReads.get(wanted, options.at, options);
  }

  openScan(options: ScanOptions): Promise<Scan> {
    return this.#snapshotReads.openScan(options);
  }

  /** Opens a snapshot of all keys, for workers. The caller must `close` it. */
  openTables(): Promise<TableReads> {
    return this.#snapshotReads.openTables();
  }

  /**
   * How many partitions have no known leader. A node that can call no peer has no use for the leaders that it still
   * hears. Call it regularly: `readiness` needs to know when all had one.
   */
  leaderlessPartitions(): number {
    const reachesPeer = this.#options.reachesPeer();
    const leaders = this.#groups.map((group) => this.#host.leaderOf(group));
    const leaderless = leaders.filter((leader) => leader === null || (leader !== this.nodeId && !reachesPeer)).length;
    if (leaderless === 0) this.#lastLedMs = this.#options.clock.monotonicMs();
    return leaderless;
  }

  /** Whether a partition has had no leader for longer than an election takes, as of `leaderlessPartitions`. */
  get isCutOff(): boolean {
    return !this.#isReopening && this.#options.clock.monotonicMs() - this.#lastLedMs >= ELECTION_MS;
  }

  readiness(): Readiness {
    const refusal = this.#host.proposing.trouble();
    const leaderless = this.leaderlessPartitions();
    const led = this.#groups.filter((group) => group.isServing).length;
    const isLed = !this.isCutOff;
    const { missingMembers } = this.#host;
    const { lostFile } = this.#host.proposing;
    const accessProblem = this.#options.accessProblem();
    const isRaising = this.#options.isRaising?.() ?? false;
    const leaders =
      missingMembers.length > 0
        ? `a new node starts only after it has connected to each initial member: it waits for ${missingMembers.join(', ')}`
        : leaderless > 0
          ? `${leaderless} ${leaderless === 1 ? 'partition has' : 'partitions have'} no leader`
          : `leads ${led} of ${this.#groups.length} ${this.#groups.length === 1 ? 'partition' : 'partitions'}`;
    return {
      ready: !this.#draining && isLed && accessProblem === null && lostFile === null && !isRaising,
      connectionProblem: this.#options.connectionProblem?.() ?? null,
      laggingReplicas: this.#host.catchUp.laggingCount,
      checks: [
        { name: 'serving', ok: !this.#draining, detail: this.#draining ? 'draining' : 'taking requests' },
        { name: 'leaders', ok: isLed, detail: leaders },
        { name: 'writes', ok: refusal === null, detail: refusal?.message ?? 'accepted' },
        { name: 'rights', ok: accessProblem === null, detail: accessProblem?.message ?? 'known' },
        { name: 'files', ok: lostFile === null, detail: lostFile?.message ?? 'in place' },
        ...(isRaising ? [{ name: 'version', ok: false, detail: '--upgrade-data waits for a majority' }] : []),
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

  /** From now on the node is not ready, but it still serves calls. `false` reverses this. */
  drain(isDraining: boolean = true): void {
    this.#draining = isDraining;
  }
}
