import { CairnError } from '../../../base/errors.ts';
import { failpoint } from '../../../base/failpoints.ts';
import { preferring } from '../../../base/preferring.ts';
import type { Clock } from '../../../ports/clock.ts';
import { NO_MEMBER, type MemberId } from '../../raft/entry.ts';
import type { MemberProgress, Raft } from '../../raft/raft.ts';
import type { Group } from '../group.ts';
import { HEALTHY, SLOW, type ClusterHealth } from '../health/cluster-health.ts';
import { sleep } from '../../../ports/backoff.ts';
import type { TurnSchedule } from './turn-schedule.ts';
import type { WriteOrigins } from './write-origins.ts';

/** The maximum number of concurrent leadership transfers. Each transfer blocks writes for a few milliseconds. */
const MOVES_AT_A_TIME = 8;
/** After a failed transfer, the target node is offered no group for this long: 30 s. */
const TICKS_PER_REFUSAL = 600;
/** The same backoff within the leader zone: only 15 s, because a leader outside that zone slows down every write. */
const TICKS_PER_REFUSAL_IN_LEADER_ZONE = 300;
/** The same backoff while a link of this node is down: only 1 s, because requests fail until the group has moved. */
const TICKS_PER_REFUSAL_WITH_BROKEN_LINK = 20;
const HAND_OVER_CHECK_MS = 20;
/** After an operator assigns a leader, automatic balancing leaves the group alone for this long. */
const KEPT_MS = 10 * 60_000;

/** The nodes that should have a partition's replicas, and the one that leads it by default. */
export interface LeaderGoal {
  readonly nodes: readonly string[];
  readonly leader: string | null;
}

/** What zones mean for the leaders of all groups. */
export interface LeaderZones {
  /** The nodes of the leader zone. Empty if any node may lead. */
  readonly leaders: readonly string[];
  /** The nodes in other zones than this one. */
  readonly distant: readonly string[];
}

const NO_ZONES: LeaderZones = { leaders: [], distant: [] };

/**
 * Transfers leadership of groups: into the leader zone, to the node that receives the writes, to spread leaders evenly,
 * or because this node is shutting down, is slow, has a broken link or cannot write.
 */
export class Leadership {
  readonly #groups: readonly Group[];
  readonly #clock: Clock;
  readonly #turns: TurnSchedule;
  readonly #origins: WriteOrigins;
  readonly #health: ClusterHealth;
  /** Hand-overs in progress. */
  #offered: { readonly group: Group; readonly nodeId: string; readonly term: number }[] = [];
  /** For each node whose last transfer failed, the tick of the failure, and for how long it is offered no group. */
  readonly #refusals = new Map<string, { readonly tick: number; readonly backoffTicks: number }>();
  /** The groups that this node was told to lead, and until when it keeps them. */
  readonly #kept = new Map<Group, number>();
  readonly #pins = new Map<Group, () => boolean>();
  /** The goals by partition. There are none before the first cluster map. */
  #goals: readonly LeaderGoal[] = [];
  #zones = NO_ZONES;
  #tick = 0;
  /** This node shuts down: it hands its groups over and takes none. */
  isLeaving = false;

  constructor(
    groups: readonly Group[],
    clock: Clock,
    turns: TurnSchedule,
    origins: WriteOrigins,
    health: ClusterHealth,
  ) {
    this.#health = health;
    this.#groups = groups;
    this.#clock = clock;
    this.#turns = turns;
    this.#origins = origins;
  }

