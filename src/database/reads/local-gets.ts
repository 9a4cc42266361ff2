// Reads one key from this node's replicas.
//
// Most gets need one lookup, and a *basis*, which is the evidence that the replica is current enough:
// - A single node is always current.
// - A stale get relies on the last ReadIndex round.
// - A linearizable get in a cluster first waits for a confirmation, which it shares with the other gets of its round.
// This is the *common case*. `tryGet` serves it without a promise or a copy, also after a cache miss (disk-read.ts).
// `get` serves it for callers that need a copy.
//
// The *general path*, `readNewest`, runs a ReadIndex round of its own. It serves a locked key, a key that has only just
// expired, and each attempt of the router after an error.

import { compareBytes, copyBytes } from '../../base/bytes.ts';
import { CairnError } from '../../base/errors.ts';
import { failpoint } from '../../base/failpoints.ts';
import { xxHash32 } from '../../base/hash.ts';
import { bugPlanted } from '../../base/mutations.ts';
import { partitionOf } from '../../base/placement.ts';
import type { Revision } from '../../base/times.ts';
import type { StoredVersion } from '../../encoding/codec/versions.ts';
import { succeedsWithin } from '../../ports/backoff.ts';
import type { ClusterContext } from '../../replication/cluster/context.ts';
import type { GroupHost } from '../../replication/groups/group-host.ts';
import type { Group } from '../../replication/groups/group.ts';
import type { RevisionClock } from '../../replication/groups/revision-clock.ts';
import { isCorruption } from '../../storage/engine/damage/read-errors.ts';
import { ABSENT, BLOCKED, type Engine } from '../../storage/engine/engine.ts';
import type { FoundRecord } from '../../storage/engine/point-read.ts';
import { isAbsentAt, isTombstone, recordExpiresAt } from '../../storage/lsm/record.ts';
import { LATEST, spaceOf, USER_DATA } from '../../storage/lsm/row-key.ts';
import { HashedKey, type Key } from '../commands/key.ts';
import type { OpenIntent } from '../transactions/open-record.ts';
import type { Transactions } from '../transactions/transactions.ts';
import { DiskRead, type Basis } from './disk-read.ts';
import type { Confirmed, Freshness } from './freshness.ts';
import type { MirrorView } from './mirror-view.ts';
import type { Confirmations } from './quorum-reads/confirmations.ts';
import { ReadConfirmation } from './read-confirmation.ts';
import { RecordView, storedVersion } from './record-view.ts';
import { replicaRemoved } from './replica-checks.ts';
import type { ReadOptions, TriedGet, TryOptions } from './scan.ts';
import type { ReadTimestamps } from './timestamps/read-timestamps.ts';

export interface LocalGetsOptions extends Pick<ClusterContext, 'host' | 'engine' | 'clock' | 'roundTrips'> {
  readonly revisionClock: RevisionClock;
  readonly mirrorView: MirrorView;
  readonly transactions: Transactions;
  readonly timestamps: ReadTimestamps;
  readonly freshness: Freshness<Group>;
  readonly confirmations: Confirmations;
}

/** Reads a key that the common case cannot serve. It is given the confirmation that the get has waited for. */
export type RoutedGet = (confirmation?: ReadConfirmation) => Promise<StoredVersion | null>;

type Verdict = 'found' | 'absent' | 'expired' | 'blocked';

/** Most writes and transactions end much sooner. It takes three round trips more to ask, resolve and commit. */
const STALE_WAIT_MS = 250;

type Since = Pick<OpenIntent, 'revision' | 'sinceMs'>;

/** Until a partition has loaded its intents, a stale read assumes that its key has the oldest possible intent. */
const OLDEST_INTENT: Since = { revision: 1, sinceMs: 0 };

type ShowNewest<T> = (newest: FoundRecord | null, at: Revision) => T | Promise<T>;

/** The newest version of a key, and the timestamp at which its expiry is judged. */
interface Newest {
  readonly version: FoundRecord | null;
  readonly timestamp: Revision;
}

export class LocalGets {
  /** See `Service` for these three results of `tryGet`. */
  readonly found = new RecordView();
  triedPartition = 0;
  stalenessMs = 0;
  readonly #options: LocalGetsOptions;
  readonly #host: GroupHost;
  readonly #engine: Engine;
  readonly #groups: readonly Group[];
  readonly #transactions: Transactions;
  readonly #freshness: Freshness<Group>;
  /** The intents and the Close requests for which a stale get has waited in vain. */
  readonly #overdue = new WeakSet<object>();

  constructor(options: LocalGetsOptions) {
    this.#options = options;
    this.#host = options.host;
    this.#engine = options.engine;
    this.#groups = options.host.groups;
    this.#transactions = options.transactions;
    this.#freshness = options.freshness;
  }

