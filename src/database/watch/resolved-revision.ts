// Advances the resolved revision (resolved timestamp, watermark) of watched partitions.
//
// Each partition has its own log, so a change with revision 8 may be applied after one with
// revision 9. A watch can deliver changes in order only up to a revision below which nothing more
// can come. A round has the leaders close a timestamp, waits until the replicas have applied all
// entries below it, and stops before the oldest open intent of a transaction. For a partition
// without a current replica here, it polls a node that has one.

import { CairnError, errorOrThrow } from '../../base/errors.ts';
import { bugPlanted } from '../../base/mutations.ts';
import type { Revision } from '../../base/times.ts';
import type { Group } from '../../replication/groups/group.ts';
import { LATEST } from '../../storage/lsm/row-key.ts';
import type { Watermark } from '../reads/mirror-view.ts';
import { allReached, TIMEOUT_MS, type ReachingHost } from '../reads/timestamps/all-reached.ts';
import type { CompleteIndexes, ReadTimestamps } from '../reads/timestamps/read-timestamps.ts';
import type { OpenRecords } from '../transactions/open-records.ts';
import type { ChangedKey } from './change.ts';
import { Expiries, reportExpiries, type ExpiryScanOptions } from './expiry-scan.ts';

/** A partition whose round takes longer than this gets its own round, so that it delays no other partition. */
export const ALONE_AFTER_MS = 1000;
/** A round closes a timestamp at the leaders, waits for a replica and polls it: up to four round trips. */
const ROUND_TRIPS = 4;

/** A partition whose changes are polled from another node. */
export interface PolledPart {
  readonly partition: number;
  readonly resolved: Revision;
  /** A replica that has applied this index has all changes up to `resolved`. */
  readonly index: number;
}

/**
 * Reports the new resolved revision of a partition. `isUnknown` is true if unreported keys may have changed too.
 * `newest` is the newest revision that the other node has applied.
 */
export type OnPolled = (part: PolledPart, isUnknown: boolean, newest: Revision) => void;

export interface ResolverOptions extends ExpiryScanOptions, ReachingHost {
  readonly timestamps: Pick<ReadTimestamps, 'closeTimestamp' | 'completeUpTo'>;
  readonly records: Pick<OpenRecords, 'of' | 'isRead'>;
  readonly elsewhere: {
    /** Reports the keys that changed on other nodes above the resolved revision of each part. */
    poll(parts: readonly PolledPart[], upTo: Revision, changed: ChangedKey, onPolled: OnPolled): Promise<void>;
  };
}

/** A partition that the change feed follows. */
export class Followed {
  readonly group: Group;
  readonly expiries = new Expiries();
  /** The number of topics that have keys in this partition. */
  topics = 0;
  /** When a topic of this partition last ended, or another node last read the partition's changes. */
  leftMs = -Infinity;
  /** True if only consumers read this partition. Changes of unwatched keys are then not copied into memory. */
  isSelective = false;
  /**
   * The first `index` log entries contain every change that will ever be at or below this revision. 0 before the first
   * round.
   */
  resolved: Revision = 0;
  index = 0;
  /** When `resolved` last advanced. */
  advancedMs = 0;
  /** When the running round began; -Infinity if there is none. */
  roundMs = -Infinity;
  /** True while a second round runs for this partition alone, because the shared round is slow. */
  isAlone = false;

  constructor(group: Group) {
    this.group = group;
  }
}

export class Resolver {
  /** The newest timestamp of the polled replicas. The clocks of their leaders may be ahead of the local clock. */
  newestElsewhere: Revision = 0;
  readonly #options: ResolverOptions;

  constructor(options: ResolverOptions) {
    this.#options = options;
  }

  /** The time that a round may spend on the network. */
  get travelMs(): number {
    return ROUND_TRIPS * this.#options.roundTrips.longestMs;
  }

