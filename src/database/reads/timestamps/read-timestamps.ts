// Chooses read timestamps for snapshot reads over partitions that several nodes lead.
//
// Each partition takes revisions from the clock of its own leader, so the reader's clock does not
// name a state that the cluster ever had. Instead the leaders set commit fences at one timestamp,
// until exactly the entries at or below it are committed everywhere. An MVCC read at that timestamp
// is strictly serializable, whatever the clocks show. A read of the past needs no fence: the
// leaders close its timestamp, so that nothing more commits at or below it. A read of one partition
// needs no fence either. README.md has the proofs.

import { CairnError } from '../../../base/errors.ts';
import { bugPlanted } from '../../../base/mutations.ts';
import { failpoint } from '../../../base/failpoints.ts';
import type { Revision } from '../../../base/times.ts';
import type { TimestampResponse, TimestampRequest, Witness } from '../../../encoding/codec/timestamp-protocol.ts';
import type { ClusterContext } from '../../../replication/cluster/context.ts';
import type { Engine } from '../../../storage/engine/engine.ts';
import type { RevisionPin } from '../../../storage/engine/tree/history.ts';
import type { Clock } from '../../../ports/clock.ts';
import type { LeaderCache } from '../../../replication/cluster/members/leader-cache.ts';
import type { GroupHost } from '../../../replication/groups/group-host.ts';
import { sleep } from '../../../ports/backoff.ts';
import { allReached, IS_BEHIND, overtaken } from './all-reached.ts';
import type { CommitFences } from './commit-fences.ts';
import {
  addIndexes,
  FENCE_ENDED,
  TimestampRound,
  NO_FENCE,
  NO_FIELDS,
  type CallNode,
  type Confirmed,
} from './timestamp-round.ts';
import { SharedRounds } from './shared-rounds.ts';
import { bindWitnesses, localWitnesses } from './witnesses.ts';

/**
 * How long the commit fences of one attempt last. Doubles when that was too short, and halves after
 * an attempt that needed only a small part of the time.
 */
const FENCE_MS = 50;
const MAX_FENCE_MS = 800;
/** The fence is halved when no round has taken more than this part of it for `CALM_MS`. */
const SMALL_PART = 1 / 4;
const CALM_MS = 500;
/** How long leaders may take to show, without a fence, that they can commit. */
const SETTLE_MS = MAX_FENCE_MS;
/** A response may take this much longer than the fence. Then a new attempt may find a new leader. */
const RESPONSE_MS = 450;
/**
 * Fences and responses get this many round trips more. A leader commits what it has, responds, is
 * advanced, commits again, responds and is asked to confirm: that takes four.
 */
const ROUND_TRIPS = 4;
const FIRST_PAUSE_MS = 5;
const LAST_PAUSE_MS = 100;

/**
 * By partition: the log index that a replica, here or on another node, must have applied to serve a
 * read at the timestamp.
 */
export type CompleteIndexes = Pick<ReadonlyMap<number, number>, 'get'>;

export interface PinnedTimestamp extends RevisionPin {
  readonly indexes: CompleteIndexes;
}

export interface ReadTimestampsOptions extends Pick<
  ClusterContext,
  'nodeId' | 'roundTrips' | 'clock' | 'random' | 'requestTimeoutMs'
> {
  readonly host: Pick<GroupHost, 'groups' | 'now' | 'leaderOf' | 'notServing' | 'whenReached' | 'raiseClockDurably'> & {
    readonly proposing: Pick<GroupHost['proposing'], 'isUnable'>;
  };
  readonly engine: Pick<Engine, 'history'>;
  /** Serves the requests to leaders on this node. */
  readonly fences: Pick<CommitFences, 'handle'>;
  /** Calls another node. */
  readonly ask: CallNode;
  /** How long to wait for the local replicas, if other nodes can serve the read too. By default there is no limit. */
  readonly replicaTimeoutMs?: number;
  /** After a failure the leaders are looked up again. */
  readonly directory: Pick<LeaderCache, 'hurry'>;
}

interface RoundKind {
  readonly isRetry: boolean;
  /** Each read of the round needs only one partition. */
  readonly isSeparate: boolean;
}

