import { peerWire } from '../codec/peer-protocol.js';
import type { Revision } from '../lsm/row-key.js';
import { jsonCodec, type Rpc } from '../peers/rpc.js';
import { SCHEMA_MODES, type PrefixSchema } from './schema-set.js';

/** What nodes ask each other about schemas. It is JSON, as it is rare. */
export type SchemaRequest =
  /**
   * For the leader of the meta group. It is refused with `not_ready` if the set has another epoch, so
   * that a request that comes late undoes nothing.
   */
  | ({ readonly kind: 'set'; readonly epoch: number } & Omit<PrefixSchema, 'version'>)
  | { readonly kind: 'remove'; readonly epoch: number; readonly prefix: string }
  /** For the leader of the partition: from now on it checks writes with this epoch or a later one. */
  | { readonly kind: 'adopt'; readonly partition: number; readonly epoch: number };

export interface SchemaAnswer {
  /** To `set` and `remove`: of the set that has the change. */
  readonly epoch?: number;
  /** To `set`: the version of the schema. */
  readonly version?: number;
  /** To `remove`: whether there was a schema. */
  readonly removed?: boolean;
  /** To `adopt`: later writes of the partition are checked. */
  readonly revision?: Revision;
}

export const SCHEMAS: Rpc<SchemaRequest, SchemaAnswer> = {
  number: peerWire.Rpc.SCHEMAS,
  question: jsonCodec('a request about schemas', isRequest),
  answer: jsonCodec('an answer about schemas'),
};

function isRequest(request: SchemaRequest): boolean {
  switch (request.kind) {
    case 'set':
      return [request.prefix, request.schema].every(isText) && SCHEMA_MODES.includes(request.mode) && hasEpoch(request);
    case 'remove':
      return isText(request.prefix) && hasEpoch(request);
    case 'adopt':
      return Number.isSafeInteger(request.partition) && hasEpoch(request);
    default:
      return false;
  }
}

function hasEpoch({ epoch }: SchemaRequest): boolean {
  return Number.isSafeInteger(epoch);
}

function isText(value: unknown): boolean {
  return typeof value === 'string';
}
