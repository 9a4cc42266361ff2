import { STEP_SECONDS } from '../../../observability/metrics-history.ts';
import { writeJson } from '../../http/response/answer.ts';
import { askAllNodes } from '../../management/cluster-status.ts';
import { array, described, integer, object, string, time, type Schema } from '../openapi-parts.ts';
import { ownStatus, unreachableSchema } from './cluster.ts';
import { jsonRoute, managementOperation } from './json-route.ts';

const measured: Schema = {
  type: ['number', 'null'],
  description:
    'this percentile of the durations since the previous sample, in milliseconds; null if there was nothing to measure',
};
const rate: Schema = {
  type: 'number',
  minimum: 0,
  description: 'requests per second, averaged over the time since the previous sample',
};
const samples = array(
  object({
    at: { ...time, description: 'when the sample was taken; it covers the time since the previous sample' },
    requests: object({ reads: rate, writes: rate }),
    latencyMs: object({ readP50: measured, readP99: measured, writeP50: measured, writeP99: measured }),
    errors: { ...rate, description: 'requests per second that the node failed to execute' },
    logBytes: integer,
    tableBytes: integer,
    freeBytes: {
      type: ['integer', 'null'],
      description: 'free bytes on the data disk; null if they could not be measured',
    },
    memoryBytes: integer,
    loopDelayP99Ms: measured,
    compactedBytes: { ...rate, description: 'bytes per second written by compactions' },
  }),
);
const nodeHistory = object({ stepSeconds: integer, samples });
const clusterHistory = object({
  stepSeconds: integer,
  items: {
    ...array(object({ nodeId: string, samples })),
    description: 'one item for each node, beginning with the responding node',
  },
  unreachable: unreachableSchema,
});

/** What the nodes have measured lately, for the console. */
export const RECENT_HISTORY = managementOperation(
  jsonRoute({
    right: 'metrics',
    method: 'get',
    path: '/api/v1/cluster/history',
    operationId: 'clusterHistory',
    summary: 'Get the recent metrics of all nodes',
    description:
      'Returns the metrics that each node has sampled in the last hour. ' +
      'The responding node collects them from the other nodes.',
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
    summary: 'Get the recent metrics of this node',
    description: 'What this node has measured in the last hour. Rates are per second. The oldest sample comes first.',
    responses: {
      200: described('one sample for each interval', nodeHistory),
    },
    handle: (target, _request, _query, { history }) =>
      writeJson(target, { stepSeconds: STEP_SECONDS, samples: history.samples }),
  },
);
