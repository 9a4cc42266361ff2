import { array, described, inPath, integer, object, problem, string, time, type Schema } from '../openapi-parts.ts';
import { Accepted, decodedName, IDEMPOTENT, jsonRoute, managementOperation } from './json-route.ts';

const damagedTables = array(
  object({ path: string, cause: { enum: ['corrupt', 'missing', 'truncated', 'unreadable'] }, message: string }),
);
const damagedReplica = object({
  partition: {
    type: ['integer', 'null'],
    description: "the partition; null for the group that stores the cluster's members and settings",
  },
  state: {
    enum: ['repairing', 'waiting'],
    description:
      'the state of the repair: "repairing", or "waiting" for a replica with the lost keys or for disk space',
  },
  isOnlyReplica: {
    type: 'boolean',
    description: 'true if no other node has a replica from which this one could be repaired',
  },
});
const verificationMembers = {
  state: { enum: ['running', 'finished'] },
  startedAt: time,
  totalTables: integer,
  totalBytes: integer,
  checkedTables: integer,
  checkedBytes: integer,
  damagedTables: {
    ...damagedTables,
    description: 'the damaged tables that the verification found, including those that have been repaired since',
  },
  error: { type: ['string', 'null'], description: 'why the verification could not check a file' },
};
const damagedFiles = {
  ...array(object({ message: string, isRewritten: { type: 'boolean' } })),
  description: 'the damage that the verification found in the manifest and other metadata files',
};
const verification = object({ ...verificationMembers, damagedFiles }, Object.keys(verificationMembers));

/** The schema of `IntegrityJson`. */
export const integritySchema: Schema = object({
  damagedTables,
  damagedReplicas: array(damagedReplica),
  repairedReplicas: { ...integer, description: 'the number of replicas repaired since the node started' },
  verifiedAt: {
    ...time,
    type: ['string', 'null'],
    description: 'when the node last finished checking all its table files for damage',
  },
  verification: {
    ...verification,
    type: ['object', 'null'],
    description: 'the progress or result of the latest check of all table files since the node started',
  },
});

const ROUTE = { path: '/api/v1/cluster/nodes/{id}/verify', parameters: [inPath('id')], argument: decodedName };
const PROBLEMS: Schema = {
  404: problem('node_not_found'),
  503: problem('unavailable: the node does not respond'),
};

export const VERIFY = managementOperation(
  jsonRoute({
    ...ROUTE,
    ...IDEMPOTENT,
    method: 'post',
    operationId: 'verifyNode',
    summary: 'Start verifying all tables of a node',
    description:
      'Makes the node check all its table files and metadata files for damage in the background, ' +
      'unless such a check is already running. Poll the same path with GET for the progress.',
    responses: { 202: described('the verification has started', integritySchema), ...PROBLEMS },
    answer: async ({ argument }, { integrity }) => new Accepted(await integrity.ofNode(argument, { start: true })),
  }),
  jsonRoute({
    ...ROUTE,
    right: 'metrics',
    method: 'get',
    operationId: 'nodeVerification',
    summary: "Get the progress of a node's verification, and its known damage",
    responses: {
      200: described('the progress of the verification, the known damage, and the number of repairs', integritySchema),
      ...PROBLEMS,
    },
    answer: ({ argument }, { integrity }) => integrity.ofNode(argument, { start: false }),
  }),
);
