/** What other nodes have reported about who leads each partition. */
export interface Leaders {
  /** The leader of the latest known term. `heard` is the leader that the local core knows in `term`, or null. */
  latestLeaderOf(partition: number, term: number, heard: string | null): string | null;
}
