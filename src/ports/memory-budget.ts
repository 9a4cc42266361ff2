// Each request within the limits fits into a node's memory, but hundreds of large requests at once do not. All ports
// therefore share one budget for requests and responses (rule memory-is-budgeted). Work grows its *share* before it
// allocates, and waits if the budget has no room.
//
// Waiting alone has three problems:
// - Shares that grow in steps could fill the budget and wait for each other, and a response may be larger than the
//   whole budget. So one share at a time gets an *overdraft*: the share leaves the budget, and grows without waiting.
// - The holder of the overdraft may depend on other shares: a request on its response, and a response on another node.
//   So each of these *stages* has its own overdraft, and a holder waits only for shares of later stages.
// - A client that stops sending or reading would keep its share. While work waits, such clients are evicted.
//
// Work is thus granted at most the budget, plus one share for each stage. Memory that cannot wait, such as the response
// to a write that has taken effect, is counted too. It *overcommits* the budget, which delays all other large work.

import { CairnError, SlowClientError } from '../base/errors.ts';
import { AdmissionQueue, type Caller, type QueuedRequest } from './admission-queue.ts';
import type { Clock, Timer } from './clock.ts';
import type { Connection } from './network.ts';
import { MAX_QUEUED_BYTES, QueuePool } from './queue-pool.ts';

/** A message up to this size that is handled at once needs no share. An eighth of the budget is for small shares. */
export const SMALL_MESSAGE_BYTES: number = 64 << 10;
export const DEFAULT_MEMORY_BUDGET_BYTES: number = 256 << 20;
/** Shorter than `HTTP_TIMEOUT_MS`, after which a server closes a connection that makes no progress. */
export const MAX_MEMORY_WAIT_MS = 5000;
/** A client is stalled if it has not transferred `MIN_PROGRESS` of its share within this time. */
export const STALLED_AFTER_MS = 2000;
/** After a long pause of the node itself, all clients seem stalled until their sockets are served. */
const MIN_STALLED_CHECKS = 4;
const MIN_PROGRESS = 1 / 8;
/**
 * A socket may get only 64 KiB in every second loop turn, so a node with long turns slows down its own transfers. A
 * client that transfers this much per turn keeps up with the node, and is not stalled.
 */
const MIN_BYTES_PER_TURN = 16 << 10;
/** A timer counts the turns, because `defer` would keep an idle node spinning. */
const MIN_TURN_MS = 2;
/** Small requests have half of the reserve for themselves, because a crowd of growing lists fills the other half. */
const RESERVED_SHARE = 1 / 8;
/** Stalled clients that together hold less of the budget are not the reason why work waits. */
const MAX_STALLED_SHARE = 1 / 8;
const MAX_OVERCOMMIT = 2;
/**
 * A write is in memory as the body, the command, the log entry, and rows of a memtable. A page is built in a buffer that
 * doubles, which leaves as much garbage, and is then copied for a slow client.
 */
const COPIES_OF_MESSAGE = 4;
/** Large messages keep this part of the budget and of its queue, however little memory the process has left. */
const MIN_USABLE_SHARE = 1 / 4;
/** A waiting request holds its first bytes. A node with more memory lets a larger burst wait, up to this size. */
const MAX_QUEUED_REQUEST_BYTES = 256 << 20;
/** Bounds the search for a waiter that fits, which follows each release. */
const MAX_OVERTAKEN = 32;
const EVICTION_INTERVAL_MS = 250;
/** Send queues are sampled only while memory is scarce, and their samples must span `STALLED_AFTER_MS`. */
const MIN_SAMPLED_CHECKS = STALLED_AFTER_MS / EVICTION_INTERVAL_MS + 2;

/**
 * In order. A watch holds a list of `changes` while it turns a part of that list into `events`. `peer` is a response to
 * another node. `delivery` is the copy of a shared watch event for one connection.
 */
export type MemoryStage = 'request' | 'changes' | 'events' | 'response' | 'peer' | 'delivery';
type Pool = 'smallRequests' | 'smallOthers' | 'large';
type BudgetClock = Pick<Clock, 'setTimer' | 'monotonicMs'>;

/** `bytes` is the memory that the waiting work holds outside the budget. */
export type MemoryWait = Omit<QueuedRequest, 'bytes'> & { readonly bytes?: number };

