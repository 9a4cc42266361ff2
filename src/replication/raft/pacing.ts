// With three voters, a commit needs only one follower. Sending every entry immediately to the other follower, the
// *spare*, would cost an extra packet, sync and acknowledgement per loop turn. While writes are frequent and no other
// node reads, leaders therefore defer appends to the spare, and all commit notices. The host sends them in batches
// (groups/host/batch-windows.ts). To Raft, this looks like network delay.

/** Of two followers, the one whose node has the lower rank is the spare. */
export interface NodeRank {
  value: number;
}

/** Shared by all cores of a node, so that all groups choose the same spare, which is then idle between batches. */
export class Pacing {
  /** While the host has set this, leaders defer what they may (rule deferred-messages-follow). */
  defers = false;
  /** Leaders set this when they send entries, and the host clears it. */
  hasSentEntries = false;
  readonly #ranks = new Map<string, NodeRank>();
  #highest = 0;

  rankOf(nodeId: string): NodeRank {
    let rank = this.#ranks.get(nodeId);
    if (rank === undefined) this.#ranks.set(nodeId, (rank = { value: 0 }));
    return rank;
  }

  /**
   * Records that node `first` acknowledged an entry before `second`. Every batch repeats this race, so a slow or failed
   * follower becomes the spare.
   */
  cameFirst(first: NodeRank, second: NodeRank): void {
    if (first.value <= second.value) first.value = ++this.#highest;
  }
}
