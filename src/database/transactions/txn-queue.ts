// Wait-die keeps transactions free of deadlocks, but each rejected attempt has written intents in vain, and has kept
// other attempts from their keys meanwhile. With several hot keys, almost no attempt gets all its locks.
//
// All transactions with the same hot keys reach the same coordinator (busy-keys.ts). There they wait in order of arrival
// until no earlier transaction needs a key that they would lock, and then for one of a limited number of permits. Rivals
// for a range (contended-ranges.ts) wait in the same way. A
// transaction that would wait too long is rejected at once, so an overloaded node spends its time on transactions that
// commit (rule transactions-wait-in-order). The coordinator's quota bounds the memory of the waiting transactions. Only
// speed depends on this queue: intents still isolate the transactions.

import { CairnError } from '../../base/errors.ts';
import { KeyLatches, type LatchRequest, type WantedKeys } from '../../base/key-latches.ts';
import type { KeyRange } from '../../base/key-ranges.ts';
import { rangeText } from '../../base/key-text.ts';
import { Semaphore, type PermitRequest } from '../../base/semaphore.ts';
import { WAIT_SHARE, type QueueStats } from '../../ports/admission-queue.ts';
import type { Clock } from '../../ports/clock.ts';
import type { QueueQuota } from '../../ports/queue-pool.ts';
import { keyName, type Key } from '../commands/key.ts';
import { RangeLatchNames } from './range-latches.ts';

/** More running transactions would only take longer, until participants begin to ask for their outcomes. */
export const MAX_RUNNING_TXNS = 256;
/**
 * A node reads no further request from a connection with 1,024 requests in flight. So a lane of this depth may have a
 * backlog in its clients' connections, which the queue can neither count nor reject. A lane without a busy key moves so
 * fast that it takes the requests of several connections.
 */
export const BACKLOG_DEPTH = { busyKey: 1000, freeKeys: 2048 } as const;
/** Above this share of the quota, no transaction joins a lane. The rest is for transactions whose lane is empty. */
const LANE_SHARE = 7 / 8;
/** The expected wait is only an estimate, so a transaction may wait for this larger share of its time. */
const TIMEOUT_SHARE = 0.8;
/** A transaction that runs for longer may need an unavailable partition, so others no longer wait for it. */
export const MAX_BLOCKING_MS = 2_000;
/** The rate of a lane reflects at most about this much time. */
const RATE_WINDOW_MS = 2_000;
/** Fewer admissions tell too little about the rate of a lane. */
const MIN_ADMISSIONS = 8;
/** A burst can fill a lane before its rate is known. Clients must still pause before they retry. */
const MIN_REPORTED_WAIT_MS = 500;

const NO_RANGE_NAMES: ReadonlyMap<string, KeyRange> = new Map();

/** Lets the next transactions begin. A second call does nothing. */
export type Release = () => void;
/** Is called when a transaction neither waits nor holds latches any more. */
type OnEnd = (() => void) | null;
type Leave = (outcome: 'admitted' | 'timeout' | 'cancelled') => void;

export interface QueuedTxn {
  /** The keys that its intents will lock. */
  readonly keys: readonly Key[];
  /** The ranges for which it has rivals. */
  readonly ranges: readonly KeyRange[];
  readonly timeoutMs: number;
  /** Its client sends many requests on one connection, so it may have waited there before a node read it. */
  readonly isPipelined: boolean;
}

/** The key or the range for which a transaction has the longest wait. */
type Busiest = { readonly name: string } & ({ readonly key: Key } | { readonly range: KeyRange });

/** The transactions that wait for the same key or range, or only for a permit. A lane exists only while transactions wait. */
class Lane {
  length = 0;
  #admissions = 0;
  #lastAdmittedMs: number;
  /** The sum of the gaps between the admissions, without the longest gap. So a single election causes no refusal. */
  #gapsMs = 0;
  #longestGapMs = 0;
  #backlogSinceMs: number | null = null;

  constructor(nowMs: number) {
    this.#lastAdmittedMs = nowMs;
  }

  get expectedWaitMs(): number {
    return this.#admissions < MIN_ADMISSIONS ? 0 : (this.length * this.#gapsMs) / this.#admissions;
  }

