// The checks of etcd's requests that need no state. They run in etcd's order, so a request with several mistakes gets
// the same error as there.

import { compareBytes } from '../../../base/bytes.ts';
import { CairnError, invalidRequest } from '../../../base/errors.ts';
import {
  COMPARE_RESULT,
  COMPARE_TARGET,
  type Compare,
  type KeySpan,
  type PutRequest,
  type RangeRequest,
  type RequestOp,
  type TxnRequest,
} from '../../../encoding/codec/etcd-messages.ts';
import { firstProblem } from '../write-limits.ts';
import { etcdError } from './errors.ts';
import { isOneKey, isOpenEnded, MAX_ETCD_KEY_BYTES, NO_LEASE, NO_VALUE } from './layout.ts';
import { isValidSort, needsValues } from './selection.ts';

/** The limit for each list of a Txn. A nested Txn gets what the longest list of its parent leaves. */
export const MAX_TXN_OPERATIONS = 128;
/** The limit for all comparisons and operations of a Txn together, nested ones included. */
export const MAX_TXN_ACCESSES = 1024;

/** The codec encodes 100 levels of messages, and each Txn takes two levels. */
const MAX_TXN_DEPTH = 32;

/** How a comparison or an operation uses a span of keys. */
export interface Access extends KeySpan {
  readonly kind: 'read' | 'put' | 'delete';
  /** The response reveals what is stored. */
  readonly isRevealing: boolean;
  readonly valueBytes: number;
}

/** Lists what both branches access, with nested transactions. */
export function accessesOf({ compare, success, failure }: TxnRequest, accesses: Access[] = []): Access[] {
  for (const each of compare) accesses.push(access('read', each, true, each.value.length));
  for (const operation of success) addAccesses(operation, accesses);
  for (const operation of failure) addAccesses(operation, accesses);
  return accesses;
}

function addAccesses(operation: RequestOp, accesses: Access[]): Access[] {
  const { requestRange: range, requestPut: put, requestDeleteRange: deletion, requestTxn: txn } = operation;
  if (range) accesses.push(access('read', range, true));
  else if (put) accesses.push(access('put', { key: put.key, rangeEnd: NO_VALUE }, put.prevKv, put.value.length));
  else if (deletion) accesses.push(access('delete', deletion, deletion.prevKv));
  else if (txn) accessesOf(txn, accesses);
  return accesses;
}

function access(kind: Access['kind'], { key, rangeEnd }: KeySpan, isRevealing: boolean, valueBytes = 0): Access {
  return { kind, key, rangeEnd, isRevealing, valueBytes };
}

/** How much of the key's stored value either branch uses. One byte beyond its operand decides a comparison. */
export function usedValueBytes({ compare, success, failure }: TxnRequest, key: Uint8Array): number {
  let bytes = 0;
  for (const each of compare) {
    const comparesValue = each.target === COMPARE_TARGET.value && isOneKey(each) && spanHas(each, key);
    if (comparesValue) bytes = Math.max(bytes, each.value.length + 1);
  }
  for (const operation of [...success, ...failure]) {
    if (operation.requestTxn) bytes = Math.max(bytes, usedValueBytes(operation.requestTxn, key));
    else if (returnsOrKeepsValue(operation, key)) return Infinity;
  }
  return bytes;
}

function returnsOrKeepsValue(operation: RequestOp, key: Uint8Array): boolean {
  const { requestRange: range, requestPut: put, requestDeleteRange: deletion } = operation;
  if (range) return needsValues(range) && spanHas(range, key);
  if (put) return (put.prevKv || put.ignoreValue) && compareBytes(put.key, key) === 0;
  return deletion!.prevKv && spanHas(deletion!, key);
}

export function rangeProblem(request: RangeRequest): CairnError | null {
  return emptyKeyProblem(request) ?? (isValidSort(request) ? null : etcdError('invalid_sort'));
}

