import { CairnError } from '../../base/errors.js';
import { xxHash32 } from '../../base/hash.js';
import { bugPlanted } from '../../base/mutations.js';
import { partitionOf } from '../../base/placement.js';
import { failpoint } from '../../base/failpoints.js';
import { HotResponseReader } from '../../codec/client-hot-codec.js';
import { decodeResponse, type ResponseFields } from '../../codec/client-protocol.js';
import type { PeerCall } from '../../peers/rpc.js';
import type { Clock } from '../../ports/clock.js';
import { writeParts } from '../../commands/batch-parts.js';
import {
  commandBytes,
  primaryPartitionOf,
  ownCommand,
  type Command,
  type Done,
  type KeyedCall,
} from '../../commands/command.js';
import type { Key } from '../../commands/key.js';
import type { IdempotencyReservations } from '../../writes/idempotency/reservations.js';
import type { StoredVersion, VersionView } from '../../codec/versions.js';
import type { LocalService, NodeStatus, Readiness, Service } from '../service.js';
import type {
  MultiGetResult,
  ReadOptions,
  Scan,
  ScanOptions,
  VersionsOptions,
  VersionsPage,
} from '../../reads/scan.js';
import { readsPartitions, readTxn } from '../read-txn.js';
import type { Watch } from '../../watch/watch.js';
import type { Watches, WatchOptions } from '../../watch/watches.js';
import type { PartitionLeader, PartitionMap } from '../../cluster/partition-map.js';
import { CALL, isPeerRefusal, isRefusal, unknownOutcome, type RoutedCall } from './routed-call.js';
import { RoutedGet } from './routed-get.js';
import { RoutedVersions } from './routed-versions.js';
import { RoutedWrite } from './routed-write.js';

export interface RoutedServiceOptions {
  /** Over this node's own replicas. */
  readonly local: LocalService;
  /** Without it nobody can watch. */
  readonly watches?: Pick<Watches, 'open'>;
  /** Without it an idempotency key is only known in the partitions of its request. */
  readonly claims?: Pick<IdempotencyReservations, 'claim' | 'claimNow'>;
  readonly map: PartitionMap;
  /** Opens ranges and watches for clients without a user. */
  readonly openStreams?: StreamGuard;
  readonly ask: PeerCall;
  readonly clock: Clock;
  /** From the call to its answer. */
  readonly requestTimeoutMs: number;
  /** Called for each write of this node's clients; for a batch once for each partition. */
  readonly onWrite?: (partition: number) => void;
  /**
   * Calls that are in progress at other nodes or wait for a leader, and their bytes. More are
   * refused as `overloaded`.
   */
  readonly maxCalls?: number;
  readonly maxBytes?: number;
}

/** Ranges and watches may last longer than what allows them. */
export interface StreamGuard {
  openScan(open: () => Promise<Scan>): Promise<Scan>;
  openWatch(open: () => Promise<Watch>): Promise<Watch>;
}

const DEFAULT_MAX_CALLS = 16_384;
const DEFAULT_MAX_BYTES = 64 << 20;
const FIRST_RETRY_MS = 5;
const LAST_RETRY_MS = 100;

/**
 * The service of the whole cluster, on one node. Writes go to the leader of their partition: to the
 * local service if this node leads, otherwise in one hop to the ForwardedCalls of another node.
 * Reads are served here if this node has a replica. Both wait while there is no leader.
 *
 * A write is tried again only if it was certainly not executed (rule timeout-means-unknown): the
 * other node did not get it, or said that it does not lead. If no node has taken it by its
 * deadline, it fails with `unavailable`.
 */
export class RoutedService implements Service {
  readonly nodeId: string;
  triedPartition = 0;
  readonly #local: LocalService;
  readonly #watches: Pick<Watches, 'open'> | null;
  readonly #claims: Pick<IdempotencyReservations, 'claim' | 'claimNow'> | null;
  readonly #map: PartitionMap;
  readonly #openStreams: StreamGuard | null;
  readonly #clock: Clock;
  readonly #requestTimeoutMs: number;
  readonly #onWrite: (partition: number) => void;
  readonly #maxCalls: number;
  readonly #maxBytes: number;
  readonly #ask: PeerCall;
  readonly #reader = new HotResponseReader();
  #heldCalls = 0;
  #heldBytes = 0;
  #forwardedCalls = 0;
  #retries = 0;

