import { assert } from '../../../src/base/assert.js';
import type { Group } from '../../../src/replication/groups/group.js';
import type { Host } from '../host.js';

interface GroupPromise {
  readonly groupId: number;
  readonly member: number;
  readonly term: number;
  readonly lastIndex: number;
}

/**
 * What a node has told others and they may rely on: terms and votes, entries, instants. If its disk
 * forgets this, Raft breaks, and no store can help it. It does no harm only when all others know as
 * much. Then nobody stands in a term in which this node may vote twice, all other voters hold what
 * it acknowledged, and their clocks are bound to all instants that it confirmed.
 */
export class Promises {
  readonly #node: string;
  readonly #groups: readonly GroupPromise[];
  readonly #instant: number;

  /** The host must be running. */
  constructor({ name, running }: Host) {
    assert(running !== null, `${name} runs`);
    const { host, revisionClock } = running.node;
    this.#node = name;
    this.#instant = revisionClock.promised;
    this.#groups = host.allGroups
      .filter(({ isPresent }) => isPresent)
      .map(({ groupId, raft: { id, term, lastIndex } }) => ({ groupId, member: id, term, lastIndex }));
  }

  /** The members that the node was, by group. */
  get members(): readonly (readonly [group: number, member: number])[] {
    return this.#groups.map(({ groupId, member }) => [groupId, member]);
  }

  /** Whether the node is still the same members as then. */
  hasMembersOf(earlier: Promises): boolean {
    return String(this.members) === String(earlier.members);
  }

  /** Whether all other nodes run and know all this. */
  areKnown({ hosts }: { readonly hosts: readonly Host[] }): boolean {
    const others = hosts.filter(({ name }) => name !== this.#node);
    if (others.some(({ running, machine }) => running === null || machine.events.isPaused)) return false;
    const nodes = others.map(({ running }) => running!.node);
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
