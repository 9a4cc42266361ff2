// A split gives the id of a group to another group, with other keys and another log. Checkers therefore name a group
// by a number that is unique within a run. Until the first split, that number is the group's id. Afterwards it also
// has the partition count: 8003 is the group with the id 3 among 8 partitions.

import type { PreparedSplit } from '../../../src/replication/cluster/members/split-state.ts';
import { META_GROUP, partitionOfGroup } from '../../../src/replication/groups/group-ids.ts';

const IDS_PER_COUNT = 1000;

/** The entry of a parent after which the log of a child begins. */
export interface Origin {
  readonly parent: number;
  readonly index: number;
  readonly term: number;
}

/** The groups that one cluster has had, and the parent of each. */
export class Lineage {
  readonly foundingPartitions: number;
  /** The count of the last split that any node has committed. */
  partitions: number;
  readonly #origins = new Map<number, Origin>();

  constructor(foundingPartitions: number) {
    this.foundingPartitions = this.partitions = foundingPartitions;
  }

  /** The number of the group that has this id on a node with `partitions` partitions. */
  groupOf(groupId: number, partitions: number = this.partitions): number {
    const keepsId = groupId === META_GROUP || partitions === this.foundingPartitions;
    return keepsId ? groupId : partitions * IDS_PER_COUNT + groupId;
  }

  /** The group's partition, and the count that it belongs to. */
  placeOf(group: number): { readonly partition: number; readonly partitions: number } {
    const partitions = Math.floor(group / IDS_PER_COUNT) || this.foundingPartitions;
    return { partition: partitionOfGroup(group % IDS_PER_COUNT), partitions };
  }

  /** False for a parent. */
  isCurrent(group: number): boolean {
    return group === META_GROUP || this.placeOf(group).partitions === this.partitions;
  }

  /** Undefined for a group that no split has made. */
  originOf(group: number): Origin | undefined {
    return this.#origins.get(group);
  }

  /** Returns the children. */
  split({ to, parents }: Pick<PreparedSplit, 'to' | 'parents'>): number[] {
    this.partitions = to;
    return Array.from({ length: to }, (_, child) => {
      const { partition, index, term } = parents[Math.floor((child * parents.length) / to)]!;
      const group = this.groupOf(child + 1);
      this.#origins.set(group, { parent: this.groupOf(partition + 1, parents.length), index, term });
      return group;
    });
  }
}
