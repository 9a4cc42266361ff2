import type { ConfigChange, Configuration, Member } from '../../raft/configuration.ts';
import type { MemberId } from '../../raft/entry.ts';
import { nodeOf, wasRemoved, type ClusterMap } from './cluster-map.ts';
import { wantedVoters, type DesiredPlacement } from './desired-placement.ts';

/**
 * The next change that brings a group closer to its goal. Null if the goal is reached, or if
 * something else has to happen first. New members are learners until they have caught up. Then they
 * replace the leaving members in one joint change, so that there are never fewer voters than goal
 * and members allow. This is a pure function of its arguments: after a crash the next leader goes
 * on.
 */
export function nextChange(
  configuration: Configuration,
  goal: DesiredPlacement,
  map: ClusterMap,
  isCaughtUp: (id: MemberId) => boolean,
): ConfigChange | null {
  if (configuration.joint) return null;
  const { members } = configuration;
  // A data directory that has left the cluster never comes back. A new one of the same name becomes
  // a member of its own afterwards.
  const removed = members.filter((member) => wasRemoved(map, member));
  if (removed.length > 0) return { remove: removed.map(idOf) };
  const missing = goal.nodes.filter((nodeId) => !members.some((member) => member.nodeId === nodeId));
  if (missing.length > 0) {
    return { addLearners: missing.map((nodeId) => ({ nodeId, incarnation: nodeOf(map, nodeId)!.incarnation })) };
  }
  const surplus = members.filter(({ nodeId }) => !goal.nodes.includes(nodeId));
  const memberOn = (nodeId: string): Member => members.find((member) => member.nodeId === nodeId)!;
  const voters = wantedVoters(goal, (nodeId) => isVoter(memberOn(nodeId))).map(memberOn);
  const promote = voters.filter((member) => !isVoter(member));
  // If an even number is left, a lost node keeps its vote: it may come back before the next one
  // fails.
  const isEven = Math.min(goal.maxVoters, goal.candidates.length) % 2 === 0;
  const mayReturn = ({ nodeId }: Member): boolean => isEven && nodeOf(map, nodeId)?.state === 'lost';
  const demote = members.filter(
    (member) => isVoter(member) && !surplus.includes(member) && !voters.includes(member) && !mayReturn(member),
  );
  const awaited = [...promote];
  const isByZones = goal.isByZones === true;
  if (isByZones) {
    // Zones can require fewer voters than the group has, and permanent learners. A healthy member is demoted or removed
    // only in favour of healthy members (rule moves-never-weaken).
    const countHealthy = (some: readonly Member[]): number => some.filter(({ id }) => isCaughtUp(id)).length;
    if (countHealthy([...demote, ...surplus.filter(isVoter)]) > promote.length) awaited.push(...voters);
    if (countHealthy(surplus) > 0) awaited.push(...goal.nodes.map(memberOn).filter((member) => !isVoter(member)));
  }
  if (!awaited.every(({ id }) => isCaughtUp(id))) {
    // Unwanted learners can be removed immediately, unless they hold a copy that another member must replace first.
    const isCopy = ({ id }: Member): boolean =>
      isByZones && goal.candidates.length < goal.nodes.length && isCaughtUp(id);
    const learners = surplus.filter((member) => !isVoter(member) && !isCopy(member));
    return learners.length > 0 ? { remove: learners.map(({ id }) => id) } : null;
  }
  if (promote.length + demote.length + surplus.length === 0) return null;
  return { promote: promote.map(idOf), demote: demote.map(idOf), remove: surplus.map(idOf) };
}

function isVoter({ incoming }: Member): boolean {
  return incoming === 'voter';
}

function idOf({ id }: Member): MemberId {
  return id;
}
