import { invalidRequest } from '../../../../base/errors.ts';
import { ZONE_WARNING_CODES, type ClusterStatus } from '../../../../base/cluster-json.ts';
import { SLOW_CAUSES } from '../../../../base/slowness.ts';
import type { ClusterResponse } from '../../../../replication/cluster/members/requests.ts';
import { MAX_AUDITED_ID_LENGTH } from '../../admission.ts';
import { clusterStatus, askAllNodes, nodeStatuses, withEncryptionOfAll } from '../../management/cluster-status.ts';
import { memberEntries, membersStatus } from '../../management/members.ts';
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
  clockSteps,
  type Schema,
} from '../openapi-parts.ts';
import type { ManagementCalls } from './calls.ts';
import { Accepted, IDEMPOTENT, jsonRoute, managementOperation, type JsonCall } from './json-route.ts';
import { hasFixedCount, splitSpace, splitStatusProperties } from './split.ts';
import { integritySchema } from './verify.ts';

const PATH = '/api/v1/cluster';
const MAX_BODY_BYTES = 4096;

const zone = { ...string, description: "the node's zone; absent if it has none" };
const zoneOrNull = {
  type: ['string', 'null'],
  description: 'the zone whose nodes are preferred as partition leaders; null if any node may lead',
  examples: ['eu'],
};
const encryption = {
  ...object(
    {
      key: {
        ...string,
        description:
          'the id of the encryption key with which the node encrypts new files, or "plain" if it does not encrypt them',
      },
      neededKeys: {
        ...array(string),
        description: 'the ids of the encryption keys that the node still needs, and that must stay in its list of keys',
      },
      bytesLeft: {
        ...integer,
        description: 'bytes of files that the node still has to re-encrypt with the key in `key`',
      },
      refusesBackup: {
        const: true,
        description: 'present if the node does not run the backup, because the backup was started without `key`',
      },
    },
    ['key', 'neededKeys', 'bytesLeft'],
  ),
  description: "the node's encryption state; absent if the node does not answer within a second",
};
const clusterNode = object(
  {
    id: string,
    zone,
    state: { enum: ['serving', 'not_ready', 'connected', 'not_reached'] },
    partitionsLed: integer,
    highestVersion: {
      ...integer,
      description: 'the highest cluster version that the node supports; absent if the node is unreachable',
    },
    encryption,
    slow: {
      ...object({ cause: { enum: SLOW_CAUSES }, isRecovering: boolean }),
      description:
        'why the node is considered slow; present only while it is much slower than the other nodes, ' +
        'or is recovering from that',
    },
    brokenLinks: {
      ...array(string),
      description:
        'the nodes that the listed node cannot reach although other nodes can; ' +
        'present only until these links have worked again for 30 seconds',
    },
    roundTripMs: {
      type: 'number',
      description:
        'the round-trip time in milliseconds between the listed node and the node that sent this response, ' +
        'as the median of recent pings',
    },
    lastSeenAt: {
      ...time,
      description:
        'when the responding node last heard from the listed node; present only while the listed node is not reached, ' +
        'and if the responding node has reached it since its own start',
    },
    version: {
      ...string,
      description:
        "the node's Cairn release; this field and the following fields are present only for the responding node",
    },
    startedAt: time,
    hasFixedCount,
    splitSpace,
    tokenExpiresAt: {
      ...time,
      description: 'the earliest expiry of a token that is in use on this node and expires soon',
    },
    integrity: integritySchema,
    clockOffsetMs: {
      ...integer,
      description: 'how far the revisions are ahead of the wall clock, after it was set back',
    },
    clockSteps,
    httpLibrary: string,
    dataDir: string,
    advertiseHost: string,
    sizeBytes: integer,
    storage: object({
      memtableBytes: integer,
      frozenMemtables: integer,
      levels: array(object({ files: integer, bytes: integer })),
      logBytes: integer,
      blockCacheBytes: integer,
      tableBytes: integer,
    }),
  },
  ['id', 'state', 'partitionsLed'],
);
const clusterPartition = object(
  {
    partition: integer,
    leader: {
      type: ['string', 'null'],
      description: 'the node that leads this Raft group; null if the responding node knows no leader',
    },
    replicas: array(string),
    voters: {
      ...array(string),
      description: "the nodes whose replicas vote in this Raft group; empty while the group's members are changing",
    },
    role: {
      ...string,
      description:
        'the Raft role of the responding node in this group, or "none" if it has no replica; ' +
        'the following fields also describe that replica',
    },
    term: integer,
    commitIndex: integer,
    appliedIndex: integer,
    lag: { ...integer, description: 'the number of committed log entries that the replica has not applied yet' },
    elections: object({ stood: integer, won: integer }),
    followers: array(
      object({
        id: string,
        state: string,
        lag: {
          ...integer,
          description: "the number of entries in the leader's log that are not yet on the follower's disk",
        },
      }),
    ),
  },
  ['partition', 'leader', 'replicas', 'voters', 'role', 'term', 'commitIndex', 'appliedIndex', 'lag', 'elections'],
);
const memberProperties = {
  id: string,
  state: { enum: ['active', 'draining', 'leaving', 'lost'] },
  weight: {
    type: 'integer',
    minimum: 1,
    description: "the node's share of the data, relative to the weights of the other nodes",
  },
  address: { ...string, description: 'the address at which other nodes reach this node' },
};
/** Only the zone may be absent. */
const member = (properties: Readonly<Record<string, Schema>>): Schema =>
  object({ ...properties, zone }, Object.keys(properties));