  constructor(options: RoutedServiceOptions) {
    this.nodeId = options.local.nodeId;
    this.#local = options.local;
    this.#watches = options.watches ?? null;
    this.#claims = options.claims ?? null;
    this.#map = options.map;
    this.#openStreams = options.openStreams ?? null;
    this.#clock = options.clock;
    this.#requestTimeoutMs = options.requestTimeoutMs;
    this.#onWrite = options.onWrite ?? ((): void => undefined);
    this.#maxCalls = options.maxCalls ?? DEFAULT_MAX_CALLS;
    this.#maxBytes = options.maxBytes ?? DEFAULT_MAX_BYTES;
    this.#ask = options.ask;
  }

  /** For metrics: what is held now, and what was done since the start. */
  get routing(): RoutingStats {
    return {
      heldCalls: this.#heldCalls,
      heldBytes: this.#heldBytes,
      forwardedCalls: this.#forwardedCalls,
      retries: this.#retries,
    };
  }

  get partitionCount(): number {
    return this.#local.partitionCount;
  }

  get found(): VersionView {
    return this.#local.found;
  }

  tryGet(key: Uint8Array, start: number, length: number): 'found' | 'absent' | 'blocked' {
    if (this.#map.isAlone) {
      const outcome = this.#local.tryGet(key, start, length);
      this.triedPartition = this.#local.triedPartition;
      return outcome;
    }
    // With other nodes, each read of the latest state needs a round.
    this.triedPartition = partitionOf(key, start, length, xxHash32(key, start, length), this.partitionCount);
    return 'blocked';
  }

  get(key: Key, options: ReadOptions): Promise<StoredVersion | null> {
    return new Promise((resolve, reject) => {
      this.#start(new RoutedGet(key, this.#deadlineMs(), options, { resolve, reject }));
    });
  }

  versions(key: Key, options: VersionsOptions): Promise<VersionsPage> {
    return new Promise((resolve, reject) => {
      this.#start(new RoutedVersions(key, this.#deadlineMs(), options, { resolve, reject }));
    });
  }

  write(command: Command, done: Done): void {
    if (command.retry?.by === 'key' && this.#claims?.claimNow(command, command.retry) !== true) {
      this.#claimAndWrite(ownCommand(command), command.retry, done);
    } else if (command.kind === 'txn' && readsPartitions(command)) {
      const reading = readTxn(command, (keys, options) =>
        this.multiGet(keys, {
          ...options,
          ...(command.user === undefined ? {} : { user: command.user }),
        }),
      );
      reading.then(done, (error: unknown) => done(expected(error)));
    } else if (command.kind !== 'batch') this.#writePart(primaryPartitionOf(command), command, done);
    else writeParts(command, (partition, part, partDone) => this.#writePart(partition, part, partDone), done);
  }

  /** Both steps together have the time of one request. */
  #claimAndWrite(command: Command, retry: KeyedCall, done: Done): void {
    const deadlineMs = this.#deadlineMs();
    const writePart = (partition: number, part: Command, partDone: Done): void => {
      if (!this.#map.isAlone) this.#onWrite(partition);
      const call = new RoutedWrite(partition, deadlineMs, part, partDone);
      if (this.#hold(call)) this.#attempt(call, this.#map.leaderOf(partition));
    };
    this.#bounded(commandBytes(command), async () => this.#claims?.claim(command, retry, deadlineMs)).then(
      () =>
        command.kind === 'batch'
          ? writeParts(command, writePart, done)
          : writePart(primaryPartitionOf(command), command, done),
      (error: unknown) => done(expected(error)),
    );
  }

  /** All keys of the command are in `partition`. */
  #writePart(partition: number, command: Command, done: Done): void {
    const { isAlone } = this.#map;
    if (!isAlone) this.#onWrite(partition);
    let refusal: CairnError | null = null;
    // The hot path: a command that is taken in this step needs no copy (2 us, a twentieth of a
    // put).
    if (isAlone || this.#map.leaderOf(partition)?.isLocal === true) {
      const taken = this.#local.writeNow(partition, command, done);
      if (taken === null) return;
      if (taken !== 'later') {
        if (!isRefusal(taken)) {
          queueMicrotask(() => done(taken));
          return;
        }
        refusal = taken;
      }
    }
    const call = new RoutedWrite(partition, this.#deadlineMs(), command, done);
    if (refusal === null) this.#start(call);
    else this.#refused(call, refusal, this.nodeId);
  }

  multiGet(keys: readonly Uint8Array[], options: ReadOptions): Promise<MultiGetResult> {
    let bytes = 0;
    for (const { length } of keys) bytes += length;
    return this.#bounded(bytes, () => this.#local.multiGet(keys, options));
  }

  openScan(options: ScanOptions): Promise<Scan> {
    const open = (): Promise<Scan> => this.#bounded(options.startKey.length, () => this.#local.openScan(options));
    return options.user === undefined && this.#openStreams !== null ? this.#openStreams.openScan(open) : open();
  }

  async openWatch(options: WatchOptions): Promise<Watch> {
    const watches = this.#watches;
    if (watches === null) throw new CairnError('not_implemented', 'this node has no watches');
    const open = (): Promise<Watch> => watches.open(options);
    return options.user === undefined && this.#openStreams !== null ? this.#openStreams.openWatch(open) : open();
  }

  readiness(): Readiness {
    return this.#local.readiness();
  }

  status(): NodeStatus {
    return this.#local.status();
  }

  #deadlineMs(): number {
    return this.#clock.monotonicMs() + this.#requestTimeoutMs;
  }

