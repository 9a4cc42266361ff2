import {
  encodeRequestFrame,
  wire,
  type RequestFields,
  type ResponseFields,
} from '../../encoding/codec/client-protocol.ts';
import { appendedKey } from '../../base/appended-key.ts';
import { withinPrefix, type KeyRange } from '../../base/key-ranges.ts';
import { longListProblem } from '../../base/txn-lengths.ts';
import type { Calls } from '../calls.ts';
import { COMPARES, OPERATIONS, CALL_OPTIONS, checkMembers } from '../check-options.ts';
import type { Channels } from '../connection/pool.ts';
import { counterPointer } from '../counter-path.ts';
import { ClientError, clientError } from '../errors.ts';
import {
  batchFields,
  binaryOf,
  bytesOf,
  isUpdate,
  listOf,
  NO_BYTES,
  parsed,
  patchFields,
  rawEntry,
  wanted,
} from '../fields.ts';
import { filterText } from '../filter-text.ts';
import { found } from '../found.ts';
import { jsonBytes, parseJson } from '../json-value.ts';
import { checkKnowsUpdates } from '../node-version.ts';
import {
  type CallOptions,
  type CompareOperator,
  type TxnCompare,
  type TxnOperation,
  type TxnRangeCompare,
  type TxnRequest,
} from '../options.ts';
import type { KeyVersion } from '../pending-writes.ts';
import type { RawTxnResult, TxnAnswer, TxnResult } from '../results.ts';
import type { UnaryRequest } from '../unary-call.ts';
import type { OrderedWrite } from '../write-order.ts';

export type TxnFields = NonNullable<RequestFields['txn']>;
type CompareFields = NonNullable<TxnFields['compare']>[number];
type OperationFields = NonNullable<TxnFields['success']>[number];
type ResultFields = NonNullable<NonNullable<ResponseFields['txn']>['results']>[number];

const { EQUAL, NOT_EQUAL, LESS, LESS_OR_EQUAL, GREATER, GREATER_OR_EQUAL } = wire.CompareOperator;
const OPERATORS = {
  '=': EQUAL,
  '!=': NOT_EQUAL,
  '<': LESS,
  '<=': LESS_OR_EQUAL,
  '>': GREATER,
  '>=': GREATER_OR_EQUAL,
} as const satisfies Readonly<Record<CompareOperator, number>>;

const KINDS = ['put', 'delete', 'get', 'patch', 'update', 'touch', 'increment', 'append'] as const;

/** The transactions of a lock run while the client closes. Only its release waits behind the client's other writes. */
export function sendTxn(
  calls: Calls,
  txn: TxnFields,
  options: CallOptions,
  isOfLock = false,
): Promise<TxnAnswer<RawTxnResult>> {
  const operations = [...(txn.success ?? []), ...(txn.failure ?? [])];
  const route = calls.routeTo(operations.find(({ append }) => append)?.append?.counter ?? firstKeyOf(txn));
  const request: UnaryRequest<TxnAnswer<RawTxnResult>> = {
    place: isOfLock ? undefined : placeOf(calls, operations, route),
    isRead: operations.every(({ get }) => get),
    ...(isOfLock && operations.some(({ put }) => put) && { followsWrites: false }),
    versionsOf: (answer) => storedVersions(txn, answer),
    check: (channel) => {
      const hasFilter = txn.compare?.some(({ filter }) => filter);
      if (hasFilter || operations.some(({ append, patch }) => append || isUpdate(patch))) checkKnowsUpdates(channel);
      const problem = longListProblem([txn.compare, txn.success, txn.failure].map((list) => list?.length ?? 0));
      if (problem !== null) throw clientError(problem);
    },
    encode: (id, session) => encodeRequestFrame({ id, txn, session }),
    decode: (response) => txnAnswer(txn, wanted(response.txn, response)),
  };
  return calls.unary(options, route, request, isOfLock);
}

/** The keys of other leaders do not count, or transactions that share a hot key would run one at a time. */
function placeOf(calls: Calls, operations: readonly OperationFields[], route: Channels): OrderedWrite {
  const own = operations.filter((operation) => {
    const key = writtenKeyOf(operation);
    return key !== undefined && calls.routeTo(key) === route;
  });
  return calls.order.begin(() => own.map((operation) => writtenKeyOf(operation)!));
}

