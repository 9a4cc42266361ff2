// The requests of the binary protocol that are about the connection, and not about keys.

import { CairnError } from '../../../base/errors.ts';
import { ALL_KEYS } from '../../../base/key-ranges.ts';
import type { RequestKind } from '../../observability/request-metrics.ts';
import type { Body } from '../binary/requests.ts';
import { NO_NAMES, type Session, type Handler } from './binary-request.ts';
import type { Operation } from './operation.ts';

/** `binary/handshake.ts` answers the first hello of a connection. */
export const HELLO = connectionOperation<'hello'>({ label: 'hello', traffic: 'other' }, (session, { id }) =>
  session.fail(id, new CairnError('protocol_error', 'the client sent a second hello message on this connection')),
);

export const PING = connectionOperation<'ping'>({ label: 'ping', traffic: 'other' }, (session, { id }) =>
  session.answer({ id, ping: { clockSteps: session.host.source?.store.clockSteps ?? [] } }),
);

export const CLUSTER_MAP_OPERATION = connectionOperation<'clusterMap'>(
  { label: 'cluster_map', traffic: 'other' },
  (session, { id }) => session.answer({ id, clusterMap: session.host.clusterMap() }),
);

export const RIGHTS = connectionOperation<'rights'>({ label: 'rights', traffic: 'other' }, (session, { id }) => {
  const { identity } = session;
  const admin = identity === null || identity.clusterRefusal('admin') === null;
  session.answer({ id, rights: { write: identity?.writable ?? [ALL_KEYS], admin } });
});

/**
 * An operation that belongs to a connection or to one of its streams. It has no route and no cost.
 */
export function connectionOperation<B extends Body>(
  { label, traffic }: RequestKind,
  handle: Handler<B, Session, false>['handle'],
): Operation<B> {
  return { label, traffic, routes: [], request: { cost: () => 0, audited: NO_NAMES, isForwarded: false, handle } };
}
