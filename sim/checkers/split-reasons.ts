import { InvariantViolation } from './invariant-violation.ts';

/** The cluster at the moment when an automatic split begins to seal its partitions. */
export interface AutomaticAttempt {
  readonly from: number;
  readonly activeNodes: number;
  readonly replicationFactor: number;
  /** Whether the run has given the partitions enough live data for a split by size. */
  readonly hasLargePartitions: boolean;
}

/** Checks that the partition count stops rising when nodes and live data stop growing (rule splits-follow-growth). */
export class SplitReasons {
  /** By partition count: the nodes for which the latest attempt from that count was begun. */
  readonly #nodes = new Map<number, number>();

  /** `countedNodes` omits the nodes that have joined during the copy. They may cause the next split. */
  automatic(
    { from, activeNodes, replicationFactor, hasLargePartitions }: AutomaticAttempt,
    countedNodes: number,
  ): void {
    const earlier = [...this.#nodes].flatMap(([count, nodes]) => (count < from ? nodes : []));
    const needed = 1 + Math.max(replicationFactor, ...(hasLargePartitions ? [] : earlier));
    this.#nodes.set(from, countedNodes);
    if (activeNodes >= Math.max(needed, countedNodes)) return;
    const problem = `${from} partitions split automatically with only ${activeNodes} active nodes`;
    throw new InvariantViolation('splits-follow-growth', problem);
  }

  manual(from: number): void {
    this.#nodes.delete(from);
  }
}