  // --- The common case.

  /** See `Service.tryGet`. */
  tryGet(key: Uint8Array, start: number, length: number, options: TryOptions = {}, nowMs?: number): TriedGet {
    if (options.diskRead !== undefined) return this.#afterDisk(options.diskRead);
    const hash = xxHash32(key, start, length);
    const partition = partitionOf(key, start, length, hash, this.#groups.length);
    this.triedPartition = partition;
    const group = this.#groups[partition]!;
    // A locked key needs the general path's own round, so a confirmation would only add a round trip.
    const basis = this.#mayBeLocked(partition, key, start, length) ? null : this.#basisOf(group, options, nowMs);
    if (basis === null) return 'blocked';
    if (basis instanceof ReadConfirmation && basis.isPending) return basis;
    const engine = this.#engine;
    try {
      const code = engine.lookup(spaceOf(group.replicaId, USER_DATA), key, start, length, hash, LATEST);
      if (code === BLOCKED) {
        const copy = new HashedKey(copyBytes(key, start, length), hash, partition);
        return new DiskRead(engine, group, copy, basis, options.consistency);
      }
      const { hit } = engine;
      const verdict = this.#judge(basis, code === ABSENT ? null : hit.bytes, hit.start, hit.revision);
      if (verdict === 'found') this.found.set(hit.bytes, hit.start, hit.length, hit.revision, engine.clockSteps);
      if (verdict !== 'expired') return verdict;
      const expired = { bytes: key.subarray(start, start + length), hash, partition };
      return this.#staysExpired(basis, expired, recordExpiresAt(hit.bytes, hit.start)) ? 'absent' : 'blocked';
    } catch (error) {
      if (isCorruption(error)) return 'blocked';
      throw error;
    }
  }

  #afterDisk(read: DiskRead): TriedGet {
    const { basis, bytes, start, length, revision } = read;
    this.triedPartition = read.key.partition;
    if (!read.hasResult) return 'blocked';
    this.stalenessMs = this.#stalenessOf(basis);
    try {
      const verdict = this.#judge(basis, bytes, start, revision);
      if (verdict === 'found') this.found.set(bytes!, start, length, revision, this.#engine.clockSteps);
      if (verdict === 'found' || verdict === 'absent') return verdict;
    } catch (error) {
      if (!isCorruption(error)) throw error;
    }
    // An expired key is read again, because a write may have renewed it during the wait for the disk.
    read.isUndecided = true;
    return 'blocked';
  }

  /** Does the same as `tryGet`, but waits for the confirmation and the disk. */
  get(key: Key, options: ReadOptions, routed: RoutedGet): Promise<StoredVersion | null> {
    const group = this.#groups[key.partition]!;
    const { isUndecided = false, error = null } = options.diskRead ?? {};
    if (error !== null && !isCorruption(error)) return Promise.reject(error);
    const needsRouter = isUndecided || this.#mayBeLocked(key.partition, key.bytes, 0, key.bytes.length);
    const basis = needsRouter ? null : this.#basisOf(group, options);
    if (basis instanceof ReadConfirmation && basis.isPending) {
      return basis.ended().then(() => this.get(key, { ...options, confirmation: basis }, routed));
    }
    if (basis !== null) return this.#readFromDisk(key, basis, options, routed);
    return routed(options.confirmation?.group === group ? options.confirmation : undefined);
  }

  async #readFromDisk(key: Key, basis: Basis, options: ReadOptions, routed: RoutedGet): Promise<StoredVersion | null> {
    const space = spaceOf(this.#groups[key.partition]!.replicaId, USER_DATA);
    try {
      const newest = await this.#engine.read(space, key.bytes, key.hash, LATEST);
      const verdict = this.#judge(basis, newest?.record ?? null, 0, newest?.revision ?? 0);
      options.onStaleness?.(this.#stalenessOf(basis));
      if (verdict === 'found') return storedVersion(newest!.record, newest!.revision, this.#engine.clockSteps);
      if (verdict === 'absent') return null;
      // An expired key is read again, because a write may have renewed it during the wait for the disk.
    } catch (error) {
      if (!isCorruption(error)) throw error;
    }
    return routed(basis instanceof ReadConfirmation ? basis : undefined);
  }

  #stalenessOf(basis: Basis): number {
    return basis !== 'alone' && 'asOfMs' in basis ? this.#freshness.stalenessMs(basis) : 0;
  }

  /** Returns null if the common case does not apply. Sets `stalenessMs`. */
  #basisOf(group: Group, { consistency, confirmation }: TryOptions, nowMs?: number): Basis | null {
    this.stalenessMs = 0;
    if (this.#host.readsAlone(group)) return 'alone';
    if (confirmation?.group === group) return confirmation.isPending || confirmation.isValid ? confirmation : null;
    if (!group.isCurrent) return null;
    if (consistency !== 'stale') return this.#options.confirmations.next(group);
    const atMs = nowMs ?? this.#options.clock.monotonicMs();
    const recent = this.#freshness.recent(group, atMs);
    if (recent !== null) this.stalenessMs = this.#freshness.stalenessMs(recent, atMs);
    return recent;
  }

  #mayBeLocked(partition: number, key: Uint8Array, start: number, length: number): boolean {
    const { records } = this.#transactions;
    if (records.intentCount === 0 && records.unreadCount === 0) return false;
    if (!records.isRead(partition)) return true;
    const hasIntents = records.of(partition).intents.size > 0;
    return hasIntents && records.holderOf(partition, key.subarray(start, start + length)) !== null;
  }

  /** `record` has the newest version of a key at `start`. It is null if the key has no version. */
  #judge(basis: Basis, record: Uint8Array | null, start: number, revision: Revision): Verdict {
    if (record !== null && !isTombstone(record, start)) {
      const expiry = recordExpiresAt(record, start);
      if (expiry === 0) return 'found';
      return expiry <= Math.max(basis === 'alone' ? this.#host.now() : basis.timestamp, revision) ? 'expired' : 'found';
    }
    // A compaction leaves no trace of a value that has expired below the history floor.
    const mayHaveExpired = basis instanceof ReadConfirmation && this.#engine.history.floor > basis.bound;
    return mayHaveExpired && !bugPlanted('pair-read-judges-expiry') ? 'blocked' : 'absent';
  }

  /**
   * Whether no later read can show the version that has expired. For that, no clock may fall below the expiry again,
   * and no write from before the expiry may still renew the key.
   */
  #staysExpired(basis: Basis, key: Key, expiry: Revision): boolean {
    // This source has just been fenced, and the key may still be alive by the clock of the new source.
    if (this.#options.mirrorView.position.isOn) return false;
    const isDecided = expiry <= this.#options.timestamps.completeUpTo(key.partition);
    if (basis instanceof ReadConfirmation)
      return (isDecided && expiry <= basis.bound) || bugPlanted('pair-read-judges-expiry');
    const group = this.#groups[key.partition]!;
    if (basis !== 'alone') return expiry <= this.#freshness.closedUpTo(group);
    const { locks } = this.#transactions;
    if (!isDecided && (group.findUnapplied(USER_DATA, key) || locks.isKeyLocked(group, key.bytes))) return false;
    const { revisionClock } = this.#options;
    const at = Math.max(this.#host.now(), expiry);
    if (at > revisionClock.durableBound) return false;
    revisionClock.raise(at);
    return true;
  }

  // --- The general path.

  /**
   * The general path. Finds the newest version of a key, which may be a tombstone or expired. Resolves with what `show`
   * makes of that version, and of the timestamp at which expiry is judged.
   */
  async readNewest<T>(key: Key, options: ReadOptions, show: ShowNewest<T>): Promise<T> {
    const group = this.#groups[key.partition]!;
    const alone = this.#host.readsAlone(group);
    const { generation } = group;
    const { version, timestamp } = await (options.consistency === 'stale'
      ? this.#readStale(key, group, alone, options)
      : this.#readLinearizable(key, group, alone));
    // The read may have waited for a transaction, and a replica that has left meanwhile seems to have no keys.
    if (group.generation !== generation) throw replicaRemoved();
    if (version === null) return show(null, timestamp);
    const at = Math.max(timestamp, version.revision);
    // With several voters, the round itself has bound their clocks to its timestamp.
    const isExpired = expiryOf(version) !== 0 && isAbsentAt(version.record, 0, at);
    // The source was fenced during this read. The key may still be alive by the clock of the new source.
    if (isExpired && this.#options.mirrorView.position.isOn === true) {
      throw new CairnError(
        'unavailable',
        'the read was interrupted, because this cluster has just become a mirror of another cluster; retry',
      );
    }
    if (alone && isExpired) await this.#host.raiseClockDurably(at);
    return show(version, at);
  }

  async #readLinearizable(key: Key, group: Group, alone: boolean): Promise<Newest> {
    // Expiry is judged at the start of the read. Judged later, a key that was written again in time
    // could seem absent.
    const now = alone ? this.#host.now() : (await this.#freshness.pass(group)).timestamp;
    const passIntents = (): Promise<void> | null =>
      this.#transactions.gate.pass([group], now, (locked) => compareBytes(locked, key.bytes) === 0, LATEST);
    const passing = passIntents();
    if (passing !== null) await passing;
    const complete = this.#options.timestamps.completeUpTo(group.partition);
    let version = await this.#readVersion(key, group);
    const expiry = expiryOf(version);
    if (expiry > complete && expiry <= now && !bugPlanted('server-expired-before-decided')) {
      failpoint('server-expiry-met');
      await this.#options.timestamps.complete(group.partition, expiry, now);
      // A transaction that has found the value may have locked it just before.
      const passingAgain = passIntents();
      if (passingAgain !== null) await passingAgain;
      version = await this.#readVersion(key, group);
    }
    return { version, timestamp: now };
  }

  /**
   * A key counts as expired only if no write can have renewed it in time (rule stale-reads-show-a-past-state). If the
   * leader does not settle that soon, the read shows the value, and measures its staleness from the expiry.
   */
  async #readStale(key: Key, group: Group, alone: boolean, { onStaleness }: ReadOptions): Promise<Newest> {
    const { clock, timestamps } = this.#options;
    const freshness = this.#freshness;
    const round = alone ? { asOfMs: clock.monotonicMs(), timestamp: this.#host.now() } : await freshness.last(group);
    const now = round.timestamp;
    const isInDoubt = ({ version, timestamp }: Newest): boolean =>
      expiryOf(version) > timestamp && expiryOf(version) <= now;
    let read = await this.#readClosed(key, group, now);
    if (isInDoubt(read) && read.intent === null && this.#mayWait(group)) {
      const closing = timestamps.complete(group.partition, expiryOf(read.version), now);
      if (!this.#overdue.has(closing)) await this.#waitBriefly(group, closing);
      read = await this.#readClosed(key, group, now);
    }
    onStaleness?.(
      Math.max(
        alone ? 0 : freshness.stalenessMs(round),
        read.intent === null ? 0 : freshness.stalenessMs(this.#stateBefore(read.intent, alone)),
        isInDoubt(read) ? freshness.stalenessMs(freshness.beforeExpiry(round, expiryOf(read.version))) : 0,
      ),
    );
    return read;
  }

  /** Also returns the latest timestamp, at most `now`, up to which this replica knows every write of the key. */
  async #readClosed(key: Key, group: Group, now: Revision): Promise<Newest & { readonly intent: Since | null }> {
    const closed = this.#freshness.closedUpTo(group);
    const intent = await this.#undecidedIntent(group, key.bytes, now);
    const version = await this.#readVersion(key, group);
    return { version, timestamp: Math.min(now, closed, intent?.revision ?? now), intent };
  }

  #readVersion({ bytes, hash }: Key, group: Group): Promise<FoundRecord | null> {
    return this.#engine.read(spaceOf(group.replicaId, USER_DATA), bytes, hash, LATEST);
  }

  get #staleWaitMs(): number {
    return STALE_WAIT_MS + 3 * this.#options.roundTrips.longestMs;
  }

  /** Waiting gets fill their connection's limit, and so delay the gets of other keys (rule stale-gets-wait-once). */
  #mayWait(group: Group): boolean {
    return this.#host.readsAlone(group) || !this.#freshness.isStalled(group);
  }

