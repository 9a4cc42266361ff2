// A client pipelines its writes to one key. A deletion or a patch may wait for the disk, a lock or a time slice, whereas
// a later put may need none of them, and would pass it. So a write that waits has the *turn* for its keys: it latches
// them against the later writes of the same session, until it is appended or rejected (rule one-client-keeps-its-order).
// Other clients never wait for these latches.
//
// The wait for a turn has no timer, because a rejected write would be passed by its successors. The write that has the
// turn has the timeouts of its own waits, so the chain advances.

import type { CairnError } from '../../base/errors.ts';
import { Fifo } from '../../base/fifo.ts';
import { KeyLatches, type LatchRequest } from '../../base/key-latches.ts';
import { bugPlanted } from '../../base/mutations.ts';
import type { Clock } from '../../ports/clock.ts';
import type { QueueQuota } from '../../ports/queue-pool.ts';
import { SLICE_MS } from '../../ports/slice.ts';
import type { Command, Done } from '../commands/command.ts';
import { keyName } from '../commands/key.ts';
import { callerGone, isAbandoned } from '../commands/parts.ts';
import { writtenKeysOf } from '../commands/txn.ts';
import { workSpecOf, type Work } from './step.ts';

const NO_NAMES: readonly string[] = [];

/** A write that could not be appended in the step in which it arrived. Its work owns its bytes. */
export interface QueuedWrite {
  readonly work: Work;
  readonly done: Done;
  /** Null if the write has no session. */
  turn: LatchRequest | null;
  /** When the write began to wait for a lock, or for room on an overloaded node. Null if it has not. */
  blockedSinceMs: number | null;
}

/** 'timed-out': the write has given up on a lock or on room, which its successors probably need too. */
export type TurnEnd = 'ended' | 'timed-out';

export class SessionOrder {
  readonly #latches = new KeyLatches();
  readonly #clock: Pick<Clock, 'monotonicMs' | 'defer'>;
  readonly #quota: QueueQuota;
  readonly #maxForwardedWaitMs: number;
  /** Each function begins a write that has got its turn. */
  readonly #granted = new Fifo<() => void>();
  #isHandingOver = false;
  /** The `blockedSinceMs` of the write that is ending its turn, if that write has timed out. */
  #stalledSinceMs: number | null = null;

  constructor(clock: Pick<Clock, 'monotonicMs' | 'defer'>, quota: QueueQuota, maxForwardedWaitMs: number) {
    this.#clock = clock;
    this.#quota = quota;
    this.#maxForwardedWaitMs = maxForwardedWaitMs;
  }

  /** Whether an earlier write of the session waits with one of the keys. Allocates nothing while no write waits. */
  isBehind(work: Work): boolean {
    return !this.#latches.isEmpty && namesOf(work).some((name) => this.#latches.has(name));
  }

  /** Calls `begin` when the write has its turn, which may be at once. Returns why the write cannot wait, or null. */
  enqueue(write: QueuedWrite, begin: () => void): CairnError | null {
    const names = namesOf(write.work);
    const wanted = new Map(names.map((name) => [name, true]));
    if (!names.some((name) => this.#latches.has(name))) {
      if (names.length > 0) write.turn = this.#latches.acquire(wanted, begin);
      begin();
      return null;
    }
    const bytes = workSpecOf(write.work).bytes(write.work);
    const refusal = this.#quota.refusal(bytes);
    if (refusal !== null) return refusal;
    this.#quota.add(bytes);
    const arrivedMs = this.#clock.monotonicMs();
    write.turn = this.#latches.acquire(wanted, () => {
      this.#quota.remove(bytes);
      // Otherwise each write of a chain would wait for a whole timeout of its own.
      if (this.#stalledSinceMs !== null) write.blockedSinceMs = Math.max(arrivedMs, this.#stalledSinceMs);
      this.#granted.push(() => (this.#isWanted(write.work as Command, arrivedMs) ? begin() : this.#drop(write)));
    });
    return null;
  }

  hasSuccessor({ turn }: QueuedWrite): boolean {
    return turn !== null && turn.keys.keys().some((name) => this.#latches.countOf(name) > 1);
  }

  /** Ends the turn of a write that was appended or rejected. */
  endTurn(write: QueuedWrite, end: TurnEnd): void {
    if (write.turn === null) return;
    this.#stalledSinceMs = end === 'timed-out' ? write.blockedSinceMs : null;
    this.#latches.release(write.turn);
    if (this.#granted.length > 0 && !this.#isHandingOver) this.#handOver();
  }

  /**
   * The successors begin in this step, for one time slice. After even a microtask, the next transaction would have
   * locked a busy key again, and only one write of the chain would get in between two transactions.
   */
  #handOver(): void {
    this.#isHandingOver = true;
    const endMs = this.#clock.monotonicMs() + SLICE_MS;
    while (this.#granted.length > 0) {
      this.#granted.shift()!();
      if (this.#clock.monotonicMs() > endMs) return this.#clock.defer(() => this.#handOver());
    }
    this.#isHandingOver = false;
  }

  /** The leader does not learn when the client of a forwarded write gives up, so it assumes that after a long time. */
  #isWanted(command: Command, arrivedMs: number): boolean {
    if (command.caller !== undefined) return !isAbandoned(command);
    return this.#clock.monotonicMs() - arrivedMs <= this.#maxForwardedWaitMs;
  }

  #drop(write: QueuedWrite): void {
    write.done(callerGone());
    this.endTurn(write, 'timed-out');
  }
}

function namesOf(work: Work): readonly string[] {
  // `deleteUnchanged` spares the keys of later writes anyway.
  if (work.kind === 'step' || work.kind === 'deleteUnchanged' || work.retry?.by !== 'session') return NO_NAMES;
  if (bugPlanted('store-session-write-passes')) return NO_NAMES;
  const { client } = work.retry;
  const keys = work.kind === 'txn' ? writtenKeysOf(work) : workSpecOf(work).keys(work);
  return keys.map(({ bytes }) => keyName(bytes) + client);
}
