import { CairnError } from '../base/errors.js';
import { bugPlanted } from '../base/mutations.js';
import type { Engine } from '../engine/engine.js';
import type { RevisionPin } from '../engine/tree/history.js';
import type { Group } from '../groups/group.js';
import type { GroupHost } from '../groups/group-host.js';
import { REVISIONS_PER_MS } from '../groups/revision-clock.js';
import { RowReader } from '../groups/rows.js';
import { EXPIRIES, LATEST, TRANSACTIONS, USER_DATA, type Revision } from '../lsm/row-key.js';
import type { Clock, Timer } from '../ports/clock.js';
import type { Entry } from '../raft/entry.js';
import { readExpiryKey } from '../commands/expiry-rows.js';
import type { CompleteIndexes, ReadTimestamps } from '../reads/timestamps/read-timestamps.js';
import type { OpenRecords } from '../transactions/open-records.js';
import type { RecentChanges } from './recent-changes.js';
import type { StoredChanges } from './stored-changes.js';

/** How often the leaders are asked while nothing changes. Expiries are late by at most this. */
const IDLE_MS = 200;
/** The same if only consumers watch. A round over 64 partitions keeps the event loop for a millisecond. */
const CONSUMER_IDLE_MS = 500;
/** The shortest time between two rounds. Changes that come meanwhile share the next one. */
const BUSY_MS = 5;
/** If a round takes longer, its partitions are asked one by one, as only one may be stuck. */
const ALONE_AFTER_MS = 1000;
/** Recent changes are kept for so long after the last watch has ended: it may come back. */
const KEPT_MS = 60_000;
/** How often a node without watches looks for what it can forget. */
const UNWATCHED_MS = 1000;
/** Another node asks for changes since its last round, which was no longer ago than this. */
const ASKERS_LAG_MS = 2000;
/** A partition that hangs keeps its history no longer than this. */
const PINNED_MS = 60_000;
/** If more keys expire in one round, for each topic, then each topic looks for itself. */
const MAX_EXPIRING = 10_000;

/** A partition whose changes another node knows. */
export interface PolledPart {
  readonly partition: number;
  /** Nothing more comes at or below it. */
  readonly upTo: Revision;
  /** A replica that has applied this index shows all of that. */
  readonly index: number;
}

/** The key is `bytes[start .. start + length)`. */
export type ChangedKey = (bytes: Uint8Array, start: number, length: number, revision: Revision) => void;

export interface PollElsewhere {
  /**
   * For partitions without a replica here, or with one that is behind: asks other nodes which keys
   * have changed above the `upTo` of each part, up to the other `upTo`. A node must have applied the
   * index of the part. Calls `risen` when that is known for a part; `isUnknown`: any other key may have
   * changed too; `newest`: what its replica has applied. Rejects with a CairnError.
   */
  poll(
    parts: readonly PolledPart[],
    upTo: Revision,
    changed: ChangedKey,
    risen: (part: PolledPart, isUnknown: boolean, newest: Revision) => void,
  ): Promise<void>;
}

export interface ChangeFeedOptions {
  readonly host: Pick<GroupHost, 'groups' | 'now' | 'leaderOf'>;
  readonly engine: Pick<Engine, 'historyFloor' | 'pinRevision'>;
  readonly instants: Pick<ReadTimestamps, 'reach' | 'completeUpTo'>;
  readonly records: Pick<OpenRecords, 'of' | 'isRead'>;
  readonly recent: RecentChanges;
  readonly stored: StoredChanges;
  readonly elsewhere: PollElsewhere;
  readonly clock: Clock;
  /** A key has changed. The change can be read when `upTo` reaches its revision. */
  readonly onChange: ChangedKey;
  /** Any key may have changed up to this revision. */
  readonly onUnknown: (revision: Revision) => void;
  /** `upTo` has risen for some partitions. */
  readonly onAdvanced: () => void;
  /** The revision that every consumer has read up to. Null while a client watches too. */
  readonly consumedUpTo: () => Revision | null;
}

interface Followed {
  readonly group: Group;
  watches: number;
  /** When the last watch ended. */
  leftMs: number;
  /** Everything that will ever be at or below it is in the first `index` entries. 0: not known yet. */
  upTo: Revision;
  index: number;
  /** When `upTo` rose last. */
  advancedMs: number;
  /** Since when a round is under way; -Infinity: none. */
  askedMs: number;
  /** There is a second one, for this partition alone. */
  isAskedAlone: boolean;
  /** Nothing expires after `upTo` and before this instant. 0: not known. */
  nextExpiry: Revision;
  /** Of the instants above `expiriesFrom`, this is the last one at which a key expired. */
  lastExpiry: Revision;
  expiriesFrom: Revision;
  /** How many searches for such instants are under way. */
  searches: number;
}