const memberList = object({ epoch: integer, nodes: array(member(memberProperties)) });
const memberStatus = member({
  ...memberProperties,
  toCome: { ...integer, description: 'the number of replicas that still have to move to this node' },
  toGo: { ...integer, description: 'the number of replicas that still have to move away from this node' },
});
const redundancy = object(
  {
    replicationFactor: integer,
    copies: { ...integer, description: 'the number of copies of the partition that has the fewest' },
    acceptedCopies: {
      ...integer,
      description: 'present while an operator accepts fewer copies than replicationFactor',
    },
    missingCopies: {
      ...integer,
      description: 'acceptedCopies or replicationFactor, minus copies; 0 if there never was a second node',
    },
  },
  ['replicationFactor', 'copies', 'missingCopies'],
);

const loss = object({
  partitions: integer,
  meta: {
    ...boolean,
    description:
      "true if this set of Raft groups includes the meta group, which stores the cluster's members and settings",
  },
});

const zoneEntry = object({
  name: string,
  nodes: array(string),
  down: { ...array(string), description: 'the nodes of this zone that the responding node cannot reach' },
  weight: {
    ...integer,
    description: "the total weight of the zone's nodes, excluding nodes that are draining or leaving",
  },
  partitionsLed: integer,
  mayFail: {
    ...boolean,
    description:
      'true if the cluster would survive the loss of this zone: every Raft group would keep a majority, ' +
      'even without the nodes that are already down',
  },
  stops: {
    ...loss,
    description: 'the Raft groups that would lose their majority, and so become unavailable, if this zone failed',
  },
});

/** The schema of `ZoneStatus`. */
const zonesSchema: Schema = {
  ...object({
    state: {
      enum: ['active', 'incomplete'],
      description: '"active": replicas are spread over the zones; "incomplete": a node has no zone',
    },
    leaderZone: { type: ['string', 'null'] },
    nodesWithoutZone: array(string),
    items: array(zoneEntry),
    stopped: {
      ...loss,
      description: 'the Raft groups that are unavailable now, because a majority of their nodes is down',
    },
    unknownGroups: {
      ...integer,
      description:
        'the number of Raft groups whose voting members the responding node does not know; unless it is 0, ' +
        'no zone is reported as safe to lose',
    },
    roundTrips: array(object({ from: string, to: string, ms: { type: 'number' } })),
    summary: {
      ...string,
      description: 'a human-readable summary of which zones the cluster could lose without becoming unavailable',
    },
    warnings: array(object({ code: { enum: ZONE_WARNING_CODES }, message: string })),
  }),
  description: "the state of the cluster's zones; absent while no node has a zone",
};

