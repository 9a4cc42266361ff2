// The requests of the binary protocol that are about the connection, and not about keys.

import { CairnError } from '../../../base/errors.js';
import { ALL_KEYS } from '../../../base/key-ranges.js';
import { connectionOperation } from './binary-request.js';

/** `binary/handshake.ts` answers the first hello of a connection. */
export const HELLO = connectionOperation<'hello'>({ label: 'hello', traffic: 'other' }, (session, { id }) =>
  session.fail(id, new CairnError('protocol_error', 'expected one hello, found a second')),
);

export const PING = connectionOperation<'ping'>({ label: 'ping', traffic: 'other' }, (session, { id }) =>
  session.answer({ id, ping: {} }),
);

export const CLUSTER_MAP = connectionOperation<'clusterMap'>(
  { label: 'cluster_map', traffic: 'other' },
  (session, { id }) => session.answer({ id, clusterMap: session.clusterMap() }),
);

export const RIGHTS = connectionOperation<'rights'>({ label: 'rights', traffic: 'other' }, (session, { id }) => {
  const { identity } = session;
  const admin = identity === null || identity.clusterRefusal('admin') === null;
  session.answer({ id, rights: { write: identity?.writable ?? [ALL_KEYS], admin } });
});
