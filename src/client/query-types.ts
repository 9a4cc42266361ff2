import type { FilteredWriteResult } from '../base/filtered-write-json.ts';
import type { ComputeJson, Filter as JsonFilter, GroupByJson, GroupJson, GroupsJson } from '../base/query-json.ts';
import type { CallOptions, ConsistencyOptions, FieldsOptions, PageOptions, Textual, WatchOptions } from './options.ts';
import type { RangeItem } from './results.ts';
import type { Patch } from './update-types.ts';

/**
 * Conditions by path, in the syntax of MongoDB. An operand is encoded as `put` encodes a value, so it may be a bigint,
 * a Date, one of Temporal's objects, an object or an array. A condition that is `undefined` is a TypeError.
 *
 * @example
 * const filter: Filter = { status: 'open', total: { $gt: 100 }, 'address.city': { $in: ['Oslo', 'Rome'] } };
 */
export type Filter = JsonFilter<bigint | Textual>;

/** What a query and an aggregate have in common. */
export interface SelectionOptions extends CallOptions, ConsistencyOptions {
  /** `''` selects all keys. */
  readonly prefix: string;
  /** A Uint8Array holds the filter as JSON text, which keeps every digit. Default: all JSON values. */
  readonly filter?: Filter | Uint8Array;
  /** A revision to read at, instead of the latest. */
  readonly at?: number;
  /** A name requires that index, true requires any index, and false forces a scan. Default: the planner chooses. */
  readonly index?: string | boolean;
  /**
   * Seconds after which the node ends a page or an aggregate with `query_too_slow`: 10 by default,
   * at most 300. The client waits that much longer than its own `deadlineMs`.
   */
  readonly timeout?: number;
  /** Is called for each warning of `explain`. */
  readonly onWarning?: (warning: string) => void;
}

export interface QueryOptions extends SelectionOptions, FieldsOptions {
  /** Up to 4 paths. A leading `-` means descending. Without it the order depends on the plan. */
  readonly sort?: readonly string[];
  /** The maximum number of items in total. Default: no limit. */
  readonly limit?: number;
  /** Items in one page, at most 10,000. By default, the first page has 1,000, or 2,000 with `fields` or `keysOnly`. */
  readonly pageItems?: number;
  /** Yields the keys without their values. */
  readonly keysOnly?: boolean;
}

/** Without `sort`, the items are in key order. */
export interface QueryPageOptions extends Omit<QueryOptions, 'limit' | 'pageItems'>, PageOptions {}

export interface FilteredCountOptions extends Omit<SelectionOptions, 'prefix' | 'filter'> {
  /** Default: all keys. */
  readonly prefix?: string;
  /** Counts only the JSON values that match. */
  readonly filter: Filter | Uint8Array | undefined;
}

export interface AggregateOptions extends SelectionOptions {
  /** Up to 4 paths. Without it all values form one group. */
  readonly groupBy?: readonly GroupByJson[];
  /** Up to 16 results to compute for each group. Each result appears under its name in the group's `values`. */
  readonly compute?: Readonly<Record<string, ComputeJson>>;
  /**
   * Orders the groups by up to 4 of: a name of `compute`, `count`, or a path of `groupBy`. A leading `-` means
   * descending. Default: the order of `by`.
   */
  readonly sort?: readonly string[];
  /** Returns only the first groups, at most 10,000. Default: all groups. */
  readonly limit?: number;
}

export interface DeleteManyOptions extends CallOptions, Pick<SelectionOptions, 'prefix' | 'index' | 'timeout'> {
  /** A delete needs at least one condition. A patch accepts `{}` for all JSON values. */
  readonly filter: Filter | Uint8Array;
  /** Counts the matching keys, and changes nothing. */
  readonly dryRun?: boolean;
  /** Skips the keys that were written after this revision, such as the `revision` of a dry run. */
  readonly ifUnchangedSince?: number;
  /** Receives the totals after each step. If the call fails, the last totals tell how far it got. */
  readonly onProgress?: (total: FilteredWriteResult) => void;
}

export interface ChangeManyOptions extends DeleteManyOptions {
  /** 0 removes the expiry. Default: each key keeps its expiry. */
  readonly ttlSeconds?: number;
  /**
   * The `runId` from a dry run of this update or JSON patch. If the call fails, repeat it with the same id within 24 hours, and
   * no key is changed twice.
   */
  readonly runId?: string | undefined;
}

export interface PatchManyOptions extends ChangeManyOptions {
  /** A merge patch or a JSON patch, or its JSON text, as in `patch`. */
  readonly patch: Patch;
}

export interface FilteredWatchOptions extends WatchOptions {
  /** Watches only the values that match. A `leave` event reports that a value no longer matches. */
  readonly filter: Filter | Uint8Array | undefined;
}

/** An item of a query with `keysOnly`. */
export type KeyItem = Omit<RangeItem<never>, 'value'>;

export type Group = GroupJson<bigint>;
export type AggregateResult = GroupsJson<bigint>;
