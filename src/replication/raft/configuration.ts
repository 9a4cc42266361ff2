import { assert } from '../../base/assert.ts';
import { bugPlanted } from '../../base/mutations.ts';
import type { MemberId } from './entry.ts';

export interface DataDirectory {
  readonly nodeId: string;
  /** The random id that the data directory got when it was created. */
  readonly incarnation: string;
}

/**
 * Whether `found` is the data directory of `member`. A node that lost its disk and joined again has
 * the same name but another incarnation, so it is another member (rule one-member-one-directory).
 * The first members of a group have the incarnation ''. Their name is enough, as no new directory
 * gets one of their ids.
 */
export function isDirectoryOf(member: DataDirectory, found: DataDirectory): boolean {
  if (member.nodeId !== found.nodeId) return false;
  if (bugPlanted('membership-any-directory')) return true;
  return member.incarnation === '' || member.incarnation === found.incarnation;
}

/**
 * A member of a group. In a joint configuration each decision needs a majority of the `incoming`
 * voters and one of the `outgoing` voters (thesis 4.3). Otherwise `outgoing` is false for all
 * members.
 */
export interface Member extends DataDirectory {
  readonly id: MemberId;
  /** The role in the incoming configuration; `none` if the member is removed when joint consensus ends. */
  readonly incoming: 'voter' | 'learner' | 'none';
  /** Whether the member votes in the outgoing configuration. */
  readonly outgoing: boolean;
}

export class Configuration {
  /** Ascending by id. */
  readonly members: readonly Member[];
  readonly joint: boolean;
  /** The voters. In a joint configuration, these are the incoming voters. */
  readonly voters: readonly MemberId[];
  /** Empty unless the configuration is joint. */
  readonly outgoingVoters: readonly MemberId[];
  /** Set if the group has exactly one voter. Precomputed, because every read on a single node checks it. */
  readonly soleVoter: MemberId | undefined;

  constructor(members: readonly Member[], joint: boolean) {
    this.members = [...members].sort((a, b) => a.id - b.id);
    this.joint = joint;
    this.voters = this.members.filter(({ incoming }) => incoming === 'voter').map(({ id }) => id);
    this.outgoingVoters = this.members.filter(({ outgoing }) => outgoing).map(({ id }) => id);
    this.soleVoter = !joint && this.voters.length === 1 ? this.voters[0] : undefined;
    assert(joint || this.outgoingVoters.length === 0, 'only a joint configuration has outgoing voters');
    assert(!joint || this.outgoingVoters.length > 0, 'a joint configuration has outgoing voters');
    for (let i = 1; i < this.members.length; i++) {
      assert(this.members[i - 1]!.id < this.members[i]!.id, 'a member stands in a configuration once');
    }
  }

  member(id: MemberId): Member | undefined {
    const { members } = this;
    for (let i = 0; i < members.length; i++) if (members[i]!.id === id) return members[i];
    return undefined;
  }

  has(id: MemberId): boolean {
    return this.member(id) !== undefined;
  }

  /** Whether `id` is a member, and remains a member after joint consensus ends. */
  keeps(id: MemberId): boolean {
    return (this.member(id)?.incoming ?? 'none') !== 'none';
  }

  /** Whether `id` is an incoming or outgoing voter. */
  isVoter(id: MemberId): boolean {
    return this.voters.includes(id) || this.outgoingVoters.includes(id);
  }
}

const MAX_INTERNED = 256;
const interned = new Map<string, Configuration>();

/**
 * Returns one shared object for equal configurations. Many groups have the same members, and every message looks up a
 * member. With a copy for each group, that lookup would cost several CPU cache misses.
 */
export function internConfiguration(configuration: Configuration): Configuration {
  const key = JSON.stringify(configuration);
  const known = interned.get(key);
  if (known !== undefined) return known;
  if (interned.size >= MAX_INTERNED) interned.clear();
  interned.set(key, configuration);
  return configuration;
}

/** The configuration of a new learner before it gets its first entries or snapshot. */
export const NO_CONFIGURATION = new Configuration([], false);

/** The first configuration of a group: voters 1, 2, 3... in the order given. */
export function initialConfiguration(nodeIds: readonly string[]): Configuration {
  return new Configuration(
    nodeIds.map((nodeId, i) => ({ id: i + 1, nodeId, incarnation: '', incoming: 'voter', outgoing: false })),
    false,
  );
}

/** New members are learners. A second change makes them voters when they have caught up. */
export interface ConfigChange {
  /** Data directories that get a new learner each. */
  readonly addLearners?: readonly DataDirectory[];
  /** Learners that become voters. */
  readonly promote?: readonly MemberId[];
  /** Voters that become learners. */
  readonly demote?: readonly MemberId[];
  readonly remove?: readonly MemberId[];
}

/**
 * The first configuration that a change leads to. It is joint if the voters change, so that two disjoint majorities
 * never exist. Null if the change is invalid: unknown or repeated members, no voter left, nothing to do, or a new
 * member on a node that already has one. The last rule applies even if this change removes the old member, because
 * nodes treat a new member id as proof that the old member is gone. `firstId` is the id of the first added member.
 */
export function changedConfiguration(
  current: Configuration,
  change: ConfigChange,
  firstId: MemberId,
): Configuration | null {
  if (current.joint) return null;
  const members = new Map(current.members.map((member) => [member.id, member]));
  const touched = new Set<MemberId>();
  let votersChange = false;
  const alter = (id: MemberId, from: readonly Member['incoming'][], to: Member['incoming']): boolean => {
    const member = members.get(id);
    if (member === undefined || touched.has(id) || !from.includes(member.incoming)) return false;
    touched.add(id);
    if (member.incoming === 'voter' || to === 'voter') votersChange = true;
    if (member.incoming === 'learner' && to === 'none') members.delete(id);
    else members.set(id, { ...member, incoming: to });
    return true;
  };
  if (!(change.promote ?? []).every((id) => alter(id, ['learner'], 'voter'))) return null;
  if (!(change.demote ?? []).every((id) => alter(id, ['voter'], 'learner'))) return null;
  if (!(change.remove ?? []).every((id) => alter(id, ['voter', 'learner'], 'none'))) return null;
  let id = firstId;
  for (const { nodeId, incarnation } of change.addLearners ?? []) {
    members.set(id, { id, nodeId, incarnation, incoming: 'learner', outgoing: false });
    touched.add(id++);
  }
  const staying = [...members.values()].filter(({ incoming }) => incoming !== 'none');
  const nodes = new Set([...current.members, ...(change.addLearners ?? [])].map(({ nodeId }) => nodeId));
  if (touched.size === 0 || nodes.size < current.members.length + (change.addLearners?.length ?? 0)) return null;
  if (!staying.some(({ incoming }) => incoming === 'voter')) return null;
  const next = [...members.values()].map((member) => ({
    ...member,
    outgoing: votersChange && current.voters.includes(member.id),
  }));
  return new Configuration(next, votersChange);
}

/** The configuration that follows a committed joint configuration. */
export function leftConfiguration(joint: Configuration): Configuration {
  assert(joint.joint, 'only a joint configuration is left');
  const staying = joint.members.filter(({ incoming }) => incoming !== 'none');
  return new Configuration(
    staying.map((member) => ({ ...member, outgoing: false })),
    false,
  );
}
