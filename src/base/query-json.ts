// The JSON of queries, aggregates and indexes, as it goes over HTTP and the binary protocol. The
// node, the client and the console share these types. docs/guides/queries.md says what they mean.

export type FilterOperand = null | boolean | number | string;

/** Equality compares an object or an array as a whole, and ignores the order of members. */
type WholeOperand<More> = FilterOperand | More | object;

/** All operators of one object must hold. `More` are further operands, which the client turns into JSON. */
export interface FilterOperators<More = never> {
  readonly $eq?: WholeOperand<More>;
  readonly $ne?: WholeOperand<More>;
  readonly $gt?: number | string | More;
  readonly $gte?: number | string | More;
  readonly $lt?: number | string | More;
  readonly $lte?: number | string | More;
  readonly $in?: readonly WholeOperand<More>[];
  readonly $nin?: readonly WholeOperand<More>[];
  readonly $all?: readonly WholeOperand<More>[];
  readonly $size?: number;
  readonly $exists?: boolean;
  /** A pattern in the syntax of RE2. */
  readonly $regex?: string;
  readonly $not?: FilterOperators<More>;
  readonly $elemMatch?: FilterOperators<More> | Filter<More>;
}

/**
 * Operators, or the value that a member must equal. The index signatures admit an object literal, unless it has a
 * misspelled operator. The last type admits arrays and values of interfaces, which fit no index signature.
 */
export type FilterCondition<More = never> =
  | FilterOperand
  | More
  | FilterOperators<More>
  | { readonly [name: string]: unknown; readonly [operator: `$${string}`]: never }
  | (object & { readonly [Operator in keyof FilterOperators]?: never });

/** Conditions by path, as in `{ status: 'open', 'address.city': { $in: ['Oslo', 'Rome'] } }`. */
export interface Filter<More = never> {
  readonly $and?: readonly Filter<More>[];
  readonly $or?: readonly Filter<More>[];
  readonly [path: string]: FilterCondition<More> | undefined;
}

/** `chars` cuts a string, and `step` rounds a number down to a multiple. */
export type GroupByJson = string | { readonly path: string; readonly chars?: number; readonly step?: number };

export type ComputeJson =
  | { readonly $sum: string }
  | { readonly $avg: string }
  | { readonly $min: string }
  | { readonly $max: string }
  | { readonly $quantile: string; readonly q: number };

export interface PlanJson {
  /** Null for a scan of the prefix. */
  readonly index: string | null;
  /** The index of each branch, if an `$or` is read branch by branch. `index` is then the first of them. */
  readonly indexes?: readonly string[];
  /** Absent for an aggregate. */
  readonly sortsInMemory?: boolean;
  /** How many keys under the prefix were examined. Absent if `explain` has not run the query. */
  readonly examined?: number;
  /** How many rows of a shared index were read, including those of other prefixes. Only administrators see it. */
  readonly indexRows?: number;
  /** The shared index that the query gave up for a scan. Only administrators see it. */
  readonly abandonedIndex?: string;
  /** True if `explain` stopped the query before its end, so that the counts are lower bounds. */
  readonly isPartial?: boolean;
}

/** `More` are further types into which the client parses numbers. */
export interface GroupJson<More = never> {
  readonly by: readonly (FilterOperand | More)[];
  readonly count: number;
  readonly values: Readonly<Record<string, number | string | null | More>>;
}

export interface GroupsJson<More = never> {
  readonly groups: readonly GroupJson<More>[];
  readonly revision: number;
  readonly plan: PlanJson;
}

export interface IndexDefinitionJson {
  readonly prefix: string;
  /** Paths. One of them may end in `[]`. */
  readonly fields: readonly string[];
}

export interface ExplanationJson {
  readonly plan: PlanJson;
  readonly rejected: readonly { readonly index: string; readonly reason: string }[];
  readonly suggestedIndex?: IndexDefinitionJson;
  /** Irregular values that slow the lookups in an index. Absent if there are none. */
  readonly warnings?: readonly string[];
}

export interface IndexJson extends IndexDefinitionJson {
  readonly name: string;
  readonly state: 'building' | 'ready';
  readonly readyPartitions: number;
  readonly partitions: number;
  /** Present while an index from before cluster version 22 is converted. The index serves queries meanwhile. */
  readonly convertedPartitions?: number;
}
