// A large value has a block of its own, which a merge copies unchanged. Compressing that block again would take a third
// of the merge's time. So the merge remembers the compressed form of the last large block of each input table.

import { copyBytes } from '../../../base/bytes.js';

/** Smaller blocks mostly have several entries, which a merge mixes with those of other tables. */
const MIN_BLOCK_BYTES = 12 << 10;

export class CompressedForms {
  readonly #byTable = new Map<number, { readonly contents: Uint8Array; readonly compressed: Uint8Array }>();

  /** `contents` must never change. `compressed` is copied. */
  remember(fileNumber: number, contents: Uint8Array, compressed: Uint8Array): void {
    if (contents.length >= MIN_BLOCK_BYTES)
      this.#byTable.set(fileNumber, { contents, compressed: copyBytes(compressed) });
  }

  /** The compressed form of exactly these bytes, or null. */
  readonly take = (contents: Uint8Array): Uint8Array | null => {
    if (contents.length < MIN_BLOCK_BYTES) return null;
    for (const [fileNumber, block] of this.#byTable) {
      if (block.contents.length !== contents.length || Buffer.compare(block.contents, contents) !== 0) continue;
      this.#byTable.delete(fileNumber);
      return block.compressed;
    }
    return null;
  };
}
