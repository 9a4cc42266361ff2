import { wallMsAt } from '../../base/clock-steps.ts';
import { CairnError } from '../../base/errors.ts';
import { readTimestampAtMs, isoTime, revisionToMs, type Revision } from '../../base/times.ts';
import type { Clock } from '../../ports/clock.ts';
import type { GroupHost } from '../../replication/groups/group-host.ts';
import type { ReplicaReads } from './replica-reads/replica-reads.ts';
import type { CompleteIndexes, ReadTimestamps, PinnedTimestamp } from './timestamps/read-timestamps.ts';
import type { Engine } from '../../storage/engine/engine.ts';
import { sleep } from '../../ports/backoff.ts';
import type { HistoryBegin } from './history-begin.ts';
import { pinHistory } from '../../storage/engine/history-gone.ts';
import type { MirrorView } from './mirror-view.ts';

export interface TimestampPinsOptions {
  readonly host: GroupHost;
  readonly engine: Engine;
  readonly clock: Clock;
  /** Calls the leaders on other nodes. */
  readonly timestamps: ReadTimestamps;
  /** Without it the history reaches back to the floor. */
  readonly historyBegin?: HistoryBegin;
  readonly mirrorView?: MirrorView;
}

/**
 * The "now" of a client ends with its millisecond, and the client's clock may be ahead by this
 * much.
 */
const MAX_TIME_AHEAD_MS = 1000;

/**
 * Finds read timestamps for reads of several partitions, and keeps their versions from compaction.
 */
export class TimestampPins {
  readonly #host: GroupHost;
  readonly #engine: Engine;
  readonly #clock: Clock;
  readonly #timestamps: ReadTimestamps;
  readonly #historyBegin: HistoryBegin | null;
  readonly #mirrorView: MirrorView | null;

  constructor({ host, engine, clock, timestamps, historyBegin, mirrorView }: TimestampPinsOptions) {
    this.#host = host;
    this.#engine = engine;
    this.#clock = clock;
    this.#timestamps = timestamps;
    this.#historyBegin = historyBegin ?? null;
    this.#mirrorView = mirrorView ?? null;
  }

  /** No revision up to this one is in the future. */
  get now(): Revision {
    return this.#mirrorView?.position.isOn === true ? this.#mirrorView.revision : this.#host.now();
  }

