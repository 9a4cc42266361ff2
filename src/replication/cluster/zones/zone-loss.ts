import type { Loss } from '../../../base/cluster-json.ts';

/**
 * The voters of a Raft group, by node id. A joint configuration has two sets, and the group needs a
 * majority of each.
 */
export type VoterSets = readonly (readonly string[])[];

/** The voters that the groups have, which differ from their goals while replicas move. */
export interface ActualVoters {
  /** Null: this node does not know them. */
  readonly meta: VoterSets | null;
  readonly partitions: readonly (VoterSets | null)[];
}

export function lossWithout({ meta, partitions }: ActualVoters, isGone: (nodeId: string) => boolean): Loss {
  const lacksMajority = (voters: readonly string[]): boolean => 2 * voters.filter(isGone).length >= voters.length;
  const stops = (sets: VoterSets | null): boolean => sets !== null && sets.some(lacksMajority);
  return { partitions: partitions.filter(stops).length, meta: stops(meta) };
}

export function isHarmless({ partitions, meta }: Loss): boolean {
  return partitions === 0 && !meta;
}