/** Repeats rounds until one succeeds, and remembers up to where each partition is complete. */
export class ReadTimestamps {
  readonly #options: ReadTimestampsOptions;
  readonly #clock: Clock;
  /** The rounds that are in use, by `#sharingKey`. */
  readonly #rounds = new Map<string, SharedRounds<Confirmed>>();
  /**
   * By partition: a replica that has applied `#completeIndex` has everything that will ever be at
   * or below the revision `#complete`.
   */
  readonly #complete: Float64Array;
  readonly #completeIndex: Float64Array;
  /** By partition: the index that the local replica did not apply in time. Until it has, no read waits. */
  readonly #missed: Float64Array;
  /** By partition: the newest call of `complete` in progress. */
  readonly #completing = new Map<number, { readonly upTo: Revision; readonly done: Promise<void> }>();
  /** By partition: when its leader last confirmed a round, unless a round has failed since. */
  readonly #confirmedMs: Float64Array;
  #fenceMs = FENCE_MS;
  #lastLongRoundMs = -Infinity;
  /** No commit fence begins before this time. After a fence that was too short, writes get an equally long break. */
  #restUntilMs = -Infinity;
  /** The number of rounds since the start. */
  rounds = 0;
  failedRounds = 0;
  /** Rounds that failed because a fence was too short. */
  endedFences = 0;
  /** Rounds that were repeated with the primary partitions of transactions. */
  repeatedRounds = 0;

  constructor(options: ReadTimestampsOptions) {
    this.#options = options;
    this.#clock = options.clock;
    this.#complete = new Float64Array(options.host.groups.length);
    this.#completeIndex = new Float64Array(options.host.groups.length);
    this.#confirmedMs = new Float64Array(options.host.groups.length).fill(-Infinity);
    this.#missed = new Float64Array(options.host.groups.length);
  }

