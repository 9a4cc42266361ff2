import { jsonRpc } from '../../replication/cluster/leader-rpc.ts';
import { peerWire } from '../../encoding/codec/peer-protocol.ts';
import type { Rpc } from '../../replication/peers/rpc.ts';
import type { AccessChange } from './auth-config.ts';

/** What nodes ask each other about users and rights. It is JSON, as it is rare. */
export type AccessRequest =
  /**
   * For the leader of the meta group. It is rejected with `not_ready` if the set has another epoch,
   * so that a request that comes late undoes nothing.
   */
  | {
      readonly kind: 'change';
      readonly epoch: number;
      /** The requesting user, or '' for a node itself, which has the token of its data directory. */
      readonly by: string;
      /** The roles that its token adds, as in `Principal`. */
      readonly roles?: string | null;
      readonly change: AccessChange;
    }
  /** Asks which epoch the node has, and how recently the node has confirmed it. */
  | { readonly kind: 'known' };

/** The response to `change` has the epoch that includes the change. */
export interface AccessResponse {
  readonly epoch: number;
  /** `known` says how long ago this epoch was certainly the latest. */
  readonly ageMs?: number | null;
}

export const ACCESS: Rpc<AccessRequest, AccessResponse> = jsonRpc(
  peerWire.Rpc.ACCESS,
  'access',
  {
    change: ({ epoch, by, roles, change }) =>
      Number.isSafeInteger(epoch) && [by, roles ?? '', change.what].every((text) => typeof text === 'string'),
    known: () => true,
  },
  ({ epoch, ageMs }) => Number.isSafeInteger(epoch) && (ageMs ?? 0) >= 0,
);
