import { invalidRequest } from '../../../../base/errors.js';
import { ZONE_WARNING_CODES, type ClusterStatus } from '../../../../base/cluster-json.js';
import type { ClusterResponse } from '../../../../replication/cluster/members/requests.js';
import { MAX_AUDITED_ID_LENGTH } from '../../admission.js';
import { clusterStatus, askAllNodes, nodeStatuses, withEncryptionOfAll } from '../../management/cluster-status.js';
import { memberEntries, membersStatus } from '../../management/members.js';
import {
  array,
  described,
  inPath,
  integer,
  object,
  problem,
  revision,
  string,
  time,
  boolean,
  type Schema,
} from '../openapi-parts.js';
import type { ManagementCalls } from './calls.js';
import { Accepted, IDEMPOTENT, jsonRoute, managementOperation, type JsonCall } from './json-route.js';

const PATH = '/api/v1/cluster';
const MAX_BODY_BYTES = 4096;

const zone = { ...string, description: 'absent if the node has none' };
const zoneOrNull = { type: ['string', 'null'], description: 'null: any node may lead', examples: ['eu'] };
const encryption = {
  ...object({
    key: { ...string, description: 'the id of the key that the node writes with, or plain' },
    neededKeys: { ...array(string), description: 'ids of the keys that it needs' },
    bytesLeft: { ...integer, description: 'bytes of files that it still has to rewrite under `key`' },
  }),
  description: 'absent if the node does not answer within a second, or runs a release without encryption',
};
const clusterNode = object(
  {
    id: string,
    zone,
    state: { enum: ['serving', 'not_ready', 'connected', 'not_reached'] },
    partitionsLed: integer,
    highestVersion: { ...integer, description: 'the highest cluster version that it can run; absent if not reached' },
    encryption,
    roundTripMs: {
      type: 'number',
      description: 'between this node and the node that answers; the median of the last pings',
    },
    version: { ...string, description: 'this and the next fields: only for the node that answers' },
    startedAt: time,
    sizeBytes: integer,
    storage: { type: 'object' },
  },
  ['id', 'state', 'partitionsLed'],
);
const clusterPartition = object(
  {
    partition: integer,
    leader: { type: ['string', 'null'], description: 'null: the node that answers knows no leader' },
    replicas: array(string),
    voters: { ...array(string), description: 'replicas that vote; empty while the members change' },
    role: {
      ...string,
      description: 'this and the next fields: of the replica on the node that answers; none: it has no replica',
    },
    term: integer,
    commitIndex: integer,
    appliedIndex: integer,
    lag: { ...integer, description: 'committed entries that the replica has not applied' },
    elections: object({ stood: integer, won: integer }),
    followers: array(
      object({
        id: string,
        state: string,
        lag: { ...integer, description: "entries of the leader's log that are not on the follower's disk" },
      }),
    ),
  },
  ['partition', 'leader', 'replicas', 'voters', 'role', 'term', 'commitIndex', 'appliedIndex', 'lag', 'elections'],
);
const memberProperties = {
  id: string,
  state: { enum: ['active', 'draining', 'leaving', 'lost'] },
  weight: { type: 'integer', minimum: 1, description: 'share of the data, relative to the other nodes' },
  address: { ...string, description: 'address at which the other nodes reach it' },
};
/** Only the zone may be absent. */
const member = (properties: Readonly<Record<string, Schema>>): Schema =>
  object({ ...properties, zone }, Object.keys(properties));
const memberList = object({ epoch: integer, nodes: array(member(memberProperties)) });
const memberStatus = member({
  ...memberProperties,
  toCome: { ...integer, description: 'replicas that still have to come to the node' },
  toGo: { ...integer, description: 'replicas that still have to leave the node' },
});

const loss = object({ partitions: integer, meta: { ...boolean, description: 'the meta group' } });

const zoneEntry = object({
  name: string,
  nodes: array(string),
  down: { ...array(string), description: 'its nodes that the answering node does not reach' },
  weight: { ...integer, description: 'sum of the weights of its nodes, without those that drain or leave' },
  partitionsLed: integer,
  mayFail: { ...boolean, description: 'every group keeps a majority without this zone and the nodes that are down' },
  stops: { ...loss, description: 'the groups that would have none' },
});

