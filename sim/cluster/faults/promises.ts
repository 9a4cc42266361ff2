import { assert } from '../../../src/base/assert.ts';
import type { Group } from '../../../src/replication/groups/group.ts';
import type { Host } from '../host.ts';

interface GroupPromise {
  readonly groupId: number;
  readonly member: number;
  readonly term: number;
  readonly lastIndex: number;
}

/**
 * The state on which a node's peers rely: its terms, votes, acknowledged entries and confirmed read timestamps. Raft is
 * unsafe if a disk forgets this state, unless all other nodes already have it. In that case no candidate stands in a
 * term in which this node could vote twice, all other voters hold the entries that it acknowledged, and their clock
 * bounds cover the timestamps that it confirmed.
 */
export class Promises {
  readonly partitions: number;
  readonly #node: string;
  /** The last attempt of a split that the node knows. It may have promised to finish that attempt. */
  readonly #splitAttempt: number;
  readonly #isSwitching: boolean;
  readonly #groups: readonly GroupPromise[];
  readonly #instant: number;

  /** The host must be running. */
  constructor({ name, running }: Host) {
    assert(running !== null, `${name} runs`);
    const { host, revisionClock, membership, splits } = running.node;
    this.partitions = host.groups.length;
    this.#splitAttempt = membership.map?.split?.attempt ?? 0;
    this.#isSwitching = splits.status.split?.stage === 'switching';
    this.#node = name;
    this.#instant = revisionClock.promised;
    this.#groups = host.allGroups
      .filter(({ isPresent }) => isPresent)
      .map(({ groupId, raft: { id, term, lastIndex } }) => ({ groupId, member: id, term, lastIndex }));
  }

  /** The node's member id in each group. */
  get members(): readonly (readonly [group: number, member: number])[] {
    return this.#groups.map(({ groupId, member }) => [groupId, member]);
  }

  /** Whether the node still has the same member ids as in `earlier`, and has prepared no split since. */
  hasMembersOf(earlier: Promises): boolean {
    const isSameSplit = this.#splitAttempt === earlier.#splitAttempt && !earlier.#isSwitching;
    return isSameSplit && String(this.members) === String(earlier.members);
  }

  /** Whether all other nodes are running and have all of this state. */
  areKnown({ hosts }: { readonly hosts: readonly Host[] }): boolean {
    const others = hosts.filter(({ name }) => name !== this.#node);
    if (others.some(({ running, machine }) => running === null || machine.events.isPaused)) return false;
    const nodes = others.map(({ running }) => running!.node);
    if (nodes.some(({ host }) => host.groups.length !== this.partitions)) return false;
    if (nodes.some(({ revisionClock }) => revisionClock.durableBound < this.#instant)) return false;
    return this.#groups.every((promise) => {
      const replicas = nodes.map(({ host }) => host.allGroups[promise.groupId]!).filter(({ isPresent }) => isPresent);
      return isKnown(promise, replicas);
    });
  }
}

function isKnown({ member, term, lastIndex }: GroupPromise, replicas: readonly Group[]): boolean {
  const leader = replicas.find(({ isServing }) => isServing)?.raft;
  if (leader === undefined || leader.term < term) return false;
  const areSettled = replicas.every(({ raft }) => {
    return raft === leader || (raft.role === 'follower' && raft.term === leader.term);
  });
  const { voters, joint } = leader.configuration;
  if (!areSettled || joint || voters.length < 3) return false;
  const needed = Math.max(leader.commitIndex, Math.min(leader.lastIndex, lastIndex));
  const matches = new Map(leader.progress.map(({ id, match }) => [id, match]));
  matches.set(leader.id, leader.durableIndex);
  return voters.every((voter) => voter === member || matches.get(voter)! >= needed);
}
