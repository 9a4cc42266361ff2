import { startsWith } from '../../base/bytes.ts';
import { PathReader } from '../../encoding/json/filter/path-reader.ts';
import { Index, type IndexDefinition } from './index-rows.ts';

/** The indexes over all keys that begin with `prefix` and with no longer prefix of an index. */
interface Cover {
  readonly prefix: Uint8Array;
  readonly indexes: readonly Index[];
}

const NONE: readonly Index[] = [];

/** The indexes of one epoch of the cluster's definitions. */
export class IndexSet {
  /** They are in the order of their definitions. */
  readonly all: readonly Index[];
  /** How many times an entry may have the usual number of rows. During a conversion, each index exists twice. */
  readonly copies: 1 | 2;
  readonly #byId: ReadonlyMap<number, Index>;
  /** The longest prefix comes first. */
  readonly #covers: readonly Cover[];

  /** Takes unchanged indexes from `before`, as they are compiled. */
  constructor(definitions: readonly IndexDefinition[] = [], before?: IndexSet) {
    this.all = definitions.map((each) => before?.find(each.id) ?? new Index(each));
    for (const alike of Map.groupBy(this.all, (each) => `${each.ordersTimes} ${each.definition.prefix}`).values()) {
      const reader = new PathReader(alike[0]!.ordersTimes);
      for (const index of alike) index.shared = index.fieldsIn(reader);
    }
    this.copies = new Set(this.all.map(({ ordersTimes }) => ordersTimes)).size > 1 ? 2 : 1;
    this.#byId = new Map(this.all.map((index) => [index.id, index]));
    const byId = this.all.toSorted((a, b) => a.id - b.id);
    this.#covers = byId
      .map(({ prefix }) => ({ prefix, indexes: byId.filter((index) => startsWith(prefix, index.prefix)) }))
      .sort((a, b) => b.prefix.length - a.prefix.length);
  }

  find(id: number): Index | undefined {
    return this.#byId.get(id);
  }

  /** Returns the indexes over a key, by ascending id. Every write asks, so it allocates nothing. */
  covering(key: Uint8Array): readonly Index[] {
    const covers = this.#covers;
    for (let i = 0; i < covers.length; i++) if (startsWith(key, covers[i]!.prefix)) return covers[i]!.indexes;
    return NONE;
  }
}
