// The deadlines of all leases, in a timing wheel: a grant, a renewal and an expiry each take constant time.
//
// Deadlines are in *lease time*, which follows the monotonic clock only while the leader can serve keep-alives.
// Otherwise a leader whose process or disk stalls would expire all leases, although their clients tried to renew them.
// Lease time never runs faster than the monotonic clock (rule leases-last-their-ttl).

import type { Revision } from '../../../base/times.ts';
import type { Clock } from '../../../ports/clock.ts';
import type { StoredLease } from '../../commands/etcd/layout.ts';

export interface Lease extends StoredLease {
  /** The id in hexadecimal digits, as in the lease's key. */
  readonly name: string;
  /** The revision of the lease's row. It distinguishes two grants of the same id. */
  readonly revision: Revision;
  deadlineMs: number;
  /** True once an entry in the log has begun to delete the lease. */
  isEnding: boolean;
}

const SLOT_MS = 100;
/** Lease time stops this long after `advance`. Clients renew the shortest lease 1.3 s before its deadline. */
const MAX_STEP_MS = 1000;

export class Deadlines {
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  readonly #byName = new Map<string, Lease>();
  readonly #bySlot = new Map<number, Set<Lease>>();
  /** All earlier slots are empty. */
  #firstSlot = 0;
  /** Both times at the last `advance`. Lease time is 0 until the first call. */
  #advanced = { leaseMs: 0, monotonicMs: Infinity };

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock;
  }

  get leases(): ReadonlyMap<string, Lease> {
    return this.#byName;
  }

  /** Reports that the leader can serve keep-alives. */
  advance(): void {
    this.#advanced = { leaseMs: this.#nowMs(), monotonicMs: this.#clock.monotonicMs() };
  }

  add(name: string, revision: Revision, { ttlSeconds, owner }: StoredLease): void {
    const lease = { name, revision, ttlSeconds, owner, deadlineMs: 0, isEnding: ttlSeconds === 0 };
    this.remove(name);
    this.#byName.set(name, lease);
    this.renew(lease);
  }

  remove(name: string): void {
    const lease = this.#byName.get(name);
    if (lease === undefined) return;
    this.#byName.delete(name);
    this.#unschedule(lease);
  }

  renew(lease: Lease): void {
    this.#unschedule(lease);
    lease.deadlineMs = this.#nowMs() + 1000 * lease.ttlSeconds;
    const slot = slotOf(lease);
    this.#bySlot.set(slot, (this.#bySlot.get(slot) ?? new Set<Lease>()).add(lease));
  }

  remainingMs({ deadlineMs }: Lease): number {
    return Math.max(0, deadlineMs - this.#nowMs());
  }

  /** Yields the overdue leases in batches, oldest first. A lease stays overdue until it is removed or renewed. */
  *overdue(batchSize: number): Generator<Lease[]> {
    const lastSlot = Math.floor(this.#nowMs() / SLOT_MS);
    while (this.#firstSlot < lastSlot && !this.#bySlot.has(this.#firstSlot)) this.#firstSlot++;
    const batch: Lease[] = [];
    for (let slot = this.#firstSlot; slot <= lastSlot; slot++) {
      for (const lease of this.#bySlot.get(slot) ?? []) {
        if (batch.push(lease) === batchSize) yield batch.splice(0);
      }
    }
    if (batch.length > 0) yield batch;
  }

  #nowMs(): number {
    const { leaseMs, monotonicMs } = this.#advanced;
    return leaseMs + Math.max(0, Math.min(this.#clock.monotonicMs() - monotonicMs, MAX_STEP_MS));
  }

  #unschedule(lease: Lease): void {
    const slot = slotOf(lease);
    const leases = this.#bySlot.get(slot);
    leases?.delete(lease);
    if (leases?.size === 0) this.#bySlot.delete(slot);
  }
}

function slotOf({ deadlineMs }: Lease): number {
  return Math.ceil(deadlineMs / SLOT_MS);
}
