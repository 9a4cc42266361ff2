// The leader's side of a read timestamp (rule scans-hold-later-commits).
//
// A snapshot read needs a moment at which exactly the entries at or below its timestamp are
// committed in all its partitions. So each leader sets a commit fence: it continues appending and
// replicating, but commits nothing above the timestamp until the reader confirms. A fence ends by
// itself, so a reader that dies delays writes only briefly. README.md says why fences cannot
// deadlock.
//
// A read of one partition needs no such moment, because the log orders all its writes. The leader
// only closes the timestamp (rule single-partition-reads-close).

import { CairnError } from '../../../base/errors.ts';
import { bugPlanted } from '../../../base/mutations.ts';
import { failpoint } from '../../../base/failpoints.ts';
import { REVISIONS_PER_MS, type Revision } from '../../../base/times.ts';
import {
  type TimestampResponse,
  type TimestampRequest,
  type Witness,
  EMPTY_TIMESTAMP_RESPONSE,
} from '../../../encoding/codec/timestamp-protocol.ts';
import { MAX_ROUND_TRIP_MS } from '../../../replication/peers/round-trips.ts';
import type { Clock, Timer } from '../../../ports/clock.ts';
import type { Group } from '../../../replication/groups/group.ts';
import type { GroupHost } from '../../../replication/groups/group-host.ts';
import { AHEAD } from '../../../replication/groups/host/cluster-clocks.ts';
import type { Transactions } from '../../transactions/transactions.ts';
import { FENCE_ENDED } from './timestamp-round.ts';
import { isStillInTerm, isWitnessed, leaderChanged, localWitnesses } from './witnesses.ts';

/** This is longer than any reader requests. */
const MAX_FENCE_MS = 1000 + 4 * MAX_ROUND_TRIP_MS;
/** A read timestamp that lags this node's clock by more is raised to the clock. Correct clocks differ by less. */
const BEHIND = 2 * AHEAD;
/** This limits all scanning nodes together. Each has one or two fences. */
const MAX_FENCES = 1024;

export type FencingHost = Pick<
  GroupHost,
  | 'groups'
  | 'now'
  | 'readToken'
  | 'latestTrusted'
  | 'raiseClockDurably'
  | 'notServing'
  | 'fenceCommits'
  | 'whenNotFenced'
  | 'whenReached'
  | 'linearize'
>;

export type Intents = Pick<Transactions, 'primariesOf' | 'mayHaveIntents'>;

const NO_INTENTS: Intents = { primariesOf: () => [], mayHaveIntents: () => false };

interface Fence {
  readonly id: number;
  /** Nothing above it commits. */
  revision: Revision;
  readonly groups: readonly Group[];
  /** The terms in which this node leads the groups. */
  readonly terms: readonly number[];
  /** The local followers whose terms the reader has passed to other leaders. */
  readonly witnesses: readonly Witness[];
  readonly sinceMs: number;
  /** Resolves when this node's clock can't fall below the revision any more. */
  bound: Promise<void> | null;
  timer: Timer | null;
  /** Rejects the call that waits until everything below the revision is committed. */
  onEnd: ((why: CairnError) => void) | null;
}

/** Serves the timestamp requests for the partitions that this node leads. */
export class CommitFences {
  readonly #host: FencingHost;
  readonly #clock: Clock;
  readonly #intents: Intents;
  readonly #fences = new Map<number, Fence>();
  /** By partition: its fences, and the term of each. */
  readonly #byPartition: (Map<Fence, number> | undefined)[] = [];
  /** By partition: no new fence begins below this revision, as a read at it was answered or soon will be. */
  readonly #shown: Float64Array;
  /** Begins above all ids from before a restart, so an old id never names a new fence. */
  #lastId: number;
  /** Total duration of the fences that have ended. */
  fencedMs = 0;

  constructor(host: FencingHost, clock: Clock, intents: Intents = NO_INTENTS) {
    this.#host = host;
    this.#intents = intents;
    this.#clock = clock;
    this.#shown = new Float64Array(host.groups.length);
    this.#lastId = host.readToken;
  }

  get count(): number {
    return this.#fences.size;
  }

