import { compareRanges, copyBytes, NO_BYTES } from '../../base/bytes.js';
import type { SortPath } from '../../encoding/json/query/request.js';

/** The order of a query's items. Keys break ties, in the direction of the last path. */
export type Order = readonly SortPath[];

/** The position of an item in an order. Different keys have different ranks. */
export interface Rank {
  /** The sort keys of the order's paths, joined (encoding/json/filter/order-key.ts). */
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

  /** Negative if this rank comes first. */
  compare(other: RankView, keyDirection: 1 | -1): number {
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
}

export function keyDirectionOf(order: Order): 1 | -1 {
  return order.at(-1)?.isDescending === true ? -1 : 1;
}
