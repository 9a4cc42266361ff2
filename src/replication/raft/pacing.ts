// A majority of three voters needs one follower. The other one, the *spare*, costs as much as the
// first if it gets every entry at once: a packet, a sync and an acknowledgement in each loop turn.
// So while writes come fast and nobody reads on other nodes, leaders defer what no commit waits
// for: the appends to the spare, and all commit notices. The host lets them out in batches
// (groups/host/batch-windows.ts). To Raft this is a network that delays some messages.

/** Of two followers, the one whose node has the lower rank is the spare. */
export interface NodeRank {
  value: number;
}

/**
 * The cores of a node share it. So all groups choose the same spare, and that node is left alone
 * between two batches.
 */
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
   * The node `first` has acknowledged an entry before `second`. Each batch is such a race, so a
   * follower that is slow or gone becomes the spare.
   */
  cameFirst(first: NodeRank, second: NodeRank): void {
    if (first.value <= second.value) first.value = ++this.#highest;
  }
}