  /**
   * The longest time that an arriving transaction can have waited unread in its connection. `fill` is the depth of the
   * lane as a share of `BACKLOG_DEPTH`. Rejections keep that share just below 1, which does not end the backlog.
   */
  backlogMs(fill: number, nowMs: number): number {
    if (fill < 1 / 2) this.#backlogSinceMs = null;
    return fill < 1 ? 0 : nowMs - (this.#backlogSinceMs ??= nowMs);
  }

  admitted(nowMs: number): void {
    const gapMs = nowMs - this.#lastAdmittedMs;
    this.#lastAdmittedMs = nowMs;
    this.#admissions++;
    this.#gapsMs += Math.min(gapMs, this.#longestGapMs);
    this.#longestGapMs = Math.max(gapMs, this.#longestGapMs);
    if (this.#gapsMs < RATE_WINDOW_MS || this.#admissions < 2 * MIN_ADMISSIONS) return;
    this.#admissions /= 2;
    this.#gapsMs /= 2;
  }
}

export class TxnQueue implements QueueStats {
  readonly outcomes = { admitted: 0, full: 0, timeout: 0, cancelled: 0 };
  readonly #clock: Clock;
  readonly #quota: Pick<QueueQuota, 'refusal'>;
  readonly #latches = new KeyLatches();
  readonly #rangeNames = new RangeLatchNames();
  readonly #permits = new Semaphore(MAX_RUNNING_TXNS);
  /** By the name of the busiest key or range, or null. */
  readonly #lanes = new Map<string | null, Lane>();
  /** Each function rejects one waiting transaction. */
  readonly #waiters = new Set<Leave>();

  /** `quota` counts each transaction before it enters. */
  constructor(clock: Clock, quota: Pick<QueueQuota, 'refusal'>) {
    this.#clock = clock;
    this.#quota = quota;
  }

  get length(): number {
    return this.#waiters.size;
  }

  /** True if no transaction runs or waits. */
  get isIdle(): boolean {
    return this.#latches.isEmpty && this.length === 0;
  }

  /** Resolves when the transaction may begin, or with the reason why it must not. */
  enter(txn: QueuedTxn): Promise<Release | CairnError> {
    if (txn.ranges.length === 0) return this.#enter(txn, NO_RANGE_NAMES, null);
    const { names, leave } = this.#rangeNames.enter(txn.ranges);
    return this.#enter(txn, names, leave);
  }

  /** Whether a transaction that runs or waits will lock the key. */
  isWanted({ bytes }: Key): boolean {
    return this.#latches.countOf(keyName(bytes)) > 0;
  }

  hasRivalFor(ranges: readonly KeyRange[]): boolean {
    return this.#rangeNames.isUsed(ranges);
  }

  /** Makes later rivals wait for a transaction that has no rival yet, and runs at another coordinator. */
  reserve(ranges: readonly KeyRange[]): Release {
    const { names, leave } = this.#rangeNames.enter(ranges);
    const wanted = new Map([...names.keys()].map((name) => [name, true]));
    return this.#run(
      this.#latches.acquire(wanted, () => undefined),
      leave,
    );
  }

  #enter(txn: QueuedTxn, ranges: ReadonlyMap<string, KeyRange>, onEnd: OnEnd): Promise<Release | CairnError> {
    const names = new Map<string, boolean>();
    let busiest: Busiest | null = null;
    let ahead = 0;
    for (const key of txn.keys) {
      const name = keyName(key.bytes);
      names.set(name, true);
      const count = this.#latches.countOf(name);
      if (count > ahead) [busiest, ahead] = [{ name, key }, count];
    }
    for (const [name, range] of ranges) {
      names.set(name, true);
      const count = this.#latches.countOf(name);
      if (count > ahead) [busiest, ahead] = [{ name, range }, count];
    }
    const lane = this.#lanes.get(busiest?.name ?? null);
    if (lane === undefined) return this.#wait(txn, names, busiest, onEnd);
    const waitMs = lane.expectedWaitMs;
    const maxWaitMs = txn.timeoutMs * WAIT_SHARE;
    const fill = busiest === null ? lane.length / BACKLOG_DEPTH.freeKeys : ahead / BACKLOG_DEPTH.busyKey;
    const backlogMs = lane.backlogMs(fill, this.#clock.monotonicMs());
    const isInTime = waitMs <= maxWaitMs && (!txn.isPipelined || backlogMs + waitMs <= txn.timeoutMs);
    if (isInTime && this.#quota.refusal(0, LANE_SHARE) === null) return this.#wait(txn, names, busiest, onEnd);
    this.outcomes.full++;
    onEnd?.();
    return Promise.resolve(tooManyTxns(busiest, Math.min(Math.max(waitMs, MIN_REPORTED_WAIT_MS), maxWaitMs)));
  }

  /** Rejects the newest transaction first, so that no waiting transaction gets the latches of another. */
  rejectWaiting(): void {
    for (const reject of [...this.#waiters].reverse()) reject('cancelled');
  }

  #wait(txn: QueuedTxn, names: WantedKeys, busiest: Busiest | null, onEnd: OnEnd): Promise<Release | CairnError> {
    // The transactions of a busy key run in sequence, so each must not also wait for a permit behind all others.
    const permitQueue = busiest === null ? 'free keys' : 'busy keys';
    return new Promise((resolve) => {
      let leave: Leave | null = null;
      let isAdmitted = false;
      const admit = (): void => {
        isAdmitted = true;
        leave?.('admitted');
        resolve(this.#run(latches, onReleased));
      };
      const onReleased = (): void => {
        this.#permits.release();
        onEnd?.();
      };
      let permitRequest: PermitRequest = null;
      const onLatched = (): void => {
        permitRequest = this.#permits.request(admit, permitQueue);
      };
      const latches = this.#latches.acquire(names, onLatched);
      if (latches.missingKeys === 0) onLatched();
      if (isAdmitted) return;

      leave = this.#joinLane(busiest, txn.timeoutMs * TIMEOUT_SHARE, (outcome) => {
        leave!(outcome);
        this.#permits.cancel(permitRequest, permitQueue);
        this.#latches.release(latches);
        onEnd?.();
        resolve(tooManyTxns(busiest, outcome === 'timeout' ? txn.timeoutMs * WAIT_SHARE : 0));
      });
    });
  }

  /** Counts a waiting transaction until the returned function is called. */
  #joinLane(busiest: Busiest | null, maxWaitMs: number, reject: Leave): Leave {
    const name = busiest?.name ?? null;
    const lane = this.#lanes.get(name) ?? new Lane(this.#clock.monotonicMs());
    if (lane.length++ === 0) this.#lanes.set(name, lane);
    this.#waiters.add(reject);
    const timer = this.#clock.setTimer(Math.max(0, maxWaitMs), () => reject('timeout'));
    return (outcome) => {
      timer.cancel();
      this.#waiters.delete(reject);
      this.outcomes[outcome]++;
      if (outcome === 'admitted') lane.admitted(this.#clock.monotonicMs());
      if (--lane.length === 0) this.#lanes.delete(name);
    };
  }

  #run(latches: LatchRequest, onReleased: () => void): Release {
    let isReleased = false;
    const release = (): void => {
      if (isReleased) return;
      isReleased = true;
      timer.cancel();
      this.#latches.release(latches);
      onReleased();
    };
    const timer = this.#clock.setTimer(MAX_BLOCKING_MS, release);
    return release;
  }
}

/** Whether the queue of a coordinator, on any node, has rejected the transaction. */
export function isQueueRefusal({ code, extra }: CairnError): boolean {
  return code === 'overloaded' && extra?.['expectedWaitMs'] !== undefined;
}

function tooManyTxns(busiest: Busiest | null, waitMs: number): CairnError {
  const key = busiest !== null && 'key' in busiest ? Buffer.from(busiest.key.bytes).toString() : null;
  const range = busiest !== null && 'range' in busiest ? rangeText(busiest.range) : null;
  let cause = key === null ? 'at this node' : `for the key ${JSON.stringify(key)}`;
  if (range !== null) cause = `for the range of ${range}`;
  return new CairnError(
    'overloaded',
    `too many transactions across partitions are waiting ${cause}, and this attempt was not executed; retry later ` +
      '(with the same Idempotency-Key, if it had one), or give keys that change together the same hash tag, as in ' +
      '"{shop}count" and "{shop}revenue"',
    {
      extra: {
        expectedWaitMs: Math.max(0, Math.ceil(waitMs)),
        ...(key !== null && { busyKey: key }),
        ...(range !== null && { isBusyRange: true }),
      },
    },
  );
}