interface Waiter extends Caller {
  readonly wantedBytes: number;
  /** Ends the wait without the overdraft. */
  admit?: () => void;
}

interface Transfer {
  readonly evict: (reason: CairnError) => void;
  /** Gives back the part of the share that was only reserved. Returns false if there is no such part. */
  readonly shrink: (() => boolean) | undefined;
  sinceMs: number;
  sinceTurn: number;
  /** How many checks have found no progress since then. */
  checks: number;
  bytes: number;
  /** The send queue of the share's socket at the last check; 0 if it is unknown. */
  queuedBytes: number;
}

/** The memory of one request or response. After `release`, the share can be used again. All sizes are totals. */
export class MemoryShare {
  /** Only the budget changes `bytes` and `hasOverdraft`. */
  bytes = 0;
  hasOverdraft = false;
  /** The socket that sends the share's bytes. Its send queue shows a client's progress sooner than its writes do. */
  socket: Pick<Connection, 'sendQueueBytes'> | null = null;
  readonly stage: MemoryStage;
  readonly #budget: MemoryBudget;

  constructor(budget: MemoryBudget, stage: MemoryStage) {
    this.#budget = budget;
    this.stage = stage;
  }

  /** Returns false, and changes nothing, if the work must wait. */
  tryGrow(bytes: number): boolean {
    return bytes <= this.bytes || this.#budget.tryGrow(this, bytes);
  }

  /** Returns null if the share has grown at once. Rejects with `overloaded` after the timeout, or at a full queue. */
  grow(bytes: number, wait: MemoryWait): Promise<void> | null {
    if (this.tryGrow(bytes)) return null;
    return new Promise((resolve, reject) => {
      this.enqueue(bytes, wait, (refusal) => (refusal === null ? resolve() : reject(refusal)));
    });
  }

  /** Waits for the memory that `tryGrow` has refused. Unlike `grow`, this call throws at once if the queue is full. */
  enqueue(bytes: number, wait: MemoryWait, done: (refusal: CairnError | null) => void): void {
    this.#budget.enqueue(this, bytes, wait, done);
  }

  /** Sets the size without waiting: to shrink an estimate, or to account for memory that already exists. */
  resize(bytes: number): void {
    this.#budget.resize(this, bytes);
  }

  /** Takes over the bytes and the overdraft of another share of the same stage. */
  absorb(other: MemoryShare): void {
    this.#budget.absorb(this, other);
  }

  /**
   * Declares that only the client's sending or reading can free the share. If the client stalls while work waits,
   * the share is released, and `evict` must drop the memory. Null ends this state. A repeated call has no effect.
   * If `shrink` succeeds, the client is not evicted, and its progress is measured anew.
   */
  awaitClient(evict: Transfer['evict'] | null, shrink?: Transfer['shrink']): void {
    this.#budget.awaitClient(this, evict, shrink);
  }

  /** Reports that the client has sent or read `bytes` more. */
  progressed(bytes: number): void {
    this.#budget.progressed(this, bytes);
  }

  /** Call this however the work ends. A pending `grow` is rejected. A second call has no effect. */
  release(): void {
    this.#budget.release(this);
  }
}

/** Work calls `share`, and then uses only the methods of the share. */
export class MemoryBudget {
  readonly maxBytes: number;
  /** The only permit of each queue is the overdraft of its stage. */
  readonly queues: Readonly<Record<MemoryStage, AdmissionQueue>>;
  overdraftBytes = 0;
  evictions = 0;
  /** Called when a large share grows, which is usually just before its work allocates. Must not change a share. */
  onLargeGrowth: ((addedBytes: number) => void) | null = null;
  readonly #clock: BudgetClock;
  /** In order of arrival. */
  readonly #waiters = new Map<MemoryShare, Waiter>();
  /** The subset of the waiters that may use the reserve. */
  readonly #smallWaiters = new Map<MemoryShare, Waiter>();
  readonly #transfers = new Map<MemoryShare, Transfer>();
  readonly #bytes: Record<Pool, number> = { smallRequests: 0, smallOthers: 0, large: 0 };
  #maxLargeBytes = Infinity;
  #evictionTimer: Timer | null = null;
  #turnTimer: Timer | null = null;
  /** Advances only while memory is scarce. */
  #turn = 0;

