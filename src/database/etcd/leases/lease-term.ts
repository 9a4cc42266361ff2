import { CairnError } from '../../../base/errors.ts';
import { ETCD_LEASES } from '../../../base/etcd-keys.ts';
import { covers, type KeyRange } from '../../../base/key-ranges.ts';
import type { Principal } from '../../../base/principal.ts';
import { Semaphore } from '../../../base/semaphore.ts';
import { sleep } from '../../../ports/backoff.ts';
import { Slice } from '../../../ports/slice.ts';
import type { ClusterContext } from '../../../replication/cluster/context.ts';
import type { Group } from '../../../replication/groups/group.ts';
import { visitRows } from '../../../storage/engine/visit-rows.ts';
import { hasEtcdFields, isTombstone } from '../../../storage/lsm/record.ts';
import { ATTACHMENTS, spaceOf, USER_DATA } from '../../../storage/lsm/row-key.ts';
import type { Access } from '../../access/access.ts';
import { attachmentsOf, leaseIdOfName, leaseNameOfKey, storedLeaseOf } from '../../commands/etcd/layout.ts';
import { FOREIGN_KEY } from '../../commands/etcd/lease-rights.ts';
import { payloadOf, type Version } from '../../commands/state.ts';
import { MAX_RANGE_ROWS } from '../../commands/write-limits.ts';
import type { Writer } from '../../writes/writer.ts';
import { HeartbeatStep } from '../steps.ts';
import { Deadlines, type Lease } from './deadlines.ts';
import { ExpiryStep } from './expiry-step.ts';

export interface LeaseTermOptions extends ClusterContext {
  readonly access: Pick<Access, 'known'>;
  readonly writer: Writer;
  readonly historyWindowMs: number;
}

export const TICK_MS = 250;
/** When many leases expire together, a client's write waits behind at most this many entries. */
const MAX_CONCURRENT_EXPIRIES = 64;
const MAX_KEY_SCANS = 4;
/** The keys of a lease must fit into one response between nodes. */
const MAX_LISTED_KEY_BYTES = 8 << 20;
const [MIN_HEARTBEAT_MS, MAX_HEARTBEAT_MS] = [1000, 60_000];

/** The work of the keyspace's leader in one term: it loads the leases, expires them, and appends heartbeats. */
export class LeaseTerm {
  readonly deadlines: Deadlines;
  readonly #options: LeaseTermOptions;
  readonly #group: Group;
  readonly #leads: () => boolean;
  readonly #onExpired: () => void;
  readonly #keyScans = new Semaphore(MAX_KEY_SCANS);
  readonly #keyScanSlice: Slice;
  /** The leases that entries have changed since the load began. Null after the load. */
  #changed: Set<string> | null = new Set();
  #idleSince = { index: 0, monotonicMs: 0 };
  #isExpiring = false;
  #hasEnded = false;

  constructor(options: LeaseTermOptions, group: Group, leads: () => boolean, onExpired: () => void) {
    this.deadlines = new Deadlines(options.clock);
    this.#options = options;
    this.#keyScanSlice = new Slice(options.clock);
    this.#group = group;
    this.#leads = leads;
    this.#onExpired = onExpired;
  }

  /** Stays false once the cluster has been a mirror, because its source may have renewed the leases. */
  get isCurrent(): boolean {
    this.#hasEnded ||= !this.#leads() || this.#options.writer.readOnly !== null;
    return !this.#hasEnded;
  }

  get isLoaded(): boolean {
    return this.#changed === null;
  }

  /** Resolves when the term has ended. Rejects if the leases cannot be read. */
  async run(): Promise<void> {
    await this.#scan(USER_DATA, ETCD_LEASES, (key, row) => {
      const name = leaseNameOfKey(key);
      if (!this.#changed!.has(name)) this.#store(name, row);
    });
    this.#changed = null;
    while (this.isCurrent) {
      await this.#tick();
      await sleep(this.#options.clock, TICK_MS);
    }
  }

  rowApplied(leaseKey: Uint8Array, row: Version): void {
    const name = leaseNameOfKey(leaseKey);
    this.#changed?.add(name);
    this.#store(name, row);
  }

