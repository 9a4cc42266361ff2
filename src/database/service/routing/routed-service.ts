import { errorOrThrow, startedWithout, type CairnError } from '../../../base/errors.ts';
import { etcdKindOf, etcdPartition } from '../../../base/etcd-keys.ts';
import { featureMissing, type Feature, type Features } from '../../../base/versions.ts';
import type { PartitionMap } from '../../../replication/cluster/partition-map.ts';
import type { StoredVersion, VersionView } from '../../../encoding/codec/versions.ts';
import { BATCH_SPEC } from '../../commands/batch.ts';
import type { Batch, Command, Done, KeyedCall, Txn } from '../../commands/command.ts';
import { isAcrossPartitions, isWithin, TXN_SPEC } from '../../commands/txn.ts';
import type { CommandRoute } from '../../commands/command-spec.ts';
import { commandBytes, ownCommand, primaryPartitionOf, specOf } from '../../commands/command-table.ts';
import { callerGone, isAbandoned } from '../../commands/parts.ts';
import type { Key } from '../../commands/key.ts';
import type { AnyRequest } from '../../../encoding/json/query/request.ts';
import type { Queries } from '../../queries/queries.ts';
import type { QueryOptions } from '../../queries/query-options.ts';
import type { LocalGets, RoutedGet } from '../../reads/local-gets.ts';
import type { ReadConfirmation } from '../../reads/read-confirmation.ts';
import type {
  MultiGetResult,
  ReadOptions,
  Scan,
  ScanOptions,
  TriedGet,
  TryOptions,
  VersionsOptions,
  VersionsPage,
} from '../../reads/scan.ts';
import type { Watch } from '../../watch/watch.ts';
import type { Watches, WatchOptions } from '../../watch/watches.ts';
import type { Repeat } from '../../writes/discarded-writes.ts';
import type { IdempotencyReservations } from '../../writes/idempotency/reservations.ts';
import { readTxn } from '../read-txn.ts';
import type { LocalService, NodeStatus, Readiness, Service } from '../service.ts';
import { BatchForwarding } from './batch-forwarding.ts';
import { BatchSplitting } from './batch-splitting.ts';
import { GET_READ, RoutedRead, VERSIONS_READ, type KeyRead, type KeyReadOptions } from './routed-read.ts';
import { isRoutingRefusal } from './routed-call.ts';
import { RecentRefusals } from './recent-refusals.ts';
import { Router, type RouterOptions } from './router.ts';
import { SharedEntries } from './shared-entries.ts';

export interface RoutedServiceOptions extends RouterOptions {
  readonly features: Features;
  /** If absent, each get that has to wait passes the router. */
  readonly localGets?: Pick<LocalGets, 'get'>;
  /** If absent, watches are not available. */
  readonly watches?: Pick<Watches, 'open'>;
  /** If absent, queries are not available. */
  readonly queries?: Pick<Queries, 'run'>;
  /** Without it an idempotency key is only known in the partitions of its request. */
  readonly claims?: Pick<IdempotencyReservations, 'reserve' | 'reserveNow'>;
  /** Called for each write of this node's clients; for a batch once for each partition and each piece. */
  readonly onWrite?: (partition: number) => void;
}

/**
 * The service of the whole cluster, on one node. Writes go to the leader of their partition, and
 * reads are served here if this node has a replica. The `Router` finds the node.
 */
