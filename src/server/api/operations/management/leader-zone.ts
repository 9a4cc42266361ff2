import { MAX_AUDITED_ID_LENGTH } from '../../admission.js';
import { described, integer, object, problem } from '../openapi-parts.js';
import type { ManagementCalls } from './calls.js';
import { jsonRoute, managementOperation, type JsonCall } from './json-route.js';

const MAX_BODY_BYTES = 4096;

const zoneOrNull = { type: ['string', 'null'], description: 'null: any node may lead', examples: ['eu'] };

/** Names the zone whose nodes lead all partitions. */
export const LEADER_ZONE = managementOperation(
  jsonRoute({
    right: 'admin',
    method: 'put',
    path: '/api/v1/cluster/leader-zone',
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

async function setLeaderZone({ exchange, members: body }: JsonCall, { members }: ManagementCalls): Promise<object> {
  const zone = body.value('zone');
  if (zone !== null && typeof zone !== 'string') throw body.wrong('zone', 'the name of a zone, or null');
  // The zone is in the body, which the audit log does not read.
  if (exchange.audited !== null && zone !== null) exchange.audited.names['zone'] = zone.slice(0, MAX_AUDITED_ID_LENGTH);
  const { map } = await members.request({ kind: 'leader-zone', zone });
  return { epoch: map.epoch, zone: map.leaderZone ?? null };
}
