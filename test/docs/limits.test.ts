import assert from 'node:assert/strict';
import test from 'node:test';
import { MAX_TTL_SECONDS } from '../../src/base/times.ts';
import { LOGIN_MS, MAX_TOKEN_MS } from '../../src/database/access/auth-config.ts';
import { DEFAULT_TCP_LIMITS } from '../../src/server/api/binary/limits.ts';
import { MAX_NODES, MAX_WEIGHT } from '../../src/replication/cluster/members/cluster-map.ts';
import { MAX_JSON_DEPTH } from '../../src/encoding/codec/json-scan.ts';
import { MAX_COMPARED_BYTES, MAX_READ_BYTES, MAX_PATCH_BYTES } from '../../src/database/commands/effort.ts';
import { MAX_ETCD_KEY_BYTES } from '../../src/database/commands/etcd/layout.ts';
import { MAX_LEASE_SECONDS, MAX_LEASES } from '../../src/database/commands/etcd/leases.ts';
import { MAX_ETCD_REQUEST_BYTES } from '../../src/database/commands/etcd/spec.ts';
import { MAX_TXN_RESPONSE_BYTES } from '../../src/database/commands/etcd/txn-run.ts';
import { MAX_TXN_ACCESSES, MAX_TXN_OPERATIONS } from '../../src/database/commands/etcd/validate.ts';
import { MAX_OPEN_KEEP_ALIVES } from '../../src/database/etcd/leases/keep-alive-stream.ts';
import { LEASES_PER_PAGE, MAX_SHOWN_LEASE_KEYS } from '../../src/database/etcd/leases/lease-browser.ts';
import {
  MAX_ETCD_PAGE_BYTES,
  MAX_RANGE_RESPONSE_BYTES,
  MAX_RESPONSE_WAIT_MS,
} from '../../src/database/etcd/range-output.ts';
import { MAX_RESPONSE_BYTES } from '../../src/database/etcd/watch/events.ts';
import { MAX_OPENING_BYTES } from '../../src/database/etcd/watch/quiet-periods.ts';
import { MAX_RANGE_WRITES } from '../../src/database/writes/writer.ts';
import { MAX_LISTS } from '../../src/database/etcd/range-counts.ts';
import { MAX_WAITING_CALLS } from '../../src/server/api/etcd/waiting-calls.ts';
import { JSON_SIZE_FACTOR } from '../../src/platform/grpc/json-splitter.ts';
import { DEFAULT_GRPC_LIMITS } from '../../src/platform/grpc/limits.ts';
import { MAX_GRPC_MEMORY_WAIT_MS } from '../../src/ports/grpc.ts';
import {
  MAX_BATCH_KEYS,
  MAX_INDEX_STEPS,
  MAX_RANGE_BYTES,
  MAX_RANGE_ROWS,
} from '../../src/database/commands/write-limits.ts';
import { loadConfig } from '../../src/server/config/load.ts';
import { MAX_BATCH_BYTES, MAX_FEEDS } from '../../src/streams/feeds/definition.ts';
import { MAX_CONDITIONS, MAX_IN_VALUES, MAX_QUERY_BYTES } from '../../src/encoding/json/filter/parse-filter.ts';
import { MAX_REGEX_INSTRUCTIONS, MAX_UNICODE_CLASSES } from '../../src/encoding/json/filter/regex.ts';
import { MAX_FILTER_PARSING_STEPS } from '../../src/database/commands/filter-compare.ts';
import { MAX_WORK_STEPS } from '../../src/encoding/json/work-budget.ts';
import { MAX_PATCH_MEMBERS } from '../../src/encoding/json/merge-patch.ts';
import { MAX_PATCH_OPERATIONS } from '../../src/encoding/json/operations.ts';
import { MAX_UPDATE_PATHS } from '../../src/encoding/json/update/parse-update.ts';
import { MAX_PADDING } from '../../src/encoding/json/update/update.ts';
import {
  MAX_COMPUTED,
  MAX_GROUP_PATHS,
  MAX_PROJECTED_PATHS,
  MAX_SORT_PATHS,
  MAX_TIMEOUT_SECONDS,
} from '../../src/encoding/json/query/request.ts';
import { MAX_VIOLATIONS } from '../../src/encoding/json/schema/check-run.ts';
import { MAX_SCHEMA_BYTES } from '../../src/encoding/json/schema/compile.ts';
import { MAX_CONTENT_TYPE_BYTES } from '../../src/storage/lsm/record.ts';
import { MAX_USER_KEY_BYTES } from '../../src/storage/lsm/row-key.ts';
import { MAX_PLUGIN_CALLS } from '../../src/plugins/host/calls-under-way.ts';
import { MAX_OUTPUT_LINES_PER_SECOND } from '../../src/platform/plugins/plugin-output.ts';
import { MAX_LINES_PER_SECOND } from '../../src/plugins/runtime/plugin-log.ts';
import { MAX_SETUP_MS } from '../../src/plugins/runtime/plugin-runtime.ts';
import { TIMINGS } from '../../src/plugins/runtime/triggers/context.ts';
import { MAX_LOADED_MODELS } from '../../src/plugins/models/runtime/lane.ts';
import { MAX_MODEL_BYTES } from '../../src/plugins/models/store/keys.ts';
import { MAX_VERSIONS } from '../../src/plugins/models/store/write-version.ts';
import { MAX_HEAD_BYTES, MAX_HEADERS } from '../../src/ports/http.ts';
import { MAX_QUEUED_BYTES } from '../../src/ports/queue-pool.ts';
import { MAX_UNION_BRANCHES } from '../../src/database/queries/planner/unions.ts';
import { MAX_RANKED_BYTES } from '../../src/database/queries/rank.ts';
import { MAX_CONCURRENT_READS } from '../../src/database/reads/replica-reads/replica-read-server.ts';
import { MAX_CONCURRENT_STEPS } from '../../src/database/queries/step-server.ts';
import { MAX_RUNNING_QUERIES } from '../../src/database/queries/queries.ts';
import {
  MAX_INDEX_FIELDS,
  MAX_INDEXES,
  MAX_INDEXES_OVER_KEY,
} from '../../src/database/index-catalog/index-definitions.ts';
import { tableRows } from './pages.ts';

