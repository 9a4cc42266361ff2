// Any node takes any request, but only the leader of a partition can execute a write, and leaders
// change. The router finds the node that can serve a call: this one, or another in one hop. While
// there is no leader, or after a refusal, the call waits and is retried with exponential backoff
// until its deadline. Admission control bounds the number and the bytes of such calls.
//
// A write is retried only if it was certainly not executed (rule timeout-means-unknown): the other
// node did not get it, or said that it does not lead. If no node has taken it by its deadline, it
// fails with `unavailable`. A read may always be retried.

import { CairnError } from '../../../base/errors.js';
import { failpoint } from '../../../base/failpoints.js';
import { bugPlanted } from '../../../base/mutations.js';
import type { PartitionLeader, PartitionMap } from '../../../replication/cluster/partition-map.js';
import { HotResponseReader } from '../../../encoding/codec/client-hot-codec.js';
import { decodeResponse, type ResponseFields } from '../../../encoding/codec/client-protocol.js';
import type { PeerCall } from '../../../replication/peers/rpc.js';
import type { Clock } from '../../../ports/clock.js';
import { QueuePool, type QueueQuota } from '../../../ports/queue-pool.js';
import type { RemoteGets } from '../../reads/quorum-reads/remote-gets.js';
import type { LocalService } from '../service.js';
import { CALL, isPeerRefusal, unknownOutcome, type RoutedCall } from './routed-call.js';

export interface RouterOptions {
  /** Serves this node's own replicas. */
  readonly local: LocalService;
  readonly map: PartitionMap;
  readonly ask: PeerCall;
  /** If absent, each get is forwarded on its own. */
  readonly remoteGets?: RemoteGets;
  readonly clock: Clock;
  /** The time from a call to its answer. */
  readonly requestTimeoutMs: number;
  readonly queuePool?: QueuePool;
  /** Limits on the calls that are forwarded or wait for a leader. Further calls fail with `overloaded`. */
  readonly maxCalls?: number;
  readonly maxBytes?: number;
}

const DEFAULT_MAX_CALLS = 16_384;
const FIRST_RETRY_MS = 5;
const LAST_RETRY_MS = 100;
/** With a doubling pause, a write could wait twice as long as the transfer of leadership that holds it up. */
const RETRY_GROWTH = 1.25;

export class Router {
  readonly stats = { forwardedCalls: 0, retries: 0 };
  /** The calls that are admitted now. */
  readonly quota: QueueQuota;
  readonly #options: RouterOptions;
  readonly #nodeId: string;
  readonly #map: PartitionMap;
  readonly #clock: Clock;
  readonly #reader = new HotResponseReader();
  /** For each partition, the writes that have found no leader, in the order of their arrival. */
  readonly #leaderless = new Map<number, Set<RoutedCall>>();

  constructor(options: RouterOptions) {
    const { queuePool = new QueuePool(), maxCalls = DEFAULT_MAX_CALLS, maxBytes } = options;
    this.quota = queuePool.quota('requests that are forwarded or wait for a leader', maxCalls, maxBytes);
    this.#options = options;
    this.#nodeId = options.local.nodeId;
    this.#map = options.map;
    this.#clock = options.clock;
  }

  deadlineMs(beganMs: number = this.#clock.monotonicMs()): number {
    return beganMs + this.#options.requestTimeoutMs;
  }

