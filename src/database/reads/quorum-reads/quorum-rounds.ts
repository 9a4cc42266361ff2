// A ReadIndex round for each group costs more than the read that waits for it: with 64 partitions,
// few reads share one. But of three voters any two are a quorum. If the leader and one follower are
// both in the leader's term after a read began, nobody has led a later term before it began, and
// the leader's commit index covers every write that was answered (rule pairs-confirm-reads).
//
// So in each round this node asks another node at most once, for all partitions with new
// reads: the leader where it follows, and one follower where it leads. No Raft core takes part, and
// no clock is trusted. Whatever is unusual is left to a ReadIndex round.

import { bugPlanted } from '../../../base/mutations.js';
import type { Revision } from '../../../base/times.js';
import type { GroupHost } from '../../../replication/groups/group-host.js';
import type { Group } from '../../../replication/groups/group.js';
import type { MemberId } from '../../../replication/raft/entry.js';
import type { Raft } from '../../../replication/raft/raft.js';
import { CONFIRM, NOT_CONFIRMED, areQuorum, type Confirmation, type TermQuestion } from './confirm-rpc.js';
import { cover } from '../set-cover.js';
import type { RankedPeer, PeerRanks } from './peer-ranks.js';
import type { RoundSchedule } from './round-schedule.js';

/** Exactly one of these is called for the reads of a partition and round. */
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

export class QuorumRounds<Read> {
  readonly #host: GroupHost;
  readonly #peers: PeerRanks;
  readonly #schedule: RoundSchedule;
  readonly #listener: RoundListener<Read>;
  /** The reads of the next round. */
  #collected = new Map<Group, Read[]>();

  constructor(host: GroupHost, peers: PeerRanks, schedule: RoundSchedule, listener: RoundListener<Read>) {
    this.#host = host;
    this.#peers = peers;
    this.#schedule = schedule;
    this.#listener = listener;
    schedule.onRound((asked) => this.#send(asked));
  }

  /** A read never joins an exchange in progress, because the confirmation must be newer than the read. */
  add(group: Group, read: Read): void {
    const reads = this.#collected.get(group);
    if (reads === undefined) this.#collected.set(group, [read]);
    else reads.push(read);
    this.#schedule.collected();
  }

  #send(asked: Set<RankedPeer>): void {
    const collected = this.#collected;
    if (collected.size === 0) return;
    this.#collected = new Map();
    const groups: Group[] = [];
    const lists: (readonly RankedPeer[])[] = [];
    for (const [group, reads] of collected) {
      const candidates = this.#candidatesOf(group);
      if (candidates === null) this.#listener.unconfirmed(reads);
      else {
        groups.push(group);
        lists.push(candidates);
      }
    }
    const byNode = new Map<RankedPeer, Question<Read>[]>();
    cover(lists, asked).forEach((peer, i) => {
      const question = questionOf(groups[i]!, peer, collected.get(groups[i]!)!);
      const questions = byNode.get(peer);
      if (questions === undefined) byNode.set(peer, [question]);
      else questions.push(question);
    });
    for (const [peer, questions] of byNode) {
      this.#schedule.ask(CONFIRM, peer, questions, (confirmation) => {
        if (confirmation !== null) this.#answered(peer, questions, confirmation);
        else for (const { reads } of questions) this.#listener.unconfirmed(reads);
      });
    }
  }

  /** The nodes that may confirm the reads of the group; null if there are none. */
  #candidatesOf(group: Group): readonly RankedPeer[] | null {
    if (group.raft.repairing) return null;
    const peers: RankedPeer[] = [];
    for (const { id, nodeId } of group.raft.configuration.members) {
      if (canConfirm(group, id)) peers.push(this.#peers.of(nodeId));
    }
    return peers.length === 0 ? null : this.#peers.candidates(peers[0]!, peers[1]);
  }

  #answered(peer: RankedPeer, questions: readonly Question<Read>[], { clock, indexes }: Confirmation): void {
    const host = this.#host;
    const listener = this.#listener;
    const latest = Math.max(clock, host.now());
    questions.forEach(({ partition, raft, ownIndex, reads }, i) => {
      const group = host.groups[partition]!;
      const index = indexes[i] ?? NOT_CONFIRMED;
      if (index === NOT_CONFIRMED || group.raft !== raft) {
        // The other follower may be of more use.
        if (ownIndex !== null) this.#peers.failed(peer);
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

/** Whether the member forms a quorum with the local member, and one of the two is the leader. */
function canConfirm({ raft, isServing }: Group, member: MemberId): boolean {
  return (isServing || member === raft.leader) && areQuorum(raft.configuration, raft.id, member);
}

function questionOf<Read>(group: Group, peer: RankedPeer, reads: readonly Read[]): Question<Read> {
  const { raft, partition, isServing } = group;
  const to = raft.configuration.members.find(({ id, nodeId }) => nodeId === peer.nodeId && canConfirm(group, id))!;
  const ownIndex = isServing ? raft.commitIndex : null;
  return { partition, term: raft.term, from: raft.id, to: to.id, raft, ownIndex, reads };
}
