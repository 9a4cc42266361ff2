import type { MirrorStatusJson } from '../../../../base/mirror-json.js';
import {
  array,
  boolean,
  described,
  inPath,
  integer,
  object,
  problem,
  revision,
  string,
  time,
} from '../openapi-parts.js';
import type { ManagementCalls } from './calls.js';
import { jsonRoute, managementOperation, callerOf, type JsonCall, decodedName } from './json-route.js';

const MAX_BODY_BYTES = 1024;

const STANDBY = object({ name: string, revision, lagSeconds: { type: 'number', minimum: 0 } });

const STATUS = object(
  {
    role: { enum: ['source', 'edge', 'standby'] },
    state: { enum: ['copying', 'following', 'offline', 'diverged'], description: 'of a mirror' },
    revision,
    stalenessMs: { ...integer, description: 'the most by which a stale read at this node is behind the source' },
    prefixes: { ...array(string), description: 'of an edge' },
    name: { ...string, description: 'of a standby' },
    error: { ...string, description: 'why the mirror does not follow; needs the right metrics' },
    warnings: { ...array(string), description: 'what needs the attention of an operator; needs the right metrics' },
    standbys: { ...array(STANDBY), description: 'of a source; needs the right metrics' },
    unfencedSource: {
      ...boolean,
      description: 'true after a forced promotion, while the old source may still take writes',
    },
  },
  ['role', 'revision'],
);

const PROMOTION_ANSWER = object(
  {
    role: { const: 'source' },
    forced: boolean,
    revision: { ...revision, description: 'this cluster has all changes of the old source up to here' },
    time,
    firstRevision: { ...revision, description: 'all writes that this cluster takes have at least this revision' },
    inexactPartitions: { ...array(integer), description: 'these may have later changes, as their history was lost' },
  },
  ['role', 'forced', 'revision', 'time', 'firstRevision'],
);

/**
 * Shows whether this cluster follows another, and how far behind it is. Promotes a standby, and lets a source forget a
 * standby or its former source. The node logs each of these changes.
 */
export const MIRROR_ROLE = managementOperation(
  jsonRoute({
    right: 'admin',
    method: 'post',
    path: '/api/v1/mirror/promote',
    operationId: 'promoteStandby',
    description:
      'Fences the source, takes its last changes, and makes this standby the source. With force it does not wait for the source: later changes of that are lost, and both clusters may take writes until it is fenced. A repeated call gets the same answer.',
    body: { schema: object({ force: boolean }, []), maxBytes: MAX_BODY_BYTES, isOptional: true },
    responses: {
      200: described('this cluster is the source', PROMOTION_ANSWER),
      400: problem('invalid_request, invalid_json'),
      409: problem('mirror_refused: this is no standby with a whole copy, or the source does not confirm'),
      503: problem('unavailable: the promotion may have begun, and then goes on by itself; repeat the call'),
    },
    answer({ members, exchange }, { mirror }) {
      const force = members.has('force') && members.flag('force');
      const { audited } = exchange;
      if (audited !== null) audited.names['force'] = String(force);
      exchange.context.logger.info({ force, ...callerOf(exchange) }, 'a promotion was requested');
      return mirror.promote({ force });
    },
  }),
  jsonRoute({
    right: 'admin',
    method: 'delete',
    path: '/api/v1/mirror/standbys/{name}',
    operationId: 'forgetStandby',
    description: 'The source keeps no more history for this standby. One that still runs is listed again at once.',
    parameters: [inPath('name', string, 'the name that the standby has from --standby')],
    argument: decodedName,
    responses: {
      200: described('the standby is forgotten', object({ name: string })),
      404: problem('name_not_found'),
      503: problem('unavailable: the cluster map has no leader'),
    },
    async answer({ argument: name, exchange }, { mirror }) {
      await mirror.forgetStandby(name);
      exchange.context.logger.info({ standby: name, ...callerOf(exchange) }, 'a standby was forgotten');
      return { name };
    },
  }),
  jsonRoute({
    right: 'admin',
    method: 'delete',
    path: '/api/v1/mirror/former-source',
    operationId: 'forgetFormerSource',
    description:
      'Ends the attempts to fence the source that a forced promotion has left behind. If that source runs again, nothing keeps it from taking writes.',
    responses: {
      200: described('the former source is forgotten', object({ unfencedSource: { const: false } })),
      404: problem('name_not_found: no former source is left to fence'),
      503: problem('unavailable: the cluster map has no leader'),
    },
    async answer({ exchange }, { mirror }) {
      await mirror.forgetFormerSource();
      exchange.context.logger.warn(callerOf(exchange), 'the former source was forgotten');
      return { unfencedSource: false };
    },
  }),
  jsonRoute({
    method: 'get',
    path: '/api/v1/mirror',
    right: 'user',
    operationId: 'mirrorStatus',
    description: 'The node answers from what it knows, also while the source is unreachable.',
    responses: { 200: described('role, state and lag; `revision` is the watermark of a mirror', STATUS) },
    answer: async (call, calls) => statusFor(call, calls),
  }),
);

/**
 * Every user may see which keys a mirror has, and how stale they are. Errors name the addresses of the source, so
 * errors, warnings and standbys need the right `metrics`.
 */
function statusFor({ exchange }: JsonCall, { mirror }: ManagementCalls): MirrorStatusJson {
  const status = mirror.status();
  if ((exchange.identity?.clusterRefusal('metrics') ?? null) === null) {
    return status.role === 'source' ? { ...status, standbys: status.standbys ?? [] } : status;
  }
  const { error: _error, warnings: _warnings, standbys: _standbys, ...shown } = status;
  return shown;
}