  start(call: RoutedCall): void {
    const leader = this.#map.leaderOf(call.partition);
    // The local service has its own limits.
    if (leader?.isLocal === true || this.#isServedHere(call, call.needsLeader)) this.#runLocal(call);
    else if (this.#admit(call) && !this.#joinRound(call, leader)) this.#attempt(call, leader);
  }

  /** Call it before another write, which would otherwise pass the writes that wait for their next attempt. */
  sendWaitingWrites(partition: number): void {
    const calls = this.#leaderless.size === 0 ? undefined : this.#leaderless.get(partition);
    if (calls === undefined || this.#map.leaderOf(partition) === null) return;
    this.#leaderless.delete(partition);
    for (const call of calls) {
      call.timer!.cancel();
      this.#endWait(call);
    }
  }

  /** The first attempt of a get shares its request with other gets. Returns false if that is not possible. */
  #joinRound(call: RoutedCall, leader: PartitionLeader | null): boolean {
    if (!call.isRead || leader === null) return false;
    const get = call.asRemoteGet(() => this.#attempt(call, this.#map.leaderOf(call.partition)));
    if (get === null || this.#options.remoteGets?.add(call.partition, leader.nodeId, get) !== true) return false;
    this.stats.forwardedCalls++;
    return true;
  }

  /** Starts a call that has used up some of its time, so it is timed even if it runs here. */
  resume(call: RoutedCall): void {
    if (this.#admit(call)) this.#attemptAfterWait(call);
  }

  #attemptAfterWait(call: RoutedCall): void {
    const { refusal } = call;
    if (refusal === null) this.#attempt(call, this.#map.leaderOf(call.partition));
    else call.fail(refusal);
  }

  #isServedHere({ isRead, partition }: RoutedCall, needsLeader: boolean): boolean {
    return isRead && this.#map.hasReplica(partition) && (!needsLeader || this.#map.isLed(partition));
  }

  /** Returns false if there is no room for the call. It then fails after the caller's step. */
  #admit(call: RoutedCall): boolean {
    const refusal = this.quota.refusal(call.bytes);
    if (refusal !== null) {
      queueMicrotask(() => call.fail(refusal));
      return false;
    }
    call.onEnded = this.#take(call.bytes);
    return true;
  }

  /** Admits a reservation or a read of several partitions, which may wait for leaders. */
  async bounded<T>(bytes: number, run: () => Promise<T>): Promise<T> {
    const refusal = this.quota.refusal(bytes);
    if (refusal !== null) throw refusal;
    this.quota.add(bytes);
    try {
      return await run();
    } finally {
      this.quota.remove(bytes);
    }
  }

  /** Returns a function that releases the capacity. */
  #take(bytes: number): () => void {
    this.quota.add(bytes);
    return () => this.quota.remove(bytes);
  }

  #attempt(call: RoutedCall, leader: PartitionLeader | null): void {
    if (!call.needsLeader) {
      this.#askReplica(call);
      return;
    }
    // The node that refused may have named a leader that the map does not know yet.
    const { hint, refusedBy } = call;
    // The local replica may have been removed without knowing it. Then the leader refuses its reads,
    // but can serve them itself.
    const isRefusedHere = refusedBy === this.#nodeId && hint !== '' && leader !== null;
    if (leader?.isLocal === true || (this.#isServedHere(call, true) && !isRefusedHere)) this.#runLocal(call);
    else if (call.isRead && this.#map.hasReplica(call.partition) && !isRefusedHere) this.#wait(call);
    else if (hint !== '' && (leader === null || leader.nodeId === refusedBy)) this.#forward(hint, call);
    else if (leader !== null) this.#forward(leader.nodeId, call);
    else if (call.isRead) this.#wait(call);
    else this.#waitInOrder(call);
  }

  #waitInOrder(call: RoutedCall): void {
    const { partition } = call;
    const calls = this.#leaderless.get(partition) ?? new Set();
    this.#leaderless.set(partition, calls.add(call));
    const check = (): void => {
      if (this.#map.leaderOf(partition) !== null) return this.sendWaitingWrites(partition);
      const error = this.#isOver(call) ? this.#noLeaderError(call) : call.refusal;
      if (error === null) return this.#pause(call, check);
      calls.delete(call);
      call.fail(error);
    };
    this.#pause(call, check);
  }

  /**
   * Tries another replica at each attempt: the local replica, the leader, then the others. A local replica
   * that is far behind comes last.
   */
  #askReplica(call: RoutedCall): void {
    const { partition, attempts } = call;
    const others = this.#map.holdersOf(partition);
    const here = this.#map.hasData(partition) ? [this.#nodeId] : [];
    const holders = this.#map.hasReplica(partition) ? [...here, ...others] : [...others, ...here];
    const nodeId = holders[attempts % holders.length];
    if (nodeId === undefined) this.#wait(call);
    else if (nodeId === this.#nodeId) this.#runLocal(call);
    else this.#forward(nodeId, call);
  }

  #forward(nodeId: string, call: RoutedCall): void {
    const sentMs = this.#clock.monotonicMs();
    const timeoutMs = Math.max(1, Math.min(call.deadlineMs - sentMs, call.attemptTimeoutMs));
    this.stats.forwardedCalls++;
    failpoint('server-call-forwarded');
    this.#options.ask(CALL, nodeId, call.encode(), timeoutMs).then(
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
      this.#notTaken(call, nodeId, unknownOutcome(`node ${nodeId} sent an unreadable response (${String(error)})`));
      return;
    }
    const refusal = call.answered(response, underWayMs);
    if (refusal !== null) this.refused(call, refusal, nodeId);
  }

  /** The other node did not receive the call, or rejected it, or the outcome is unknown. */
  #notTaken(call: RoutedCall, nodeId: string, error: unknown): void {
    if (!(error instanceof CairnError)) throw error;
    failpoint('server-call-failed');
    const isUnknown = error.extra?.['outcome'] === 'unknown';
    if (isUnknown && !call.isRead && !bugPlanted('routing-unknown-retried')) call.fail(error);
    else if (isUnknown || error.code === 'unavailable' || isPeerRefusal(error)) {
      this.refused(call, new CairnError('unavailable', error.message, { cause: error }), nodeId);
    } else call.fail(error);
  }

