import { compareRanges, copyBytes, equalRanges, NO_BYTES, writeUint32 } from '../../base/bytes.ts';
import { CairnError } from '../../base/errors.ts';
import { xxHash32 } from '../../base/hash.ts';
import { MAX_ORDER_KEY_BYTES } from '../../encoding/json/filter/order-key.ts';
import { MAX_SORT_PATHS, type SortPath } from '../../encoding/json/query/request.ts';

/**
 * A cursor carries a rank, so long fields are truncated. A long value that fills these bytes ends a *section* of the
 * fields with a hash of the whole section. The later paths follow in a new section, so they still order equal values.
 */
export const MAX_RANKED_BYTES = 4096;
const SECTION_BYTES = MAX_RANKED_BYTES + 4;
export const MAX_FIELDS_BYTES = MAX_SORT_PATHS * SECTION_BYTES;

/** The order of a query's items. Keys break ties, in the direction of the last path. */
export type Order = readonly SortPath[];

/** The position of an item in an order. Different keys have different ranks. */
export interface Rank {
  /**
   * The sort keys of the order's paths, joined (encoding/json/filter/order-key.ts). In an exact order, a cut key is
   * followed by the uncut key of its value.
   */
  readonly fields: Uint8Array;
  readonly key: Uint8Array;
}

/** A rank in other memory. One view serves many ranks in turn, so a comparison allocates nothing. */
export class RankView {
  fields: Uint8Array = NO_BYTES;
  fieldsStart = 0;
  fieldsLength = 0;
  key: Uint8Array = NO_BYTES;
  keyStart = 0;
  keyLength = 0;

  static of({ fields, key }: Rank): RankView {
    const view = new RankView();
    view.fields = fields;
    view.fieldsLength = fields.length;
    view.key = key;
    view.keyLength = key.length;
    return view;
  }

  /** Appends the uncut key of a path whose cut key ends the fields. The fields must start at offset 0. */
  appendUncut(key: Uint8Array, laterPaths: number): void {
    const start = this.fieldsLength - (this.fieldsLength % SECTION_BYTES);

    const end = this.fieldsLength + key.length;
    // No key may cross the place of a hash. No key is a prefix of another, so zeros after a key change no order.
    const fillsSection = end + laterPaths * MAX_ORDER_KEY_BYTES > start + MAX_RANKED_BYTES;
    const length = fillsSection ? start + SECTION_BYTES : end;
    const room = Math.max(end, length) + MAX_SORT_PATHS * MAX_ORDER_KEY_BYTES;
    this.fields = Buffer.concat([this.fields.subarray(0, this.fieldsLength), key], room);
    if (fillsSection) writeUint32(this.fields, start + MAX_RANKED_BYTES, xxHash32(this.fields, start, end - start));
    this.fieldsLength = length;
  }

  /** Negative if this rank comes first. Throws `too_large` if the ranks differ only in their truncated parts. */
  compare(other: RankView, keyDirection: 1 | -1): number {
    if (this.fieldsLength > MAX_RANKED_BYTES && other.fieldsLength > MAX_RANKED_BYTES) this.#mustBeComparable(other);
    return (
      compareRanges(
        this.fields,
        this.fieldsStart,
        this.fieldsLength,
        other.fields,
        other.fieldsStart,
        other.fieldsLength,
      ) ||
      keyDirection * compareRanges(this.key, this.keyStart, this.keyLength, other.key, other.keyStart, other.keyLength)
    );
  }

  copy(): Rank {
    return {
      fields: copyBytes(this.fields, this.fieldsStart, this.fieldsLength),
      key: copyBytes(this.key, this.keyStart, this.keyLength),
    };
  }

  #mustBeComparable(other: RankView): void {
    const agree = (length: number): boolean =>
      equalRanges(this.fields, this.fieldsStart, other.fields, other.fieldsStart, length);
    const length = Math.min(this.fieldsLength, other.fieldsLength);
    let sectionEnd = SECTION_BYTES;
    while (sectionEnd <= length && agree(sectionEnd)) sectionEnd += SECTION_BYTES;
    if (sectionEnd > length || !agree(sectionEnd - SECTION_BYTES + MAX_RANKED_BYTES)) return;
    const keys = [this, other].map((rank) => JSON.stringify(Buffer.from(rank.copy().key).toString())).join(' and ');
    const remedy = 'Sort by a shorter member, or use cairn sql';
    throw new CairnError(
      'too_large',
      `the keys ${keys} cannot be sorted: their values differ only after several KiB. ${remedy}`,
    );
  }
}

export function keyDirectionOf(order: Order): 1 | -1 {
  return order.at(-1)?.isDescending === true ? -1 : 1;
}
