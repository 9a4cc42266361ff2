import type { ConfigChange, Configuration, Member } from '../../raft/configuration.js';
import type { MemberId } from '../../raft/entry.js';
import { nodeOf, wasRemoved, type ClusterMap } from './cluster-map.js';
import type { DesiredPlacement } from './desired-placement.js';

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
  const candidates = goal.candidates.map((nodeId) => members.find((member) => member.nodeId === nodeId)!);
  // If there is a choice, voters stay voters.
  const inOrder = [...candidates.filter(isVoter), ...candidates.filter((member) => !isVoter(member))];
  const most = Math.min(goal.maxVoters, candidates.length);
  const promote = inOrder.slice(0, most % 2 === 0 ? most - 1 : most).filter((member) => !isVoter(member));
  if (!promote.every(({ id }) => isCaughtUp(id))) {
    // Learners without a place can leave at once.
    const learners = surplus.filter((member) => !isVoter(member));
    return learners.length > 0 ? { remove: learners.map(({ id }) => id) } : null;
  }
  // If an even number is left, none of it is demoted: what was written to two disks stays on both.
  // And a lost node keeps its vote then: it may come back before the next one fails.
  const staying = new Set(inOrder.slice(0, most));
  const mayReturn = ({ nodeId }: Member): boolean => most % 2 === 0 && nodeOf(map, nodeId)?.state === 'lost';
  const demote = members.filter(
    (member) => isVoter(member) && !surplus.includes(member) && !staying.has(member) && !mayReturn(member),
  );
  if (promote.length + demote.length + surplus.length === 0) return null;
  return { promote: promote.map(idOf), demote: demote.map(idOf), remove: surplus.map(idOf) };
}

function isVoter({ incoming }: Member): boolean {
  return incoming === 'voter';
}

function idOf({ id }: Member): MemberId {
  return id;
}
