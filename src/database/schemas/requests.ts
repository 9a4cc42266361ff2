import type { Revision } from '../../base/times.ts';
import { jsonRpc } from '../../replication/cluster/leader-rpc.ts';
import { peerWire } from '../../encoding/codec/peer-protocol.ts';
import type { Rpc } from '../../replication/peers/rpc.ts';
import { isPrefixSchema, type PrefixSchema } from './schema-set.ts';

/** What nodes ask each other about schemas. It is JSON, as it is rare. */
export type SchemaRequest =
  /**
   * For the leader of the meta group. It is rejected with `not_ready` if the set has another epoch,
   * so that a request that comes late undoes nothing.
   */
  | ({ readonly kind: 'set'; readonly epoch: number } & Omit<PrefixSchema, 'version'>)
  | { readonly kind: 'remove'; readonly epoch: number; readonly prefix: string }
  /** Makes the leader of the partition check later writes with this epoch or a later one. */
  | { readonly kind: 'adopt'; readonly partition: number; readonly epoch: number };

export interface SchemaResponse {
  /** `set` and `remove` return the epoch that includes the change. */
  readonly epoch?: number;
  /** `set` returns the version of the schema. */
  readonly version?: number;
  /** `remove` tells whether there was a schema. */
  readonly removed?: boolean;
  /** `adopt` returns the revision above which the partition's writes are checked. */
  readonly revision?: Revision;
}

export const SCHEMAS_RPC: Rpc<SchemaRequest, SchemaResponse> = jsonRpc(peerWire.Rpc.SCHEMAS, 'schemas', {
  set: (request) => isPrefixSchema(request) && Number.isSafeInteger(request.epoch),
  remove: ({ prefix, epoch }) => typeof prefix === 'string' && Number.isSafeInteger(epoch),
  adopt: ({ partition, epoch }) => Number.isSafeInteger(partition) && Number.isSafeInteger(epoch),
});