  /** Rejects with `not_leader` or `not_ready` and nothing done, or with `unavailable`. */
  async handle(request: TimestampRequest): Promise<TimestampResponse> {
    switch (request.step) {
      case 'fence': {
        const groups = this.#led(request.partitions);
        const revision = this.#readTimestamp(groups, request.revision);
        if (!request.separate || this.#haveIntents(groups)) return this.#fence(groups, revision, request);
        return this.#close(groups, revision, request.witnesses);
      }
      case 'advance':
        return this.#advance(this.#unbroken(request.fenceId), request.revision);
      case 'confirm':
        return this.#confirm(this.#unbroken(request.fenceId), request.witnesses);
      case 'release': {
        const fence = this.#fences.get(request.fenceId);
        if (fence !== undefined) this.#end(fence);
        return EMPTY_TIMESTAMP_RESPONSE;
      }
      case 'close':
        this.#checkTrusted(request.revision);
        return this.#close(this.#led(request.partitions), request.revision, []);
      case 'now':
        this.#led(request.partitions);
        return { ...EMPTY_TIMESTAMP_RESPONSE, revision: this.#host.now() };
    }
  }

  /** The reader's proposal, raised to every entry and every earlier read of these groups. */
  #readTimestamp(groups: readonly Group[], proposed: Revision): Revision {
    this.#checkTrusted(proposed);
    // A node that led nothing since its start may be far behind, and its scans would show keys that
    // have expired.
    let lowest = proposed < this.#host.now() - BEHIND ? this.#host.now() : proposed;
    if (bugPlanted('cluster-instant-below-writes')) return lowest;
    for (const { raft, partition } of groups) lowest = Math.max(lowest, raft.latestTimestamp, this.#shown[partition]!);
    return lowest;
  }

  /** Another partition decides the outcome of an intent, so the read depends on that partition too. */
  #haveIntents(groups: readonly Group[]): boolean {
    if (bugPlanted('cluster-single-read-over-intents')) return false;
    return groups.some((group) => this.#intents.mayHaveIntents(group));
  }

  async #fence(groups: readonly Group[], lowest: Revision, request: TimestampRequest): Promise<TimestampResponse> {
    const { revision, witnessedPartitions, durationMs } = request;
    if (this.#fences.size >= MAX_FENCES) {
      throw new CairnError(
        'overloaded',
        `this node is overloaded: it is already preparing ${this.#fences.size} scans; retry`,
      );
    }
    const fence: Fence = {
      id: ++this.#lastId,
      revision: lowest,
      groups,
      terms: groups.map(({ raft }) => raft.term),
      witnesses: localWitnesses(this.#host.groups, witnessedPartitions),
      sinceMs: this.#clock.monotonicMs(),
      bound: null,
      timer: null,
      onEnd: null,
    };
    this.#fences.set(fence.id, fence);
    fence.timer = this.#clock.setTimer(Math.min(durationMs, MAX_FENCE_MS), () => {
      if (bugPlanted('cluster-instant-hold-broken')) this.#lift(fence);
      else this.#end(fence);
    });
    this.#apply(fence);
    failpoint('cluster-instant-held');
    const response = { ...EMPTY_TIMESTAMP_RESPONSE, fenceId: fence.id, revision: lowest, witnesses: fence.witnesses };
    if (lowest > revision) return response;
    await this.#settled(fence);
    return { ...response, settled: true };
  }