  #runLocal(call: RoutedCall): void {
    // The local service gives each attempt the whole timeout. A call that was tried before has
    // less.
    if (call.onEnded !== null) {
      const leftMs = Math.max(0, call.deadlineMs - this.#clock.monotonicMs());
      call.timer = this.#clock.setTimer(leftMs, () => call.fail(this.#notAnswered(call)));
    }
    call.runLocal(this.#options.local, (error) => this.refused(call, error, this.#nodeId));
  }

  refused(call: RoutedCall, error: CairnError, nodeId: string): void {
    call.timer?.cancel();
    call.timer = null;
    if (call.isEnded) return;
    this.stats.retries++;
    call.lastError = error;
    call.refusedBy = nodeId;
    const leader = error.extra?.['leader'];
    call.hint = error.code === 'not_leader' && typeof leader === 'string' && leader !== this.#nodeId ? leader : '';
    this.#map.refused(call.partition, nodeId, error.code === 'not_leader' ? call.hint : null);
    // A call that only the local service has seen was not counted yet.
    if (call.onEnded === null && !this.#admit(call)) return;
    if (error.code === 'corruption') this.#avoidDamage(call, error, nodeId);
    else this.#wait(call);
  }

  /**
   * Sends a read that has met damage to each other replica once (rule damage-is-routed-around). Even if all replicas
   * are damaged, they have rarely lost the same key.
   */
  #avoidDamage(call: RoutedCall, error: CairnError, nodeId: string): void {
    const { partition } = call;
    const isFirstDamage = call.triedNodes === null;
    const tried = (call.triedNodes ??= new Set()).add(nodeId);
    const other = this.#map.holdersOf(partition).find((holder) => !tried.has(holder));
    // A repair or a compaction may also have replaced the damaged table during the read.
    const maySucceedLater = isFirstDamage || this.#map.mayOutlastDamage(partition);
    if (other === undefined) return maySucceedLater ? this.#wait(call) : call.fail(error);
    tried.add(other);
    this.#forward(other, call);
  }

  #wait(call: RoutedCall): void {
    if (this.#clock.monotonicMs() >= call.deadlineMs) call.fail(this.#noLeaderError(call));
    else this.#pause(call, () => this.#endWait(call));
  }

  #pause(call: RoutedCall, then: () => void): void {
    const leftMs = Math.max(0, call.deadlineMs - this.#clock.monotonicMs());
    const pauseMs = Math.min(LAST_RETRY_MS, FIRST_RETRY_MS * RETRY_GROWTH ** call.attempts++, leftMs);
    call.timer = this.#clock.setTimer(pauseMs, then);
  }

  #endWait(call: RoutedCall): void {
    if (!call.isRead) this.sendWaitingWrites(call.partition);
    if (this.#isOver(call)) call.fail(this.#noLeaderError(call));
    else this.#attemptAfterWait(call);
  }

  #isOver(call: RoutedCall): boolean {
    return this.#clock.monotonicMs() >= call.deadlineMs || !call.isWanted;
  }

  #notAnswered(call: RoutedCall): CairnError {
    const problem = `partition ${call.partition} did not respond within ${this.#options.requestTimeoutMs} ms`;
    return call.isRead ? new CairnError('unavailable', problem) : unknownOutcome(problem);
  }

  #noLeaderError(call: RoutedCall): CairnError {
    const tried = call.lastError === null ? 'no leader is known' : call.lastError.message;
    const { requestTimeoutMs } = this.#options;
    const problem = `no leader of partition ${call.partition} accepted the request within ${requestTimeoutMs} ms`;
    return new CairnError('unavailable', `${problem}, and nothing was executed: ${tried}`, {
      extra: { partition: call.partition },
    });
  }
}