  /** Does the same as `pin` of 0 if that needs no wait, as on a single node between writes. Returns null otherwise. */
  tryPinNow(partitions: readonly number[]): PinnedTimestamp | null {
    const host = this.#host;
    if (host.unappliedEntries > 0 || !this.#leadsAlone(partitions) || this.#mirrorView?.position.isOn === true) {
      return null;
    }
    const revision = host.now();
    if (!host.tryRaiseClockDurably(revision)) return null;
    return { revision, release: pinHistory(this.#engine, revision).release, indexes: this.#appliedIndexes() };
  }

  /**
   * Pins the timestamp `at`, or one during this call if `at` is 0. When it resolves, nothing new
   * can commit at or below the timestamp in these partitions. The caller releases the pin. Rejects
   * with `invalid_request` if `at` is in the future, with `history_gone` if it is too old, or with
   * `unavailable`. On a mirror, 0 stands for the watermark.
   */
  async pin(at: Revision, partitions: readonly number[]): Promise<PinnedTimestamp> {
    if (at !== 0 && this.#historyBegin !== null) await this.#historyBegin.check(at);
    if (this.#mirrorView?.position.isOn === true) return this.#pinAtMirror(this.#mirrorView, at, partitions);
    const timestamps = this.#leadsAlone(partitions) ? null : this.#timestamps;
    if (at === 0 && timestamps !== null) return this.#unlessFenced(await timestamps.take(partitions), at, partitions);
    const now = this.#host.now();
    if (at > now) await this.untilPast('at', at, partitions);
    const revision = at === 0 ? now : at;
    const pin = pinHistory(this.#engine, revision);
    let indexes: CompleteIndexes;
    try {
      indexes = await (timestamps?.closeTimestamp(revision, partitions) ?? this.#closeAlone(revision));
    } catch (error) {
      pin.release();
      throw error;
    }
    return this.#unlessFenced({ revision, release: () => pin.release(), indexes }, at, partitions);
  }

  /**
   * A standby may fence this source while the leaders are asked. The timestamp may then be above the source's last
   * revision, where the new source writes. So the read begins again (rule mirrors-show-the-source).
   */
  #unlessFenced(
    pinned: PinnedTimestamp,
    at: Revision,
    partitions: readonly number[],
  ): PinnedTimestamp | Promise<PinnedTimestamp> {
    if (this.#mirrorView?.position.isOn !== true) return pinned;
    pinned.release();
    return this.pin(at, partitions);
  }

  async #pinAtMirror(view: MirrorView, at: Revision, partitions: readonly number[]): Promise<PinnedTimestamp> {
    if (at > view.revision) await this.untilPast('at', at, partitions);
    if (!view.position.isOn) return this.pin(at, partitions);
    const { revision: marked, indexes } = view.mark;
    if (at > marked)
      throw new CairnError(
        'unavailable',
        'the read was interrupted, because this cluster has just become a mirror of another cluster; retry',
      );
    const revision = at === 0 ? marked : at;
    const pin = pinHistory(this.#engine, revision);
    return { revision, release: () => pin.release(), indexes: { get: (partition) => indexes[partition] } };
  }

  /**
   * Resolves when the timestamp is not in the future for these partitions. Waits for a time that is
   * about to come: an earlier timestamp would miss writes that belong to it. Otherwise rejects with
   * `invalid_request`, which names the parameter.
   */
  async untilPast(name: string, timestamp: Revision, partitions: readonly number[]): Promise<void> {
    const latestClock = async (): Promise<Revision> => {
      if (this.#mirrorView?.position.isOn === true) return this.#mirrorView.reach(timestamp);
      return this.#leadsAlone(partitions) ? this.#host.now() : this.#timestamps.latestClock(partitions);
    };
    let now = await latestClock();
    const aheadMs = revisionToMs(timestamp) - revisionToMs(now);
    if (timestamp > now && timestamp === readTimestampAtMs(revisionToMs(timestamp)) && aheadMs <= MAX_TIME_AHEAD_MS) {
      // The revision clock runs a little slow while it is ahead of the wall clock.
      await sleep(this.#clock, Math.ceil((aheadMs + 1) * 1.1));
      now = await latestClock();
    }
    if (timestamp <= now) return;
    const { clockSteps } = this.#engine;
    // Most users have given a time, and can't see in a revision that its time zone was wrong.
    const times = Number.isSafeInteger(timestamp)
      ? ` (as times, ${isoTime(wallMsAt(clockSteps, timestamp))} and ${isoTime(wallMsAt(clockSteps, now))})`
      : '';
    throw new CairnError('invalid_request', `${name}: revision ${timestamp} is in the future; now is ${now}${times}`, {
      extra: { currentRevision: now },
    });
  }

  #leadsAlone(partitions: readonly number[]): boolean {
    return partitions.every((partition) => this.#host.leadsAlone(this.#host.groups[partition]!));
  }

  async #closeAlone(revision: Revision): Promise<CompleteIndexes> {
    const bound = this.#host.raiseClockDurably(revision);
    if (bound !== null) await bound;
    if (this.#host.unappliedEntries > 0) await this.#host.barrier();
    return this.#appliedIndexes();
  }

  #appliedIndexes(): CompleteIndexes {
    // By partition. An array, as a map would cost each scan of a few items microseconds.
    const indexes = this.#host.groups.map(({ appliedIndex }) => appliedIndex);
    return { get: (partition) => indexes[partition] };
  }
}

export interface ReadAtOptions {
  readonly clock: Clock;
  readonly timestamps: TimestampPins;
  readonly replicaReads: Pick<ReplicaReads, 'deadlineMs'>;
}

/**
 * Pins `at`, or a read timestamp during this call if that is 0. `read` releases the timestamp,
 * unless it fails. If the history at a read timestamp that was chosen here is gone on another node,
 * this tries again with a new read timestamp.
 */
export async function readAt<T>(
  { clock, timestamps, replicaReads }: ReadAtOptions,
  at: Revision,
  partitions: readonly number[],
  read: (timestamp: PinnedTimestamp) => T | Promise<T>,
): Promise<T> {
  const deadlineMs = replicaReads.deadlineMs();
  for (;;) {
    // Each `await` costs about as much as the lookup of a key, so a read that need not wait has none.
    const timestamp = (at === 0 ? timestamps.tryPinNow(partitions) : null) ?? (await timestamps.pin(at, partitions));
    try {
      const result = read(timestamp);
      return result instanceof Promise ? await result : result;
    } catch (error) {
      timestamp.release();
      if (at !== 0 || !(error instanceof CairnError) || error.code !== 'history_gone') throw error;
      if (clock.monotonicMs() >= deadlineMs) throw new CairnError('unavailable', error.message, { cause: error });
    }
  }
}