  async #advance(fence: Fence, revision: Revision): Promise<TimestampResponse> {
    if (revision > fence.revision) {
      this.#checkTrusted(revision);
      fence.revision = revision;
      this.#apply(fence);
    }
    await this.#settled(fence);
    return { ...EMPTY_TIMESTAMP_RESPONSE, settled: true };
  }

  async #confirm(fence: Fence, witnesses: readonly Witness[]): Promise<TimestampResponse> {
    const { groups, revision, bound } = fence;
    // Exactly the entries at or below the timestamp are committed.
    const indexes = groups.map(({ raft }) => raft.commitIndex);
    const primaries = bugPlanted('txn-home-not-held') ? [] : this.#intents.primariesOf(groups, revision);
    failpoint('cluster-instant-confirmed');
    const rounds = this.#passAll(groups, revision, bound, witnesses);
    this.#end(fence);
    await Promise.all([bound, ...rounds]);
    return { ...EMPTY_TIMESTAMP_RESPONSE, indexes, primaries };
  }

  /** Confirms that this node leads the groups: by witnesses if they suffice, otherwise by ReadIndex rounds. */
  #passAll(
    groups: readonly Group[],
    revision: Revision,
    bound: Promise<void> | null,
    witnesses: readonly Witness[],
  ): (Promise<void> | null)[] {
    if (bugPlanted('cluster-instant-without-round')) return [];
    return groups.map((group) =>
      isWitnessed(group, witnesses) ? this.#passWitnessed(group, revision) : this.#pass(group, revision, bound),
    );
  }

  /**
   * Passes a ReadIndex round now, and more rounds until a read was judged at `revision` or later.
   * Then all later reads are too. Before that, a lower fence of another scan may still show keys
   * that have expired by `revision`; such a fence ends soon. A later leader was elected by clocks
   * that the first round has bound. `bound` is what `GroupHost.raiseClockDurably` returned for `revision`.
   */
  async #pass(group: Group, revision: Revision, bound: Promise<void> | null): Promise<void> {
    const { partition, raft } = group;
    const { term } = raft;
    if (revision > this.#shown[partition]!) this.#shown[partition] = revision;
    let [clock] = await Promise.all([this.#host.linearize(group), bound]);
    while (clock < revision && raft.term === term && !bugPlanted('cluster-instant-expiry-back')) {
      await this.#host.whenNotFenced(group, revision);
      clock = await this.#host.linearize(group);
    }
  }

  /** Like `#pass`, without a round. Once the lower fences have ended, every read is judged at `revision` or later. */
  #passWitnessed(group: Group, revision: Revision): Promise<void> | null {
    if (revision > this.#shown[group.partition]!) this.#shown[group.partition] = revision;
    return bugPlanted('cluster-instant-expiry-back') ? null : this.#host.whenNotFenced(group, revision);
  }

  /**
   * From now on nothing at or below `revision` is appended, also not by a later leader. When this resolves,
   * each earlier entry is either committed or lost.
   */
  async #close(
    groups: readonly Group[],
    revision: Revision,
    witnesses: readonly Witness[],
  ): Promise<TimestampResponse> {
    const bound = this.#host.raiseClockDurably(revision);
    const indexes = groups.map(({ raft }) =>
      bugPlanted('cluster-close-at-commit') ? raft.commitIndex : raft.indexToCommit(revision),
    );
    const applied = groups.map((group, i) => this.#host.whenReached(group, indexes[i]!));
    await Promise.all([bound, ...applied, ...this.#passAll(groups, revision, bound, witnesses)]);
    return { ...EMPTY_TIMESTAMP_RESPONSE, revision, indexes };
  }

  /** Throws unless this node leads all these partitions and serves them. */
  #led(partitions: readonly number[]): readonly Group[] {
    const { groups } = this.#host;
    if (partitions.length === 0)
      throw new CairnError('protocol_error', 'another node sent a scan request that names no partition');
    return partitions.map((partition) => {
      const group = groups[partition];
      if (group === undefined) {
        throw new CairnError(
          'protocol_error',
          `another node asked to scan partition ${partition}, but the cluster has only ${groups.length} partitions`,
        );
      }
      if (!group.isServing) throw this.#host.notServing(group);
      return group;
    });
  }

  /**
   * The timestamp becomes the time of the partitions, so one wrong clock must not set it (rule
   * revisions-only-rise).
   */
  #checkTrusted(revision: Revision): void {
    const latest = this.#host.latestTrusted;
    if (revision <= latest) return;
    const found = `${Math.ceil((revision - latest) / REVISIONS_PER_MS / 1000)} s ahead of`;
    throw new CairnError(
      'unavailable',
      `the scan was rejected, because its timestamp is ${found} the cluster's clocks; check the clocks of the nodes`,
    );
  }

  #unbroken(id: number): Fence {
    const fence = this.#fences.get(id);
    if (fence === undefined) throw ended();
    const hasWitnesses = fence.witnesses.every((witness) => isStillInTerm(this.#host.groups, witness));
    if ((isUnbroken(fence) && hasWitnesses) || bugPlanted('cluster-instant-hold-broken')) return fence;
    const error = leaderChanged();
    this.#end(fence, error);
    throw error;
  }

  /** Applies the fence to its groups. In each group the lowest fence applies. */
  #apply(fence: Fence): void {
    fence.bound = this.#host.raiseClockDurably(fence.revision);
    fence.bound?.catch(() => undefined);
    fence.groups.forEach((group, i) => {
      const fences = (this.#byPartition[group.partition] ??= new Map());
      fences.set(fence, fence.terms[i]!);
      this.#enforce(group, fences);
    });
  }

  #end(fence: Fence, why?: CairnError): void {
    if (!this.#fences.delete(fence.id)) return;
    fence.timer?.cancel();
    this.fencedMs += this.#clock.monotonicMs() - fence.sinceMs;
    this.#lift(fence);
    fence.onEnd?.(why ?? ended());
  }

  #lift(fence: Fence): void {
    for (const group of fence.groups) {
      const fences = this.#byPartition[group.partition]!;
      fences.delete(fence);
      this.#enforce(group, fences);
    }
  }

  #enforce(group: Group, fences: ReadonlyMap<Fence, number>): void {
    let lowest = Infinity;
    for (const [{ revision }, term] of fences) if (term === group.raft.term) lowest = Math.min(lowest, revision);
    this.#host.fenceCommits(group, lowest);
  }

  /**
   * Resolves when everything at or below the fence's revision is committed and applied here.
   * Rejects if the fence breaks before.
   */
  async #settled(fence: Fence): Promise<void> {
    if (bugPlanted('cluster-instant-unsettled')) return;
    const applying: Promise<void>[] = [];
    for (const group of fence.groups) {
      const applied = this.#host.whenReached(group, group.raft.indexToCommit(fence.revision));
      if (applied !== null) applying.push(applied);
    }
    if (applying.length === 0) return;
    const broken = new Promise<never>((_resolve, reject) => {
      fence.onEnd = reject;
    });
    await Promise.race([Promise.all(applying), broken]).catch((error: unknown) => {
      this.#end(fence);
      throw error;
    });
    fence.onEnd = null;
    this.#unbroken(fence.id);
  }
}

function isUnbroken({ groups, terms }: Fence): boolean {
  return groups.every(({ raft }, i) => raft.role === 'leader' && raft.term === terms[i]);
}

function ended(): CairnError {
  return new CairnError(
    FENCE_ENDED,
    'the scan was interrupted before all partition leaders had agreed on the revision to read; retry',
  );
}
