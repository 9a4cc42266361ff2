// A ReadIndex round for each group costs more than the read that waits for it: with 64 partitions,
// few reads share one. But of three voters any two are a quorum. If the leader and one follower are
// both in the leader's term after a read began, nobody has led a later term before it began, and
// the leader's commit index covers every write that was answered (rule pairs-confirm-reads).
//
// So at the end of a loop turn this node asks each other node once, for all partitions with new
// reads: the leader where it follows, and one follower where it leads. No Raft core takes part, and
// no clock is trusted. Whatever is unusual is left to a ReadIndex round.

import { CairnError } from '../../../base/errors.js';
import { bugPlanted } from '../../../base/mutations.js';
import type { Revision } from '../../../base/times.js';
import type { ClusterContext } from '../../../replication/cluster/context.js';
import type { Group } from '../../../replication/groups/group.js';
import type { Member } from '../../../replication/raft/configuration.js';
import type { Raft } from '../../../replication/raft/raft.js';
import { CONFIRM, NOT_CONFIRMED, isPair, type Confirmation, type TermQuestion } from './confirm-rpc.js';

/** A node that is silent for this long delays no more reads: they pass a ReadIndex round. */
export const CONFIRM_TIMEOUT_MS = 250;
/**
 * Over slow links a rank is valid for this long, and then the measured round trip replaces it. Otherwise
 * one late response of the nearest node would send all later reads to a far one.
 */
const RANK_MS = 1000;

type PairRoundsOptions = Pick<ClusterContext, 'host' | 'clock' | 'ask' | 'roundTrips'>;

/** Exactly one of these is called for the reads of a partition and turn. */
export interface RoundListener<Read> {
  /**
   * The local replica has applied all that was answered before the reads began. Nothing that ended
   * before then has judged expiry later than `timestamp`.
   */
  confirmed(group: Group, reads: readonly Read[], timestamp: Revision): void;
  unconfirmed(reads: readonly Read[]): void;
  /** The replica has not applied the index in time, or it is gone. */
  failed(reads: readonly Read[], error: unknown): void;
}

interface Question<Read> extends TermQuestion {
  readonly raft: Raft;
  /** The commit index if this node leads, otherwise null. */
  readonly ownIndex: number | null;
  readonly reads: readonly Read[];
}

export class PairRounds<Read> {
  readonly #options: PairRoundsOptions;
  readonly #listener: RoundListener<Read>;
  /** The reads of this turn. */
  #gathered = new Map<Group, Read[]>();
  /**
   * By node: its last round trip in ms. A failure ranks behind all round trips, and behind earlier
   * failures. A leader asks the follower with the lowest rank.
   */
  readonly #ranks = new Map<string, number>();
  readonly #rankedMs = new Map<string, number>();
  #failures = 0;

  constructor(options: PairRoundsOptions, listener: RoundListener<Read>) {
    this.#options = options;
    this.#listener = listener;
  }

  /** A read never joins an exchange in progress, because the confirmation must be newer than the read. */
  add(group: Group, read: Read): void {
    if (this.#gathered.size === 0) this.#options.clock.defer(this.#endTurn);
    const reads = this.#gathered.get(group);
    if (reads === undefined) this.#gathered.set(group, [read]);
    else reads.push(read);
  }

  readonly #endTurn = (): void => {
    const gathered = this.#gathered;
    this.#gathered = new Map();
    const byNode = new Map<string, Question<Read>[]>();
    for (const [group, reads] of gathered) {
      const partner = this.#partnerOf(group);
      if (partner === undefined) {
        this.#listener.unconfirmed(reads);
        continue;
      }
      const { raft, partition, isServing } = group;
      const ownIndex = isServing ? raft.commitIndex : null;
      const question = { partition, term: raft.term, from: raft.id, to: partner.id, raft, ownIndex, reads };
      const questions = byNode.get(partner.nodeId);
      if (questions === undefined) byNode.set(partner.nodeId, [question]);
      else questions.push(question);
    }
    for (const [nodeId, questions] of byNode) this.#ask(nodeId, questions);
  };

  /** The member that forms a quorum with the local member, if one of the two is the leader. */
  #partnerOf({ raft, isServing }: Group): Member | undefined {
    const { configuration, id, leader } = raft;
    if (raft.repairing) return undefined;
    if (!isServing) return isPair(configuration, id, leader) ? configuration.member(leader) : undefined;
    let best: Member | undefined;
    for (const member of configuration.members) {
      if (!isPair(configuration, id, member.id)) continue;
      if (best === undefined || this.#rankOf(member) < this.#rankOf(best)) best = member;
    }
    return best;
  }

  #rankOf({ nodeId }: Member): number {
    const { clock, roundTrips, host } = this.#options;
    // A slow node is asked only if the other follower has failed.
    if (!host.health.isHealthy(nodeId)) return Math.max(CONFIRM_TIMEOUT_MS, this.#ranks.get(nodeId) ?? 0);
    if (roundTrips.longestMs === 0 || bugPlanted('latency-pair-read-stays-far')) return this.#ranks.get(nodeId) ?? 0;
    const isRecent = clock.monotonicMs() - (this.#rankedMs.get(nodeId) ?? -Infinity) < RANK_MS;
    return isRecent ? this.#ranks.get(nodeId)! : roundTrips.toMs(nodeId);
  }

  #rank(nodeId: string, rank: number): void {
    this.#ranks.set(nodeId, rank);
    this.#rankedMs.set(nodeId, this.#options.clock.monotonicMs());
  }

  #ask(nodeId: string, questions: readonly Question<Read>[]): void {
    const { ask, clock } = this.#options;
    const askedMs = clock.monotonicMs();
    void ask(CONFIRM, nodeId, questions, CONFIRM_TIMEOUT_MS).then(
      (confirmation) => {
        this.#rank(nodeId, Math.min(clock.monotonicMs() - askedMs, CONFIRM_TIMEOUT_MS));
        this.#answered(nodeId, questions, confirmation);
      },
      (error: unknown) => {
        if (!(error instanceof CairnError)) throw error;
        this.#rankLast(nodeId);
        for (const { reads } of questions) this.#listener.unconfirmed(reads);
      },
    );
  }

  #rankLast(nodeId: string): void {
    this.#rank(nodeId, CONFIRM_TIMEOUT_MS + ++this.#failures);
  }

  #answered(nodeId: string, questions: readonly Question<Read>[], { clock, indexes }: Confirmation): void {
    const { host } = this.#options;
    const listener = this.#listener;
    const latest = Math.max(clock, host.now());
    questions.forEach(({ partition, raft, ownIndex, reads }, i) => {
      const group = host.groups[partition]!;
      const index = indexes[i] ?? NOT_CONFIRMED;
      if (index === NOT_CONFIRMED || group.raft !== raft) {
        // The other follower may be of more use.
        if (ownIndex !== null) this.#rankLast(nodeId);
        listener.unconfirmed(reads);
        return;
      }
      const timestamp = Math.max(latest, group.lastRevision, raft.latestTimestamp);
      const applying = bugPlanted('pair-read-before-applied') ? null : host.whenReached(group, ownIndex ?? index);
      if (applying === null) listener.confirmed(group, reads, timestamp);
      else {
        applying.then(
          () => (group.raft === raft ? listener.confirmed(group, reads, timestamp) : listener.unconfirmed(reads)),
          (error: unknown) => listener.failed(reads, error),
        );
      }
    });
  }
}
