// Any node takes any request, but only the leader of a partition can execute a write, and leaders
// change. The router finds the node that can serve a call: this one, or another in one hop. While
// there is no leader, or after a refusal, the call waits and is retried with exponential backoff
// until its deadline. Admission control bounds the number and the bytes of such calls.
//
// A write is retried only if it was certainly not executed (rule timeout-means-unknown): the other
// node did not get it, or said that it does not lead. If no node has taken it by its deadline, it
// fails with `unavailable`. A read may always be retried.

import { CairnError } from '../../../base/errors.ts';
import { failpoint } from '../../../base/failpoints.ts';
import { bugPlanted } from '../../../base/mutations.ts';
import type { PartitionLeader, PartitionMap } from '../../../replication/cluster/partition-map.ts';
import { HotResponseReader } from '../../../encoding/codec/client-hot-codec.ts';
import { decodeResponse, type ResponseFields } from '../../../encoding/codec/client-protocol.ts';
import { isDamageRefusal } from '../../../replication/groups/damage-refusal.ts';
import type { PeerCall } from '../../../replication/peers/rpc.ts';
import type { Clock } from '../../../ports/clock.ts';
import { QueuePool, type QueueQuota } from '../../../ports/queue-pool.ts';
import type { MirrorView } from '../../reads/mirror-view.ts';
import type { RemoteGets } from '../../reads/quorum-reads/remote-gets.ts';
import type { LocalService } from '../service.ts';
import { CALL, isPeerRefusal, unknownOutcome, type RoutedCall } from './routed-call.ts';
import { WriteLane } from './write-lane.ts';

export interface RouterOptions {
  /** Serves this node's own replicas. */
  readonly local: LocalService;
  readonly map: PartitionMap;
  readonly ask: PeerCall;
  /** If absent, each get is forwarded on its own. */
  readonly remoteGets?: RemoteGets;
  /** If absent, the cluster is never a mirror. */
  readonly mirrorView?: Pick<MirrorView, 'wasMirrorSince'>;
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
const DEMOTED = 'the write was not executed, because this cluster has stopped being the source; retry';

export class Router {
  readonly stats = { forwardedCalls: 0, retries: 0 };
  /** The calls that are admitted now. */
  readonly quota: QueueQuota;
  readonly #options: RouterOptions;
  readonly #nodeId: string;
  readonly #map: PartitionMap;
  readonly #clock: Clock;
  readonly #reader = new HotResponseReader();
  readonly lanes: readonly WriteLane[];
  #lastSequence = 0;