  /**
   * Advances these partitions towards `upTo`. Resolves to true if other nodes have more changes
   * than fit into their responses. On a mirror `upTo` is the revision of `mark`, and no leader is asked.
   */
  async resolve(part: readonly Followed[], upTo: Revision, mark: Watermark | null = null): Promise<boolean> {
    const { timestamps, clock } = this.#options;
    if (bugPlanted('watch-unconfirmed')) return this.#resolveHere(part, upTo).then(() => false);
    const partitions = part.map(({ group }) => group.partition);
    const indexes = await (mark === null
      ? timestamps.closeTimestamp(upTo, partitions)
      : this.#awaitWatermark(part, mark));
    const isHere = ({ group: { partition, appliedIndex, awaitsRepair } }: Followed): boolean =>
      !awaitsRepair &&
      (mark === null ? timestamps.completeUpTo(partition) >= upTo : appliedIndex >= mark.indexes[partition]!);
    await this.#resolveHere(part.filter(isHere), upTo);
    const others = part.filter((followed) => !isHere(followed));
    // A poll advances only as far as its slowest partition, so slow partitions are polled separately.
    const slowMs = clock.monotonicMs() - ALONE_AFTER_MS - this.travelMs;
    const isSlow = ({ advancedMs }: Followed): boolean => advancedMs < slowMs;
    const polls = others.filter(isSlow).map((each) => [each]);
    if (polls.length < others.length) polls.push(others.filter((each) => !isSlow(each)));
    return (await Promise.all(polls.map((some) => this.#poll(some, upTo, indexes)))).includes(true);
  }

  /** Waits briefly until the local replicas reach the watermark. Partitions that lag are polled on other nodes. */
  async #awaitWatermark(part: readonly Followed[], { indexes }: Watermark): Promise<CompleteIndexes> {
    const groups = part.map(({ group }) => group).filter(({ isCurrent }) => isCurrent);
    const needed = groups.map(({ partition }) => indexes[partition]!);
    await allReached(this.#options, groups, needed, LATEST, TIMEOUT_MS)?.catch(errorOrThrow);
    return { get: (partition) => indexes[partition] };
  }

  /**
   * The write of a transaction gets a revision above its intent, but is applied only when the
   * intent is resolved. So the changes of the partition are complete only up to this revision (rule
   * watches-stop-at-locks).
   */
  belowIntents(partition: number): Revision {
    const { records } = this.#options;
    if (bugPlanted('watch-passes-lock')) return LATEST;
    if (!records.isRead(partition)) return 0;
    let lowest = LATEST;
    for (const intent of records.of(partition).intents.values)
      if (intent.revision <= lowest && intent.mayWrite) lowest = intent.revision - 1;
    return lowest;
  }

  /** The local replicas have applied everything up to `closed`. */
  async #resolveHere(part: readonly Followed[], closed: Revision): Promise<void> {
    const advances = part.map((followed) => {
      const { partition, appliedIndex: index, replicaId } = followed.group;
      return {
        followed,
        to: Math.min(closed, this.belowIntents(partition)),
        index,
        replicaId,
        isFirst: followed.resolved === 0,
      };
    });
    const scanning = reportExpiries(this.#options, advances);
    if (scanning !== null) await scanning;
    // A first round reports no expiries below its revision, although watches may have been waiting since long before.
    const firstUpTo = Math.max(0, ...advances.map(({ to, isFirst }) => (isFirst ? to : 0)));
    if (firstUpTo > 0) this.#options.onUnknown(firstUpTo);
    for (const { followed, to, index, replicaId } of advances) {
      // The replica was removed or replaced during the scan, so the scan may have missed expiries.
      if (followed.group.replicaId !== replicaId) this.#options.onUnknown(to);
      this.#advance(followed, to, index);
    }
  }

  async #poll(others: readonly Followed[], upTo: Revision, indexes: CompleteIndexes): Promise<boolean> {
    const { elsewhere, onChange, onUnknown } = this.#options;
    const byPartition = new Map(others.map((followed) => [followed.group.partition, followed]));
    const parts = others.map(({ group: { partition }, resolved }) => {
      return { partition, resolved, index: indexes.get(partition)! };
    });
    let isBehind = false;
    const onPolled: OnPolled = ({ partition, resolved, index }, isUnknown, newest) => {
      const followed = byPartition.get(partition)!;
      this.newestElsewhere = Math.max(this.newestElsewhere, newest);
      if (resolved < upTo && resolved > followed.resolved) isBehind = true;
      if (isUnknown) onUnknown(resolved);
      followed.expiries.forget();
      this.#advance(followed, resolved, index);
    };
    try {
      await elsewhere.poll(parts, upTo, onChange, (polled, isUnknown, newest) => {
        const isFirst = parts.find(({ partition }) => partition === polled.partition)!.resolved === 0;
        // Another poll may have begun to follow the partition meanwhile.
        if (isFirst && byPartition.get(polled.partition)!.resolved > 0) return;
        // A first poll reports no keys, although it may pass the start of a waiting watch. So any key may have changed.
        onPolled(polled, isUnknown || isFirst, newest);
      });
    } catch (error) {
      if (!(error instanceof CairnError) || error.code !== 'history_gone') throw error;
      // The feed starts over. A watch that needs the lost history finds that out when it reads.
      const anew = parts.map((part) => ({ ...part, resolved: 0 }));
      await elsewhere.poll(anew, upTo, onChange, (polled, _isUnknown, newest) => onPolled(polled, true, newest));
    }
    return isBehind;
  }

  #advance(followed: Followed, resolved: Revision, index: number): void {
    if (resolved <= followed.resolved) return;
    followed.resolved = resolved;
    followed.index = index;
    followed.advancedMs = this.#options.clock.monotonicMs();
    if (followed.expiries.knownFrom === LATEST) followed.expiries.knownFrom = resolved;
  }
}