/** A partition whose `upTo` is about to rise to this one. */
interface Risen {
  readonly followed: Followed;
  readonly upTo: Revision;
}

/**
 * Follows partitions while somebody watches them. It finds out which changes are complete: the
 * leaders promise that nothing more comes at or below a revision, and the replicas here have applied
 * what came. README.md says why that gives one order for all partitions.
 */
export class ChangeFeed {
  readonly #options: ChangeFeedOptions;
  readonly #clock: Clock;
  readonly #followed: (Followed | undefined)[] = [];
  readonly #rows = new RowReader();
  /** The newest change that somebody waits for. */
  #wanted: Revision = 0;
  /** The newest change that somebody needs, but not at once. */
  #wantedLater: Revision = 0;
  /** The newest change of a partition without a replica here. The clock of its leader may be ahead of this one. */
  #newestElsewhere: Revision = 0;
  #startedMs = -Infinity;
  #timer: Timer | null = null;
  /** The next round begins in this loop turn, or as soon as it may. */
  #isDue = false;
  #pin: RevisionPin | null = null;
  #isClosed = false;
  /** Since the start. */
  rounds = 0;

  constructor(options: ChangeFeedOptions) {
    this.#options = options;
    this.#clock = options.clock;
    for (const group of options.host.groups) {
      group.onApplied({ entry: (entry) => this.#applied(group, entry), gap: () => this.#replaced(group) });
    }
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
    this.#pin?.release();
  }

  /** Begins to follow these partitions. `unfollow` is the counterpart. */
  follow(partitions: readonly number[]): void {
    const nowMs = this.#clock.monotonicMs();
    for (const partition of partitions) {
      const followed = (this.#followed[partition] ??= this.#begin(partition));
      if (followed.watches++ === 0) followed.advancedMs = nowMs;
    }
    this.#soon();
  }

  #begin(partition: number): Followed {
    const group = this.#options.host.groups[partition]!;
    this.#options.recent.begin(partition, group.appliedRevision);
    const none = {
      watches: 0,
      leftMs: -Infinity,
      upTo: 0,
      index: 0,
      advancedMs: 0,
      askedMs: -Infinity,
      isAskedAlone: false,
    };
    return { group, ...none, nextExpiry: 0, lastExpiry: 0, expiriesFrom: LATEST, searches: 0 };
  }

  /** Keeps recent changes of these partitions for a while, as another node may ask for them. */
  remember(partitions: readonly number[]): void {
    const leftMs = this.#clock.monotonicMs();
    for (const partition of partitions) (this.#followed[partition] ??= this.#begin(partition)).leftMs = leftMs;
    if (this.#pin === null) this.#movePin(leftMs);
    if (this.#timer === null) this.#later(UNWATCHED_MS);
  }

  unfollow(partitions: readonly number[]): void {
    for (const partition of partitions) {
      const followed = this.#followed[partition]!;
      followed.watches--;
      followed.leftMs = this.#clock.monotonicMs();
    }
  }

  /** All changes of these partitions up to this revision can be read. 0: not known yet. */
  upTo(partitions: readonly number[]): Revision {
    let upTo = Infinity;
    for (const partition of partitions) upTo = Math.min(upTo, this.#followed[partition]!.upTo);
    return upTo;
  }

  /** No change of these partitions has a higher revision so far, and no round that runs goes beyond it. */
  horizon(partitions: readonly number[]): Revision {
    const { host } = this.#options;
    const applied = partitions.map((partition) => host.groups[partition]!.appliedRevision);
    return Math.max(host.now(), this.#wanted, this.#wantedLater, this.#newestElsewhere, ...applied);
  }

  /** A replica that has applied this index shows all changes of the partition up to `upTo`. */
  indexOf(partition: number): number {
    return this.#followed[partition]!.index;
  }

  /** Those whose `upTo` has not risen for so long. */
  stalled(partitions: readonly number[], forMs: number): readonly number[] {
    const sinceMs = this.#clock.monotonicMs() - forMs;
    return partitions.filter((partition) => this.#followed[partition]!.advancedMs < sinceMs);
  }

  /** As in ChangeReaderOptions. */
  mayHaveExpired(partition: number, after: Revision, upTo: Revision): boolean {
    const followed = this.#followed[partition];
    if (followed === undefined || followed.searches > 0) return true;
    if (after < followed.expiriesFrom || followed.lastExpiry > after) return true;
    return upTo > followed.upTo && upTo >= followed.nextExpiry;
  }

  /** Somebody waits until all changes up to this revision can be read. */
  want(revision: Revision): void {
    if (revision > this.#wanted) this.#wanted = revision;
    this.#soon();
  }

  /** As `want`, but the next round comes no sooner for it. */
  wantLater(revision: Revision): void {
    if (revision > this.#wantedLater) this.#wantedLater = revision;
  }

  // --- What the replicas here apply.

  #applied(group: Group, { kind, data, revision }: Entry): void {
    const { partition } = group;
    const followed = this.#followed[partition];
    if (followed === undefined || kind !== 'normal') return;
    const rows = this.#rows.open(data, 0, data.length, revision);
    while (rows.next()) {
      if (rows.namespace === USER_DATA) this.#changed(group, revision);
      else if (rows.namespace === EXPIRIES) {
        followed.nextExpiry = Math.min(followed.nextExpiry, readExpiryKey(data, rows.keyStart).expiry);
      } else if (rows.namespace === TRANSACTIONS && followed.upTo < this.#wanted) this.#soon();
    }
  }

  /** The row at which the reader stands. */
  #changed({ partition }: Group, entryRevision: Revision): void {
    const { bytes, keyStart, keyLength } = this.#rows;
    const revision = bugPlanted('watch-entry-revision') ? entryRevision : this.#rows.revision;
    this.#options.recent.add(partition, revision, this.#rows);
    this.#options.onChange(bytes, keyStart, keyLength, revision);
  }

  /** A snapshot has taken the place of the replica, or its data were dropped. */
  #replaced({ partition, appliedRevision }: Group): void {
    const followed = this.#followed[partition];
    if (followed === undefined || bugPlanted('watch-snapshot-unnoticed')) return;
    this.#options.recent.begin(partition, appliedRevision);
    forgetExpiries(followed);
    if (appliedRevision > followed.upTo) this.#options.onUnknown(appliedRevision);
  }

  // --- Rounds.

  /** Begins a round at the end of this loop turn, or a little later if the last one has just begun. */
  #soon(): void {
    if (this.#isDue || this.#isClosed) return;
    this.#isDue = true;
    const waitMs = this.#startedMs + BUSY_MS - this.#clock.monotonicMs();
    if (waitMs <= 0) this.#clock.defer(() => this.#begins());
    else this.#later(waitMs);
  }

  #later(delayMs: number): void {
    this.#timer?.cancel();
    this.#timer = this.#clock.setTimer(delayMs, () => this.#begins());
  }

  #begins(): void {
    if (this.#isClosed) return;
    this.#isDue = false;
    this.#timer?.cancel();
    this.#timer = null;
    const nowMs = this.#clock.monotonicMs();
    this.#startedMs = nowMs;
    const consumedUpTo = this.#options.consumedUpTo();
    this.#forgetUnneeded(nowMs, consumedUpTo);
    const watched = this.#followed.filter((followed) => followed !== undefined && followed.watches > 0) as Followed[];
    this.#movePin(nowMs);
    if (watched.length > 0) this.#later(consumedUpTo === null ? IDLE_MS : CONSUMER_IDLE_MS);
    else if (this.#followed.some(Boolean)) this.#later(UNWATCHED_MS);
    for (const part of this.#byLeader(watched, nowMs)) void this.#round(part);
  }

  #forgetUnneeded(nowMs: number, consumedUpTo: Revision | null): void {
    this.#followed.forEach((followed, partition) => {
      if (followed === undefined || nowMs - followed.leftMs < KEPT_MS) return;
      if (followed.watches === 0) {
        this.#options.recent.end(partition);
        this.#followed[partition] = undefined;
      } else if (consumedUpTo !== null) {
        // Otherwise a backup would keep 64 MB, and their growth would cause full garbage collections.
        this.#options.recent.dropUpTo(partition, consumedUpTo);
      }
    });
  }

  /**
   * Keeps the history from where the watches are. Otherwise a short history window could take what a
   * key had when it expired. Also keeps the last seconds for nodes that ask, and for clients that come
   * back.
   */
  #movePin(nowMs: number): void {
    const { engine, host } = this.#options;
    const now = host.now();
    let lowest = Infinity;
    for (const followed of this.#followed) {
      if (followed === undefined) continue;
      const { watches, upTo, leftMs } = followed;
      if (watches > 0 && upTo > 0) lowest = Math.min(lowest, upTo);
      if (nowMs - leftMs < KEPT_MS) lowest = Math.min(lowest, now - ASKERS_LAG_MS * REVISIONS_PER_MS);
    }
    const former = this.#pin;
    // A snapshot that comes raises the floor, and waits until nothing below is pinned.
    const wanted = Math.max(lowest, now - PINNED_MS * REVISIONS_PER_MS, engine.historyFloor);
    this.#pin = lowest < Infinity ? engine.pinRevision(wanted) : null;
    former?.release();
  }

  /** The partitions without a round, by the node that leads them: one that hangs holds up no other. */
  #byLeader(watched: readonly Followed[], nowMs: number): Iterable<Followed[]> {
    const parts = new Map<string, Followed[]>();
    for (const followed of watched) {
      const { group, askedMs, isAskedAlone } = followed;
      if (askedMs > nowMs - ALONE_AFTER_MS || isAskedAlone) continue;
      followed.isAskedAlone = askedMs > -Infinity;
      const name = followed.isAskedAlone ? group.name : (this.#options.host.leaderOf(group) ?? '');
      const part = parts.get(name);
      if (part === undefined) parts.set(name, [followed]);
      else part.push(followed);
      followed.askedMs = nowMs;
    }
    return parts.values();
  }

  async #round(part: readonly Followed[]): Promise<void> {
    this.rounds++;
    const upTo = Math.max(this.#options.host.now(), this.#wanted, this.#wantedLater, this.#newestElsewhere);
    let isBehind = false;
    try {
      isBehind = await this.#settle(part, upTo);
    } catch (error) {
      // The next round asks again.
      if (!(error instanceof CairnError)) throw error;
    }
    for (const followed of part) {
      followed.askedMs = -Infinity;
      followed.isAskedAlone = false;
    }
    if (this.#isClosed) return;
    this.#options.onAdvanced();
    if (this.#wanted > upTo || isBehind) this.#soon();
  }

  /** True if other nodes have more than fits in their answers. */
  async #settle(part: readonly Followed[], upTo: Revision): Promise<boolean> {
    const { instants } = this.#options;
    const partitions = part.map(({ group }) => group.partition);
    if (bugPlanted('watch-unconfirmed')) {
      await this.#settleHere(part, upTo);
      return false;
    }
    const indexes = await instants.reach(upTo, partitions);
    const isHere = ({ group }: Followed): boolean => instants.completeUpTo(group.partition) >= upTo;
    await this.#settleHere(part.filter(isHere), upTo);
    const others = part.filter((followed) => !isHere(followed));
    // An answer goes as far as the slowest of its partitions.
    const slowMs = this.#clock.monotonicMs() - ALONE_AFTER_MS;
    const isSlow = ({ advancedMs }: Followed): boolean => advancedMs < slowMs;
    const polls = others.filter(isSlow).map((each) => [each]);
    if (polls.length < others.length) polls.push(others.filter((each) => !isSlow(each)));
    return (await Promise.all(polls.map((some) => this.#poll(some, upTo, indexes)))).includes(true);
  }

  /** The replicas here have applied everything up to `complete`. */
  async #settleHere(part: readonly Followed[], complete: Revision): Promise<void> {
    const risen = part.map((followed) => {
      const upTo = Math.min(complete, this.belowLocks(followed.group.partition));
      return { followed, upTo, index: followed.group.appliedIndex };
    });
    const replicas = part.map(({ group }) => group.replicaId);
    for (const each of risen) this.#lookForLostExpiries(each);
    // Two rounds may have the same partition. While one searches, `nextExpiry` says nothing to the other.
    const doExpire = risen.some(({ followed, upTo }) => followed.searches > 0 || followed.nextExpiry <= upTo);
    if (doExpire && !bugPlanted('watch-expiry-forgotten')) await this.#expire(risen);
    for (const [i, { followed, upTo, index }] of risen.entries()) {
      // The replica has left, perhaps before all its expiries were found.
      if (followed.group.replicaId !== replicas[i]) this.#options.onUnknown(upTo);
      this.#rise(followed, upTo, index);
    }
  }

  /**
   * What a transaction has written to a locked key comes at a revision above its lock, when the lock
   * ends. So the changes in the partition are complete only up to this revision (rule
   * watches-stop-at-locks).
   */
  belowLocks(partition: number): Revision {
    const { records } = this.#options;
    if (bugPlanted('watch-passes-lock')) return LATEST;
    if (!records.isRead(partition)) return 0;
    let lowest = LATEST;
    for (const { revision } of records.of(partition).locks.values) lowest = Math.min(lowest, revision - 1);
    return lowest;
  }

  /**
   * A compaction may have dropped what expired up to the history floor. Then each topic looks for
   * itself, and a watch that needs this history ends.
   */
  #lookForLostExpiries({ followed, upTo }: Risen): void {
    const floor = this.#options.engine.historyFloor;
    if (followed.upTo === 0 || followed.upTo >= floor || followed.nextExpiry > floor) return;
    forgetExpiries(followed);
    this.#options.onUnknown(upTo);
  }

  /** Tells of the keys that expire until `upTo` rises to its new place. */
  async #expire(risen: readonly Risen[]): Promise<void> {
    const { stored, onChange, onUnknown } = this.#options;
    const ends = new Map(risen.map((each) => [each.followed.group.partition, each]));
    const after = Math.min(...risen.map(({ followed, upTo }) => followed.upTo || upTo));
    const last = Math.max(...risen.map(({ upTo }) => upTo));
    // Writes that come meanwhile lower it.
    for (const { followed } of risen) {
      followed.nextExpiry = LATEST;
      followed.searches++;
    }
    // With few topics it is cheaper when each looks for its own keys.
    const most = MAX_EXPIRING * Math.max(1, ...risen.map(({ followed }) => followed.watches));
    try {
      const next = await stored.eachExpiring([...ends.keys()], after, last, most, (partition, key, expiry) => {
        const { followed, upTo } = ends.get(partition)!;
        if (expiry > upTo) followed.nextExpiry = Math.min(followed.nextExpiry, expiry);
        else if (expiry > followed.upTo) {
          followed.lastExpiry = Math.max(followed.lastExpiry, expiry);
          onChange(key, 0, key.length, expiry);
        }
      });
      const areMany = next <= last;
      if (areMany) onUnknown(last);
      for (const { followed, upTo } of risen) {
        if (areMany) followed.lastExpiry = upTo;
        followed.nextExpiry = Math.min(followed.nextExpiry, Math.max(next, upTo + 1));
      }
    } catch (error) {
      for (const { followed } of risen) followed.nextExpiry = 0;
      throw error;
    } finally {
      for (const { followed } of risen) followed.searches--;
    }
  }

  /** As `#settle`. */
  async #poll(others: readonly Followed[], upTo: Revision, indexes: CompleteIndexes): Promise<boolean> {
    const { elsewhere, onChange, onUnknown } = this.#options;
    const asked = others.map((followed) => {
      const { partition } = followed.group;
      return { partition, upTo: followed.upTo, index: indexes.get(partition)! };
    });
    let isBehind = false;
    const risen = (polled: PolledPart, isUnknown: boolean, newest: Revision): void => {
      const followed = this.#followed[polled.partition]!;
      this.#newestElsewhere = Math.max(this.#newestElsewhere, newest);
      if (polled.upTo < upTo && polled.upTo > followed.upTo) isBehind = true;
      if (isUnknown) onUnknown(polled.upTo);
      forgetExpiries(followed);
      this.#rise(followed, polled.upTo, polled.index);
    };
    try {
      await elsewhere.poll(asked, upTo, onChange, (polled, isUnknown, newest) => {
        const before = asked.find(({ partition }) => partition === polled.partition)!.upTo;
        // Another poll may have begun to follow it meanwhile.
        if (before === 0 && this.#followed[polled.partition]!.upTo > 0) return;
        // A first poll tells of no changes, and may go beyond the horizon of the watches that wait for it.
        risen(polled, isUnknown || before === 0, newest);
      });
    } catch (error) {
      if (!(error instanceof CairnError) || error.code !== 'history_gone') throw error;
      // Begins anew. A watch that needs what is gone finds that out when it reads.
      const anew = asked.map((part) => ({ ...part, upTo: 0 }));
      await elsewhere.poll(anew, upTo, onChange, (polled, _isUnknown, newest) => risen(polled, true, newest));
    }
    return isBehind;
  }

  #rise(followed: Followed, upTo: Revision, index: number): void {
    if (upTo <= followed.upTo) return;
    followed.upTo = upTo;
    followed.index = index;
    followed.advancedMs = this.#clock.monotonicMs();
    if (followed.expiriesFrom === LATEST) followed.expiriesFrom = upTo;
  }
}

/** The replica here did not see all that expired. */
function forgetExpiries(followed: Followed): void {
  followed.nextExpiry = 0;
  followed.expiriesFrom = LATEST;
}