  /** Sets the desired leaders that follow from the cluster map. */
  want(goals: readonly LeaderGoal[], zones: LeaderZones = NO_ZONES): void {
    // A node that refused a group while it restarted must not hold up a new leader zone.
    for (const nodeId of zones.leaders) if (!this.#zones.leaders.includes(nodeId)) this.#refusals.delete(nodeId);
    this.#goals = goals;
    this.#zones = zones;
  }

  /**
   * Hands groups to the nodes that should lead them. That is the node through which nearly all
   * writes of the group come in, or else the one that the ring names. If there is a leader zone,
   * only its nodes get groups (rule leaders-reach-their-zone). Only a voter that keeps up gets a
   * group, and only a few groups move at a time, so that clients don't notice. `tick`: Raft's ticks
   * since the start.
   */
  balance(tick: number): void {
    this.#tick = tick;
    this.#noteRefusals();
    for (const group of this.#groups) {
      const { raft } = group;
      const origin = this.#origins.tick(group.partition, raft.lastIndex, raft.role === 'leader' ? raft.term : null);
      if (this.#offered.length >= MOVES_AT_A_TIME || this.#keeps(group)) continue;
      if (!group.isServing || raft.configuration.joint || raft.transferee !== NO_MEMBER) continue;
      const isPinned = raft.isCopying || this.#pins.get(group)?.() === true;
      const preferred = isPinned ? raft.id : this.#preferredVoter(group, origin);
      const successor =
        raft.progress.find((member) => member.id === preferred && this.#canTake(group, member)) ??
        this.#successorInLeaderZone(group);
      if (successor !== undefined) this.#offer(group, successor);
    }
  }

  /**
   * When this node leads the group, `balance` leaves it here for KEPT_MS. A node that shuts down, is
   * slow, has a broken link or can't write still hands it over.
   */
  keep(group: Group): void {
    this.#kept.set(group, this.#clock.monotonicMs() + KEPT_MS);
  }

  /** While `isPinned` returns true, `balance` moves the group's leader only into the leader zone. */
  pinWhile(group: Group, isPinned: () => boolean): void {
    this.#pins.set(group, isPinned);
  }

  #keeps(group: Group): boolean {
    const untilMs = this.#kept.get(group);
    if (untilMs === undefined) return false;
    if (this.#clock.monotonicMs() < untilMs) return true;
    this.#kept.delete(group);
    return false;
  }

  /**
   * Begins to hand a group that this node leads over to `nodeId`. Throws `leadership_refused`, or
   * `not_ready` while another hand-over is in progress.
   */
  give(group: Group, nodeId: string): void {
    const { raft, partition } = group;
    const { configuration } = raft;
    const voters = configuration.members.filter(({ id }) => configuration.voters.includes(id));
    const voter = voters.find((member) => member.nodeId === nodeId);
    if (voter === undefined) {
      const names = voters.map((member) => member.nodeId).join(', ');
      throw refusal(
        `node "${nodeId}" cannot lead partition ${partition}, because it has no voting replica of it; ` +
          `choose one of ${names}`,
      );
    }
    if (raft.transferee !== NO_MEMBER) {
      throw new CairnError('not_ready', `the leadership of partition ${partition} is being handed over; retry`);
    }
    if (this.#health.rankOf(nodeId) === SLOW) {
      throw refusal(`node "${nodeId}" is slow, so it must not lead: \`cairn cluster status\` shows the cause`);
    }
    const cutOff = this.#health.brokenLinks.of(nodeId);
    if (cutOff.length > this.#health.brokenLinks.own.length) {
      throw refusal(`node "${nodeId}" must not lead, because its link to ${cutOff.join(', ')} is broken`);
    }
    const successor = raft.progress.find(({ id }) => id === voter.id);
    if (successor === undefined || !this.#canLeadSoon(successor) || raft.transferLeadership(voter.id) !== null) {
      throw refusal(
        `node "${nodeId}" is unreachable or has not caught up with partition ${partition}: retry when it has caught up`,
      );
    }
    this.#kept.delete(group);
    this.#turns.schedule(group);
  }

  /**
   * Transfers leadership to a remaining member before this member is removed. After the removal, the others would
   * ignore this node, so it could not resend a lost message. False if there is no such member or no goal.
   */
  transferBeforeRemoval(group: Group): boolean {
    const { raft } = group;
    if (raft.transferee !== NO_MEMBER) return true;
    this.#noteRefusals();
    const goal = this.#goals[group.partition];
    const successors = raft.progress.filter((member) => {
      const stays = goal?.nodes.includes(member.nodeId) === true && raft.configuration.voters.includes(member.id);
      return stays && this.#canTake(group, member);
    });
    const successor =
      successors.find(({ nodeId }) => nodeId === goal?.leader) ??
      successors.find(({ nodeId }) => this.#zones.leaders.includes(nodeId)) ??
      successors[group.partition % successors.length];
    if (successor === undefined) return false;
    this.#offer(group, successor);
    return true;
  }

  /**
   * Called when the connection to a node is lost. A node that crashes announces no shutdown, so
   * transfers to it fail. That backoff must not keep a node of the leader zone from leading after its restart.
   */
  peerDown(nodeId: string): void {
    this.abortTransfersTo(nodeId);
    if (this.#zones.leaders.includes(nodeId)) this.#refusals.delete(nodeId);
  }

  /** The node is shutting down or is gone, so each transfer to it would block writes for an election timeout. */
  abortTransfersTo(nodeId: string): void {
    this.#offered = this.#offered.filter((offer) => offer.nodeId !== nodeId);
    for (const { raft } of this.#groups) {
      if (raft.configuration.member(raft.transferee)?.nodeId === nodeId) raft.abortTransfer();
    }
  }

  #noteRefusals(): void {
    this.#offered = this.#offered.filter(({ group: { raft }, nodeId, term }) => {
      if (raft.role !== 'leader' || raft.term !== term) return false;
      if (raft.transferee !== NO_MEMBER) return true;
      // The core has given up the transfer.
      const backoffTicks = this.#zones.leaders.includes(nodeId) ? TICKS_PER_REFUSAL_IN_LEADER_ZONE : TICKS_PER_REFUSAL;
      this.#refusals.set(nodeId, { tick: this.#tick, backoffTicks });
      return false;
    });
  }

  /**
   * A nearby node must have all committed entries, except deferred entries. A node in another zone always lags under
   * load, because nearer nodes commit first. It catches up during the first round trip of the transfer.
   */
  #canTake({ raft }: Group, successor: MemberProgress): boolean {
    const isDistant = this.#zones.distant.includes(successor.nodeId);
    const keepsUp = isDistant || successor.match + successor.deferredEntries >= raft.commitIndex;
    return (
      this.#canLeadSoon(successor) &&
      keepsUp &&
      !this.#hasRefused(successor) &&
      this.#health.deservesGroups(successor.nodeId)
    );
  }

  /** Whether the member could lead soon. A member cannot campaign while it repairs its log or its node shuts down. */
  #canLeadSoon({ caughtUp, repairing, nodeId }: MemberProgress): boolean {
    return caughtUp && !repairing && !this.#health.isStopping(nodeId);
  }

