/**
 * A node that takes writes drops deleted, overwritten and expired versions on the way, in the flushes and
 * compactions that the writes cause. An idle node needs three pushes:
 *
 * - Its last writes are in the memtable, where they hide older versions in tables. So it flushes.
 * - The history floor can't pass the durable bound of the revision clock, which only log records raise. So
 *   it writes one, if that makes a table worth a compaction.
 * - No level is too large. So it asks for the compactions that only remove garbage.
 *
 * Each replica does this for itself, leader or not. None of the three causes another write, so the node
 * comes to rest (rule idle-nodes-come-to-rest).
 */
import { REVISIONS_PER_MS, type Revision } from '../../base/times.ts';
import type { Engine } from '../../storage/engine/engine.ts';
import type { GroupHost } from '../../replication/groups/group-host.ts';

export const GARBAGE_INTERVAL_MS = 10_000;
/**
 * The bytes that compactions may write in one round, about 3 MB/s. A byte that is read is charged as an eighth. A
 * single compaction may write ten times the budget, and then the next rounds start no compaction.
 */
const ROUND_BYTES = 32 << 20;
/**
 * A memtable that fills slowly is flushed when its oldest version has been below the floor for an
 * hour.
 */
const LONGEST_WAIT_ROUNDS = 360;
/**
 * One flushed tombstone may cause a compaction of all of level 1. So what these compactions write
 * is a debt, of which each round pays a part, and no flush begins while it is above the limit.
 */
const DEBT_LIMIT_BYTES = 64 << 20;
const PAID_BYTES = 2 << 20;
const MAX_DEBT_BYTES = DEBT_LIMIT_BYTES + LONGEST_WAIT_ROUNDS * PAID_BYTES;

export interface GarbageRoundsOptions {
  readonly engine: Pick<
    Engine,
    | 'unflushedRevisions'
    | 'pressure'
    | 'history'
    | 'hasSpaceToFlush'
    | 'flush'
    | 'settled'
    | 'hasGarbageAt'
    | 'collectGarbage'
    | 'trimScanCaches'
  >;
  readonly host: Pick<GroupHost, 'now' | 'raiseClockDurably'>;
  /** The time between two calls of `run`. */
  readonly intervalMs: number;
}

export class GarbageRounds {
  readonly #options: GarbageRoundsOptions;
  #isRunning = false;
  #isClosed = false;
  #debtBytes = 0;
  /** The used part of this round's `ROUND_BYTES`, including the excess of earlier rounds. */
  #spentBytes = 0;

  constructor(options: GarbageRoundsOptions) {
    this.#options = options;
  }

  /** Begins no round while an earlier one runs. */
  async run(): Promise<void> {
    this.#options.engine.trimScanCaches();
    if (this.#isRunning) return;
    this.#isRunning = true;
    try {
      this.#debtBytes = Math.max(0, this.#debtBytes - PAID_BYTES);
      this.#spentBytes = Math.max(0, this.#spentBytes - ROUND_BYTES);
      if (this.#debtBytes <= DEBT_LIMIT_BYTES && this.#isFlushDue()) await this.#flush();
      if (!this.#isClosed && this.#spentBytes < ROUND_BYTES) await this.#compact();
    } finally {
      this.#isRunning = false;
    }
  }

  close(): void {
    this.#isClosed = true;
  }

  #isFlushDue(): boolean {
    const { engine, host, intervalMs } = this.#options;
    const unflushed = engine.unflushedRevisions;
    if (unflushed === null || engine.pressure !== 'none') return false;
    const now = host.now();
    const floor = engine.history.attainableAt(now);
    const interval: Revision = intervalMs * REVISIONS_PER_MS;
    const isOld = (revision: Revision): boolean => revision > 0 && revision <= Math.min(floor, now - interval / 2);
    // Some writes never stop. The etcd keyspace and mirrors write internal rows, and triggers renew ordinary keys.
    const isIdle = [unflushed.newest, unflushed.newestData, unflushed.newestDeletion].some(isOld);
    return isIdle || unflushed.oldest <= floor - LONGEST_WAIT_ROUNDS * interval;
  }

  async #flush(): Promise<void> {
    const { engine } = this.#options;
    // A flush that finds no space makes the node refuse writes.
    if (!(await engine.hasSpaceToFlush()) || this.#isClosed) return;
    // The engine reports its failures itself.
    await engine.flush().catch(() => undefined);
    await engine.settled();
  }

  async #compact(): Promise<void> {
    const { engine, host } = this.#options;
    const now = host.now();
    if (!(await engine.hasGarbageAt(now)) || this.#isClosed) return;
    // If the log takes no record, the floor goes as far as the bound allows.
    await host.raiseClockDurably(now)?.catch(() => undefined);
    while (this.#spentBytes < ROUND_BYTES && !this.#isClosed) {
      const work = await engine.collectGarbage();
      if (work === null) return;
      this.#spentBytes += work.writtenBytes + work.readBytes / 8;
      this.#debtBytes = Math.min(MAX_DEBT_BYTES, this.#debtBytes + work.writtenBytes);
    }
  }
}
