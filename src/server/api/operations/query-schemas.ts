// The JSON schemas of queries, aggregates and indexes in /openapi.json.

import {
  DEFAULT_LIMIT,
  DEFAULT_TIMEOUT_SECONDS,
  MAX_COMPUTED,
  MAX_GROUP_PATHS,
  MAX_LIMIT,
  MAX_PROJECTED_PATHS,
  MAX_SORT_PATHS,
  MAX_TIMEOUT_SECONDS,
} from '../../../encoding/json/query/request.ts';
import { array, boolean, integer, item, object, revision, string, type Schema } from './openapi-parts.ts';

const path: Schema = {
  ...string,
  description:
    'a member of the JSON value: a dotted path such as address.city, a JSON pointer, or a path such as $.loc[0]',
};
const prefix: Schema = { ...string, description: 'the key prefix to search; "" for all keys' };

export const SELECTION: Readonly<Record<'prefix' | 'filter' | 'at' | 'index' | 'explain' | 'timeout', Schema>> = {
  prefix,
  filter: {
    type: 'object',
    description:
      'conditions by path, as in MongoDB: $eq $ne $gt $gte $lt $lte $in $nin $all $size $exists $regex $not $elemMatch $and $or',
    examples: [{ status: 'open', total: { $gt: 100 } }],
  },
  at: revision,
  index: {
    type: ['string', 'boolean'],
    description:
      'which index the query must use: an index name for that index, true for any index, ' +
      'or false to scan the keys without an index',
    examples: [false],
  },
  explain: { ...boolean, description: 'returns the query plan instead of the results', examples: [false] },
  timeout: {
    type: 'number',
    description: 'the time limit of the request, in seconds',
    exclusiveMinimum: 0,
    maximum: MAX_TIMEOUT_SECONDS,
    default: DEFAULT_TIMEOUT_SECONDS,
  },
};

export const SORT: Schema = {
  ...array(path),
  maxItems: MAX_SORT_PATHS,
  description: 'the paths to sort by; a leading - means descending',
};

export const QUERY_BODY = object(
  {
    ...SELECTION,
    sort: SORT,
    limit: { type: 'integer', minimum: 1, maximum: MAX_LIMIT, default: DEFAULT_LIMIT },
    fields: {
      ...array(path),
      minItems: 1,
      maxItems: MAX_PROJECTED_PATHS,
      description: 'returns only these members of each value; cannot be combined with keysOnly',
      examples: [['status', 'address.city']],
    },
    keysOnly: { ...boolean, examples: [false] },
    cursor: {
      type: ['string', 'null'],
      description: 'to get the next page, the `cursor` of the previous response',
      examples: [null],
    },
    after: {
      type: ['string', 'null'],
      description:
        'the `cursor` of an earlier page, or null for the first page; continues after that page at the present time, ' +
        'so it never expires; without `sort`, the items are in key order',
      examples: [null],
    },
  },
  ['prefix'],
);

const groupBy = object({ path, chars: { ...integer, minimum: 1 }, step: { type: 'number', exclusiveMinimum: 0 } }, [
  'path',
]);
const figures = [
  ...['$sum', '$avg', '$min', '$max'].map((name) => object({ [name]: path })),
  object({ $quantile: path, q: { type: 'number', minimum: 0, maximum: 1 } }),
];

export const AGGREGATE_BODY = object(
  {
    ...SELECTION,
    groupBy: { ...array({ oneOf: [path, groupBy] }), maxItems: MAX_GROUP_PATHS },
    compute: {
      type: 'object',
      additionalProperties: { oneOf: figures },
      maxProperties: MAX_COMPUTED,
      examples: [{ revenue: { $sum: 'total' } }],
    },
    sort: {
      ...array(string),
      maxItems: MAX_SORT_PATHS,
      description:
        'how to sort the groups: by result names from `compute`, by "count", or by paths from `groupBy`; ' +
        'a leading - means descending',
      examples: [['-count']],
    },
    limit: { type: 'integer', minimum: 1, maximum: MAX_LIMIT, description: 'the maximum number of groups to return' },
  },
  ['prefix'],
);

export const INDEX_DEFINITION = object({
  prefix,
  fields: {
    ...array(path),
    minItems: 1,
    maxItems: 4,
    description: 'the indexed paths; one path may end in [] to index each element of an array',
  },
});

export const INDEX = object(
  {
    name: string,
    ...(INDEX_DEFINITION.properties as Record<string, Schema>),
    state: { enum: ['building', 'ready'] },
    readyPartitions: integer,
    partitions: integer,
    convertedPartitions: { ...integer, description: 'present while an index of an earlier release is converted' },
  },
  ['name', 'prefix', 'fields', 'state', 'readyPartitions', 'partitions'],
);

export const PLAN = object(
  {
    index: {
      type: ['string', 'null'],
      description: 'the name of the index that the query uses, or null if it scans the keys',
    },
    indexes: { ...array(string), description: 'for a filter with $or: the index that each alternative uses' },
    sortsInMemory: boolean,
    examined: integer,
    indexRows: { ...integer, description: 'for administrators: the rows read in an index with a shorter prefix' },
    abandonedIndex: { ...string, description: 'for administrators: the index that the query gave up for a scan' },
    isPartial: { ...boolean, description: 'true if `explain` stopped the query, so that the counts are lower bounds' },
  },
  ['index'],
);

export const EXPLANATION: Schema = {
  ...object(
    {
      plan: PLAN,
      rejected: array(object({ index: string, reason: string })),
      suggestedIndex: INDEX_DEFINITION,
      warnings: { ...array(string), description: 'the values that an index cannot index, and that slow its lookups' },
    },
    ['plan', 'rejected'],
  ),
  description: 'the query plan, returned if `explain` is true',
};

export const QUERY_PAGE = object({ items: array(item), revision, cursor: string, plan: PLAN }, [
  'items',
  'revision',
  'plan',
]);

const group = object({
  by: array({ type: ['null', 'boolean', 'number', 'string'] }),
  count: integer,
  values: { type: 'object', additionalProperties: { type: ['number', 'string', 'null'] } },
});

export const GROUPS = object({ groups: array(group), revision, plan: PLAN });
