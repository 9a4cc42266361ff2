import { invalidRequest } from '../../../../base/errors.ts';
import { MAX_PARTITIONS, SPLIT_STAGES, type SplitProgress } from '../../../../base/split-json.ts';
import type { SplitRequest } from '../../../../database/splits/requests.ts';
import { array, boolean, described, integer, object, problem, string, time, type Schema } from '../openapi-parts.ts';
import type { ManagementCalls } from './calls.ts';
import { callerOf, jsonRoute, managementOperation, type JsonCall } from './json-route.ts';

const PATH = '/api/v1/cluster/split';
const MAX_BODY_BYTES = 4096;

const pendingSplit = object(
  {
    partitions: { ...integer, description: 'the number of partitions after the split' },
    stage: {
      enum: SPLIT_STAGES,
      description:
        '"waiting": the split cannot begin yet; "copying": each node copies its replicas in the background; ' +
        '"switching": requests wait while the nodes change to the new partitions',
    },
    isAutomatic: { ...boolean, description: 'true if the cluster has begun this split by itself' },
    requestedAt: time,
    problem: { ...string, description: 'why the split is waiting, or why its last attempt to switch was aborted' },
  },
  ['partitions', 'stage', 'isAutomatic', 'requestedAt'],
);

/** The members of `SplitStatus`. */
export const splitStatusProperties: Readonly<Record<string, Schema>> = {
  partitions: { ...integer, description: 'the current number of partitions' },
  automatic: { ...boolean, description: 'true if the cluster splits its partitions by itself as it grows' },
  split: { ...pendingSplit, type: ['object', 'null'], description: 'the split in progress; null if there is none' },
  planned: {
    ...object({ partitions: integer, reason: { enum: ['nodes', 'size'] }, beginsAt: time, message: string }),
    description: 'the automatic split that will begin unless its reason goes away; absent if there is none',
  },
};

export const splitSpace: Schema = {
  ...object({ neededBytes: integer, freeBytes: integer }),
  description: 'the free disk space that a split needs on this node; absent unless more nodes would cause a split',
};

export const hasFixedCount: Schema = {
  ...boolean,
  description: 'true if the node was started with `--partitions`, which prevents automatic splits',
};

const nodeProgress = object(
  {
    id: string,
    state: {
      enum: ['idle', 'copying', 'catching_up', 'ready', 'not_reached'],
      description: '"catching_up": the node has copied its tables, and applies the writes that came meanwhile',
    },
    copiedBytes: integer,
    totalBytes: integer,
    hasFixedCount,
    problem: { ...string, description: 'why the node cannot take part in a split now' },
  },
  ['id', 'state', 'copiedBytes', 'totalBytes', 'hasFixedCount'],
);
const progress = object(
  {
    ...splitStatusProperties,
    nodes: { ...array(nodeProgress), description: 'the progress of each node' },
  },
  ['partitions', 'automatic', 'split', 'nodes'],
);

const splitRequest = {
  ...object(
    {
      partitions: {
        type: 'integer',
        minimum: 1,
        maximum: MAX_PARTITIONS,
        description: 'the new number of partitions, a power of two; it replaces the count of a split in progress',
      },
      automatic: {
        ...boolean,
        description: 'whether the cluster splits by itself; false also cancels an automatic split in progress',
      },
    },
    [],
  ),
  examples: [{ partitions: 16 }, { automatic: false }],
};

const UNAVAILABLE = problem(
  'unavailable, not_leader, not_ready: the meta group has no leader, or the nodes are switching; retry',
);

/** Shows, begins and cancels a split of the partitions. */
export const SPLIT = managementOperation(
  jsonRoute({
    right: 'metrics',
    method: 'get',
    path: PATH,
    operationId: 'getSplit',
    summary: 'Get the progress of a split',
    responses: { 200: described('the partition count, and the split in progress', progress), 503: UNAVAILABLE },
    answer: (_, { splits }) => splits.request({ kind: 'progress' }),
  }),
  jsonRoute({
    right: 'admin',
    method: 'post',
    path: PATH,
    operationId: 'split',
    summary: 'Split the partitions, or turn automatic splits on or off',
    description:
      'The body has one of the two members. A split runs in the background, and cannot be undone. It needs every ' +
      'node, and free disk space for a copy of the tables of each node. It is safe to repeat the call.',
    responses: {
      200: described('the request is stored; `split` is null if the cluster has nothing to split', progress),
      400: problem('invalid_request, invalid_json'),
      409: problem('split_refused: the cluster has more partitions already, or is a mirror'),
      503: UNAVAILABLE,
    },
    body: {
      schema: splitRequest,
      maxBytes: MAX_BODY_BYTES,
    },
    answer: requestSplit,
  }),
  jsonRoute({
    right: 'admin',
    method: 'delete',
    path: PATH,
    operationId: 'cancelSplit',
    summary: 'Cancel the split in progress',
    responses: {
      200: described('no split is in progress any more, and the nodes delete their copies', progress),
      409: problem('split_refused: the split is automatic; turn automatic splits off to cancel it'),
      503: UNAVAILABLE,
    },
    answer: (call, calls) => change(call, calls, { kind: 'cancel' }),
  }),
);

async function requestSplit(call: JsonCall, calls: ManagementCalls): Promise<SplitProgress> {
  const { exchange, members: body } = call;
  if (body.has('partitions') === body.has('automatic')) {
    throw invalidRequest('the request needs either "partitions" or "automatic"');
  }
  // The audit log does not read bodies.
  const audited = exchange.audited?.names ?? {};
  if (body.has('automatic')) {
    const enabled = body.flag('automatic');
    audited['automatic'] = String(enabled);
    return change(call, calls, { kind: 'automatic', enabled });
  }
  const partitions = body.value('partitions');
  if (typeof partitions !== 'number') throw body.wrong('partitions', 'a number');
  audited['partitions'] = String(partitions);
  return change(call, calls, { kind: 'split', partitions });
}

async function change({ exchange }: JsonCall, calls: ManagementCalls, request: SplitRequest): Promise<SplitProgress> {
  const splitProgress = await calls.splits.request(request);
  exchange.context.logger.info({ request, ...callerOf(exchange) }, 'a request about splits was stored');
  return splitProgress;
}
