import { ZONE_WARNING_CODES } from '../../../../base/cluster-json.js';
import { array, integer, object, string, type Schema } from '../openapi-parts.js';

const boolean = { type: 'boolean' };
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
export const zonesSchema: Schema = {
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
