import type { RequestFields } from '../../encoding/codec/client-protocol.js';
import { needsRead, type OperationSpec } from './command-spec.js';
import { DELETE, type Delete } from './delete.js';
import { INCREMENT, type Increment } from './increment.js';
import { copyKey, type Key } from './key.js';
import { PATCH, type Patch } from './patch.js';
import { PUT, type Put } from './put.js';
import { keyProblem } from './write-limits.js';

export type TxnOperation = ((Put | Delete | Patch) & { readonly condition: null }) | Get | Increment;

/** Reads a key within a transaction. */
export interface Get {
  readonly kind: 'get';
  readonly key: Key;
}

export type OperationFields = NonNullable<NonNullable<RequestFields['txn']>['success']>[number];

const GET: OperationSpec<Get, OperationFields> = {
  rights: needsRead,
  bytes: ({ key }) => key.bytes.length,
  own: ({ kind, key }) => ({ kind, key: copyKey(key) }),
  validate: ({ key }) => keyProblem(key),
  readsValue: () => true,
  encode: ({ key }) => ({ get: { key: key.bytes } }),
};

const OPERATIONS = { put: PUT, delete: DELETE, patch: PATCH, get: GET, increment: INCREMENT };

export function operationSpecOf({ kind }: TxnOperation): OperationSpec<TxnOperation, OperationFields> {
  return OPERATIONS[kind] as OperationSpec<TxnOperation, OperationFields>;
}
