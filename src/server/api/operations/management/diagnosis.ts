// The routes of `cairn top` and `cairn slow`, and of the disks in `cairn du`.

import {
  MAX_LOAD_ENTRIES,
  MAX_LOAD_SECONDS,
  type ClusterSlowRequests,
  type LoadJson,
} from '../../../../base/diagnosis-json.ts';
import { byList } from '../../../observability/load-tables.ts';
import type { Exchange } from '../../http/exchange.ts';
import { integerParameter } from '../../http/request/query.ts';
import { writeJson } from '../../http/response/answer.ts';
import { clusterLoad } from '../../management/cluster-load.ts';
import { ANSWER_MS, askAllNodes } from '../../management/cluster-status.ts';
import { VisibleNames } from '../../management/visible-names.ts';
import { throwIf } from '../../problem.ts';
import {
  array,
  boolean,
  described,
  integer,
  object,
  parameter,
  problem,
  string,
  time,
  type Schema,
} from '../openapi-parts.ts';
import { PLAN } from '../query-schemas.ts';
import type { ManagementCalls } from './calls.ts';
import { ownStatus, unreachableSchema } from './cluster.ts';
import { jsonRoute, managementOperation, type JsonCall } from './json-route.ts';

const SECONDS = { minimum: 1, maximum: MAX_LOAD_SECONDS, default: 5 };
const LIMIT = { minimum: 1, maximum: MAX_LOAD_ENTRIES, default: 10 };
/** A node reports more names than the response has, because a name may be large only in the sum of all nodes. */
const EXTRA_NAMES = 30;
/** A node reads a thousand blocks for its estimate. */
const DISK_USAGE_MS = 30_000;

const counts = {
  requests: integer,
  bytes: { ...integer, description: 'the size of the requests and their responses' },
  conflicts: { ...integer, description: 'the requests in which a comparison or a condition was false' },
};
const loadEntry = object(
  {
    name: { ...string, description: 'absent if the caller has no right to see it; "" for anonymous clients' },
    nameBase64: string,
    ...counts,
  },
  Object.keys(counts),
);
const load = object({
  seconds: integer,
  total: object(counts),
  nodes: array(object({ nodeId: string, ...counts })),
  ...byList(() => array(loadEntry)),
  unreachable: unreachableSchema,
});

const slowMembers: Record<string, Schema> = {
  at: { ...time, description: 'when the node sent its response to the slow request' },
  protocol: { enum: ['http', 'tcp', 'etcd'] },
  kind: { ...string, description: 'the kind of request, named as in the labels of the Prometheus metrics' },
  durationMs: integer,
  status: {
    type: ['integer', 'string'],
    description: 'the HTTP status code; for other protocols "ok" or an error code; "aborted" if the client gave up',
  },
  partition: {
    type: ['integer', 'null'],
    description: "the partition of the request's key; null if the request has no key, or several keys",
  },
  requestId: string,
};
const slowNames = {
  user: string,
  address: { ...string, description: "the client's IP address" },
  key: { ...string, description: 'the key, or the first of several keys' },
  keyBase64: string,
  prefix: { ...string, description: 'the prefix of a query or a range' },
  prefixBase64: string,
  plan: PLAN,
  isRedacted: { ...boolean, description: 'true if a member is omitted, because the caller has no right to see it' },
};
const slowRequestsWith = (more: Record<string, Schema>): Schema =>
  array(object({ ...more, ...slowMembers, ...slowNames }, Object.keys({ ...more, ...slowMembers })));
const nodeSlowRequests = object({
  thresholdMs: {
    type: ['number', 'null'],
    description:
      'the duration in milliseconds at which a request counts as slow; null if slow requests are not recorded',
  },
  items: slowRequestsWith({}),
});

const diskUsage = object({
  nodeId: string,
  liveBytes: {
    ...integer,
    description: 'the current values in the table files and memtables, as estimated from a sample',
  },
  historyBytes: { ...integer, description: 'overwritten, deleted and expired values, as estimated from a sample' },
  indexBytes: { ...integer, description: 'secondary indexes, and the index of expiry times' },
  rememberedResponseBytes: { ...integer, description: 'the responses that are stored for retries' },
  logBytes: { ...integer, description: 'the write-ahead log' },
  ballastBytes: { ...integer, description: 'the space that the node keeps for a full disk' },
  otherBytes: { ...integer, description: 'the rest of the table files' },
  freeBytes: {
    type: ['integer', 'null'],
    description: 'free bytes on the data disk; null if they could not be measured',
  },
});