  constructor(maxBytes: number, clock: BudgetClock, queuePool?: QueuePool) {
    this.maxBytes = maxBytes;
    this.#clock = clock;
    // A waiting watch holds no memory of its own, so the stages of watches do not use `queuePool`.
    this.queues = {
      request: new AdmissionQueue('request bodies', 1, clock, new QueuePool(), queuedRequestBytes(maxBytes)),
      changes: new AdmissionQueue('large lists of changes', 1, clock),
      events: new AdmissionQueue('large events', 1, clock),
      response: new AdmissionQueue('large responses', 1, clock, queuePool),
      peer: new AdmissionQueue('large responses to other nodes', 1, clock, queuePool),
      delivery: new AdmissionQueue('copies of large events', 1, clock),
    };
  }

  /** Includes the overdrafts. */
  get usedBytes(): number {
    return this.#bytes.smallRequests + this.#bytes.smallOthers + this.#bytes.large + this.overdraftBytes;
  }

  get isOvercommitted(): boolean {
    return this.#bytes.large > this.maxBytes;
  }

  /** For a large response that is written in the same step, and gets a share only if its client is slow. */
  hasRoom(bytes: number): boolean {
    return this.#bytes.large + bytes <= Math.min(this.#maxLargeBytes, this.maxBytes * (1 - RESERVED_SHARE));
  }

