// The change feed of a node follows each partition for as long as a watch has keys in that partition.
//
// Watches need every change of their keys, in one order over all partitions, and a node without watches must pay
// nothing. So the feed listens to the entries that the local replicas apply, copies the changes of followed partitions
// into memory, and reports their keys. It schedules the rounds that advance the resolved revision
// (resolved-revision.ts): at once after a change that a watch waits for, otherwise a few times a second. It pins the
// MVCC history above the resolved revision.

import { CairnError } from '../../base/errors.ts';
import { bugPlanted } from '../../base/mutations.ts';
import { REVISIONS_PER_MS, type Revision } from '../../base/times.ts';
import type { Engine } from '../../storage/engine/engine.ts';
import type { RevisionPin } from '../../storage/engine/tree/history.ts';
import type { Group } from '../../replication/groups/group.ts';
import type { GroupHost } from '../../replication/groups/group-host.ts';
import { RowReader } from '../../replication/groups/rows.ts';
import { EXPIRIES, TRANSACTIONS, USER_DATA } from '../../storage/lsm/row-key.ts';
import type { Clock, Timer } from '../../ports/clock.ts';
import type { Entry } from '../../replication/raft/entry.ts';
import type { MirrorPosition, MirrorView } from '../reads/mirror-view.ts';
import { readExpiryKey } from '../commands/expiry-rows.ts';
import type { ChangedKey } from './change.ts';
import type { RecentChanges } from './recent-changes.ts';
import { ALONE_AFTER_MS, Followed, Resolver, type ResolverOptions } from './resolved-revision.ts';

/** The interval of rounds while nothing changes. It bounds the delay of an expiry event. */
const IDLE_MS = 200;
/** The interval if only consumers watch. A round over 64 partitions takes a millisecond of CPU. */
const CONSUMER_IDLE_MS = 500;
/** The shortest time between two rounds. Changes that arrive meanwhile share the next round. */
const BUSY_MS = 5;
/** Recent changes are kept for this long after the last watch has ended, because its client may reconnect. */
const KEPT_MS = 60_000;
/** At this interval a node without watches drops the changes that nobody needs. */
const UNWATCHED_MS = 1000;
/** The history of this last period stays pinned, because other nodes poll for the changes since their last round. */
const POLLERS_LAG_MS = 2000;
/** A stalled partition pins the history for at most this long. */
const PINNED_MS = 60_000;

export interface ChangeFeedOptions extends ResolverOptions {
  /** Returns whether a topic has the key. */
  readonly onChange: (...change: Parameters<ChangedKey>) => boolean;
  readonly host: Pick<GroupHost, 'groups' | 'now' | 'leaderOf' | 'whenReached'>;
  readonly mirrorView?: MirrorView;
  readonly engine: Pick<Engine, 'history'>;
  readonly recent: RecentChanges;
  /** The resolved revision of some partitions may have advanced. */
  readonly onAdvanced: () => void;
  /** The revision that every consumer has read up to. Null while a client watches too. */
  readonly consumedUpTo: () => Revision | null;
}

export class ChangeFeed {
  readonly resolver: Resolver;
  readonly #options: ChangeFeedOptions;
  readonly #clock: Clock;
  readonly #followed: (Followed | undefined)[] = [];
  readonly #rows = new RowReader();
  /** The newest revision that a watch is waiting for. */
  #wanted: Revision = 0;
  /** The newest revision that the next round must cover, but that does not justify an earlier round. */
  #wantedLater: Revision = 0;
  #startedMs = -Infinity;
  #timer: Timer | null = null;
  /** True if a round is scheduled for this loop turn, or for the end of `BUSY_MS`. */
  #isDue = false;
  #pin: RevisionPin | null = null;
  #isClosed = false;
  /** The number of rounds since the start. */
  rounds = 0;

