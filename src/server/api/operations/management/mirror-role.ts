import type { MirrorStatusJson } from '../../../../base/mirror-json.ts';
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
} from '../openapi-parts.ts';
import type { ManagementCalls } from './calls.ts';
import { jsonRoute, managementOperation, callerOf, type JsonCall, decodedName } from './json-route.ts';

const MAX_BODY_BYTES = 1024;

const STANDBY = object({ name: string, revision, lagSeconds: { type: 'number', minimum: 0 } });

const STATUS = object(
  {
    role: { enum: ['source', 'edge', 'standby'] },
    state: {
      enum: ['copying', 'following', 'offline', 'diverged'],
      description: 'the state of the replication from the source; only on a mirror',
    },
    revision,
    stalenessMs: {
      ...integer,
      description: "the maximum time, in milliseconds, by which this node's data is behind the source cluster",
    },
    prefixes: {
      ...array(string),
      description: 'the key prefixes that this edge mirror copies from its source; present only on an edge',
    },
    name: { ...string, description: 'the name that this cluster was given with --standby; present only on a standby' },
    error: {
      ...string,
      description: 'why the mirror is not replicating; shown only to callers with the right "metrics"',
    },
    warnings: {
      ...array(string),
      description: 'problems that need an operator\'s attention; shown only to callers with the right "metrics"',
    },
    standbys: {
      ...array(STANDBY),
      description:
        'the standbys that follow this cluster; shown only on a source, and only to callers with the right "metrics"',
    },
    unfencedSource: {
      ...boolean,
      description: 'true after a forced promotion, until the old source confirms that it has stopped accepting writes',
    },
  },
  ['role', 'revision'],
);

const PROMOTION_ANSWER = object(
  {
    role: { const: 'source' },
    forced: boolean,
    revision: { ...revision, description: 'this cluster has all changes of the old source up to this revision' },
    time,
    firstRevision: {
      ...revision,
      description: 'the lowest revision that a write to this cluster can get after the promotion',
    },
    lacksBackup: { const: true, description: 'present if the old source had a backup, and this cluster has none' },
    inexactPartitions: {
      ...array(integer),
      description:
        'the partitions that a forced promotion could not roll back to `revision`, ' +
        'because their old versions were gone. They may contain later writes of the old source, ' +
        'including parts of transactions, so check their data',
    },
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
    summary: 'Promote this standby to the source',
    description:
      'Demotes the source, copies its last changes, and makes this standby the source. With force, ' +
      'the standby does not wait for the source: changes that were not copied are lost, ' +
      'and both clusters may accept writes until the old source is demoted. ' +
      'A repeated call gets the same response.',
    body: { schema: object({ force: boolean }, []), maxBytes: MAX_BODY_BYTES, isOptional: true },
    responses: {
      200: described('this cluster is the source', PROMOTION_ANSWER),
      400: problem('invalid_request, invalid_json'),
      409: problem(
        'mirror_refused: this cluster is not a standby with a complete copy, ' +
          'or the source has not confirmed its demotion',
      ),
      503: problem('unavailable: the promotion may have begun, and then continues by itself; repeat the call'),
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
    summary: 'Forget a standby',
    description:
      'Makes the source stop retaining the changes that this standby has not copied yet. ' +
      'Shut the standby down first: a running standby registers again immediately, which undoes this call.',
    parameters: [inPath('name', string, 'the name of the standby, as set with its option --standby')],
    argument: decodedName,
    responses: {
      200: described('the source no longer retains changes for this standby', object({ name: string })),
      404: problem('name_not_found'),
      503: problem(
        "unavailable: the meta group, which stores the cluster's members and settings, has no leader; retry later",
      ),
    },
    async answer({ argument: name, exchange }, { mirror }) {
      await mirror.forgetStandby(name);
      exchange.context.logger.info(
        { standby: name, ...callerOf(exchange) },
        'the source no longer keeps history for a standby, at the request of a user',
      );
      return { name };
    },
  }),
  jsonRoute({
    right: 'admin',
    method: 'delete',
    path: '/api/v1/mirror/former-source',
    operationId: 'forgetFormerSource',
    summary: 'Stop trying to demote the former source',
    description:
      'After a forced promotion, ' +
      'this cluster keeps trying to reach its former source to stop it from accepting writes. ' +
      'This call ends those attempts. If that source runs again, nothing prevents it from accepting writes.',
    responses: {
      200: described(
        'this cluster no longer tries to demote its former source',
        object({ unfencedSource: { const: false } }),
      ),
      404: problem('name_not_found: no former source is waiting to be demoted'),
      503: problem(
        "unavailable: the meta group, which stores the cluster's members and settings, has no leader; retry later",
      ),
    },
    async answer({ exchange }, { mirror }) {
      await mirror.forgetFormerSource();
      exchange.context.logger.warn(
        callerOf(exchange),
        'this cluster no longer tries to demote its former source, at the request of a user',
      );
      return { unfencedSource: false };
    },
  }),
  jsonRoute({
    method: 'get',
    path: '/api/v1/mirror',
    right: 'user',
    operationId: 'mirrorStatus',
    summary: 'Get the mirror status',
    description:
      'Returns whether this cluster is a source or a mirror, with the state and lag of its replication. ' +
      'The node answers from its own knowledge, so the call also works while the source cluster is unreachable.',
    responses: {
      200: described('role, state and lag; a mirror has every change of its source up to `revision`', STATUS),
    },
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