  /** The user keys that the lease has at the time of the call, in base64. */
  async keysOf({ name }: Lease): Promise<string[]> {
    const keys: string[] = [];
    let bytes = 0;
    await this.#scan(ATTACHMENTS, attachmentsOf(leaseIdOfName(name)), (_, row) => {
      const key = Buffer.from(payloadOf(row));
      keys.push(key.toString('base64'));
      bytes += key.length;
      if (keys.length <= MAX_RANGE_ROWS && bytes <= MAX_LISTED_KEY_BYTES) return;
      const expected =
        'the lease is too large to list: ' +
        `the limit is ${MAX_RANGE_ROWS} keys with ${MAX_LISTED_KEY_BYTES} bytes in total`;
      throw new CairnError('too_large', `${expected}; ask for its ttl without the keys`);
    });
    return keys;
  }

  /** Rejects unless the user may write all keys of the lease. */
  async requireWritable(lease: Lease, user: Principal): Promise<void> {
    const identity = this.#options.access.known.ofUser(user);
    const { writable } = identity;
    await this.#scanKeys(lease, (key) => {
      if (!covers(writable, key)) throw identity.refusal() ?? FOREIGN_KEY;
    });
  }

  /** The leases take turns, so that many requests about a large lease do not delay the keep-alives of other leases. */
  #scanKeys({ name }: Lease, visit: (userKey: Uint8Array) => void): Promise<void> {
    return this.#keyScans.run(async () => {
      if (this.#keyScanSlice.isOver) await this.#keyScanSlice.turn();
      if (!this.isCurrent) throw this.#options.host.notServing(this.#group);
      await this.#scan(ATTACHMENTS, attachmentsOf(leaseIdOfName(name)), (_, row) => visit(payloadOf(row)));
    }, name);
  }

  #store(name: string, row: Version): void {
    const isLease = hasEtcdFields(row.bytes, row.recordStart) && !isTombstone(row.bytes, row.recordStart);
    if (isLease) this.deadlines.add(name, row.revision, storedLeaseOf(row));
    else this.deadlines.remove(name);
  }

  async #tick(): Promise<void> {
    this.#appendHeartbeatIfIdle();
    try {
      // A keep-alive needs the same round, so lease time stops while keep-alives cannot succeed.
      if (this.deadlines.leases.size > 0) await this.#options.host.linearize(this.#group);
    } catch (error) {
      if (error instanceof CairnError) return;
      throw error;
    }
    this.deadlines.advance();
    if (!this.#isExpiring) void this.#expireOverdue();
  }

  #appendHeartbeatIfIdle(): void {
    const { clock, historyWindowMs, writer } = this.#options;
    const now = { index: this.#group.raft.lastIndex, monotonicMs: clock.monotonicMs() };
    if (now.index !== this.#idleSince.index) this.#idleSince = now;
    const intervalMs = Math.max(MIN_HEARTBEAT_MS, Math.min(historyWindowMs / 4, MAX_HEARTBEAT_MS));
    if (now.monotonicMs - this.#idleSince.monotonicMs < intervalMs) return;
    void writer.execute(this.#group.partition, new HeartbeatStep());
  }

  /** Stops when a whole batch fails, as on a full disk. The next tick tries again. */
  async #expireOverdue(): Promise<void> {
    this.#isExpiring = true;
    for (const batch of this.deadlines.overdue(MAX_CONCURRENT_EXPIRIES)) {
      const successes = await Promise.all(batch.map((lease) => this.#expire(lease)));
      if (!successes.includes(true)) break;
    }
    this.#isExpiring = false;
  }

  async #expire(lease: Lease): Promise<boolean> {
    const step = new ExpiryStep(lease, () => this.isCurrent && this.deadlines.remainingMs(lease) === 0);
    const outcome = await this.#options.writer.execute(this.#group.partition, step);
    if (outcome instanceof CairnError) return false;
    if (lease.ttlSeconds > 0) this.#onExpired();
    return true;
  }

  /** Visits the rows at the applied revision, in time slices. Rejects if the term ends meanwhile. */
  async #scan(namespace: number, range: KeyRange, visit: (key: Uint8Array, row: Version) => void): Promise<void> {
    const { engine, clock, host } = this.#options;
    const { replicaId, appliedRevision: at } = this.#group;
    const cursor = engine.scan({ spaces: [spaceOf(replicaId, namespace)], ...range, at, expiryAt: at });
    await visitRows(cursor, clock, (key, record) => {
      visit(key, { bytes: record, recordStart: 0, recordLength: record.length, revision: cursor.revision });
      return this.isCurrent;
    });
    if (!this.isCurrent) throw host.notServing(this.#group);
  }
}