  /** Returns the error for a finished response that cannot wait, if the budget is overcommitted too far. */
  refusalOf(bytes: number, code: 'overloaded' | 'deadline_exceeded'): CairnError | null {
    if (bytes <= SMALL_MESSAGE_BYTES || this.#bytes.large < this.maxBytes * MAX_OVERCOMMIT) return null;
    return new CairnError(
      code,
      `the node is short of memory: ${this.usedBytes} bytes of responses are queued for clients that read slowly; ` +
        'retry',
    );
  }

  /**
   * Reports the memory that the process has left. The allocator may retain so much that the usual limits do not fit any
   * more. Fewer large messages are then admitted, and fewer request bodies are queued.
   */
  setHeadroom(bytes: number): void {
    this.#maxLargeBytes = Math.max(MIN_USABLE_SHARE * this.maxBytes, bytes / COPIES_OF_MESSAGE);
    // A burst fills the queue before its bytes arrive, and the admitted writes need memory too.
    const queueShare = bytes / COPIES_OF_MESSAGE / queuedRequestBytes(this.maxBytes);
    this.queues.request.usableShare = Math.max(MIN_USABLE_SHARE, Math.min(1, queueShare));
  }

  share(stage: MemoryStage): MemoryShare {
    return new MemoryShare(this, stage);
  }

  tryGrow(share: MemoryShare, bytes: number): boolean {
    if (share.hasOverdraft || this.#fits(share, bytes)) {
      this.#account(share, bytes, share.hasOverdraft);
      return true;
    }
    if (!this.queues[share.stage].tryAcquire()) return false;
    this.#account(share, bytes, true);
    this.#admitWaiters();
    return true;
  }

  /** The wait ends with the overdraft or with room in the budget, whichever comes first. */
  enqueue(share: MemoryShare, wantedBytes: number, wait: MemoryWait, done: (refusal: CairnError | null) => void): void {
    const { caller, bytes = 0 } = wait;
    this.#waiters.get(share)?.onAborted?.();
    const waiter: Waiter = { isOpen: caller?.isOpen ?? true, wantedBytes };
    waiter.admit = this.queues[share.stage].enqueue({ ...wait, bytes, caller: waiter }, (refusal) => {
      // A waiter that has found room is no longer in the map.
      const getsOverdraft = this.#removeWaiter(share);
      if (refusal === null) this.#account(share, Math.max(share.bytes, wantedBytes), getsOverdraft);
      if (caller !== undefined) caller.onAborted = null;
      // The time in the queue must not count as a stall of the client.
      this.progressed(share, Infinity);
      done(refusal);
    });
    if (caller !== undefined) caller.onAborted = () => waiter.onAborted?.();
    this.#waiters.set(share, waiter);
    if (wantedBytes <= SMALL_MESSAGE_BYTES) this.#smallWaiters.set(share, waiter);
    this.#scheduleEviction();
    if (share.stage === 'response') caller?.onResponseQueued?.();
  }

  resize(share: MemoryShare, bytes: number): void {
    const shrinks = bytes < share.bytes;
    const endsOverdraft = share.hasOverdraft && (bytes === 0 || this.#fits(share, bytes));
    this.#account(share, bytes, share.hasOverdraft && !endsOverdraft);
    if (endsOverdraft) this.queues[share.stage].release();
    if (shrinks || endsOverdraft) this.#admitWaiters();
    else if (this.isOvercommitted) this.#scheduleEviction();
  }

  absorb(share: MemoryShare, other: MemoryShare): void {
    this.#account(share, share.bytes + other.bytes, share.hasOverdraft || other.hasOverdraft);
    this.#account(other, 0, false);
  }

  release(share: MemoryShare): void {
    if (this.#waiters.size > 0) this.#waiters.get(share)?.onAborted?.();
    if (this.#transfers.size > 0) this.#transfers.delete(share);
    if (share.bytes > 0) this.resize(share, 0);
  }

  awaitClient(share: MemoryShare, evict: Transfer['evict'] | null, shrink?: Transfer['shrink']): void {
    if (evict === null) this.#transfers.delete(share);
    else if (!this.#transfers.has(share)) {
      const sinceMs = this.#clock.monotonicMs();
      this.#transfers.set(share, {
        evict,
        shrink,
        sinceMs,
        sinceTurn: this.#turn,
        checks: 0,
        bytes: 0,
        queuedBytes: 0,
      });
    }
  }

  progressed(share: MemoryShare, bytes: number): void {
    const transfer = this.#transfers.get(share);
    if (transfer === undefined) return;
    transfer.bytes += bytes;
    const turns = this.#turnTimer === null ? Infinity : this.#turn - transfer.sinceTurn + 1;
    if (transfer.bytes < Math.min(share.bytes * MIN_PROGRESS, turns * MIN_BYTES_PER_TURN)) return;
    transfer.bytes = 0;
    transfer.checks = 0;
    transfer.sinceTurn = this.#turn;
    transfer.sinceMs = this.#clock.monotonicMs();
  }

  get #reserveOfPool(): number {
    return (this.maxBytes * RESERVED_SHARE) / 2;
  }

  #fits(share: MemoryShare, bytes: number): boolean {
    const reserve = this.#reserveOfPool;
    const pool = poolOf(share.stage, bytes);
    if (pool !== 'large' && this.#bytesAfter(pool, share, bytes) <= reserve) return true;
    const largeBytes = this.#bytesAfter('large', share, bytes);
    if (pool === 'large' && largeBytes > this.#maxLargeBytes) return false;
    const smallRequests = Math.max(reserve, this.#bytesAfter('smallRequests', share, bytes));
    const smallOthers = Math.max(reserve, this.#bytesAfter('smallOthers', share, bytes));
    return smallRequests + smallOthers + largeBytes <= this.maxBytes;
  }

  /** The size that the pool would have if the share had `bytes` and no overdraft. */
  #bytesAfter(pool: Pool, share: MemoryShare, bytes: number): number {
    const heldBytes = !share.hasOverdraft && poolOf(share.stage, share.bytes) === pool ? share.bytes : 0;
    return this.#bytes[pool] - heldBytes + (poolOf(share.stage, bytes) === pool ? bytes : 0);
  }

  #account(share: MemoryShare, bytes: number, hasOverdraft: boolean): void {
    if (bytes > SMALL_MESSAGE_BYTES && bytes > share.bytes) this.onLargeGrowth?.(bytes - share.bytes);
    this.#count(share, -share.bytes);
    share.bytes = bytes;
    share.hasOverdraft = hasOverdraft;
    this.#count(share, bytes);
  }

  #count(share: MemoryShare, changeBytes: number): void {
    if (share.hasOverdraft) this.overdraftBytes += changeBytes;
    else this.#bytes[poolOf(share.stage, share.bytes)] += changeBytes;
  }

  /** A share that fits overtakes larger shares. They cannot starve, because each gets the overdraft in its turn. */
  #admitWaiters(): void {
    if (this.#waiters.size === 0) return;
    this.#admitFrom(this.#smallWaiters);
    this.#admitFrom(this.#waiters);
  }

  #admitFrom(waiters: ReadonlyMap<MemoryShare, Waiter>): void {
    let overtaken = 0;
    for (const [share, waiter] of waiters) {
      if (this.#fits(share, waiter.wantedBytes)) {
        this.#removeWaiter(share);
        waiter.admit!();
      } else if (++overtaken > MAX_OVERTAKEN) return;
    }
  }

