import type { MirrorStatusJson } from '../../../../base/mirror-json.js';
import { array, boolean, described, integer, object, revision, string } from '../openapi-parts.js';
import type { ManagementCalls } from './calls.js';
import { jsonRoute, managementOperation, type JsonCall } from './json-route.js';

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

/** Says whether this cluster follows another, and how far behind it is. */
export const MIRROR_STATUS = managementOperation(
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
