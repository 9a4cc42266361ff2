import { APPEND } from './append.js';
import { needsRead, type OperationFields, type OperationSpec } from './command-spec.js';
import type { TxnOperation, Get } from './command.js';
import { DELETE_SPEC } from './delete.js';
import { INCREMENT } from './increment.js';
import { copyKey } from './key.js';
import { PATCH_SPEC } from './patch.js';
import { PUT_SPEC } from './put.js';
import { keyProblem } from './write-limits.js';

const GET: OperationSpec<Get, OperationFields> = {
  rights: needsRead,
  bytes: ({ key }) => key.bytes.length,
  own: ({ kind, key }) => ({ kind, key: copyKey(key) }),
  validate: ({ key }) => keyProblem(key),
  readsValue: () => true,
  encode: ({ key }) => ({ get: { key: key.bytes } }),
};

const OPERATIONS = {
  put: PUT_SPEC,
  delete: DELETE_SPEC,
  patch: PATCH_SPEC,
  get: GET,
  increment: INCREMENT,
  append: APPEND,
};

export function operationSpecOf({ kind }: TxnOperation): OperationSpec<TxnOperation, OperationFields> {
  return OPERATIONS[kind] as OperationSpec<TxnOperation, OperationFields>;
}
