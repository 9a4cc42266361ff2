// A ReadIndex round for each group costs more than the read that waits for it: with 64 partitions,
// few reads share one. But of three voters any two are a quorum. If the leader and one follower are
// both in the leader's term after a read began, nobody has led a later term before it began, and
// the leader's commit index covers every write that was answered (rule pairs-confirm-reads).
//
// So in each round this node asks another node at most once, for all partitions with new
// reads: the leader where it follows, and one follower where it leads. No Raft core takes part, and
// no clock is trusted. Whatever is unusual is confirmed by a ReadIndex round.

import { errorOrThrow } from '../../../base/errors.ts';
import { bugPlanted } from '../../../base/mutations.ts';
import type { Revision } from '../../../base/times.ts';
import type { ClusterContext } from '../../../replication/cluster/context.ts';
import type { Group } from '../../../replication/groups/group.ts';
import type { MemberId } from '../../../replication/raft/entry.ts';
import type { Raft } from '../../../replication/raft/raft.ts';
import type { Freshness } from '../freshness.ts';
import { ReadConfirmation } from '../read-confirmation.ts';
import { cover } from '../set-cover.ts';
import {
  areQuorum,
  CONFIRM,
  confirmTerms,
  NOT_CONFIRMED,
  type ConfirmedTerms,
  type TermQuestion,
} from './confirm-rpc.ts';
import type { RankedPeer, PeerRanks } from './peer-ranks.ts';
import type { RoundSchedule } from './round-schedule.ts';

interface Question extends TermQuestion {
  readonly raft: Raft;
  /** The commit index if this node leads, otherwise null. */
  readonly ownIndex: number | null;
  readonly confirmation: ReadConfirmation;
}

export class Confirmations {
  readonly #context: ClusterContext;
  readonly #freshness: Freshness<Group>;
  readonly #peers: PeerRanks;
  readonly #schedule: RoundSchedule;
  /** The confirmations of the next round. */
  #collected: ReadConfirmation[] = [];
  /** The same confirmations, by partition. */
  readonly #next: (ReadConfirmation | null)[];

  constructor(context: ClusterContext, freshness: Freshness<Group>, peers: PeerRanks, schedule: RoundSchedule) {
    this.#context = context;
    this.#freshness = freshness;
    this.#peers = peers;
    this.#schedule = schedule;
    this.#next = context.host.groups.map(() => null);
    schedule.onRound((asked) => this.#send(asked));
    context.serve(CONFIRM, async (questions) => confirmTerms(context.host, questions));
  }

  /** Adds a get to the next round. A round in progress is older than the get (rule reads-join-later-rounds). */
  next(group: Group): ReadConfirmation {
    let confirmation = this.#next[group.partition];
    if (confirmation?.isPending !== true) {
      confirmation = this.#next[group.partition] = new ReadConfirmation(group, this.#context.clock.monotonicMs());
      this.#collected.push(confirmation);
    }
    this.#schedule.collected();
    return confirmation;
  }

  /**
   * The leader's half of a confirmation, for a node that asks a follower itself (remote-gets.ts). Returns null unless
   * this node leads the group, and forms a quorum with any other voter.
   */
  asLeader(group: Group): ReadConfirmation | null {
    const { raft } = group;
    const { joint, voters } = raft.configuration;
    if (!group.isServing || !group.isCurrent || !this.#usesPairs(group) || joint || !voters.includes(raft.id))
      return null;
    const confirmation = new ReadConfirmation(group, this.#context.clock.monotonicMs());
    this.#endAtIndex(confirmation, raft.commitIndex, this.#context.host.now());
    return confirmation;
  }

  #send(asked: Set<RankedPeer>): void {
    const collected = this.#collected;
    if (collected.length === 0) return;
    this.#collected = [];
    const paired: ReadConfirmation[] = [];
    const lists: (readonly RankedPeer[])[] = [];
    for (const confirmation of collected) {
      const { group } = confirmation;
      if (!bugPlanted('read-joins-earlier-round')) this.#next[group.partition] = null;
      const candidates = this.#candidatesOf(group);
      if (candidates === null) this.#passReadIndex(confirmation);
      else {
        paired.push(confirmation);
        lists.push(candidates);
      }
    }
    const byNode = new Map<RankedPeer, Question[]>();
    cover(lists, asked).forEach((peer, i) => {
      const question = questionOf(paired[i]!, peer);
      const questions = byNode.get(peer);
      if (questions === undefined) byNode.set(peer, [question]);
      else questions.push(question);
    });
    for (const [peer, questions] of byNode) {
      this.#schedule.ask(CONFIRM, peer, questions, (response) => {
        if (response !== null) this.#answered(peer, questions, response);
        else for (const { confirmation } of questions) this.#passReadIndex(confirmation);
      });
    }
  }

