// The JSON of query requests and their pages. The node and the client handle this JSON as text, so that numbers keep
// every digit. Only simulations, tests and benchmarks need its types.

import type { ComputeJson, Filter, GroupByJson, PlanJson } from '../../../src/base/query-json.ts';

/** What a query and an aggregate have in common. */
export interface SelectionJson {
  /** `''` selects all keys. */
  readonly prefix: string;
  readonly filter?: Filter;
  /** The revision to read at. */
  readonly at?: number;
  /** A name demands that index, true demands any index, and false demands a scan. */
  readonly index?: string | boolean;
  /** Answers with the plan, and runs nothing. */
  readonly explain?: boolean;
  /** In seconds. */
  readonly timeout?: number;
}

export interface QueryJson extends SelectionJson {
  /** Paths. A leading `-` means descending. */
  readonly sort?: readonly string[];
  readonly limit?: number;
  readonly fields?: readonly string[];
  readonly keysOnly?: boolean;
  readonly cursor?: string;
}

export interface AggregateJson extends SelectionJson {
  readonly groupBy?: readonly GroupByJson[];
  readonly compute?: Readonly<Record<string, ComputeJson>>;
  readonly sort?: readonly string[];
  readonly limit?: number;
}

export interface QueryPageJson<Item> {
  /** They have the members of the items of a range. */
  readonly items: readonly Item[];
  readonly revision: number;
  /** Absent on the last page. */
  readonly cursor?: string;
  readonly plan: PlanJson;
  readonly warnings?: readonly string[];
}