const statusSchema = object(
  {
    nodeId: { ...string, description: 'the id of the node that sent this response' },
    clusterId: string,
    clusterVersion: {
      ...integer,
      description: 'the cluster version, which decides the data formats and features that nodes may use',
    },
    revision,
    nodes: array(clusterNode),
    partitions: array(clusterPartition),
    members: {
      ...object({
        epoch: integer,
        waiting: {
          ...integer,
          description: 'the number of partitions whose replicas are waiting to move to other nodes',
        },
        moving: { ...integer, description: 'the number of partitions whose replicas are moving to other nodes now' },
        nodes: array(memberStatus),
        redundancy,
      }),
      required: ['epoch', 'waiting', 'moving', 'nodes'],
      type: ['object', 'null'],
      description:
        "the cluster's members and the progress of moving replicas between them; " +
        'null until all initial nodes of a new cluster have reached each other',
    },
    zones: zonesSchema,
    lacksBackup: {
      const: true,
      description: 'present if this cluster was promoted, and has no backup although its old source had one',
    },
    splits: {
      ...object(splitStatusProperties, ['partitions', 'automatic', 'split']),
      description: 'the partition count, and the split in progress',
    },
  },
  ['nodeId', 'clusterId', 'revision', 'nodes', 'partitions', 'members'],
);
const MEMBER_PROBLEMS: Schema = {
  400: problem('invalid_request, invalid_json'),
  404: problem('node_not_found'),
  409: problem('membership_refused'),
  503: problem(
    "unavailable: the meta group, which stores the cluster's members and settings, has no leader; retry later",
  ),
};
export const unreachableSchema = array(object({ id: string, reason: string }));

