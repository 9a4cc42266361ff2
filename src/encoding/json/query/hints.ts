// Hints for error messages: what to write instead of fields from MongoDB, SQL and Cairn's other requests.
import type { Hints } from './request-object.ts';

function hints(...rows: (readonly [names: string, remedy: string])[]): Hints {
  return new Map(rows.flatMap(([names, remedy]) => names.split(' ').map((name) => [name, remedy] as const)));
}

const SELECTION = [
  ['where query find match $match selector', 'Conditions go into "filter", as in {"filter":{"status":"open"}}'],
  ['collection table from key startkey endkey', 'Choose the keys by "prefix"'],
  ['revision', 'Use "at" to read at a revision'],
  ['consistency minrevision readpreference readconcern', 'Put it into the URL, as in ?consistency=stale&minRevision=7'],
  ['hint', 'Use "index" to choose the index that the query must use'],
  ['maxtimems timeoutms', 'Use "timeout", in seconds'],
] as const;

export const QUERY_HINTS = hints(
  ...SELECTION,
  ['skip offset page', 'To get the next page, send the same request with the "cursor" of the answer'],
  ['projection project $project select field', 'Use "fields", as in ["name","address.city"], or "keysOnly": true'],
  ['orderby order reverse', 'Use "sort", as in ["-createdAt"]'],
  ['groupby compute count pipeline', 'POST /api/v1/aggregate counts, groups and sums'],
);

export const AGGREGATE_HINTS = hints(
  ...SELECTION,
  ['pipeline group $group id', 'Use "filter", "groupBy" and "compute", as in {"groupBy":["status"]}'],
  ['sum avg min max quantile', 'Use "compute", as in {"compute":{"revenue":{"$sum":"total"}}}'],
  ['count', 'Each group always has a "count"'],
  ['orderby order top $sort $limit', 'Use "sort" and "limit", as in {"sort":["-count"],"limit":10}'],
  ['skip offset cursor having', 'An aggregate returns all its groups, or the first groups with "sort" and "limit"'],
);

export const COMPUTE_HINTS = hints(
  ['$count count', 'Each group always has a "count"'],
  ['$median $percentile $p', 'Use {"$quantile":"total","q":0.5}'],
  ['$mean $average', 'Use "$avg"'],
);