  /** Resolves with whether `work` has succeeded in time. If not, `subject` is overdue from then on. */
  async #waitBriefly(group: Group, work: Promise<void>, subject: object = work): Promise<boolean> {
    if (await succeedsWithin(this.#options.clock, work, this.#staleWaitMs)) return true;
    this.#overdue.add(subject);
    this.#freshness.noteFailure(group);
    return false;
  }

  /**
   * Returns the intent on the key of a stale read, if the outcome of its transaction is not known
   * in time. The transaction may have committed.
   */
  async #undecidedIntent(group: Group, key: Uint8Array, now: Revision): Promise<Since | null> {
    const { records, gate } = this.#transactions;
    const { partition } = group;
    const intent = records.isRead(partition) ? records.holderOf(partition, key) : null;
    if (intent !== null && (this.#overdue.has(intent) || !this.#mayWait(group))) return intent;
    const isKey = (locked: Uint8Array): boolean => compareBytes(locked, key) === 0;
    const passing = gate.pass([group], now, isKey, LATEST, this.#staleWaitMs);
    if (passing === null || (await this.#waitBriefly(group, passing, intent ?? passing))) return null;
    return records.isRead(partition) ? records.holderOf(partition, key) : OLDEST_INTENT;
  }

  /** What was read from a locked key was current when the intent was written. */
  #stateBefore({ revision, sinceMs }: Since, isAlone: boolean): Confirmed {
    return isAlone ? { asOfMs: sinceMs, timestamp: revision } : this.#freshness.byWallClock(revision, sinceMs);
  }
}

function expiryOf(version: FoundRecord | null): Revision {
  return version === null ? 0 : recordExpiresAt(version.record, 0);
}
