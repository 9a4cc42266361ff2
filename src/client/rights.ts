import { ALL_KEYS, disjoint } from '../base/key-ranges.ts';
import { encodeRequestFrame } from '../encoding/codec/client-protocol.ts';
import { NO_BYTES, wanted } from './fields.ts';
import type { CallOptions } from './options.ts';
import type { Channels } from './connection/pool.ts';
import type { Rights } from './results.ts';
import type { Calls } from './calls.ts';

const ALL_RIGHTS: Rights = { write: [ALL_KEYS], isAdmin: true };

export async function readRights(calls: Calls, options: CallOptions, route: Channels = calls.pool): Promise<Rights> {
  if (!mayHaveUser(route)) return ALL_RIGHTS;
  return calls.unary(options, route, {
    isRead: true,
    encode: (id) => encodeRequestFrame({ id, rights: {} }),
    decode: (response) => {
      const { write, admin } = wanted(response.rights, response);
      const ranges = (write ?? []).map(({ startKey, endKey }) => ({
        startKey: startKey ?? NO_BYTES,
        endKey: endKey?.length ? endKey : null,
      }));
      return { write: disjoint(ranges), isAdmin: admin ?? false };
    },
  });
}

/**
 * If this is false, the client need not ask for its rights. A connection ends when authentication
 * is turned on.
 */
export function mayHaveUser({ ready }: Channels): boolean {
  return ready === null || ready.server.hasUser === true;
}