/** Shows the nodes and partitions, and changes members, leaders, the leader zone and the cluster version. */
export const CLUSTER = managementOperation(
  jsonRoute({
    method: 'get',
    path: PATH,
    right: 'metrics',
    operationId: 'cluster',
    summary: 'Get the cluster status from this node',
    responses: {
      200: described("the cluster's nodes and partitions, with their leaders, replication lag and sizes", statusSchema),
    },
    ignoresQuery: true,
    answer: (_, calls) => withEncryptionOfAll(ownStatus(calls), calls.askStatus),
  }),
  jsonRoute({
    right: 'metrics',
    method: 'get',
    path: `${PATH}/nodes`,
    operationId: 'nodes',
    summary: 'Get the cluster status from every node',
    responses: {
      200: described(
        'the cluster as each of its nodes knows it',
        object(
          {
            items: {
              ...array(statusSchema),
              description: 'one item for each node, beginning with the responding node',
            },
            unreachable: unreachableSchema,
            zones: {
              ...zonesSchema,
              description: 'the zones as the responding node reports them, with the round-trip times from all nodes',
            },
            encryption: {
              ...object({
                state: { enum: ['unknown', 'rewriting', 'partial', 'encrypted', 'plain'] },
                isFinished: { type: 'boolean' },
                message: {
                  ...string,
                  description: 'a human-readable summary of the encryption state, with the next step to take',
                },
              }),
              description:
                'whether the stored data is encrypted, or is being rewritten after a change of encryption keys; ' +
                'absent if no reachable node uses encryption at rest',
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
    summary: 'Change the weight or state of a node',
    responses: {
      200: described('the change is stored; the response lists the members of the cluster', memberList),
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
    summary: 'Remove a node from the cluster',
    parameters: [inPath('id')],
    responses: {
      202: described('the node moves its replicas to other nodes, then leaves the cluster', memberList),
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
    summary: 'Transfer the leadership of a partition',
    description:
      'Makes the given node the leader of the partition, ' +
      'and keeps it there for 10 minutes before automatic balancing may move the leadership again. ' +
      'The node loses the leadership earlier if it stops, if its disk is full or if another node is elected.',
    parameters: [inPath('partition', integer)],
    responses: {
      200: described('the node is now the leader', object({ partition: integer, leader: string })),
      400: problem('invalid_request, invalid_json'),
      404: problem('node_not_found'),
      409: problem(
        'leadership_refused: the node is not a voter of this partition, is not connected or has not caught up',
      ),
      503: problem('unavailable, not_leader, not_ready: the partition has no leader, or the node did not take over'),
    },
    body: {
      schema: object({ node: { ...string, description: 'the new leader, which must be a voter of the partition' } }),
      maxBytes: MAX_BODY_BYTES,
    },
    answer: changeLeader,
  }),
  jsonRoute({
    right: 'admin',
    method: 'post',
    path: `${PATH}/upgrade`,
    operationId: 'upgradeCluster',
    summary: 'Raise the cluster version',
    description:
      'Raises the cluster version to the highest one that every node can run. After that no node can go back to a release that lacks this version. It is safe to repeat.',
    responses: {
      200: described(
        'the cluster version; unchanged if a node supports no higher version',
        object({ version: integer }),
      ),
      409: problem('upgrade_refused: `nodes` names the nodes that are unreachable, or whose disk is full'),
      503: problem('unavailable, not_leader, not_ready: the meta group has no leader, or its members are changing'),
    },
    answer: async (_, { upgrade }) => ({ version: await upgrade() }),
  }),
  jsonRoute({
    right: 'admin',
    method: 'put',
    path: `${PATH}/leader-zone`,
    operationId: 'setLeaderZone',
    summary: 'Set or clear the leader zone',
    description:
      "Makes the nodes of one zone the leaders of all partitions and of the cluster's metadata, " +
      'so that writes from that zone are faster. Each partition gets a replica there. ' +
      'Other zones lead while that zone is down. ' +
      'The setting is cleared when the last node of the zone is removed.',
    responses: {
      200: described(
        'the leader zone is stored; the leaders move within seconds',
        object({ epoch: integer, zone: zoneOrNull }),
      ),
      400: problem('invalid_request, invalid_json'),
      409: problem('membership_refused: no node is in this zone, or a node has no zone'),
      503: MEMBER_PROBLEMS[503],
    },
    body: { schema: object({ zone: zoneOrNull }), maxBytes: MAX_BODY_BYTES },
    answer: setLeaderZone,
  }),
  jsonRoute({
    right: 'admin',
    method: 'put',
    path: `${PATH}/accepted-copies`,
    operationId: 'acceptCopies',
    summary: 'Accept fewer copies than the replication factor',
    description: 'Only copies below this number count as missing, until more nodes hold data. No data moves.',
    responses: {
      200: described('the number is stored', object({ copies: integer })),
      400: problem('invalid_request, invalid_json'),
      409: problem('membership_refused: more nodes are meant to hold data; remove or drain them first'),
      503: MEMBER_PROBLEMS[503],
    },
    body: { schema: object({ copies: { type: 'integer', minimum: 1 } }), maxBytes: MAX_BODY_BYTES },
    answer: acceptCopies,
  }),
);

export function ownStatus({ service, members, splits, accessCalls, mirror }: ManagementCalls): ClusterStatus {
  const [{ ready }, { tokensInUse }] = [service.readiness(), accessCalls.access.known];
  const status = service.status();
  return clusterStatus(status, ready, membersStatus(members), members.zones, splits, tokensInUse, mirror.lacksBackup);
}

async function changeNode({ members: body }: JsonCall, { members }: ManagementCalls): Promise<object> {
  const nodeId = body.text('id');
  const weight = body.value('weight');
  if (weight !== undefined && typeof weight !== 'number') throw body.wrong('weight', 'a number');
  const state = body.has('state') ? body.oneOf('state', ['active', 'draining']) : undefined;
  let answer: ClusterResponse | undefined;
  if (weight !== undefined) answer = await members.request({ kind: 'weight', nodeId, weight });
  if (state !== undefined) answer = await members.request({ kind: 'state', nodeId, state });
  if (answer === undefined) throw invalidRequest('the request needs "weight" or "state" in addition to "id"');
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

async function acceptCopies({ members: body }: JsonCall, { members }: ManagementCalls): Promise<object> {
  const copies = body.value('copies');
  if (typeof copies !== 'number') throw body.wrong('copies', 'a number');
  await members.acceptCopies(copies);
  return { copies };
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
