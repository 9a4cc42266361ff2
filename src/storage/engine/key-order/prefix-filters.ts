import { xxHash32 } from '../../../base/hash.ts';
import { readSpace } from '../../lsm/row-key.ts';
import { mayContainPrefix } from '../../lsm/table/index-prefixes.ts';
import { ROWS_AND_INDEX_PREFIXES } from '../../lsm/table/properties.ts';
import type { TreeView } from '../tree/version-set.ts';

/** An empty filter may contain anything. */
const NO_FILTER = new Uint8Array(0);

/**
 * Finds the spaces whose tables may have index rows with a prefix, in one version of the tree. The filters do not cover
 * tombstones, so a scan must read either all tables of a space or none (rule prefix-filters-hide-nothing).
 */
export class PrefixFilters {
  /** These arrays have an element for each pair of a space and a table that overlaps the space. */
  readonly #spaces: number[] = [];
  readonly #filters: Uint8Array[] = [];

  constructor({ levels }: TreeView, spaces: readonly number[]) {
    const tables = levels.flat();
    for (const space of spaces) {
      for (const { file, reader } of tables) {
        if (space < readSpace(file.smallestRow, 0) || space > readSpace(file.largestRow, 0)) continue;
        const { filter, properties } = reader.meta;
        this.#spaces.push(space);
        this.#filters.push(properties.filterKind === ROWS_AND_INDEX_PREFIXES ? filter : NO_FILTER);
      }
    }
  }

  /** Returns null if more than `maxSpaces` spaces may have the prefix. */
  spacesWith(prefix: Uint8Array, maxSpaces: number): number[] | null {
    const hash = xxHash32(prefix, 0, prefix.length);
    const found: number[] = [];
    let lastFound = -1;
    for (let i = 0; i < this.#spaces.length; i++) {
      const space = this.#spaces[i]!;
      if (space === lastFound || !mayContainPrefix(this.#filters[i]!, space, hash)) continue;
      if (found.push(space) > maxSpaces) return null;
      lastFound = space;
    }
    return found;
  }
}
