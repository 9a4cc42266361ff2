/** What other nodes have reported about who leads each partition. */
export interface Leaders {
  /**
   * The leader of the latest term that is known. `heard`: the one that the group's own core knows
   * in `term`, or null.
   */
  latestLeaderOf(partition: number, term: number, heard: string | null): string | null;
}
