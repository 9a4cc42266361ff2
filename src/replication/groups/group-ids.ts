/** The group of the cluster map; partition p is group p + 1. */
export const META_GROUP = 0;

/** -1 for the meta group. */
export function partitionOfGroup(groupId: number): number {
  return groupId - 1;
}

/** The ids of all groups of a cluster with this many partitions. */
export function groupIds(partitions: number): number[] {
  return Array.from({ length: partitions + 1 }, (_, groupId) => groupId);
}
