import { STEP_SECONDS } from '../../../observability/metrics-history.js';
import { writeJson } from '../../http/response/answer.js';
import { askAllNodes } from '../../management/cluster-status.js';
import { array, described, integer, object, string, time, type Schema } from '../openapi-parts.js';
import { ownStatus, unreachable } from './cluster.js';
import { jsonRoute, managementOperation } from './json-route.js';

const measured: Schema = { type: ['number', 'null'], description: 'null: there was nothing to measure' };
const rate: Schema = { type: 'number', minimum: 0, description: 'in a second' };
const samples = array(
  object({
    at: { ...time, description: 'the end of the step' },
    requests: object({ reads: rate, writes: rate }),
    latencyMs: object({ readP50: measured, readP99: measured, writeP50: measured, writeP99: measured }),
    errors: { ...rate, description: 'in a second: requests that the node could not carry out' },
    logBytes: integer,
    tableBytes: integer,
    freeBytes: { type: ['integer', 'null'], description: 'of the disk with the data; null: it did not answer' },
    memoryBytes: integer,
    loopDelayP99Ms: measured,
    compactedBytes: { ...rate, description: 'in a second: what compactions have written' },
  }),
);
const nodeHistory = object({ stepSeconds: integer, samples });
const clusterHistory = object({
  stepSeconds: integer,
  items: { ...array(object({ nodeId: string, samples })), description: 'the node that answers comes first' },
  unreachable,
});
const slowRequests = object({
  thresholdMs: { type: ['number', 'null'], description: 'from here on a request is slow; null: none is' },
  items: array(
    object({
      at: { ...time, description: 'when it was answered' },
      protocol: { enum: ['http', 'tcp', 'etcd'] },
      kind: { ...string, description: 'as the metrics name it' },
      durationMs: integer,
      status: { type: ['integer', 'string'], description: 'of HTTP the status; else ok, an error code or aborted' },
      partition: { type: ['integer', 'null'], description: 'null: no key, or several' },
      requestId: string,
    }),
  ),
});

/** What the nodes have measured lately, for the console. */
export const RECENT_HISTORY = managementOperation(
  jsonRoute({
    right: 'metrics',
    method: 'get',
    path: '/api/v1/cluster/history',
    operationId: 'clusterHistory',
    description: 'What each node has measured in the last hour. The node that is called asks the others.',
    responses: { 200: described('the samples of each node', clusterHistory) },
    async answer(_, calls) {
      const own = { nodeId: calls.service.nodeId, samples: calls.history.samples };
      return { stepSeconds: STEP_SECONDS, ...(await askAllNodes(ownStatus(calls), own, calls.askHistory)) };
    },
  }),
  {
    method: 'get',
    path: '/api/v1/history',
    right: 'metrics',
    operationId: 'nodeHistory',
    description: 'What this node has measured in the last hour. Rates are in a second. The oldest sample comes first.',
    responses: {
      200: described('one sample for each step', nodeHistory),
    },
    handle: (target, _request, _query, { history }) =>
      writeJson(target, { stepSeconds: STEP_SECONDS, samples: history.samples }),
  },
  {
    method: 'get',
    path: '/api/v1/slow-requests',
    right: 'metrics',
    operationId: 'slowRequests',
    description: 'The last 100 slow requests of this node. The newest comes first.',
    responses: { 200: described('without keys and values', slowRequests) },
    // A threshold of Infinity becomes null.
    handle: (target, _request, _query, { recentSlowRequests: { thresholdMs, items } }) =>
      writeJson(target, { thresholdMs, items }),
  },
);