  /**
   * Chooses a read timestamp between the start and the end of this call, and pins it until the
   * caller releases it. Rejects with `unavailable` after the request timeout.
   */
  take(partitions: readonly number[]): Promise<PinnedTimestamp> {
    return this.#untilDeadline(async (attempt) => {
      const { engine } = this.#options;
      // Throws if one of the partitions has no leader. Readers of other partitions are not
      // affected.
      for (const partition of partitions) this.#leaderOf(partition);
      const kind = { isRetry: attempt > 0, isSeparate: partitions.length === 1 };
      const { revision, indexes } = await this.#join(partitions, kind);
      if (revision < engine.history.floor) throw overtaken();
      const pin = engine.history.pin(revision);
      try {
        const complete = await this.#awaitLocalReplicas(partitions, indexes, revision);
        return { revision, release: () => pin.release(), indexes: complete };
      } catch (error) {
        pin.release();
        throw error;
      }
    });
  }

  /**
   * Resolves when a read of these partitions at `revision` shows the same now and later. The caller
   * has pinned `revision`, which lies in the past.
   */
  async closeTimestamp(revision: Revision, partitions: readonly number[]): Promise<CompleteIndexes> {
    const isKnown = partitions.every((partition) => this.#isComplete(partition, revision));
    if (isKnown || bugPlanted('cluster-past-without-round')) return this.#completeIndexes(partitions);
    return this.#untilDeadline(async () => {
      const indexes = new Map<number, number>();
      const request = { ...NO_FIELDS, step: 'close', revision } as const;
      await this.#callLeaders(partitions, request, FENCE_MS + RESPONSE_MS, (nodeId, led, response) =>
        addIndexes(indexes, nodeId, led, response),
      );
      return this.#awaitLocalReplicas(partitions, indexes, revision);
    });
  }

  /** Checks the local replica if it is read, otherwise those on other nodes. */
  #isComplete(partition: number, revision: Revision): boolean {
    const isRead = this.#options.host.groups[partition]!.isCurrent;
    return (isRead ? this.completeUpTo(partition) : this.#complete[partition]!) >= revision;
  }

  /** The local replica has everything that will ever be at or below this revision in the partition. */
  completeUpTo(partition: number): Revision {
    // The local replica may be new, or it has not applied the index that other nodes have.
    const { appliedIndex } = this.#options.host.groups[partition]!;
    return appliedIndex < this.#completeIndex[partition]! ? 0 : this.#complete[partition]!;
  }

  /**
   * Serves a read at `now` that met a version that expired at `expiry`. Resolves when every write
   * from before the expiry is decided and applied here. Otherwise an uncommitted one could take
   * effect after the answer "absent". Reads that come at the same time share one call.
   */
  complete(partition: number, expiry: Revision, now: Revision): Promise<void> {
    const coming = this.#completing.get(partition);
    if (coming !== undefined && coming.upTo >= expiry) return coming.done;
    const over = (): void => {
      if (this.#completing.get(partition) === completing) this.#completing.delete(partition);
    };
    const { host } = this.#options;
    const done = this.closeTimestamp(now, [partition]).then(async (indexes) => {
      // The read looks again on this node, so its replica must have applied it.
      await host.whenReached(host.groups[partition]!, indexes.get(partition)!);
    });
    const completing = { upTo: now, done: done.finally(over) };
    this.#completing.set(partition, completing);
    return completing.done;
  }

  /** The latest clock of this node and of the nodes that lead these partitions. */
  async latestClock(partitions: readonly number[]): Promise<Revision> {
    return this.#untilDeadline(async () => {
      let latest = this.#options.host.now();
      const request = { ...NO_FIELDS, step: 'now' } as const;
      await this.#callLeaders(partitions, request, FENCE_MS + RESPONSE_MS, (_nodeId, _led, { revision }) => {
        latest = Math.max(latest, revision);
      });
      return latest;
    });
  }

  /**
   * Reads with the same key share rounds. A first attempt may have failed because of a leader or a partition that
   * this read does not need, so fewer reads share a retry.
   */
  #sharingKey(partitions: readonly number[], { isRetry, isSeparate }: RoundKind): string {
    if (isSeparate) return isRetry ? `partition ${partitions[0]}` : `leader ${this.#leaderOf(partitions[0]!)}`;
    if (!isRetry) return 'all';
    const nodeIds = [...this.#leaders(partitions).keys()].sort((a, b) => (a < b ? -1 : 1));
    return `leaders ${nodeIds.join(' ')}`;
  }

  #join(partitions: readonly number[], kind: RoundKind): Promise<Confirmed> {
    const key = this.#sharingKey(partitions, kind);
    const known = this.#rounds.get(key);
    if (known !== undefined) return known.join(partitions);
    const rounds = new SharedRounds(
      this.#clock,
      (all, onFenced) => this.#round(all, onFenced, kind),
      () => this.#rounds.delete(key),
    );
    this.#rounds.set(key, rounds);
    return rounds.join(partitions);
  }

  async #round(partitions: readonly number[], onFenced: () => void, kind: RoundKind): Promise<Confirmed> {
    const { host, engine } = this.#options;
    const { isRetry, isSeparate } = kind;
    if ((isRetry && !isSeparate) || (this.#fenceMs > FENCE_MS && !this.#haveJustConfirmed(partitions))) {
      // Without a fence, so that writes elsewhere don't wait for a leader that is silent or can't
      // commit.
      await this.#callLeaders(partitions, { ...NO_FIELDS, step: 'close', revision: host.now() }, SETTLE_MS, () => {});
    }
    const restMs = this.#restUntilMs - this.#clock.monotonicMs();
    if (restMs > 0) await sleep(this.#clock, restMs);
    const from = Math.max(host.now(), engine.history.floor);
    const fenceMs = this.#fenceMs;
    const durationMs = fenceMs + this.#travelMs;
    const pin = engine.history.pin(from);
    const startedMs = this.#clock.monotonicMs();
    this.rounds++;
    try {
      const run = (fenced: readonly number[]): Promise<Confirmed> => {
        const leaders = this.#leaders(fenced);
        const mayClose = isSeparate && fenced === partitions && leaders.size === 1;
        return new TimestampRound({
          leaders,
          from,
          durationMs,
          timeoutMs: (mayClose && isRetry ? SETTLE_MS : fenceMs) + RESPONSE_MS,
          separate: mayClose ? { witnesses: isRetry ? [] : this.#ownWitnesses(partitions) } : undefined,
          call: (nodeId, request, timeoutMs) => this.#call(nodeId, request, timeoutMs),
          onFenced,
        }).run();
      };
      const confirmed = await this.#withPrimaries(partitions, run);
      const nowMs = this.#clock.monotonicMs();
      for (const partition of partitions) this.#confirmedMs[partition] = nowMs;
      // The rounds of a busy cluster vary, so halving after one short round would soon make a round fail.
      if (nowMs - startedMs > SMALL_PART * fenceMs + this.#travelMs) this.#lastLongRoundMs = nowMs;
      else if (nowMs - this.#lastLongRoundMs >= CALM_MS) this.#fenceMs = Math.max(FENCE_MS, fenceMs / 2);
      return confirmed;
    } catch (error) {
      this.failedRounds++;
      this.#confirmedMs.fill(-Infinity);
      if (error instanceof CairnError && error.code === FENCE_ENDED) {
        this.endedFences++;
        this.#lastLongRoundMs = this.#clock.monotonicMs();
        this.#fenceMs = Math.max(this.#fenceMs, Math.min(2 * fenceMs, MAX_FENCE_MS));
        this.#restUntilMs = this.#clock.monotonicMs() + durationMs;
      }
      throw error;
    } finally {
      // By then the reads that share the round have pinned its timestamp.
      this.#clock.defer(() => pin.release());
    }
  }

  /** A witness must write its clock bound to the log. So a node with a full or slow disk offers none. */
  #ownWitnesses(partitions: readonly number[]): readonly Witness[] {
    const { groups, proposing } = this.#options.host;
    if (proposing.isUnable) return [];
    return localWitnesses(groups, partitions).filter(({ partition }) => groups[partition]!.isCurrent);
  }

  #haveJustConfirmed(partitions: readonly number[]): boolean {
    const sinceMs = this.#clock.monotonicMs() - SETTLE_MS;
    return partitions.every((partition) => this.#confirmedMs[partition]! >= sinceMs);
  }

  /**
   * Whether an intent has committed is decided in the primary partition of its transaction. So those
   * partitions need a fence too, and the round is repeated if one had none (rule instants-hold-homes).
   */
  async #withPrimaries(
    partitions: readonly number[],
    run: (fenced: readonly number[]) => Promise<Confirmed>,
  ): Promise<Confirmed> {
    let fenced = partitions;
    for (;;) {
      const confirmed = await run(fenced);
      const missing = [...confirmed.primaries].filter((primary) => !confirmed.indexes.has(primary));
      if (missing.length === 0) return confirmed;
      this.repeatedRounds++;
      fenced = [...fenced, ...missing];
    }
  }

  /**
   * Waits until the local replicas have applied these indexes, but at most `replicaTimeoutMs`: other nodes
   * have the data too.
   */
  async #awaitLocalReplicas(
    partitions: readonly number[],
    indexes: ReadonlyMap<number, number>,
    revision: Revision,
  ): Promise<CompleteIndexes> {
    const { groups } = this.#options.host;
    const here = partitions.filter((partition) => {
      const { isCurrent, appliedIndex } = groups[partition]!;
      return isCurrent && appliedIndex >= this.#missed[partition]!;
    });
    const needed = bugPlanted('cluster-scan-before-applied') ? () => 0 : (partition: number) => indexes.get(partition)!;
    const reached = allReached(
      this.#options,
      here.map((partition) => groups[partition]!),
      here.map(needed),
      revision,
      this.#options.replicaTimeoutMs ?? Infinity,
    );
    // Mostly there is nothing to wait for.
    if (reached !== null) {
      await reached.catch((error: unknown) => {
        if (!(error instanceof CairnError) || error.code !== IS_BEHIND) throw error;
        for (const partition of here) {
          const index = needed(partition);
          if (groups[partition]!.appliedIndex < index) this.#missed[partition] = index;
        }
      });
    }
    for (const partition of partitions) {
      if (this.#complete[partition]! >= revision) continue;
      this.#complete[partition] = revision;
      this.#completeIndex[partition] = needed(partition);
    }
    return this.#completeIndexes(partitions);
  }

  #completeIndexes(partitions: readonly number[]): CompleteIndexes {
    const indexes: number[] = [];
    for (const partition of partitions) indexes[partition] = this.#completeIndex[partition]!;
    return { get: (partition) => indexes[partition] };
  }

  // --- Requests to the leaders.

  #leaders(partitions: readonly number[]): ReadonlyMap<string, readonly number[]> {
    return Map.groupBy(partitions, (partition) => this.#leaderOf(partition));
  }

  #leaderOf(partition: number): string {
    const { host } = this.#options;
    const group = host.groups[partition]!;
    const nodeId = host.leaderOf(group);
    if (nodeId === null) throw host.notServing(group);
    return nodeId;
  }

  async #callLeaders(
    partitions: readonly number[],
    request: TimestampRequest,
    timeoutMs: number,
    onResponse: (nodeId: string, led: readonly number[], response: TimestampResponse) => void,
  ): Promise<void> {
    await Promise.all(
      Array.from(this.#leaders(partitions), async ([nodeId, led]) => {
        const response = await this.#call(nodeId, { ...request, partitions: led }, timeoutMs);
        onResponse(nodeId, led, response);
      }),
    );
  }

  get #travelMs(): number {
    return bugPlanted('latency-fence-too-short') ? 0 : ROUND_TRIPS * this.#options.roundTrips.longestMs;
  }

  #call(nodeId: string, request: TimestampRequest, workMs: number): Promise<TimestampResponse> {
    const { nodeId: self, fences } = this.#options;
    const timeoutMs = workMs + this.#travelMs;
    failpoint('cluster-instant-asked');
    const response = nodeId === self ? fences.handle(request) : this.#ask(nodeId, request, timeoutMs);
    return new Promise((resolve, reject) => {
      const timer = this.#clock.setTimer(timeoutMs, () =>
        reject(new CairnError('unavailable', `node "${nodeId}" did not respond to a scan within ${timeoutMs} ms`)),
      );
      response.finally(() => timer.cancel()).then(resolve, reject);
    });
  }

  async #ask(nodeId: string, request: TimestampRequest, timeoutMs: number): Promise<TimestampResponse> {
    const { ask, host } = this.#options;
    const response = await ask(nodeId, request, timeoutMs).catch(lost);
    const hasUsedWitnesses = request.separate && response.fenceId === NO_FENCE && request.witnesses.length > 0;
    if (hasUsedWitnesses) await bindWitnesses(host, request.witnesses, response.revision);
    return response;
  }

  /** Repeats `work` after random pauses until the request timeout. */
  async #untilDeadline<T>(work: (attempt: number) => Promise<T>): Promise<T> {
    const { random, requestTimeoutMs } = this.#options;
    const deadlineMs = this.#clock.monotonicMs() + requestTimeoutMs;
    for (let attempt = 0; ; attempt++) {
      try {
        return await work(attempt);
      } catch (error) {
        // A node of another version would respond the same again.
        if (!(error instanceof CairnError) || error.code === 'protocol_error') throw error;
        this.#options.directory.hurry();
        const maxMs = Math.min(LAST_PAUSE_MS, FIRST_PAUSE_MS * 2 ** Math.min(attempt, 10));
        const pauseMs = 1 + (random.uint32() / 2 ** 32) * maxMs;
        if (this.#clock.monotonicMs() + pauseMs >= deadlineMs) {
          const text =
            `could not get a consistent view of several partitions within ${requestTimeoutMs} ms: ` +
            `${error.message}`;
          throw new CairnError('unavailable', text, { cause: error });
        }
        await sleep(this.#clock, pauseMs);
      }
    }
  }
}

/**
 * A lost request and an ended fence share one error code. Only the leader may report an ended
 * fence, so a lost request becomes `unavailable`.
 */
function lost(error: unknown): never {
  if (!(error instanceof CairnError) || error.extra?.['outcome'] !== 'unknown') throw error;
  throw new CairnError('unavailable', error.message, { cause: error });
}
