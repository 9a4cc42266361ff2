import { CairnError } from '../../base/errors.js';
import { bugPlanted } from '../../base/mutations.js';
import { failpoint } from '../../base/failpoints.js';
import { type TimestampResponse, type TimestampRequest, NO_INSTANT_ANSWER } from '../../codec/timestamp-protocol.js';
import type { Revision } from '../../lsm/row-key.js';
import type { Clock, Timer } from '../../ports/clock.js';
import type { Group } from '../../groups/group.js';
import { REVISIONS_PER_MS } from '../../groups/revision-clock.js';
import type { GroupHost } from '../../groups/group-host.js';
import { AHEAD } from '../../groups/host/cluster-clocks.js';
import { HOLD_ENDED } from './timestamp-round.js';

/** Longer than any scanner asks for. */
const MAX_HOLD_MS = 1000;
/**
 * An instant that is further behind this node's clock is moved to that. The clocks of honest
 * leaders differ by less.
 */
const BEHIND = 2 * AHEAD;
/** For all scanning nodes together. Each has one or two. */
const MAX_HOLDS = 1024;

export type HoldingHost = Pick<
  GroupHost,
  | 'groups'
  | 'now'
  | 'readToken'
  | 'latestTrusted'
  | 'rely'
  | 'notServing'
  | 'holdCommit'
  | 'whenNotHeld'
  | 'whenReached'
  | 'linearize'
>;

export type PrimariesOf = (groups: readonly Group[], revision: Revision) => readonly number[];

interface Hold {
  readonly id: number;
  /** Above it nothing commits. */
  revision: Revision;
  readonly groups: readonly Group[];
  /** The terms in which this node leads the groups. */
  readonly terms: readonly number[];
  readonly sinceMs: number;
  /** Resolves when this node's clock can't fall below the revision any more. */
  bound: Promise<void> | null;
  timer: Timer | null;
  /** Rejects the call that waits until everything below the revision is committed. */
  onEnd: (why: CairnError) => void;
}

/**
 * What the leaders on this node do for nodes that read several partitions at one instant (rule
 * scans-hold-later-commits). README.md describes the steps, and why they can't wait in a circle.
 */
export class CommitFences {
  readonly #host: HoldingHost;
  readonly #clock: Clock;
  readonly #homesOf: PrimariesOf;
  readonly #holds = new Map<number, Hold>();
  /** By partition: its holds, and the term of each. */
  readonly #byPartition: (Map<Hold, number> | undefined)[] = [];
  /**
   * By partition: no new hold begins below this revision, as a read at it was answered or soon will
   * be.
   */
  readonly #shown: Float64Array;
  /** Begins above all ids from before a restart, so an old id never names a new hold. */
  #lastId: number;
  /** Total duration of the holds that have ended. */
  heldMs = 0;

  /**
   * `homesOf`: the homes of transactions that have locked keys of these groups at or below a
   * revision.
   */
  constructor(host: HoldingHost, clock: Clock, homesOf: PrimariesOf = () => []) {
    this.#host = host;
    this.#homesOf = homesOf;
    this.#clock = clock;
    this.#shown = new Float64Array(host.groups.length);
    this.#lastId = host.readToken;
  }

  get count(): number {
    return this.#holds.size;
  }