/** The schema of `ZoneStatus`. */
const zonesSchema: Schema = {
  ...object({
    state: {
      enum: ['active', 'incomplete', 'needs_upgrade'],
      description: 'active: placement follows the zones; incomplete: a node has no zone',
    },
    leaderZone: { type: ['string', 'null'] },
    nodesWithoutZone: array(string),
    items: array(zoneEntry),
    stopped: { ...loss, description: 'the groups that have no majority already' },
    unknownGroups: { ...integer, description: 'groups whose voters are not known; no zone may fail meanwhile' },
    roundTrips: array(object({ from: string, to: string, ms: { type: 'number' } })),
    summary: { ...string, description: 'says for people which zones may fail' },
    warnings: array(object({ code: { enum: ZONE_WARNING_CODES }, message: string })),
  }),
  description: 'absent while no node has a zone',
};

const statusSchema = object(
  {
    nodeId: { ...string, description: 'the node that answers' },
    clusterId: string,
    clusterVersion: {
      ...integer,
      description: 'what nodes may write and send; absent from a node that can only run 5',
    },
    revision,
    nodes: array(clusterNode),
    partitions: array(clusterPartition),
    members: {
      ...object({
        epoch: integer,
        waiting: { ...integer, description: 'partitions that have to move and have not started' },
        moving: { ...integer, description: 'partitions that are moving' },
        nodes: array(memberStatus),
      }),
      type: ['object', 'null'],
      description: 'null: the first nodes of a new cluster have not all met yet',
    },
    zones: zonesSchema,
  },
  ['nodeId', 'clusterId', 'revision', 'nodes', 'partitions', 'members'],
);
const MEMBER_PROBLEMS: Schema = {
  400: problem('invalid_request, invalid_json'),
  404: problem('node_not_found'),
  409: problem('membership_refused'),
  503: problem('unavailable: the cluster map has no leader'),
};
export const unreachable = array(object({ id: string, reason: string }));

/** Shows the nodes and partitions, and changes members, leaders, the leader zone and the cluster version. */
export const CLUSTER = managementOperation(
  jsonRoute({
    method: 'get',
    path: PATH,
    right: 'metrics',
    operationId: 'cluster',
    responses: { 200: described('nodes, partitions, leaders, lag, sizes', statusSchema) },
    ignoresQuery: true,
    answer: (_, calls) => withEncryptionOfAll(ownStatus(calls), calls.askStatus),
  }),
  jsonRoute({
    right: 'metrics',
    method: 'get',
    path: `${PATH}/nodes`,
    operationId: 'nodes',
    responses: {
      200: described(
        'the cluster as each of its nodes knows it',
        object(
          {
            items: { ...array(statusSchema), description: 'the node that answers comes first' },
            unreachable,
            zones: { ...zonesSchema, description: 'as in the first item, with the round trips from all nodes' },
            encryption: {
              ...object({
                state: { enum: ['unknown', 'rewriting', 'partial', 'encrypted', 'plain'] },
                isFinished: { type: 'boolean' },
                message: { ...string, description: 'says for people what they may do next' },
              }),
              description: 'absent while no node that answers needs a key',
            },
          },
          ['items', 'unreachable'],
        ),
      ),
    },
    async answer(_, calls) {
      const status = ownStatus(calls);
      return nodeStatuses(await askAllNodes(status, status, calls.askStatus));
    },
  }),
  jsonRoute({
    ...IDEMPOTENT,
    method: 'post',
    path: `${PATH}/nodes`,
    operationId: 'changeNode',
    responses: {
      200: described('changed', memberList),
      ...MEMBER_PROBLEMS,
    },
    body: {
      schema: object({ id: string, weight: { type: 'integer', minimum: 1 }, state: { enum: ['active', 'draining'] } }, [
        'id',
      ]),
      maxBytes: MAX_BODY_BYTES,
    },
    answer: changeNode,
  }),
  jsonRoute({
    ...IDEMPOTENT,
    method: 'delete',
    path: `${PATH}/nodes/{id}`,
    operationId: 'removeNode',
    parameters: [inPath('id')],
    responses: {
      202: described('the node gives its replicas away, then leaves the cluster', memberList),
      ...MEMBER_PROBLEMS,
    },
    answer: async ({ argument: nodeId }, { members }) =>
      new Accepted(memberListOf(await members.request({ kind: 'state', nodeId, state: 'leaving' }))),
  }),
  jsonRoute({
    ...IDEMPOTENT,
    method: 'post',
    path: `${PATH}/partitions/{partition}/leader`,
    operationId: 'changeLeader',
    description:
      'The node stays leader for 10 minutes. It loses the partition earlier when it stops, when its disk is full or when another node is elected.',
    parameters: [inPath('partition', integer)],
    responses: {
      200: described('the node leads now', object({ partition: integer, leader: string })),
      400: problem('invalid_request, invalid_json'),
      404: problem('node_not_found'),
      409: problem('leadership_refused: the node has no vote there, is not connected or has not caught up'),
      503: problem('unavailable, not_leader, not_ready: the partition has no leader, or the node did not take it'),
    },
    body: { schema: object({ node: { ...string, description: 'one of the voters' } }), maxBytes: MAX_BODY_BYTES },
    answer: changeLeader,
  }),
  jsonRoute({
    right: 'admin',
    method: 'post',
    path: `${PATH}/upgrade`,
    operationId: 'upgradeCluster',
    description:
      'Raises the cluster version to the highest one that every node can run. After that no node can go back to a release that lacks this version. It is safe to repeat.',
    responses: {
      200: described(
        'the cluster version; the same as before if a node can run no higher one',
        object({ version: integer }),
      ),
      409: problem('upgrade_refused: `nodes` names the nodes that are silent, or whose disk is full'),
      503: problem('unavailable, not_leader, not_ready: the cluster map has no leader, or its members change'),
    },
    answer: async (_, { upgrade }) => ({ version: await upgrade() }),
  }),
  jsonRoute({
    right: 'admin',
    method: 'put',
    path: `${PATH}/leader-zone`,
    operationId: 'setLeaderZone',
    description:
      'The nodes of this zone lead all partitions and the meta group while the zone is up. Each partition gets a replica there. The setting ends when the last node of the zone is removed.',
    responses: {
      200: described('stored; the leaders move within seconds', object({ epoch: integer, zone: zoneOrNull })),
      400: problem('invalid_request, invalid_json'),
      409: problem('membership_refused: no node is in this zone, or a node has no zone'),
      501: problem('not_implemented: the cluster version is below 9'),
      503: problem('unavailable: the cluster map has no leader'),
    },
    body: { schema: object({ zone: zoneOrNull }), maxBytes: MAX_BODY_BYTES },
    answer: setLeaderZone,
  }),
);

