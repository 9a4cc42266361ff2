// Checked requests as plain data. They can be sent to a worker as they are, and to another node as JSON.
// Defaults are filled in, except for the optional members.
import type { FilterNode } from '../filter/filter.ts';
import type { Path } from '../filter/path.ts';

export const DEFAULT_LIMIT = 100;
export const MAX_LIMIT = 10_000;
export const DEFAULT_TIMEOUT_SECONDS = 10;
export const MAX_TIMEOUT_SECONDS = 300;
export const MAX_SORT_PATHS = 4;
export const MAX_PROJECTED_PATHS = 100;
export const MAX_GROUP_PATHS = 4;
export const MAX_COMPUTED = 16;

/** What a query and an aggregate have in common. */
export interface Selection {
  readonly prefix: string;
  readonly filter: FilterNode;
  readonly at: number | null;
  /** A name demands that index, true any index, and false a scan. With null the planner chooses. */
  readonly index: string | boolean | null;
  readonly explain: boolean;
  readonly timeoutMs: number;
  /**
   * The node that runs the query sets this, so that all nodes match and rank alike. Without it, times are ordered as text
   * and all arrays tie, as in a text index (database/index-catalog/conversion.ts).
   */
  readonly ordersTimes?: true;
}

export interface SortPath {
  readonly path: Path;
  readonly isDescending: boolean;
  /** True if whole values are compared. The planner's orders, and sorts below version 21, compare order keys. */
  readonly isExact?: true;
}

export interface QueryRequest extends Selection {
  readonly kind: 'query';
  readonly sort: readonly SortPath[];
  readonly limit: number;
  readonly keysOnly: boolean;
  readonly cursor: string | null;
  /** The request has the member `after`: a cursor gives only a position, and neither a read timestamp nor an order. */
  readonly usesAfter?: true;
  /** The paths of the projection. Absent for whole values. */
  readonly fields?: readonly Path[];
}

export interface GroupBy {
  readonly path: Path;
  /** Strings are cut to this many characters. */
  readonly chars: number | null;
  /** Numbers are rounded down to a multiple of this JSON number. */
  readonly step: string | null;
}

export type Compute = { readonly name: string; readonly path: Path } & (
  | { readonly op: '$sum' | '$avg' | '$min' | '$max' }
  | { readonly op: '$quantile'; readonly q: number }
);

/** A column of the response by which groups are sorted. */
export interface GroupSort {
  readonly member: 'by' | 'count' | 'values';
  /** The position in `groupBy` or `compute`. It is 0 for the count. */
  readonly position: number;
  readonly isDescending: boolean;
}

export interface GroupOrder {
  readonly sort?: readonly GroupSort[];
  readonly limit?: number;
}

/** Sums the sizes of all keys of the prefix, instead of grouping JSON values. */
export interface SizesRequest {
  readonly delimiters: readonly string[];
  /** How many of the largest groups, and of the largest values, the response lists. */
  readonly limit: number;
  readonly largest: number;
}

export interface AggregateRequest extends Selection, GroupOrder {
  readonly sizes?: SizesRequest;
  readonly kind: 'aggregate';
  readonly groupBy: readonly GroupBy[];
  readonly compute: readonly Compute[];
}

export type AnyRequest = QueryRequest | AggregateRequest;
