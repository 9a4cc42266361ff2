// A copy of a cluster's data directories, or a cluster that was set back to an earlier time, has the same ids as the
// original but other changes. If it wrote to the same backup target, the backup would mix two lineages. So a writer
// holds a lease: a file with its random id and a counter. It stores each new count in the meta group first, and then in
// the target. A cluster that finds a count in the target that its meta group does not know is a copy, and is locked out
// permanently. The same lease stops an old job owner: it finds the id of its successor, and stops writing.
import { CairnError } from '../../../base/errors.ts';
import type { JobHold } from '../../../replication/cluster/mirror-role.ts';
import type { Revision } from '../../../base/times.ts';
import { sleep } from '../../../ports/backoff.ts';
import type { BackupFile, BackupTarget } from '../../../ports/backup-target.ts';
import type { Clock } from '../../../ports/clock.ts';
import { quotedExcerpt, objectIn } from '../format/file-reader.ts';
import { highestRevisionIn, LEASE } from '../format/names.ts';
import type { BackupTuning } from './tuning.ts';
import { isLease, type Lease } from './writers.ts';

export interface LeaseOptions {
  readonly target: BackupTarget;
  /** The random id of this process. */
  readonly writer: string;
  /** Checks in the meta group whether a process of this cluster has written the lease. */
  readonly isOurs: (lease: Lease) => Promise<boolean>;
  /** Commits the next lease of this process to the meta group, and resolves with that lease (`nextLease`). */
  readonly next: (before: Lease | null) => Promise<Lease>;
  /** Returns the process that a job owner last reported as the holder of the lease. */
  readonly heard: () => string | null;
  /** While this is true, no file but the lease is written. */
  readonly isStopped?: () => boolean;
  /** The lease is neither taken nor renewed during a hold, so no file is written or removed. */
  readonly jobHold?: JobHold;
  readonly clock: Clock;
  readonly tuning: Pick<BackupTuning, 'leaseRenewalMs' | 'leaseTimeoutMs'>;
}

const NO_ROOM: ReadonlySet<string> = new Set(['disk_full', 'overloaded']);

/** A backup target that renews its lease before it writes or deletes a file. */
export class LeasedTarget implements BackupTarget {
  readonly address: string;
  /**
   * True if another process has taken the lease, or the lease file was deleted. The run must `take` it and reread the
   * target.
   */
  isLost = false;
  readonly #options: LeaseOptions;
  #heldMs = -Infinity;
  /** The last lease of this process. */
  #own: Lease | null = null;
  /** The previous writer's lease, until this process has replaced that lease in the target. */
  #before: Lease | null = null;
  /** True if the target had a lease file at this process's last read or write. */
  #hasLeaseFile = false;
  #renewedAfter: Revision = 0;
  #renewing: Promise<void> | null = null;

  constructor(options: LeaseOptions) {
    this.#options = options;
    this.address = options.target.address;
  }

  /** Whether this process has renewed the lease within `leaseTimeoutMs`. */
  get isHeld(): boolean {
    return !this.isLost && this.#options.clock.monotonicMs() - this.#heldMs < this.#options.tuning.leaseTimeoutMs;
  }

  list(prefix: string): Promise<readonly BackupFile[]> {
    return this.#options.target.list(prefix);
  }

  read(name: string): Promise<Uint8Array | null> {
    return this.#options.target.read(name);
  }

  async write(name: string, bytes: Uint8Array): Promise<void> {
    await this.#renewAfter(highestRevisionIn(name));
    this.#refuseIfStopped();
    await this.#options.target.write(name, bytes);
  }

  async create(name: string, bytes: Uint8Array): Promise<boolean> {
    await this.keep();
    this.#refuseIfStopped();
    return this.#options.target.create(name, bytes);
  }

  async remove(name: string): Promise<void> {
    await this.keep().catch((error: unknown) => {
      // Removal must work without a renewal, or a full target could never regain space.
      if (this.isLost || !(error instanceof CairnError) || error.code !== 'disk_full') throw error;
    });
    await this.#options.target.remove(name);
  }