  #usesPairs({ raft }: Group): boolean {
    const { length } = raft.configuration.voters;
    return (length === 2 || length === 3) && !raft.repairing;
  }

  /** The nodes that may confirm the reads of the group; null if there are none. */
  #candidatesOf(group: Group): readonly RankedPeer[] | null {
    if (!this.#usesPairs(group)) return null;
    const { roundTrips, engine } = this.#context;
    const bound = this.#freshness.keep(group);
    // An absent key would need a ReadIndex round after the confirmation: a second round trip.
    if (roundTrips.longestMs > 0 && engine.history.floor > bound) return null;
    const peers: RankedPeer[] = [];
    for (const { id, nodeId } of group.raft.configuration.members) {
      if (canConfirm(group, id)) peers.push(this.#peers.of(nodeId));
    }
    return peers.length === 0 ? null : this.#peers.candidates(peers[0]!, peers[1]);
  }

  #answered(peer: RankedPeer, questions: readonly Question[], { clock, indexes }: ConfirmedTerms): void {
    const latest = Math.max(clock, this.#context.host.now());
    questions.forEach(({ raft, ownIndex, confirmation }, i) => {
      const index = indexes[i] ?? NOT_CONFIRMED;
      if (index !== NOT_CONFIRMED && confirmation.group.raft === raft) {
        return this.#endAtIndex(confirmation, ownIndex ?? index, latest);
      }
      // The other follower may be of more use.
      if (ownIndex !== null) this.#peers.failed(peer);
      this.#passReadIndex(confirmation);
    });
  }

  /** A pair binds no clock, so the bound comes from an earlier ReadIndex round. */
  #endAtIndex(confirmation: ReadConfirmation, index: number, clock: Revision): void {
    const { group } = confirmation;
    const { raft } = group;
    const timestamp = Math.max(clock, group.lastRevision, raft.latestTimestamp);
    const bound = this.#freshness.keep(group);
    const applying = bugPlanted('pair-read-before-applied') ? null : this.#context.host.whenReached(group, index);
    if (applying === null) return confirmation.succeed(raft, timestamp, bound);
    applying.then(
      () => confirmation.succeed(raft, timestamp, bound),
      (error: unknown) => confirmation.fail(errorOrThrow(error)),
    );
  }

  #passReadIndex(confirmation: ReadConfirmation): void {
    const { raft } = confirmation.group;
    this.#freshness.pass(confirmation.group).then(
      ({ timestamp }) => confirmation.succeed(raft, timestamp, timestamp),
      (error: unknown) => confirmation.fail(errorOrThrow(error)),
    );
  }
}

/** Whether the member forms a quorum with the local member, and one of the two is the leader. */
function canConfirm({ raft, isServing }: Group, member: MemberId): boolean {
  return (isServing || member === raft.leader) && areQuorum(raft.configuration, raft.id, member);
}

function questionOf(confirmation: ReadConfirmation, peer: RankedPeer): Question {
  const { group } = confirmation;
  const { raft, partition, isServing } = group;
  const to = raft.configuration.members.find(({ id, nodeId }) => nodeId === peer.nodeId && canConfirm(group, id))!;
  const ownIndex = isServing ? raft.commitIndex : null;
  return { partition, term: raft.term, from: raft.id, to: to.id, raft, ownIndex, confirmation };
}