  /** Rejects with `not_leader` or `not_ready` and nothing done, or with `unavailable`. */
  async handle(request: TimestampRequest): Promise<TimestampResponse> {
    switch (request.step) {
      case 'raise':
        return this.#raise(request);
      case 'lift':
        return this.#lift(this.#held(request.hold), request.revision);
      case 'confirm':
        return this.#confirm(this.#held(request.hold));
      case 'release': {
        const hold = this.#holds.get(request.hold);
        if (hold !== undefined) this.#end(hold, ended());
        return NO_INSTANT_ANSWER;
      }
      case 'reach':
        return this.#reach(this.#led(request.partitions), request.revision);
      case 'now':
        this.#led(request.partitions);
        return { ...NO_INSTANT_ANSWER, revision: this.#host.now() };
    }
  }

  async #raise({ revision, partitions, holdMs }: TimestampRequest): Promise<TimestampResponse> {
    const groups = this.#led(partitions);
    this.#checkTrusted(revision);
    if (this.#holds.size >= MAX_HOLDS) {
      throw new CairnError('overloaded', `${this.#holds.size} scans hold commits back already; retry`);
    }
    // A node that led nothing since its start may be far behind, and its scans would show keys that
    // have expired.
    let least = revision < this.#host.now() - BEHIND ? this.#host.now() : revision;
    if (!bugPlanted('cluster-instant-below-writes')) {
      for (const { raft, partition } of groups) least = Math.max(least, raft.latestInstant, this.#shown[partition]!);
    }
    const hold: Hold = {
      id: ++this.#lastId,
      revision: least,
      groups,
      terms: groups.map(({ raft }) => raft.term),
      sinceMs: this.#clock.monotonicMs(),
      bound: null,
      timer: null,
      onEnd: () => undefined,
    };
    this.#holds.set(hold.id, hold);
    hold.timer = this.#clock.setTimer(Math.min(holdMs, MAX_HOLD_MS), () => {
      if (bugPlanted('cluster-instant-hold-broken')) this.#letGo(hold);
      else this.#end(hold, ended());
    });
    this.#place(hold);
    failpoint('cluster-instant-held');
    const answer = { ...NO_INSTANT_ANSWER, hold: hold.id, revision: least };
    if (least > revision) return answer;
    await this.#settled(hold);
    return { ...answer, settled: true };
  }

  async #lift(hold: Hold, revision: Revision): Promise<TimestampResponse> {
    if (revision > hold.revision) {
      this.#checkTrusted(revision);
      hold.revision = revision;
      this.#place(hold);
    }
    await this.#settled(hold);
    return { ...NO_INSTANT_ANSWER, settled: true };
  }

  async #confirm(hold: Hold): Promise<TimestampResponse> {
    const { groups, revision, bound } = hold;
    // Exactly the entries at or below the instant are committed.
    const indexes = groups.map(({ raft }) => raft.commitIndex);
    const homes = bugPlanted('txn-home-not-held') ? [] : this.#homesOf(groups, revision);
    failpoint('cluster-instant-confirmed');
    const rounds = bugPlanted('cluster-instant-without-round')
      ? []
      : groups.map((group) => this.#pass(group, revision, bound));
    this.#end(hold, ended());
    await Promise.all([bound, ...rounds]);
    return { ...NO_INSTANT_ANSWER, indexes, homes };
  }

  /**
   * Passes a ReadIndex round now, and more rounds until a read was judged at `revision` or later.
   * Then all later reads are too. Before that, a lower hold of another scan may still show keys
   * that have expired by `revision`; such a hold ends soon. A later leader was elected by clocks
   * that the first round has bound. `bound` is what `GroupHost.rely` returned for `revision`.
   */
  async #pass(group: Group, revision: Revision, bound: Promise<void> | null): Promise<void> {
    const { partition, raft } = group;
    const { term } = raft;
    if (revision > this.#shown[partition]!) this.#shown[partition] = revision;
    let [clock] = await Promise.all([this.#host.linearize(group), bound]);
    while (clock < revision && raft.term === term && !bugPlanted('cluster-instant-expiry-back')) {
      await this.#host.whenNotHeld(group, revision);
      clock = await this.#host.linearize(group);
    }
  }

  /**
   * From now on nothing at or below `revision` is appended, also not by a later leader. When this
   * resolves, it is decided which of the earlier entries count.
   */
  async #reach(groups: readonly Group[], revision: Revision): Promise<TimestampResponse> {
    this.#checkTrusted(revision);
    const bound = this.#host.rely(revision);
    const indexes = groups.map(({ raft }) => raft.indexToCommit(revision));
    const applied = groups.map((group, i) => this.#host.whenReached(group, indexes[i]!));
    await Promise.all([...applied, ...groups.map((group) => this.#pass(group, revision, bound))]);
    return { ...NO_INSTANT_ANSWER, indexes };
  }

  /** Throws unless this node leads all these partitions and serves them. */
  #led(partitions: readonly number[]): readonly Group[] {
    const { groups } = this.#host;
    if (partitions.length === 0) throw new CairnError('protocol_error', 'expected partitions to read, found none');
    return partitions.map((partition) => {
      const group = groups[partition];
      if (group === undefined) {
        throw new CairnError('protocol_error', `expected a partition below ${groups.length}, found ${partition}`);
      }
      if (!group.isServing) throw this.#host.notServing(group);
      return group;
    });
  }

  /**
   * The instant becomes the time of the partitions, so one wrong clock must not set it (rule
   * revisions-only-rise).
   */
  #checkTrusted(revision: Revision): void {
    const latest = this.#host.latestTrusted;
    if (revision <= latest) return;
    const found = `${Math.ceil((revision - latest) / REVISIONS_PER_MS / 1000)} s beyond`;
    throw new CairnError(
      'unavailable',
      `expected an instant near the clocks of the cluster to read at, found one ${found}`,
    );
  }

  #held(id: number): Hold {
    const hold = this.#holds.get(id);
    if (hold === undefined) throw ended();
    if (isUnbroken(hold) || bugPlanted('cluster-instant-hold-broken')) return hold;
    const error = new CairnError('unavailable', 'the leader of a partition has changed since the scan began');
    this.#end(hold, error);
    throw error;
  }

  /** Applies the hold to its groups. In each group the lowest hold counts. */
  #place(hold: Hold): void {
    hold.bound = this.#host.rely(hold.revision);
    hold.bound?.catch(() => undefined);
    hold.groups.forEach((group, i) => {
      const holds = (this.#byPartition[group.partition] ??= new Map());
      holds.set(hold, hold.terms[i]!);
      this.#enforce(group, holds);
    });
  }

  #end(hold: Hold, why: CairnError): void {
    if (!this.#holds.delete(hold.id)) return;
    hold.timer?.cancel();
    this.heldMs += this.#clock.monotonicMs() - hold.sinceMs;
    this.#letGo(hold);
    hold.onEnd(why);
  }

  #letGo(hold: Hold): void {
    for (const group of hold.groups) {
      const holds = this.#byPartition[group.partition]!;
      holds.delete(hold);
      this.#enforce(group, holds);
    }
  }

  #enforce(group: Group, holds: ReadonlyMap<Hold, number>): void {
    let lowest = Infinity;
    for (const [{ revision }, term] of holds) if (term === group.raft.term) lowest = Math.min(lowest, revision);
    this.#host.holdCommit(group, lowest);
  }

  /**
   * Resolves when everything at or below the hold's revision is committed and applied here. Rejects
   * if the hold breaks before.
   */
  async #settled(hold: Hold): Promise<void> {
    if (bugPlanted('cluster-instant-unsettled')) return;
    const applying: Promise<void>[] = [];
    for (const group of hold.groups) {
      const applied = this.#host.whenReached(group, group.raft.indexToCommit(hold.revision));
      if (applied !== null) applying.push(applied);
    }
    if (applying.length === 0) return;
    const broken = new Promise<never>((_resolve, reject) => {
      hold.onEnd = reject;
    });
    await Promise.race([Promise.all(applying), broken]).catch((error: unknown) => {
      this.#end(hold, ended());
      throw error;
    });
    hold.onEnd = () => undefined;
    this.#held(hold.id);
  }
}

function isUnbroken({ groups, terms }: Hold): boolean {
  return groups.every(({ raft }, i) => raft.role === 'leader' && raft.term === terms[i]);
}

function ended(): CairnError {
  return new CairnError(HOLD_ENDED, 'the hold for a scan has ended before all leaders had confirmed it');
}