  constructor(options: RouterOptions) {
    const { queuePool = new QueuePool(), maxCalls = DEFAULT_MAX_CALLS, maxBytes } = options;
    this.quota = queuePool.quota('requests that are forwarded or wait for a leader', maxCalls, maxBytes);
    this.#options = options;
    this.#nodeId = options.local.nodeId;
    this.#map = options.map;
    this.#clock = options.clock;
    this.lanes = Array.from(
      { length: options.local.partitionCount },
      (_, partition) => new WriteLane(this.#nodeId, this.#clock, () => this.#sendWaitingWrites(partition)),
    );
  }

  deadlineMs(beganMs: number = this.#clock.monotonicMs()): number {
    return beganMs + this.#options.requestTimeoutMs;
  }

  nextSequence(): number {
    return ++this.#lastSequence;
  }

  start(call: RoutedCall): void {
    if (!call.isRead) return this.#startWrite(call, false);
    const leader = this.#map.leaderOf(call.partition);
    // The local service has its own limits.
    if (leader?.isLocal === true || this.#isServedHere(call, call.needsLeader)) this.#runLocal(call);
    else if (this.#admit(call) && !this.#joinRound(call, leader)) this.#attemptRead(call, leader);
  }

  /** Starts a write that has used up some of its time, so it is timed even if it runs here. */
  resume(call: RoutedCall): void {
    const refusal = this.#refusalOf(call);
    if (refusal !== null) call.fail(refusal);
    else if (this.#admit(call)) this.#startWrite(call, true);
  }

  /** Sends a discarded write to the next leader, before the writes that have arrived after it. */
  repeat(call: RoutedCall, discard: CairnError): void {
    call.lastError = discard;
    if (!this.#admit(call)) return;
    this.#wait(call);
    // The group must first remove all discarded entries, which an evaluation would still see.
    queueMicrotask(() => this.#sendWaitingWrites(call.partition));
  }

  /** Whether a new write can go to the node without passing an earlier write. Sends the waiting writes first. */
  mayWriteTo(partition: number, nodeId: string): boolean {
    const lane = this.lanes[partition]!;
    if (lane.first !== undefined) this.#sendWaitingWrites(partition);
    return lane.first === undefined && lane.admits(nodeId);
  }

  #startWrite(call: RoutedCall, isAdmitted: boolean): void {
    call.sequence = this.nextSequence();
    const nodeId = this.#targetOf(call);
    const maySend = nodeId !== null && this.mayWriteTo(call.partition, nodeId);
    // The local service has its own limits.
    if (!isAdmitted && !(maySend && nodeId === this.#nodeId) && !this.#admit(call)) return;
    if (maySend) this.#sendWrite(call, nodeId);
    else this.#wait(call);
  }

  /** The node that refused may have named a leader that the map does not know yet. */
  #targetOf({ partition, hint, refusedBy }: RoutedCall): string | null {
    const leader = this.#map.leaderOf(partition);
    const isOutdated = leader === null || (!leader.isLocal && leader.nodeId === refusedBy);
    return hint !== '' && isOutdated ? hint : (leader?.nodeId ?? null);
  }

  #sendWrite(call: RoutedCall, nodeId: string): void {
    if (call.holdsLane) call.endAttempt = this.lanes[call.partition]!.begin(nodeId);
    if (nodeId === this.#nodeId) this.#runLocal(call);
    else this.#forward(nodeId, call);
  }

  #sendWaitingWrites(partition: number): void {
    const lane = this.lanes[partition]!;
    for (let call = lane.first; call !== undefined; call = lane.first) {
      const nodeId = this.#targetOf(call);
      if (nodeId === null || !lane.admits(nodeId)) return;
      lane.remove(call);
      call.timer!.cancel();
      const error = this.#errorAfterWait(call);
      if (error === null) this.#sendWrite(call, nodeId);
      else call.fail(error);
    }
  }

  /** The first attempt of a get shares its request with other gets. Returns false if that is not possible. */
  #joinRound(call: RoutedCall, leader: PartitionLeader | null): boolean {
    if (leader === null) return false;
    const get = call.asRemoteGet(() => this.#attemptRead(call, this.#map.leaderOf(call.partition)));
    if (get === null || this.#options.remoteGets?.add(call.partition, leader.nodeId, get) !== true) return false;
    this.stats.forwardedCalls++;
    return true;
  }

  #isServedHere({ partition }: RoutedCall, needsLeader: boolean): boolean {
    return this.#map.hasReplica(partition) && (!needsLeader || this.#map.isLed(partition));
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

  #attemptRead(call: RoutedCall, leader: PartitionLeader | null): void {
    if (!call.needsLeader) {
      this.#askReplica(call);
      return;
    }
    const { hint, refusedBy } = call;
    // The local replica may have been removed without knowing it. Then the leader refuses its reads,
    // but can serve them itself.
    const isRefusedHere = refusedBy === this.#nodeId && hint !== '' && leader !== null;
    const nodeId = this.#targetOf(call);
    if (leader?.isLocal === true || (this.#isServedHere(call, true) && !isRefusedHere)) this.#runLocal(call);
    else if (nodeId === null || (this.#map.hasReplica(call.partition) && !isRefusedHere)) this.#wait(call);
    else this.#forward(nodeId, call);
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
    // A leader with a damaged table may accept other writes. Every other refusal applies to all writes of the lane, so
    // they wait in their order.
    const staysNotReady = error.code === 'not_ready' && call.lastError?.code === 'not_ready';
    call.isSetAside = staysNotReady && (isDamageRefusal(error) || !call.holdsLane);
    call.endAttempt?.(!call.isSetAside);
    call.endAttempt = null;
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
    if (this.#clock.monotonicMs() >= call.deadlineMs) return call.fail(this.#noLeaderError(call));
    if (call.waitsInLane) {
      call.sequence ||= this.nextSequence();
      this.lanes[call.partition]!.add(call);
    }
    this.#pause(call);
  }

  #pause(call: RoutedCall): void {
    const leftMs = Math.max(0, call.deadlineMs - this.#clock.monotonicMs());
    const pauseMs = Math.min(LAST_RETRY_MS, FIRST_RETRY_MS * RETRY_GROWTH ** call.attempts++, leftMs);
    call.timer = this.#clock.setTimer(pauseMs, () => this.#endPause(call));
  }

  #endPause(call: RoutedCall): void {
    const error = this.#errorAfterWait(call);
    if (error !== null) {
      if (call.waitsInLane) this.lanes[call.partition]!.remove(call);
      call.fail(error);
    } else if (call.isRead) this.#attemptRead(call, this.#map.leaderOf(call.partition));
    else if (call.waitsInLane) {
      // The write stays in its lane until the writes before it have left.
      this.#pause(call);
      this.#sendWaitingWrites(call.partition);
    } else {
      const nodeId = this.#targetOf(call);
      if (nodeId === null) this.#pause(call);
      else this.#sendWrite(call, nodeId);
    }
  }

  /** Null unless the call is too late, no longer wanted, or no longer allowed. */
  #errorAfterWait(call: RoutedCall): CairnError | null {
    const isOver = this.#clock.monotonicMs() >= call.deadlineMs || !call.isWanted;
    return isOver ? this.#noLeaderError(call) : this.#refusalOf(call);
  }

  #refusalOf(call: RoutedCall): CairnError | null {
    const { mirrorView, requestTimeoutMs } = this.#options;
    const isDemoted = !call.isRead && mirrorView?.wasMirrorSince(call.deadlineMs - requestTimeoutMs) === true;
    return isDemoted ? new CairnError('unavailable', DEMOTED) : call.refusal;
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