const UNITS: Readonly<Record<string, number>> = { KiB: 1 << 10, MiB: 1 << 20, minutes: 60, hours: 3600, days: 86_400 };
const etcdLimits = [
  ...rowsFrom('docs/reference/etcd-differences.md', 'etcd key'),
  ...rowsFrom('src/server/api/etcd/README.md', 'concurrent writes with ranges'),
];
const rows = [
  ...tableRows('docs/reference/limits.md'),
  ...tableRows('src/database/service/README.md'),
  ...tableRows('proto/README.md'),
  ...etcdLimits,
];

/** The rows of one table, from the row with this name to the end of the table. */
function rowsFrom(page: string, first: string): string[][] {
  const all = tableRows(page);
  const start = all.findIndex(([name]) => name === first);
  assert.ok(start >= 0, `${page} has no row "${first}"`);
  const nextHeader = all.findIndex((_, i) => i > start && all[i + 1]?.[0] === '---');
  return all.slice(start, nextHeader < 0 ? undefined : nextHeader);
}

/** The limit in a row of the page. Sizes are bytes, and times are seconds. */
function documented(what: string): number {
  const row = rows.find(([name]) => name === what);
  assert.ok(row !== undefined, `the tables of limits have no row "${what}"`);
  const [number, unit = ''] = row[1]!.split(' ');
  return Number(number!.replaceAll(',', '')) * (UNITS[unit] ?? 1);
}