  /** The voters to which a leader could hand over. Empty on other members. */
  #successorsOf({ progress, configuration }: Raft): MemberProgress[] {
    return progress.filter((member) => this.#canLeadSoon(member) && configuration.voters.includes(member.id));
  }

  /** A broken link also shortens a backoff that began before the link broke. */
  #hasRefused({ nodeId }: MemberProgress): boolean {
    const last = this.#refusals.get(nodeId);
    if (last === undefined) return false;
    const backoffTicks = this.#health.brokenLinks.isOwnDown ? TICKS_PER_REFUSAL_WITH_BROKEN_LINK : last.backoffTicks;
    return this.#tick - last.tick < backoffTicks;
  }

  #offer(group: Group, { id, nodeId }: MemberProgress): void {
    group.raft.transferLeadership(id);
    failpoint('cluster-leader-offered');
    this.#offered.push({ group, nodeId, term: group.raft.term });
    this.#turns.schedule(group);
  }

  /** The member that should lead. Returns this member if there is no preference, or the preferred node is no voter. */
  #preferredVoter({ raft, partition }: Group, origin: string | null): MemberId {
    const { voters, members } = raft.configuration;
    const goal = this.#goals[partition];
    const voterOn = (nodeId: string | null): MemberId | undefined => {
      if (nodeId === null || goal?.nodes.includes(nodeId) === false) return undefined;
      return members.find((member) => member.nodeId === nodeId && voters.includes(member.id))?.id;
    };
    const isFollowed = origin !== null && this.#mayLead(origin) && this.#health.isFit(origin);
    return voterOn(isFollowed ? origin : null) ?? voterOn(goal?.leader ?? null) ?? raft.id;
  }

  #mayLead(nodeId: string): boolean {
    const { leaders } = this.#zones;
    return leaders.length === 0 || leaders.includes(nodeId);
  }

  /**
   * If this node is outside the leader zone, returns any voter inside that can lead. This fallback is needed because
   * the meta group has no preferred leader, and a partition's preferred leader may be down.
   */
  #successorInLeaderZone(group: Group): MemberProgress | undefined {
    const { raft, partition } = group;
    const { configuration } = raft;
    const self = configuration.member(raft.id);
    if (self === undefined || this.#mayLead(self.nodeId)) return undefined;
    return raft.progress.find(
      (member) =>
        this.#mayLead(member.nodeId) &&
        this.#goals[partition]?.nodes.includes(member.nodeId) !== false &&
        configuration.voters.includes(member.id) &&
        this.#canTake(group, member),
    );
  }

  /**
   * If this node is slow or has a broken link, hands each group to a voter with a better rank (rule
   * slow-node-leads-nothing, rule leaders-reach-all-nodes). This overrides pins and the leader zone. A transfer needs
   * only the disks of the other voters.
   */
  evacuate(tick: number): void {
    const health = this.#health;
    const { ownRank, ownLeaderRank } = health;
    if (ownLeaderRank === HEALTHY) return;
    this.#tick = tick;
    this.#noteRefusals();
    const mayKeep = ownLeaderRank < SLOW;
    // Only a slow node repeats a failed transfer at once. Any other node serves the writes that a transfer would block.
    const isUrgent = ({ nodeId }: MemberProgress): boolean => ownRank === SLOW && health.rankOf(nodeId) < SLOW;
    for (const group of this.#groups) {
      if (group.raft.transferee !== NO_MEMBER || (mayKeep && this.#keeps(group))) continue;
      const successors = this.#successorsOf(group.raft).filter(
        (member) =>
          health.leaderRankOf(member.nodeId) < ownLeaderRank && (isUrgent(member) || !this.#hasRefused(member)),
      );
      if (successors.length === 0) continue;
      const willing = preferring(successors, (member) => !this.#hasRefused(member));
      const best = preferring(this.#healthiest(willing), ({ nodeId }) => this.#mayLead(nodeId));
      this.#offer(group, best[group.groupId % best.length]!);
    }
  }

  #healthiest(members: readonly MemberProgress[]): readonly MemberProgress[] {
    const lowest = Math.min(...members.map(({ nodeId }) => this.#health.leaderRankOf(nodeId)));
    return members.filter(({ nodeId }) => this.#health.leaderRankOf(nodeId) === lowest);
  }

  /**
   * Called when the local disk hangs. Transfers a group only to a member that has persisted more entries than this
   * node. On an overloaded machine all disks are slow, and a transfer would not help.
   */
  offerStuck(): void {
    this.offerAll((raft, { match }) => match > raft.durableIndex);
  }

  /** Begins to hand over every group that another member can lead. Returns their number. */
  offerAll(isWanted: (raft: Raft, successor: MemberProgress) => boolean = () => true): number {
    let led = 0;
    for (const group of this.#groups) {
      const { raft } = group;
      if (raft.role !== 'leader') continue;
      const successors = this.#healthiest(this.#successorsOf(raft).filter((member) => isWanted(raft, member)));
      if (successors.length === 0) continue;
      led++;
      // `balance` would move the group a second time, from any other successor to these nodes.
      const inZone = preferring(successors, ({ nodeId }) => this.#mayLead(nodeId));
      const preferred = this.#preferredVoter(group, null);
      const candidates = preferring(inZone, (member) => member.id === preferred && this.#canTake(group, member));
      const successor = candidates.reduce((best, other) => (other.match > best.match ? other : best));
      raft.transferLeadership(successor.id);
      this.#turns.schedule(group);
    }
    return led;
  }

  /** Hands over every group that this node leads, and waits up to `timeoutMs` (rule planned-stop-pauses-no-write). */
  async handOver(timeoutMs: number): Promise<void> {
    this.isLeaving = true;
    const untilMs = this.#clock.monotonicMs() + timeoutMs;
    const waitWhile = async (isBusy: () => boolean): Promise<void> => {
      while (isBusy() && this.#clock.monotonicMs() < untilMs) await sleep(this.#clock, HAND_OVER_CHECK_MS);
    };
    const isCandidate = ({ raft }: Group): boolean => raft.role === 'candidate';
    // The announcement makes a leader abort its transfer to this node, and append entries. An election that this node
    // has already begun would then depose that leader and fail.
    await waitWhile(() => this.#groups.some(isCandidate));
    this.#health.announceStop();
    const led = this.#groups.filter(({ raft }) => raft.role === 'leader');
    // A successor may need this node's vote. Nodes without a replica also learn of the successor from this node.
    await waitWhile(() => this.offerAll() > 0 || led.some(({ raft }) => raft.leader === NO_MEMBER));
  }
}

function refusal(message: string): CairnError {
  return new CairnError('leadership_refused', message);
}