export function ownStatus({ service, members }: ManagementCalls): ClusterStatus {
  return clusterStatus(service.status(), service.readiness().ready, membersStatus(members), members.zones);
}

async function changeNode({ members: body }: JsonCall, { members }: ManagementCalls): Promise<object> {
  const nodeId = body.text('id');
  const weight = body.value('weight');
  if (weight !== undefined && typeof weight !== 'number') throw body.wrong('weight', 'a number');
  const state = body.has('state') ? body.oneOf('state', ['active', 'draining']) : undefined;
  let answer: ClusterResponse | undefined;
  if (weight !== undefined) answer = await members.request({ kind: 'weight', nodeId, weight });
  if (state !== undefined) answer = await members.request({ kind: 'state', nodeId, state });
  if (answer === undefined) throw invalidRequest('expected "weight" or "state" beside "id", found neither');
  return memberListOf(answer);
}

async function changeLeader({ argument, members: body }: JsonCall, { members }: ManagementCalls): Promise<object> {
  const node = body.text('node');
  if (node === '') throw body.wrong('node', 'the id of a node');
  if (!/^\d{1,9}$/.test(argument))
    throw invalidRequest(`expected the number of a partition, found "${argument.slice(0, 100)}"`);
  const partition = Number(argument);
  return { partition, leader: (await members.lead(partition, node)).leader };
}

function memberListOf({ map }: ClusterResponse): object {
  return { epoch: map.epoch, nodes: memberEntries(map) };
}

async function setLeaderZone({ exchange, members: body }: JsonCall, { members }: ManagementCalls): Promise<object> {
  const zone = body.value('zone');
  if (zone !== null && typeof zone !== 'string') throw body.wrong('zone', 'the name of a zone, or null');
  // The zone is in the body, which the audit log does not read.
  if (exchange.audited !== null && zone !== null) exchange.audited.names['zone'] = zone.slice(0, MAX_AUDITED_ID_LENGTH);
  const { map } = await members.request({ kind: 'leader-zone', zone });
  return { epoch: map.epoch, zone: map.leaderZone ?? null };
}