test('the docs have the limits and defaults of the code', () => {
  const defaults = loadConfig({ flags: {}, environment: {} });
  const limits = {
    key: MAX_USER_KEY_BYTES,
    value: defaults.maxValueBytes,
    'nesting of JSON': MAX_JSON_DEPTH,
    'content type': MAX_CONTENT_TYPE_BYTES,
    ttl: MAX_TTL_SECONDS,
    history: defaults.historyWindowMs / 1000,
    'keys per batch': MAX_BATCH_KEYS,
    'members of a merge patch': MAX_PATCH_MEMBERS,
    'operations of a JSON patch': MAX_PATCH_OPERATIONS,
    'paths of an update': MAX_UPDATE_PATHS,
    'nulls with which an update fills the gaps in arrays': MAX_PADDING,
    'request duration': defaults.requestTimeoutMs / 1000,
    'stored values that a transaction reads': MAX_READ_BYTES,
    'stored values that a transaction compares': MAX_COMPARED_BYTES,
    'values that a transaction patches': MAX_PATCH_BYTES,
    'work of a patch or an update': MAX_WORK_STEPS,
    'work of a transaction': MAX_WORK_STEPS,
    'work of parsing the filters of a transaction': MAX_FILTER_PARSING_STEPS,
    'work of the indexes for a batch per hash tag': MAX_INDEX_STEPS,
    'Unicode classes in the patterns of a filter': MAX_UNICODE_CLASSES,
    'changes that wait behind unread responses': DEFAULT_TCP_LIMITS.maxDeferredBytes,
    'running ranges, and running queries': DEFAULT_TCP_LIMITS.maxRanges,
    'body of a query or an aggregate': MAX_QUERY_BYTES,
    'conditions per filter': MAX_CONDITIONS,
    'values of `$in` or `$nin`': MAX_IN_VALUES,
    'compiled `$regex` instructions per filter': MAX_REGEX_INSTRUCTIONS,
    'paths of `sort`': MAX_SORT_PATHS,
    'paths of `fields`': MAX_PROJECTED_PATHS,
    'branches of an `$or` that uses indexes': MAX_UNION_BRANCHES,
    'bytes that `sort` compares': MAX_RANKED_BYTES,
    'paths of `groupBy`': MAX_GROUP_PATHS,
    'results of `compute`': MAX_COMPUTED,
    '`timeout` of a query': MAX_TIMEOUT_SECONDS,
    'etcd key': MAX_ETCD_KEY_BYTES,
    'etcd request': MAX_ETCD_REQUEST_BYTES,
    'entries in each list of a Txn': MAX_TXN_OPERATIONS,
    'comparisons and operations per Txn': MAX_TXN_ACCESSES,
    'keys in the ranges of a Txn or DeleteRange': MAX_RANGE_ROWS,
    'data in the ranges of a Txn or DeleteRange': MAX_RANGE_BYTES,
    'response to a Txn or DeleteRange': MAX_TXN_RESPONSE_BYTES,
    'response to a Range': MAX_RANGE_RESPONSE_BYTES,
    leases: MAX_LEASES,
    'ttl of a lease': MAX_LEASE_SECONDS,
    'leases per page in the console and the management API': LEASES_PER_PAGE,
    'keys of a lease in the console and the management API': MAX_SHOWN_LEASE_KEYS,
    'concurrent keep-alives per stream': MAX_OPEN_KEEP_ALIVES,
    'concurrent writes with ranges': MAX_RANGE_WRITES,
    'page of a Range with a `limit`, in key order': MAX_ETCD_PAGE_BYTES,
    'wait of a large response for the memory budget': MAX_RESPONSE_WAIT_MS / 1000,
    'paged lists whose `count` a node remembers': MAX_LISTS,
    'keys in a response to LeaseTimeToLive': MAX_RANGE_ROWS,
    'open Lock, Campaign and Observe calls per node': MAX_WAITING_CALLS,
    'events of one revision, without `fragment`': MAX_RESPONSE_BYTES,
    'events that a quiet watcher can replay from the revision of its creation': MAX_OPENING_BYTES,
    'value in [`cairn etcd import`](../operate/move-from-etcd.md)': MAX_ETCD_REQUEST_BYTES,
    'magnitude of a `watch_id`': Number.MAX_SAFE_INTEGER - 1,
    'request to the JSON gateway': JSON_SIZE_FACTOR * MAX_ETCD_REQUEST_BYTES,
    'pipelined HTTP/1 requests per connection of the etcd port': DEFAULT_GRPC_LIMITS.maxPipelinedRequests,
    'data before a gRPC client acknowledges SETTINGS': DEFAULT_GRPC_LIMITS.maxHandshakeBytes,
    'request of Authenticate': DEFAULT_GRPC_LIMITS.maxPublicMessageBytes,
    'gRPC connections per node': DEFAULT_GRPC_LIMITS.maxConnections,
    'open gRPC calls per connection': DEFAULT_GRPC_LIMITS.maxCallsOfConnection,
    'open gRPC calls per node': DEFAULT_GRPC_LIMITS.maxCalls,
    'wait of a gRPC request for the memory budget': MAX_GRPC_MEMORY_WAIT_MS / 1000,
    'request data in transit per gRPC call': DEFAULT_GRPC_LIMITS.callWindowBytes,
    'request data in transit per gRPC connection': DEFAULT_GRPC_LIMITS.connectionWindowBytes,
    'open health, Authenticate and MemberList calls per node': DEFAULT_GRPC_LIMITS.maxPublicCalls,
    'request of a gRPC health call': DEFAULT_GRPC_LIMITS.maxPublicMessageBytes,
    'rejected gRPC calls with an open stream per node': DEFAULT_GRPC_LIMITS.maxRejectedCalls,
    'headers of a gRPC call': DEFAULT_GRPC_LIMITS.maxHeaderBytes,
    'cancelled gRPC calls per connection': DEFAULT_GRPC_LIMITS.resetsPerSecond / 2,
    'unread responses per gRPC stream': DEFAULT_GRPC_LIMITS.maxUnreadBytesOfCall,
    'unread gRPC responses beyond the memory budget': DEFAULT_GRPC_LIMITS.maxExcessUnreadBytes,
    feeds: MAX_FEEDS,
    'batch size of a feed': MAX_BATCH_BYTES,
    'concurrent calls per plugin': MAX_PLUGIN_CALLS,
    "request bodies of a plugin's concurrent calls": MAX_QUEUED_BYTES,
    'setup time of a plugin': MAX_SETUP_MS / 1000,
    'lines of `plugin.log` per second': MAX_LINES_PER_SECOND,
    "lines of a plugin's standard output or error per second": MAX_OUTPUT_LINES_PER_SECOND,
    'duration of a trigger call': TIMINGS.maxCallMs / 1000,
    'model file': MAX_MODEL_BYTES,
    'versions per model': MAX_VERSIONS,
    'model versions in memory': MAX_LOADED_MODELS,
    'size of an admission queue': MAX_QUEUED_BYTES,
    'concurrent reads for other nodes': MAX_CONCURRENT_READS,
    'concurrent query steps for other nodes': MAX_CONCURRENT_STEPS,
    'concurrent queries per node': MAX_RUNNING_QUERIES,
    indexes: MAX_INDEXES,
    'indexes that cover the same key': MAX_INDEXES_OVER_KEY,
    'fields per index': MAX_INDEX_FIELDS,
    'size of a schema': MAX_SCHEMA_BYTES,
    'violations per response': MAX_VIOLATIONS,
    'lifetime of a token': MAX_TOKEN_MS / 1000,
    'lifetime of a login': LOGIN_MS / 1000,
    'request line and headers': MAX_HEAD_BYTES,
    'headers per request': MAX_HEADERS,
    'connections of the binary protocol': DEFAULT_TCP_LIMITS.maxConnections,
    'frame of the binary protocol': DEFAULT_TCP_LIMITS.maxFrameBytes,
    'concurrent requests per connection': DEFAULT_TCP_LIMITS.maxInFlight,
    nodes: MAX_NODES,
    'weight of a node': MAX_WEIGHT,
  };
  assert.deepEqual(Object.fromEntries(Object.keys(limits).map((what) => [what, documented(what)])), limits);
  for (const [name] of etcdLimits) assert.ok(name! in limits, `this test lacks the etcd row "${name!}"`);
});

test('the options take the most partitions and replicas that limits.md names, and no more', () => {
  const load = (flag: string, value: number): unknown => loadConfig({ flags: { [flag]: `${value}` }, environment: {} });
  const [partitions, replicas] = [documented('partitions'), documented('replicas per partition')];
  assert.doesNotThrow(() => [load('partitions', partitions), load('replication-factor', replicas)]);
  assert.throws(() => load('partitions', partitions * 2), { code: 'configuration' });
  assert.throws(() => load('replication-factor', replicas + 1), { code: 'configuration' });
});
