import { errorOrThrow } from '../../../../base/errors.ts';
import type { EtcdStatusJson } from '../../../../base/etcd-json.ts';
import { etcdReasonOf } from '../../../../database/commands/etcd/errors.ts';
import type { Position } from '../../../../database/etcd/keyspace.ts';
import type { HttpRequest } from '../../../../ports/http.ts';
import { array, boolean, described, integer, object, problem, revision, string } from '../openapi-parts.ts';
import type { EtcdCalls, ManagementCalls } from './calls.ts';
import { callerOf, jsonRoute, managementOperation } from './json-route.ts';

const STATUS = object(
  {
    enabled: { ...boolean, description: 'whether this cluster serves the etcd API' },
    reason: { ...string, description: 'why the etcd API is not available' },
    revision,
    compactRevision: {
      ...revision,
      description:
        'the etcd revision up to which the history is compacted; reads and watches of older revisions are rejected',
    },
    endpoints: { ...array(string), description: 'the URLs of the etcd ports; empty if this node has no etcd port' },
    partition: { ...integer, description: 'the number of the partition that stores all etcd keys' },
    leader: { type: ['string', 'null'], description: 'the node that leads the partition of the etcd keys' },
  },
  ['enabled', 'partition', 'leader'],
);
const NO_LEADER = problem('unavailable: the partition that stores the etcd keyspace has no leader; retry later');

/** Enables the etcd keyspace, and shows its state. */
export const ETCD_KEYSPACE = managementOperation(
  jsonRoute({
    right: 'metrics',
    method: 'get',
    path: '/api/v1/etcd',
    operationId: 'etcdStatus',
    summary: 'Get the status of the etcd keyspace',
    responses: { 200: described('the state of the etcd keyspace', STATUS), 503: NO_LEADER },
    argument: authorityOf,
    async answer({ argument }, calls) {
      try {
        return await enabledStatus(calls, await calls.etcdKeyspace.position(), argument);
      } catch (error) {
        return disabledStatus(calls.etcdKeyspace, error);
      }
    },
  }),
  jsonRoute({
    right: 'admin',
    method: 'post',
    path: '/api/v1/etcd/enable',
    operationId: 'enableEtcd',
    summary: 'Enable the etcd keyspace',
    description:
      'Lets the cluster serve the etcd API, and reserves the Cairn keys in which the etcd data is stored. ' +
      'The call is safe to repeat, and cannot be undone.',
    responses: {
      200: described('the keyspace is enabled', STATUS),
      409: problem('read_only: this cluster is a mirror; send the request to its source cluster'),
      412: problem(
        'precondition_failed: keys that the etcd keyspace must reserve are already in use: "state{etcd}", ' +
          'or keys that begin with "{etcd}" or "leases{etcd}"',
      ),
      503: NO_LEADER,
    },
    argument: authorityOf,
    async answer({ exchange, argument }, calls) {
      const position = await calls.etcdKeyspace.enable();
      exchange.context.logger.info(callerOf(exchange), 'the etcd keyspace is enabled');
      return enabledStatus(calls, position, argument);
    },
  }),
);

function authorityOf(request: HttpRequest): string {
  return request.getHeader('host');
}

async function enabledStatus(calls: ManagementCalls, position: Position, authority: string): Promise<EtcdStatusJson> {
  const { revision, compactRevision } = position;
  const { group, leader } = calls.etcdKeyspace;
  const endpoints = await calls.etcdEndpoints(authority);
  return { enabled: true, revision, compactRevision, endpoints, partition: group.partition, leader };
}

/** Throws the error again if it leaves the state unknown. */
function disabledStatus({ group, leader }: EtcdCalls, error: unknown): EtcdStatusJson {
  const refusal = errorOrThrow(error);
  const reason = etcdReasonOf(refusal);
  if (refusal.code !== 'read_only' && reason !== 'not_enabled' && reason !== 'importing') throw refusal;
  return { enabled: false, reason: refusal.message, partition: group.partition, leader };
}
