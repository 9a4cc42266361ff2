import { META_GROUP } from '../../src/replication/groups/group-ids.ts';
import { USER_DATA } from '../../src/storage/lsm/row-key.ts';
import { WrittenEntries, type Row } from '../checkers/queries/written-entries.ts';
import type { SimCluster } from './sim-cluster.ts';

/** Records the users' rows of all entries that a cluster applies. Create it before the cluster starts. */
export class CommittedRows {
  readonly #entries: WrittenEntries;
  readonly #applied = new Map<number, { readonly index: number; readonly term: number }>();

  constructor(cluster: SimCluster) {
    this.#entries = new WrittenEntries(cluster.lineage);
    cluster.watchEntries((group, entry, previousTerm) => {
      if (group !== META_GROUP) this.#entries.add(group, entry, previousTerm);
    });
    cluster.watchApplied((group, index, term) => {
      if (group !== META_GROUP && index > (this.#applied.get(group)?.index ?? 0))
        this.#applied.set(group, { index, term });
    });
  }

  /** The rows of a transaction across partitions are missing until its intents are resolved. */
  all(): Row[] {
    const entries = [...this.#applied].flatMap(([group, { index, term }]) => this.#entries.ownUpTo(group, index, term));
    return entries.flatMap(({ rows }) => rows.filter(({ namespace }) => namespace === USER_DATA));
  }
}