  #removeWaiter(share: MemoryShare): boolean {
    this.#smallWaiters.delete(share);
    return this.#waiters.delete(share);
  }

  get isScarce(): boolean {
    return this.#waiters.size > 0 || this.isOvercommitted;
  }

  #scheduleEviction(): void {
    if (this.#turnTimer === null) this.#countTurn();
    if (this.#evictionTimer !== null) return;
    this.#evictionTimer = this.#clock.setTimer(EVICTION_INTERVAL_MS, () => {
      this.#evictionTimer = null;
      this.#evictStalled();
      if (this.isScarce) this.#scheduleEviction();
    });
  }

  readonly #countTurn = (): void => {
    this.#turn++;
    const isNeeded = this.isScarce && this.#transfers.size > 0;
    this.#turnTimer = isNeeded ? this.#clock.setTimer(MIN_TURN_MS, this.#countTurn) : null;
  };

  #evictStalled(): void {
    const stalledSinceMs = this.#clock.monotonicMs() - STALLED_AFTER_MS;
    for (const [share, transfer] of this.#transfers) this.#check(share, transfer);
    const isStalled = ([share, { sinceMs, checks, queuedBytes }]: [MemoryShare, Transfer]): boolean =>
      checks >= (queuedBytes > 0 ? MIN_SAMPLED_CHECKS : MIN_STALLED_CHECKS) &&
      sinceMs <= stalledSinceMs &&
      share.bytes > 0 &&
      !this.#waiters.has(share);
    const stalled = [...this.#transfers].filter(isStalled);
    const stalledBytes = stalled.reduce((sum, [share]) => sum + (share.hasOverdraft ? 0 : share.bytes), 0);
    for (const [share, { evict, shrink }] of stalled) {
      if (!this.isScarce) return;
      if (!this.#transfers.has(share) || !this.#delaysOthers(share, stalledBytes)) continue;
      if (shrink?.() === true) {
        this.progressed(share, Infinity);
        continue;
      }
      this.evictions++;
      this.release(share);
      evict(
        new SlowClientError(
          'overloaded',
          'the request was cancelled, because the client was too slow while other requests waited for memory; retry',
        ),
      );
    }
  }

  #check(share: MemoryShare, transfer: Transfer): void {
    // A client whose writes complete between two checks needs no sample.
    if (transfer.checks++ === 0 && transfer.queuedBytes === 0) return;
    const queuedBytes = share.socket?.sendQueueBytes === undefined ? 0 : share.socket.sendQueueBytes();
    // Without a sample, a slow reader would look stalled, so this check does not count.
    if (queuedBytes === null) transfer.checks--;
    if (queuedBytes === null || queuedBytes === 0) return;
    // A full queue also grows only after the client has read.
    if (transfer.queuedBytes > 0) this.progressed(share, Math.abs(queuedBytes - transfer.queuedBytes));
    transfer.queuedBytes = queuedBytes;
  }

  #delaysOthers(share: MemoryShare, stalledBytes: number): boolean {
    // A watch with a small share of events may keep a large list of changes.
    if (share.hasOverdraft || share.stage === 'events') return true;
    const pool = poolOf(share.stage, share.bytes);
    if (pool !== 'large') return Math.min(this.#bytes[pool], stalledBytes) > this.#reserveOfPool / 2;
    // A connection with unsent bytes may keep the overdraft of `delivery` in another share.
    return stalledBytes >= this.maxBytes * MAX_STALLED_SHARE || this.queues.delivery.length > 0;
  }
}

export function queuedRequestBytes(budgetBytes: number): number {
  return Math.max(MAX_QUEUED_BYTES, Math.min(2 * budgetBytes, MAX_QUEUED_REQUEST_BYTES));
}

function poolOf(stage: MemoryStage, bytes: number): Pool {
  if (bytes > SMALL_MESSAGE_BYTES) return 'large';
  return stage === 'request' ? 'smallRequests' : 'smallOthers';
}