  #start(call: RoutedCall): void {
    const leader = this.#map.leaderOf(call.partition);
    // The local service has its own limits.
    if (leader?.isLocal === true || this.#isServedHere(call, call.needsLeader)) this.#runLocal(call);
    else if (this.#hold(call)) this.#attempt(call, leader);
  }

  #isServedHere({ isForReplicas, partition }: RoutedCall, needsLeader: boolean): boolean {
    return isForReplicas && this.#map.hasReplica(partition) && (!needsLeader || this.#map.isLed(partition));
  }

  /** False if there is no room for the call. It then fails after the caller's step. */
  #hold(call: RoutedCall): boolean {
    const refusal = this.#noRoom(call.bytes);
    if (refusal !== null) {
      queueMicrotask(() => call.fail(refusal));
      return false;
    }
    call.onEnded = this.#take(call.bytes);
    return true;
  }

  /** Counts a claim or a read of several partitions, which may wait for leaders. */
  async #bounded<T>(bytes: number, run: () => Promise<T>): Promise<T> {
    const refusal = this.#noRoom(bytes);
    if (refusal !== null) throw refusal;
    const giveBack = this.#take(bytes);
    try {
      return await run();
    } finally {
      giveBack();
    }
  }

  #noRoom(bytes: number): CairnError | null {
    const isFull = this.#heldCalls >= this.#maxCalls || this.#heldBytes + bytes > this.#maxBytes;
    if (!isFull || this.#heldCalls === 0) return null;
    const held = `${this.#heldCalls} calls with ${this.#heldBytes} bytes`;
    return new CairnError('overloaded', `${held} are under way to other nodes or wait for a leader; retry`);
  }

  /** Returns a function that gives the room back. */
  #take(bytes: number): () => void {
    this.#heldCalls++;
    this.#heldBytes += bytes;
    return () => {
      this.#heldCalls--;
      this.#heldBytes -= bytes;
    };
  }

  #attempt(call: RoutedCall, leader: PartitionLeader | null): void {
    if (!call.needsLeader) {
      this.#askReplica(call);
      return;
    }
    // The node that refused may have named a leader that the map does not know yet.
    const { hint, refusedBy } = call;
    // The replica here may have been removed without knowing it. Then the leader refuses its reads,
    // but can serve them itself.
    const isRefusedHere = refusedBy === this.nodeId && hint !== '' && leader !== null;
    if (leader?.isLocal === true || (this.#isServedHere(call, true) && !isRefusedHere)) this.#runLocal(call);
    else if (call.isForReplicas && this.#map.hasReplica(call.partition) && !isRefusedHere) this.#wait(call);
    else if (hint !== '' && (leader === null || leader.nodeId === refusedBy)) this.#forward(hint, call);
    else if (leader !== null) this.#forward(leader.nodeId, call);
    else this.#wait(call);
  }

  /**
   * Asks another replica at each attempt: the one here, the leader's, then the others. One here
   * that is far behind comes last.
   */
  #askReplica(call: RoutedCall): void {
    const { partition, attempts } = call;
    const others = this.#map.holdersOf(partition);
    const here = this.#map.hasData(partition) ? [this.nodeId] : [];
    const holders = this.#map.hasReplica(partition) ? [...here, ...others] : [...others, ...here];
    const nodeId = holders[attempts % holders.length];
    if (nodeId === undefined) this.#wait(call);
    else if (nodeId === this.nodeId) this.#runLocal(call);
    else this.#forward(nodeId, call);
  }

  #forward(nodeId: string, call: RoutedCall): void {
    const sentMs = this.#clock.monotonicMs();
    const timeoutMs = Math.max(1, Math.min(call.deadlineMs - sentMs, call.patienceMs));
    this.#forwardedCalls++;
    failpoint('server-call-forwarded');
    this.#ask(CALL, nodeId, call.encode(), timeoutMs).then(
      (response) => this.#answered(call, nodeId, response, this.#clock.monotonicMs() - sentMs),
      (error: unknown) => this.#notTaken(call, nodeId, error),
    );
  }

  #answered(call: RoutedCall, nodeId: string, bytes: Uint8Array, underWayMs: number): void {
    const { length } = bytes;
    let response: ResponseFields;
    try {
      // The hot path: the answer to a put is read in place.
      const isPut = this.#reader.read(bytes, 0, length) === 'put';
      response = isPut ? { put: { revision: this.#reader.revision } } : decodeResponse(bytes, 0, length);
    } catch (error) {
      this.#notTaken(call, nodeId, unknownOutcome(`node ${nodeId} gave an unreadable answer (${String(error)})`));
      return;
    }
    const refusal = call.answered(response, underWayMs);
    if (refusal !== null) this.#refused(call, refusal, nodeId);
  }

  /** The other node did not get the call or refused it, or nobody knows what became of it. */
  #notTaken(call: RoutedCall, nodeId: string, error: unknown): void {
    if (!(error instanceof CairnError)) throw error;
    failpoint('server-call-failed');
    const isUnknown = error.extra?.['outcome'] === 'unknown';
    if (isUnknown && !call.isRead && !bugPlanted('routing-unknown-retried')) call.fail(error);
    else if (isUnknown || error.code === 'unavailable' || isPeerRefusal(error)) {
      this.#refused(call, new CairnError('unavailable', error.message, { cause: error }), nodeId);
    } else call.fail(error);
  }

  #runLocal(call: RoutedCall): void {
    // The local service gives each attempt the whole timeout. A call that was tried before has
    // less.
    if (call.onEnded !== null) {
      const leftMs = Math.max(0, call.deadlineMs - this.#clock.monotonicMs());
      call.timer = this.#clock.setTimer(leftMs, () => call.fail(this.#notAnswered(call)));
    }
    call.runLocal(this.#local, (error) => this.#refused(call, error, this.nodeId));
  }

  #refused(call: RoutedCall, error: CairnError, nodeId: string): void {
    call.timer?.cancel();
    call.timer = null;
    if (call.isEnded) return;
    this.#retries++;
    call.lastError = error;
    call.refusedBy = nodeId;
    const leader = error.extra?.['leader'];
    call.hint = error.code === 'not_leader' && typeof leader === 'string' && leader !== this.nodeId ? leader : '';
    this.#map.refused(call.partition, nodeId, error.code === 'not_leader' ? call.hint : null);
    // A call that only the local service has seen was not counted yet.
    if (call.onEnded !== null || this.#hold(call)) this.#wait(call);
  }

  #wait(call: RoutedCall): void {
    const leftMs = call.deadlineMs - this.#clock.monotonicMs();
    if (leftMs <= 0) {
      call.fail(this.#nobodyTookIt(call));
      return;
    }
    const pauseMs = Math.min(LAST_RETRY_MS, FIRST_RETRY_MS * 2 ** Math.min(call.attempts++, 10), leftMs);
    this.#clock.setTimer(pauseMs, () => {
      if (this.#clock.monotonicMs() >= call.deadlineMs || !call.isWanted) call.fail(this.#nobodyTookIt(call));
      else this.#attempt(call, this.#map.leaderOf(call.partition));
    });
  }

  #notAnswered(call: RoutedCall): CairnError {
    const problem = `partition ${call.partition} gave no answer within ${this.#requestTimeoutMs} ms`;
    return call.isRead ? new CairnError('unavailable', problem) : unknownOutcome(problem);
  }

  #nobodyTookIt(call: RoutedCall): CairnError {
    const tried = call.lastError === null ? 'no leader is known' : call.lastError.message;
    const problem = `no leader of partition ${call.partition} took the request within ${this.#requestTimeoutMs} ms`;
    return new CairnError('unavailable', `${problem}, and nothing was executed: ${tried}`, {
      extra: { partition: call.partition },
    });
  }
}

/** Other errors end the process. */
function expected(error: unknown): CairnError {
  if (error instanceof CairnError) return error;
  throw error;
}

export interface RoutingStats {
  readonly heldCalls: number;
  readonly heldBytes: number;
  readonly forwardedCalls: number;
  readonly retries: number;
}