/** An append is routed and ordered by its counter, because only the node knows the new key. */
function writtenKeyOf(operation: OperationFields): Uint8Array | undefined {
  const { put, delete: deletion, patch, increment, expiringIncrement, append } = operation;
  return (put ?? deletion ?? patch ?? increment ?? expiringIncrement)?.key ?? append?.counter ?? undefined;
}

/** `ownsBytes`: as in `batchFields`, for the operations of `success`. */
export function txnRequestFields(request: TxnRequest, ownsBytes = false): TxnFields {
  checkMembers(request, CALL_OPTIONS.txnRequest, 'request');
  const { compare = [], success = [], failure = [] } = request;
  return {
    compare: listOf(compare, 'compare').map((each, i) => compareFields(each, `compare[${i}]`)),
    success: listOf(success, 'success').map((operation, i) => operationFields(operation, `success[${i}]`, ownsBytes)),
    failure: listOf(failure, 'failure').map((operation, i) => operationFields(operation, `failure[${i}]`)),
  };
}

function compareFields(compare: TxnCompare | TxnRangeCompare, where: string): CompareFields {
  if (typeof compare !== 'object' || compare === null) {
    throw new TypeError(
      `${where}: expected { key, revision }, { key, exists }, { key, value }, { key, filter } or { prefix, unchangedSince }, found ${found(compare)}`,
    );
  }
  if ('unchangedSince' in compare) {
    checkMembers(compare, COMPARES.range, where);
    const { startKey, endKey } = selectedRange(compare, where);
    return { key: startKey, unchanged: { endKey, since: compare.unchangedSince } };
  }
  if ('filter' in compare) {
    checkMembers(compare, COMPARES.filter, where);
    return { key: bytesOf(compare.key, `${where}.key`), filter: filterText(compare.filter, `${where}.filter`) };
  }
  const kind = 'revision' in compare ? 'revision' : 'exists' in compare ? 'exists' : 'value';
  checkMembers(compare, COMPARES[kind], where);
  const key = bytesOf(compare.key, `${where}.key`);
  if ('exists' in compare) return { key, exists: compare.exists };
  const operator = OPERATORS[compare.op ?? '='];
  if ('revision' in compare) return { key, operator, revision: compare.revision };
  const value = binaryOf(compare.value) ?? jsonBytes(compare.value, `${where}.value`);
  return { key, operator, value, path: compare.path ?? '' };
}

/** Swapped bounds stay swapped, so that the node rejects them. */
function selectedRange({ prefix, startKey, endKey }: TxnRangeCompare, where: string): KeyRange {
  const start = startKey === undefined ? NO_BYTES : bytesOf(startKey, `${where}.startKey`);
  const end = endKey === undefined ? null : bytesOf(endKey, `${where}.endKey`);
  const bounds = withinPrefix(prefix === undefined ? NO_BYTES : bytesOf(prefix, `${where}.prefix`), start, end);
  return { startKey: bounds[0], endKey: bounds[1] };
}

function operationFields(operation: TxnOperation, where: string, ownsBytes = false): OperationFields {
  if (typeof operation === 'object' && operation !== null) {
    if (!KINDS.some((kind) => kind in operation)) {
      throw new TypeError(
        `${where}: expected a member ${KINDS.join(', ')} with the key, found ${found(Object.keys(operation).join(', '))}`,
      );
    }
    if ('get' in operation) {
      checkMembers(operation, OPERATIONS.get, where);
      return { get: { key: bytesOf(operation.get, `${where}.get`) } };
    }
    if ('touch' in operation) {
      // A missing ttl must be refused too, because the empty patch would change nothing.
      const { touch, ttlSeconds } = operation;
      checkMembers({ ...operation, ttlSeconds }, OPERATIONS.touch, where);
      return { patch: { key: bytesOf(touch, `${where}.touch`), ...patchFields([], { ttlSeconds }, where) } };
    }
    if ('append' in operation) {
      checkMembers(operation, 'bytes' in operation ? OPERATIONS.appendBytes : OPERATIONS.append, where);
      const { append, counter, ...content } = operation;
      const { put } = batchFields({ put: bytesOf(append, `${where}.append`), ...content }, where);
      return { append: { counter: bytesOf(counter, `${where}.counter`), put: put! } };
    }
    if ('increment' in operation) {
      checkMembers(operation, OPERATIONS.increment, where);
      const { increment, path, by = 1, createParents, ttlSeconds } = operation;
      const fields = {
        key: bytesOf(increment, `${where}.increment`),
        path: counterPointer(path, `${where}.path`),
        by,
        ...(createParents && { createParents }),
      };
      return ttlSeconds === undefined ? { increment: fields } : { expiringIncrement: { ...fields, ttlSeconds } };
    }
  }
  return batchFields(operation, where, ownsBytes);
}