  /**
   * Resolves when this process may write. Rejects with `backup_refused` if another cluster has written to the target,
   * or with `unavailable` if `isOver` becomes true during the wait.
   */
  async take(isOver: () => boolean): Promise<void> {
    const { writer, next, heard, jobHold, clock, tuning } = this.#options;
    if (jobHold?.isPossible === true) await jobHold.pass(true);
    const found = await readLease(this);
    this.#before = found === null ? null : await this.#awaitExpiry(found, isOver);
    this.isLost = false;
    this.#hasLeaseFile = this.#before !== null;
    this.#own = await next(this.#before);
    try {
      await (this.#isOnHold ? this.#sharedRenewal() : this.#write());
    } catch (error) {
      // The run continues without a written lease, so that retention can free space in the full target.
      if (error instanceof CairnError && error.code === 'disk_full') return;
      throw error;
    }
    if (found === null || found.writer === writer || found.writer === heard()) return;
    // Two copies of the cluster may have waited at the same time. The copy that writes last holds the lease.
    await sleep(clock, tuning.leaseRenewalMs);
    await this.#check();
  }

  /** Renews the lease if that is due. It must be called often, and rejects if the lease is lost. */
  keep(): Promise<void> {
    const { clock, tuning } = this.#options;
    const isDue = clock.monotonicMs() - this.#heldMs >= tuning.leaseRenewalMs;
    return isDue || this.isLost || this.#isOnHold ? this.#sharedRenewal() : Promise.resolve();
  }

  /**
   * Ensures that the lease was renewed after the data of this revision was read. A disk snapshot that lacks this data
   * then also lacks the renewal, and is recognised as a copy (rule readers-notice-a-rewind).
   */
  async #renewAfter(revision: Revision): Promise<void> {
    if (revision <= this.#renewedAfter) return await this.keep();
    await this.#renewing;
    await this.#sharedRenewal();
    this.#renewedAfter = Math.max(this.#renewedAfter, revision);
  }

  #sharedRenewal(): Promise<void> {
    return (this.#renewing ??= this.#renew().finally(() => (this.#renewing = null)));
  }

  #refuseIfStopped(): void {
    if (this.#options.isStopped?.() !== true) return;
    throw new CairnError('unavailable', `${this.address}: the backup was stopped before it wrote its next file`);
  }

  /** A hold can begin during a renewal, if the process is paused (rule former-sources-hold-their-jobs). */
  async #renew(): Promise<void> {
    const { jobHold } = this.#options;
    do {
      if (jobHold?.isPossible === true) await jobHold.pass(!this.isHeld);
      await this.#renewOnce();
    } while (this.#isOnHold);
  }

  get #isOnHold(): boolean {
    return (this.#options.jobHold?.reason ?? null) !== null;
  }

  async #renewOnce(): Promise<void> {
    const startedMs = this.#options.clock.monotonicMs();
    await this.#check();
    try {
      this.#own = await this.#options.next(this.#before);
    } catch (error) {
      // The cluster cannot store a renewal. The lease in the target is still ours, so the backup continues.
      if (this.#own === null || !(error instanceof CairnError) || !NO_ROOM.has(error.code)) throw error;
      this.#heldMs = startedMs;
      return;
    }
    if (!this.#isOnHold) await this.#write();
  }

  async #check(): Promise<void> {
    const { writer, target } = this.#options;
    const found = this.isLost ? null : await readLease(this);
    if (found !== null) {
      const isOwn = found.writer === writer && found.beat <= (this.#own?.beat ?? 0);
      this.isLost = !isOwn && !isSame(found, this.#before);
    } else {
      // If the lease file was deleted, the rest of the backup may be gone too.
      this.isLost ||= this.#hasLeaseFile;
    }
    if (!this.isLost) return;
    const text =
      `this node has lost the backup lease (its exclusive right to write there): ${LEASE} was deleted, ` +
      'or another process has replaced it';
    throw new CairnError('unavailable', `${target.address}: ${text}`);
  }

  async #write(): Promise<void> {
    const { target, clock } = this.#options;
    const startedMs = clock.monotonicMs();
    await target.write(LEASE, Buffer.from(JSON.stringify(this.#own)));
    this.#before = null;
    this.#hasLeaseFile = true;
    this.#heldMs = startedMs;
  }

  /**
   * Waits until the previous writer has stopped renewing, and resolves with its last lease. A fresh copy of a cluster
   * knows the original's current lease, so only the original's next renewal reveals the copy.
   */
  async #awaitExpiry(found: Lease, isOver: () => boolean): Promise<Lease | null> {
    const { target, writer, isOurs, heard, clock, tuning } = this.#options;
    let sameSinceMs = clock.monotonicMs();
    let askedMs = sameSinceMs;
    for (let last = found; ;) {
      if (!(await isOurs(last))) throw copyRefusal(target);
      if (last.writer === writer || last.writer === heard()) return last;
      // Measure up to the start of the last read: the lease may have been renewed while it ran.
      if (askedMs - sameSinceMs >= tuning.leaseTimeoutMs) return last;
      await sleep(clock, tuning.leaseRenewalMs / 10);
      if (isOver())
        throw new CairnError(
          'unavailable',
          `${target.address}: the backup was stopped while it waited for exclusive access to the target`,
        );
      askedMs = clock.monotonicMs();
      const next = await readLease(this);
      if (next === null) return null;
      if (!isSame(next, last)) sameSinceMs = clock.monotonicMs();
      last = next;
    }
  }
}

/**
 * Rejects with `backup_refused` if another cluster with the same data has written to the target.
 */
export async function refuseCopy(target: BackupTarget, isOurs: LeaseOptions['isOurs']): Promise<void> {
  const found = await readLease(target);
  if (found !== null && !(await isOurs(found))) throw copyRefusal(target);
}

async function readLease(target: BackupTarget): Promise<Lease | null> {
  const bytes = await target.read(LEASE);
  if (bytes === null) return null;
  const lease: unknown = objectIn(bytes);
  if (isLease(lease)) return lease;
  const text = `${LEASE} is not a valid lease file; it contains ${quotedExcerpt(bytes)}`;
  throw new CairnError('backup_refused', `${target.address}: ${text}`);
}

function copyRefusal({ address }: BackupTarget): CairnError {
  const text = `another cluster with the same data has written to ${address}, so this cluster is a copy or was started from older data`;
  return new CairnError('backup_refused', `${text}; start the backup in another folder or prefix, or stop it`);
}

function isSame(a: Lease, b: Lease | null): boolean {
  return b !== null && a.writer === b.writer && a.beat === b.beat;
}