  constructor(options: ChangeFeedOptions) {
    this.#options = options;
    this.#clock = options.clock;
    this.resolver = new Resolver(options);
    for (const group of options.host.groups) {
      group.onApplied({ entry: (entry) => this.#applied(group, entry), gap: () => this.#replaced(group) });
    }
    const { mirrorView } = options;
    mirrorView?.onMoved((before) => this.#moved(before, mirrorView.position));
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
      if (followed.topics++ === 0) followed.advancedMs = nowMs;
      followed.isSelective = false;
    }
    this.#soon();
  }

  #begin(partition: number): Followed {
    const group = this.#options.host.groups[partition]!;
    this.#options.recent.begin(partition, group.appliedRevision);
    return new Followed(group);
  }

  /** Keeps recent changes of these partitions for a while, as another node polls them. */
  remember(partitions: readonly number[]): void {
    const leftMs = this.#clock.monotonicMs();
    for (const partition of partitions) {
      const followed = (this.#followed[partition] ??= this.#begin(partition));
      followed.leftMs = leftMs;
      followed.isSelective = false;
    }
    if (this.#pin === null) this.#movePin(leftMs);
    if (this.#timer === null) this.#later(UNWATCHED_MS);
  }

  /** With `mayComeBack`, recent changes are kept for `KEPT_MS`, in case the client reconnects. */
  unfollow(partitions: readonly number[], mayComeBack = true): void {
    for (const partition of partitions) {
      const followed = this.#followed[partition]!;
      followed.topics--;
      if (mayComeBack) followed.leftMs = this.#clock.monotonicMs();
    }
  }

  follows(partition: number): boolean {
    return this.#followed[partition] !== undefined;
  }

  /** Returns the revision up to which all changes of these partitions can be read, or 0 before their first round. */
  resolvedRevision(partitions: readonly number[]): Revision {
    let lowest = Infinity;
    for (const partition of partitions) lowest = Math.min(lowest, this.#followed[partition]!.resolved);
    return lowest;
  }

  /**
   * Returns an upper bound of the revisions that these partitions have applied, and that running rounds will resolve.
   */
  horizon(partitions: readonly number[]): Revision {
    const { host } = this.#options;
    const applied = partitions.map((partition) => host.groups[partition]!.appliedRevision);
    return Math.max(host.now(), this.#wanted, this.#wantedLater, this.resolver.newestElsewhere, ...applied);
  }

  /** Returns the log index that a replica must have applied to contain all resolved changes of the partition. */
  indexOf(partition: number): number {
    return this.#followed[partition]!.index;
  }

  /** Like `indexOf`, for a read that may outlive its watch. The result still works after a partition is forgotten. */
  retainedIndexOf(): (partition: number) => number {
    const followed = [...this.#followed];
    return (partition) => followed[partition]!.index;
  }

  /** The partitions whose resolved revision has not advanced for this long. */
  stalled(partitions: readonly number[], forMs: number): readonly number[] {
    const sinceMs = this.#clock.monotonicMs() - forMs - this.resolver.travelMs;
    return partitions.filter((partition) => this.#followed[partition]!.advancedMs < sinceMs);
  }

  /** Returns false only if no key of the partition can have expired in (after, upTo]. */
  mayHaveExpired(partition: number, after: Revision, upTo: Revision): boolean {
    const followed = this.#followed[partition];
    return followed === undefined || followed.expiries.mayBeIn(after, upTo, followed.resolved);
  }

  /** Requests a round that resolves this revision as soon as possible. */
  want(revision: Revision): void {
    if (revision > this.#wanted) this.#wanted = revision;
    this.#soon();
  }

  /** Makes the next round cover this revision, without starting that round earlier. */
  wantLater(revision: Revision): void {
    if (revision > this.#wantedLater) this.#wantedLater = revision;
  }

  // --- What the local replicas apply.

  #applied(group: Group, { kind, data, revision }: Entry): void {
    const { partition } = group;
    const followed = this.#followed[partition];
    if (followed === undefined || kind !== 'normal') return;
    const rows = this.#rows.open(data, 0, data.length, revision);
    while (rows.next()) {
      if (rows.namespace === USER_DATA) this.#changed(followed, revision);
      else if (rows.namespace === EXPIRIES) {
        followed.expiries.next = Math.min(followed.expiries.next, readExpiryKey(data, rows.keyStart).expiry);
      } else if (rows.namespace === TRANSACTIONS && followed.resolved < this.#wanted) this.#soon();
    }
  }

  /** Records the current row of `#rows`. */
  #changed({ group: { partition }, isSelective }: Followed, entryRevision: Revision): void {
    const { bytes, keyStart, keyLength } = this.#rows;
    const revision = bugPlanted('watch-entry-revision') ? entryRevision : this.#rows.revision;
    const { recent, onChange, mirrorView } = this.#options;
    const isWanted = onChange(bytes, keyStart, keyLength, revision) || !isSelective;
    // A mirror's copy does not arrive in revision order, and no watch receives its rows.
    if (isWanted && mirrorView?.position.isCopying !== true) recent.add(partition, revision, this.#rows);
    else recent.skip(partition, revision);
  }

  /** A snapshot has replaced the replica, or its data were dropped. */
  #replaced({ partition, appliedRevision }: Group): void {
    const followed = this.#followed[partition];
    if (followed === undefined || bugPlanted('watch-snapshot-unnoticed')) return;
    this.#options.recent.begin(partition, appliedRevision);
    followed.expiries.forget();
    if (appliedRevision > followed.resolved) this.#options.onUnknown(appliedRevision);
  }

  /**
   * Called when a mirror's watermark moves. If history was lost, each topic must check whether it has missed changes.
   */
  #moved(before: MirrorPosition, { historyFrom, mark }: MirrorPosition): void {
    if (historyFrom > before.historyFrom) this.#options.onUnknown(historyFrom);
    if (mark !== before.mark && this.#followed.some(Boolean)) this.#soon();
  }

  /** The current revision. On a mirror, this is the watermark. */
  get #now(): Revision {
    const { mirrorView, host } = this.#options;
    return mirrorView?.position.isOn === true ? mirrorView.revision : host.now();
  }

  // --- Rounds.

  /**
   * Begins a round at the end of this loop turn, or a little later if the last one has just begun.
   */
  #soon(): void {
    if (this.#isDue || this.#isClosed) return;
    this.#isDue = true;
    const waitMs = this.#startedMs + BUSY_MS - this.#clock.monotonicMs();
    if (waitMs <= 0) this.#clock.defer(() => this.#tick());
    else this.#later(waitMs);
  }

  #later(delayMs: number): void {
    this.#timer?.cancel();
    this.#timer = this.#clock.setTimer(delayMs, () => this.#tick());
  }

  #tick(): void {
    if (this.#isClosed) return;
    this.#isDue = false;
    this.#timer?.cancel();
    this.#timer = null;
    const nowMs = this.#clock.monotonicMs();
    this.#startedMs = nowMs;
    const consumedUpTo = this.#options.consumedUpTo();
    this.#forgetUnneeded(nowMs, consumedUpTo);
    const watched = this.#followed.filter((followed) => followed !== undefined && followed.topics > 0) as Followed[];
    this.#movePin(nowMs);
    if (watched.length > 0) this.#later(consumedUpTo === null ? IDLE_MS : CONSUMER_IDLE_MS);
    else if (this.#followed.some(Boolean)) this.#later(UNWATCHED_MS);
    for (const part of this.#byLeader(watched, nowMs)) void this.#round(part);
  }

  #forgetUnneeded(nowMs: number, consumedUpTo: Revision | null): void {
    this.#followed.forEach((followed, partition) => {
      if (followed === undefined || nowMs - followed.leftMs < KEPT_MS) return;
      if (followed.topics === 0) {
        this.#options.recent.end(partition);
        this.#followed[partition] = undefined;
      } else if (consumedUpTo !== null) {
        // Otherwise a backup would fill all the memory for recent changes, which causes full garbage collections.
        this.#options.recent.dropUpTo(partition, consumedUpTo);
        followed.isSelective = true;
      }
    });
  }

  /**
   * Pins the history from the resolved revision on. With a short history window, a compaction could otherwise drop an
   * expired value before its event is read. The last seconds also stay pinned for polling nodes and reconnecting
   * clients.
   */
  #movePin(nowMs: number): void {
    const { engine } = this.#options;
    const now = this.#now;
    let lowest = Infinity;
    for (const followed of this.#followed) {
      if (followed === undefined) continue;
      const { topics, resolved, leftMs } = followed;
      if (topics > 0 && resolved > 0) lowest = Math.min(lowest, resolved);
      if (nowMs - leftMs < KEPT_MS) lowest = Math.min(lowest, now - POLLERS_LAG_MS * REVISIONS_PER_MS);
    }
    const former = this.#pin;
    // An incoming Raft snapshot raises the history floor, and waits until no pin is below that floor.
    const wanted = Math.max(lowest, now - PINNED_MS * REVISIONS_PER_MS, engine.history.floor);
    this.#pin = lowest < Infinity ? engine.history.pin(wanted) : null;
    former?.release();
  }

  /** Groups the partitions without a round by their leader's node, so that a hanging node delays no other node. */
  #byLeader(watched: readonly Followed[], nowMs: number): Iterable<Followed[]> {
    const slowMs = nowMs - ALONE_AFTER_MS - this.resolver.travelMs;
    const due = watched.filter(({ roundMs, isAlone }) => roundMs <= slowMs && !isAlone);
    for (const followed of due) {
      followed.isAlone = followed.roundMs > -Infinity;
      followed.roundMs = nowMs;
    }
    return Map.groupBy(due, ({ group, isAlone }) =>
      isAlone ? group.name : this.#options.host.leaderOf(group),
    ).values();
  }

  async #round(part: readonly Followed[]): Promise<void> {
    this.rounds++;
    const position = this.#options.mirrorView?.position;
    const isMirror = position?.isOn === true;
    const now = this.#now;
    const upTo = isMirror ? now : Math.max(now, this.#wanted, this.#wantedLater, this.resolver.newestElsewhere);
    let isBehind = false;
    try {
      if (upTo > 0) isBehind = await this.resolver.resolve(part, upTo, position?.mark);
    } catch (error) {
      // The next round tries again.
      if (!(error instanceof CairnError)) throw error;
    }
    for (const followed of part) {
      followed.roundMs = -Infinity;
      followed.isAlone = false;
    }
    if (this.#isClosed) return;
    this.#options.onAdvanced();
    if ((isMirror ? this.#now : this.#wanted) > upTo || isBehind) this.#soon();
  }
}