export function txnProblem(txn: TxnRequest): CairnError | null {
  const problem = listsProblem(txn, MAX_TXN_OPERATIONS, 1);
  if (problem !== null) return problem;
  if (accessesOf(txn).length > MAX_TXN_ACCESSES) return etcdError('too_many_operations');
  return changesKeyTwice(txn) ? etcdError('duplicate_key') : null;
}

function listsProblem({ compare, success, failure }: TxnRequest, maxLength: number, depth: number): CairnError | null {
  const left = maxLength - Math.max(compare.length, success.length, failure.length);
  if (left < 0 || depth > MAX_TXN_DEPTH) return etcdError('too_many_operations');
  const problemOf = (operation: RequestOp): CairnError | null => operationProblem(operation, left, depth);
  return firstProblem(compare, compareProblem) ?? firstProblem(success, problemOf) ?? firstProblem(failure, problemOf);
}

function compareProblem(compare: Compare): CairnError | null {
  const { result, target } = compare;
  const isKnown = result >= 0 && result <= COMPARE_RESULT.notEqual && target >= 0 && target <= COMPARE_TARGET.lease;
  if (isKnown) return emptyKeyProblem(compare);
  return invalidRequest(`the Txn has an unsupported comparison: result ${result} with target ${target}`);
}

function operationProblem(operation: RequestOp, maxLength: number, depth: number): CairnError | null {
  const { requestRange: range, requestPut: put, requestDeleteRange: deletion, requestTxn: txn } = operation;
  if (countPresent(range, put, deletion, txn) > 1)
    return invalidRequest('each operation of a Txn must contain only one request');
  if (range) return rangeProblem(range);
  if (put) return putProblem(put);
  if (deletion) return emptyKeyProblem(deletion);
  // etcd reports an empty operation with this text.
  return txn ? listsProblem(txn, maxLength, depth + 1) : etcdError('key_not_found');
}

/** The decoder does not enforce a `oneof`. A second member would escape the checks of rights and limits. */
export function countPresent(...members: readonly unknown[]): number {
  return members.reduce<number>((count, member) => (member ? count + 1 : count), 0);
}

function putProblem({ key, value, lease, ignoreValue, ignoreLease }: PutRequest): CairnError | null {
  if (key.length === 0) return etcdError('empty_key');
  if (ignoreValue && value.length > 0) return etcdError('value_provided');
  if (ignoreLease && lease !== NO_LEASE) return etcdError('lease_provided');
  if (key.length <= MAX_ETCD_KEY_BYTES) return null;
  return new CairnError('invalid_key', `expected a key of at most ${MAX_ETCD_KEY_BYTES} bytes, found ${key.length}`);
}

function emptyKeyProblem({ key }: KeySpan): CairnError | null {
  return key.length === 0 ? etcdError('empty_key') : null;
}

/** A key has one version for each revision. Deletions may overlap, because the later deletion finds nothing. */
function changesKeyTwice({ success, failure }: TxnRequest): boolean {
  return hasConflict(success) || hasConflict(failure);
}

function hasConflict(branch: readonly RequestOp[]): boolean {
  if (branch.some(({ requestTxn }) => requestTxn && changesKeyTwice(requestTxn))) return true;
  if (branch.length < 2) return false;
  const earlier: Access[] = [];
  for (const operation of branch) {
    const writes = addAccesses(operation, []).filter(({ kind }) => kind !== 'read');
    if (writes.some((a) => earlier.some((b) => isPutWithin(a, b) || isPutWithin(b, a)))) return true;
    earlier.push(...writes);
  }
  return false;
}

function isPutWithin({ kind, key }: Access, span: KeySpan): boolean {
  return kind === 'put' && spanHas(span, key);
}

export function spanHas(span: KeySpan, key: Uint8Array): boolean {
  const order = compareBytes(key, span.key);
  if (isOneKey(span)) return order === 0;
  return order >= 0 && (isOpenEnded(span) || compareBytes(key, span.rangeEnd) < 0);
}
