// Describes how many copies the data has, in the same words for the `cairn` command and the console.

import type { MemberEntry, Redundancy } from '../../base/cluster-json.ts';
import type { NodeProblem } from './node-problems.ts';

/** Null if no copy is missing, or if the nodes run a release that does not report their redundancy. */
export function redundancyProblem(redundancy: Redundancy | undefined): Omit<NodeProblem, 'kind'> | null {
  if (redundancy === undefined || redundancy.missingCopies === 0) return null;
  const { copies, replicationFactor, acceptedCopies: wanted = replicationFactor } = redundancy;
  const remedy =
    `Start, add or undrain nodes until ${wanted} are active, and wait for the data to move. ` +
    '`cairn node list` shows the drained nodes. ' +
    `If the cluster is meant to be smaller, run \`cairn cluster accept-copies ${Math.max(1, copies)}\`.`;
  return { summary: `Data has ${copiesText(copies, wanted)}`, advice: `${nextFailure(copies)} ${remedy}` };
}

/** Says what remains after the nodes `ids` are drained or removed. A cluster always keeps its last active node. */
export function redundancyWithout(
  ids: readonly string[],
  members: readonly Pick<MemberEntry, 'id' | 'state'>[],
  replicationFactor: number,
): { readonly isReduced: boolean; readonly text: string } {
  const staying = members.filter(({ id, state }) => state === 'active' && !ids.includes(id));
  const copies = Math.max(1, Math.min(replicationFactor, staying.length));
  const remaining = `Without ${ids.join(', ')}, the data has ${copiesText(copies, replicationFactor)}`;
  return { isReduced: copies < replicationFactor, text: `${remaining}. ${nextFailure(copies)}` };
}

export function acceptanceText(accepted: number, replicationFactor: number): string {
  return accepted < replicationFactor
    ? `accepted copies: ${accepted}, with a replication factor of ${replicationFactor}`
    : `no acceptance applies: the cluster expects its replication factor of ${replicationFactor}`;
}

export function copiesText(copies: number, replicationFactor: number): string {
  const text = `${copies} ${copies === 1 ? 'copy' : 'copies'}`;
  return copies < replicationFactor ? `only ${text} instead of ${replicationFactor}` : text;
}

function nextFailure(copies: number): string {
  if (copies > 2)
    return `The cluster keeps serving if ${Math.floor((copies - 1) / 2)} of these copies cannot be reached.`;
  const loss = copies === 2 ? '' : ', and the loss of one disk can lose data';
  return `The next failure or restart of a node can stop reads and writes${loss}.`;
}