export const DIAGNOSIS = managementOperation(
  {
    method: 'get',
    path: '/api/v1/slow-requests',
    right: 'metrics',
    operationId: 'slowRequests',
    summary: 'List recent slow requests',
    description: 'The last 100 slow requests of this node, newest first.',
    responses: { 200: described('the slow requests, without their values', nodeSlowRequests) },
    handle(target, _request, _query, { recentSlowRequests: { thresholdMs, items } }) {
      const visible = new VisibleNames(target.context.admission, target.identity);
      // A threshold of Infinity becomes null.
      writeJson(target, { thresholdMs, items: items.map((item) => visible.slowRequest(item)) });
    },
  },
  jsonRoute({
    method: 'get',
    path: '/api/v1/cluster/slow-requests',
    right: 'metrics',
    operationId: 'clusterSlowRequests',
    summary: 'List the recent slow requests of all nodes',
    description: 'The last 100 slow requests of each node, newest first.',
    responses: {
      200: described(
        'the slow requests, without their values',
        object({ items: slowRequestsWith({ nodeId: string }), unreachable: unreachableSchema }),
      ),
    },
    answer: slowRequestsOfAll,
  }),
  jsonRoute({
    method: 'get',
    path: '/api/v1/cluster/load',
    right: 'metrics',
    operationId: 'clusterLoad',
    summary: 'Find the busiest users, addresses, calls, prefixes and keys',
    description: 'Observes the requests of all nodes, and responds after that time. The counts are estimates.',
    parameters: [
      parameter('seconds', 'how long to observe', { ...integer, ...SECONDS }),
      parameter('limit', 'each list has this many names by requests, by bytes and by conflicts', {
        ...integer,
        ...LIMIT,
      }),
    ],
    responses: {
      200: described('the sums over the observed time', load),
      503: problem('overloaded: too many clients are observing this node'),
    },
    answer: loadOfAll,
  }),
  jsonRoute({
    method: 'get',
    path: '/api/v1/cluster/disk-usage',
    right: 'metrics',
    operationId: 'clusterDiskUsage',
    summary: 'Estimate what the disk of each node holds',
    responses: {
      200: described('the bytes on each disk', object({ items: array(diskUsage), unreachable: unreachableSchema })),
    },
    answer({ exchange }, calls) {
      exchange.details.isLongByDesign = true;
      return askEach(calls, calls.diagnosis.diskUsage, null, DISK_USAGE_MS);
    },
  }),
);

async function slowRequestsOfAll({ exchange }: JsonCall, calls: ManagementCalls): Promise<ClusterSlowRequests> {
  const answers = await askEach(calls, calls.diagnosis.slowRequests, null, ANSWER_MS);
  const visible = visibleNames(exchange);
  const items = answers.items.flatMap(({ nodeId, items: own }) =>
    own.map((item) => visible.slowRequest({ nodeId, ...item })),
  );
  return { items: items.sort((a, b) => Date.parse(b.at) - Date.parse(a.at)), unreachable: answers.unreachable };
}

async function loadOfAll({ exchange, query }: JsonCall, calls: ManagementCalls): Promise<LoadJson> {
  const [seconds, limit] = [integerParameter(query, 'seconds', SECONDS), integerParameter(query, 'limit', LIMIT)];
  const request = { durationMs: 1000 * seconds, limit: limit + EXTRA_NAMES };
  // A split must not wait for the observation.
  exchange.stage = 'detached';
  exchange.details.isLongByDesign = true;
  const answers = await askEach(calls, calls.diagnosis.load, request, request.durationMs + 2 * ANSWER_MS);
  return { seconds, ...clusterLoad(answers, limit, visibleNames(exchange)) };
}

function askEach<Request, Answer extends { readonly nodeId: string }>(
  calls: ManagementCalls,
  ask: (nodeId: string, timeoutMs: number, request: Request) => Promise<Answer>,
  request: Request,
  timeoutMs: number,
) {
  const status = ownStatus(calls);
  const askNode = (nodeId: string): Promise<Answer> => ask(nodeId, timeoutMs, request);
  return askAllNodes(status, askNode(status.nodeId), askNode, timeoutMs);
}

/** Throws if the caller has lost the right of the route during the wait. */
function visibleNames(exchange: Exchange): VisibleNames {
  const { context, identity } = exchange;
  throwIf(context.admission.refusal(identity, exchange));
  return new VisibleNames(context.admission, identity);
}