export class RoutedService implements Service {
  readonly nodeId: string;
  readonly recentRefusals: RecentRefusals;
  readonly #options: RoutedServiceOptions;
  readonly #local: LocalService;
  readonly #map: PartitionMap;
  readonly #etcdPartition: number;
  readonly #router: Router;
  readonly #splitting: BatchSplitting;
  readonly #sharedEntries: SharedEntries;
  readonly #batchForwarding: BatchForwarding;
  readonly #route: CommandRoute = {
    write: (partition, command, done) => {
      if (command.kind === 'txn' && !isWithin(command, partition)) return this.#writeAcross(partition, command, done);
      if (!this.#map.isAlone) this.#options.onWrite?.(partition);
      this.#writePart(partition, command, done);
    },
    read: (txn, done) => {
      const user = txn.user === undefined ? {} : { user: txn.user };
      const reading = readTxn(txn, (keys, options) => this.multiGet(keys, { ...options, ...user }));
      reading.then(done, (error: unknown) => done(errorOrThrow(error)));
    },
  };
  /** The command keeps the deadline of its first attempt, and its place before the writes that arrive later. */
  readonly #repeat: Repeat = (command, done, discard) => {
    const deadlineMs = this.#router.deadlineMs(discard.pending.appendedAtMs);
    const call = this.#splitting.callOf(primaryPartitionOf(command), deadlineMs, command, done);
    this.#router.repeat(call, discard);
  };

  constructor(options: RoutedServiceOptions) {
    this.nodeId = options.local.nodeId;
    this.#options = options;
    this.#local = options.local;
    this.#map = options.map;
    this.#etcdPartition = etcdPartition(options.local.partitionCount);
    this.#router = new Router(options);
    this.recentRefusals = new RecentRefusals(options.clock);
    this.#splitting = new BatchSplitting(this.#router, options.clock, options.onWrite);
    this.#batchForwarding = new BatchForwarding({
      ...options,
      router: this.#router,
      splitting: this.#splitting,
      route: this.#route,
    });
    this.#sharedEntries = new SharedEntries({
      clock: options.clock,
      append: (partition, batch, done) => this.#append(partition, batch, done),
      write: (batch, done) => this.#writeBatch(batch, done),
      repeat: this.#repeat,
    });
  }

  get routing(): Router['stats'] & { readonly heldCalls: number; readonly heldBytes: number } {
    const { stats, quota } = this.#router;
    return { ...stats, heldCalls: quota.length, heldBytes: quota.bytes };
  }

  get partitionCount(): number {
    return this.#local.partitionCount;
  }

  get found(): VersionView {
    return this.#local.found;
  }

  get triedPartition(): number {
    return this.#local.triedPartition;
  }

  get stalenessMs(): number {
    return this.#local.stalenessMs ?? 0;
  }

  tryGet(key: Uint8Array, start: number, length: number, options?: TryOptions, nowMs?: number): TriedGet {
    return this.#local.tryGet(key, start, length, options, nowMs);
  }

  get(key: Key, options: ReadOptions): Promise<StoredVersion | null> {
    const routed: RoutedGet = (confirmation) => this.#read(GET_READ, key, options, confirmation);
    const { localGets } = this.#options;
    return localGets === undefined || options.at !== 0 ? routed() : localGets.get(key, options, routed);
  }

  versions(key: Key, options: VersionsOptions): Promise<VersionsPage> {
    return this.#read(VERSIONS_READ, key, options);
  }

  /** A confirmation that the read has waited for counts as its first attempt. */
  #read<O extends KeyReadOptions, T>(read: KeyRead<O, T>, key: Key, options: O, tried?: ReadConfirmation): Promise<T> {
    return new Promise((resolve, reject) => {
      const error = tried?.error ?? null;
      if (error !== null && !isRoutingRefusal(error)) return reject(error);
      const router = this.#router;
      // A get that has waited past its deadline for its client or for memory begins again.
      const continues = tried !== undefined && router.deadlineMs(tried.beganMs) > this.#options.clock.monotonicMs();
      const deadlineMs = continues ? router.deadlineMs(tried.beganMs) : router.deadlineMs();
      const call = new RoutedRead(read, key, options, deadlineMs, { resolve, reject });
      if (continues && error !== null) router.refused(call, error, this.nodeId);
      else router.start(call);
    });
  }

  write(command: Command, done: Done): void {
    const spec = specOf(command);
    const feature = spec.feature?.(command);
    if (feature !== undefined && !this.#options.features.has(feature)) this.#refuse(feature, done);
    else if (command.retry?.by === 'key' && this.#options.claims?.reserveNow(command, command.retry) !== true) {
      this.#reserveAndWrite(ownCommand(command), command.retry, done);
    } else if (command.kind === 'batch') this.#sharedEntries.write(command, done);
    else spec.submit(command, this.#route, done);
  }

  /** Counts a request's bytes against the limit of waiting calls while `run` is in progress. */
  bounded<T>(bytes: number, run: () => Promise<T>): Promise<T> {
    return this.#router.bounded(bytes, run);
  }

  #refuse(feature: Feature, done: Done): void {
    queueMicrotask(() => done(featureMissing(feature, 'this kind of request')));
  }

  #writeBatch(batch: Batch, done: Done): void {
    if (this.#map.isAlone) BATCH_SPEC.submit(batch, this.#route, done);
    else this.#batchForwarding.write(batch, done);
  }

  #append(partition: number, batch: Batch, done: Done): boolean {
    // In the etcd keyspace, each request has a revision of its own.
    const mayHaveEtcdKeys = partition === this.#etcdPartition;
    if (mayHaveEtcdKeys && batch.operations.some(({ key }) => etcdKindOf(key.bytes) !== null)) return false;
    const { isAlone } = this.#map;
    if (!isAlone && this.#map.leaderOf(partition)?.isLocal !== true) return false;
    if (this.#local.writeNow(partition, batch, done) !== null) return false;
    if (!isAlone) this.#options.onWrite?.(partition);
    return true;
  }

  /** The reservation and the write share one request timeout. */
  #reserveAndWrite(command: Command, retry: KeyedCall, done: Done): void {
    const deadlineMs = this.#router.deadlineMs();
    const write = (partition: number, part: Command, partDone: Done): void => {
      if (!this.#map.isAlone && !isAcrossPartitions(part, partition)) this.#options.onWrite?.(partition);
      this.#router.resume(this.#splitting.callOf(partition, deadlineMs, part, partDone));
    };
    const reserve = async (): Promise<void> => this.#options.claims?.reserve(command, retry, deadlineMs);
    this.#router.bounded(commandBytes(command), reserve).then(
      () => {
        if (isAbandoned(command)) done(callerGone());
        else specOf(command).submit(command, { ...this.#route, write }, done);
      },
      (error: unknown) => done(errorOrThrow(error)),
    );
  }

  #writeAcross(partition: number, txn: Txn, done: Done): void {
    const refusal = this.recentRefusals.admit(txn, partition);
    if (refusal !== null) return queueMicrotask(() => done(refusal));
    const own = TXN_SPEC.own(txn);
    this.#writePart(partition, own, this.recentRefusals.observing(own, partition, done));
  }

  /** Passes the command to the leader of `partition`. */
  #writePart(partition: number, command: Command, done: Done): void {
    const { isAlone } = this.#map;
    let refusal: CairnError | null = null;
    // The hot path: a command that is taken in this step needs no copy (2 us, a twentieth of a
    // put).
    const isLeader = isAlone || this.#map.leaderOf(partition)?.isLocal === true;
    if (isLeader && this.#router.mayWriteTo(partition, this.nodeId)) {
      const taken = this.#local.writeNow(partition, command, done, isAlone ? undefined : this.#repeat);
      if (taken === null) return;
      if (taken !== 'later') {
        if (!isRoutingRefusal(taken)) {
          queueMicrotask(() => done(taken));
          return;
        }
        refusal = taken;
      }
    }
    const call = this.#splitting.callOf(partition, this.#router.deadlineMs(), command, done);
    if (refusal === null) return this.#router.start(call);
    // The refusal closes the lane, or the next write would take the hot path, where the leader may be ready by then.
    call.endAttempt = this.#router.lanes[partition]!.begin(this.nodeId);
    this.#router.refused(call, refusal, this.nodeId);
  }

  multiGet(keys: readonly Uint8Array[], options: ReadOptions): Promise<MultiGetResult> {
    let bytes = 0;
    for (const { length } of keys) bytes += length;
    return this.#router.bounded(bytes, () => this.#local.multiGet(keys, options));
  }

  openScan(options: ScanOptions): Promise<Scan> {
    return this.#router.bounded(options.startKey.length, () => this.#local.openScan(options));
  }

  query(request: AnyRequest, options: QueryOptions): Promise<Uint8Array> {
    const { queries } = this.#options;
    if (queries === undefined) return Promise.reject(startedWithout('queries'));
    return queries.run(request, options);
  }

  async openWatch(options: WatchOptions): Promise<Watch> {
    const { watches } = this.#options;
    if (watches === undefined) throw startedWithout('watches');
    return watches.open(options);
  }

  readiness(): Readiness {
    return this.#local.readiness();
  }

  status(): NodeStatus {
    return this.#local.status();
  }
}