function storedVersions({ success, failure }: TxnFields, answer?: TxnAnswer<RawTxnResult>): KeyVersion[] {
  const lists = answer === undefined ? [success, failure] : [answer.succeeded ? success : failure];
  return lists
    .flatMap((list) => list ?? [])
    .flatMap((operation, i) => storedKeysOf(operation, answer?.results[i]?.number))
    .map((key) => ({ key, revision: answer?.revision ?? 0 }));
}

/** Until the number of an append is known, the lowest and the highest key stand for the keys that it may store. */
function storedKeysOf(operation: OperationFields, number: number | undefined): Uint8Array[] {
  const key = writtenKeyOf(operation);
  if (key === undefined || operation.delete) return [];
  const prefix = operation.append?.put?.key;
  if (!prefix) return [key];
  const numbers = number === undefined ? [1, Number.MAX_SAFE_INTEGER] : [number];
  return [key, ...numbers.map((each) => appendedKey(prefix, each))];
}

/** The key whose leader takes a transaction without an append. */
function firstKeyOf({ compare, success, failure }: TxnFields): Uint8Array {
  const operation = success?.[0] ?? failure?.[0] ?? {};
  const key = operation.get?.key ?? writtenKeyOf(operation);
  return compare?.find(({ unchanged }) => !unchanged)?.key ?? key ?? compare?.[0]?.key ?? NO_BYTES;
}

/** Decodes the response to `request`. Throws a ClientError if the number of results does not match the request. */
function txnAnswer(
  request: TxnFields,
  { succeeded, revision, results, failedCompare }: NonNullable<ResponseFields['txn']>,
): TxnAnswer<RawTxnResult> {
  const operations = (succeeded ? request.success : request.failure) ?? [];
  const found = results ?? [];
  if (found.length !== operations.length) {
    const problem =
      "the node's response is invalid: " +
      `it has ${found.length} results for a transaction of ${operations.length} operations`;
    throw new ClientError('protocol_error', problem, 'unknown');
  }
  return {
    succeeded: succeeded ?? false,
    revision: revision ?? 0,
    results: operations.map((operation, i) => resultOf(operation, found[i]!)),
    ...(typeof failedCompare === 'number' && { failedCompare }),
  };
}

function resultOf(operation: OperationFields, { revision, deleted, found }: ResultFields): RawTxnResult | null {
  if (operation.append) {
    const number = parseJson(found?.value ?? NO_BYTES) as number;
    const key = Buffer.from(appendedKey(operation.append.put!.key!, number)).toString('utf8');
    return { key, number, revision: found?.revision ?? 0 };
  }
  if (operation.get || operation.increment || operation.expiringIncrement) return found ? rawEntry(found) : null;
  return { revision: revision ?? 0, ...(operation.delete ? { deleted: deleted ?? false } : {}) };
}

/** Parses the values. */
export function parsedAnswer({ results, ...answer }: TxnAnswer<RawTxnResult>): TxnAnswer<TxnResult> {
  return {
    ...answer,
    results: results.map((result) => {
      if (result?.bytes === undefined) return result;
      const { bytes, contentType = '', ...rest } = result;
      return parsed<unknown>({ bytes, contentType, ...rest });
    }),
  };
}
