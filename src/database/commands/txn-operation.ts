import { APPEND } from './append.ts';
import { needsRead, type OperationFields, type OperationSpec } from './command-spec.ts';
import type { TxnOperation, Get } from './command.ts';
import { DELETE_SPEC } from './delete.ts';
import { INCREMENT } from './increment.ts';
import { copyKey } from './key.ts';
import { PATCH_SPEC } from './patch.ts';
import { PUT_SPEC } from './put.ts';
import { keyProblem } from './write-limits.ts';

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
