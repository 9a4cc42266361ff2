import { NO_BYTES } from '../../base/bytes.ts';
import { invalidRequest, CairnError } from '../../base/errors.ts';
import type { RequestFields, ResponseFields } from '../../encoding/codec/client-protocol.ts';
import { OPERATORS, type Answer, type Compare, type Increment, type Txn, type TxnOperation } from './command.ts';
import { compareSpecOf } from './compare.ts';
import { patchOf } from './patch.ts';
import { putOf } from './put.ts';
import { rangeCompareOf } from './range-compare.ts';
import { operationSpecOf } from './txn-operation.ts';
import { txnAnswer } from './txn-view.ts';
import type { CompareFields, OperationFields } from './command-spec.ts';
import { hashKey, type Key } from './key.ts';
import type { StoredVersion } from '../../encoding/codec/versions.ts';

// Transactions and their answers as messages of proto/client.proto.

export type TxnFields = NonNullable<RequestFields['txn']>;
export type TxnAnswerFields = NonNullable<ResponseFields['txn']>;
type ResultFields = NonNullable<TxnAnswerFields['results']>[number];

export function txnFields({ compares, success, failure }: Txn): TxnFields {
  const encode = (each: TxnOperation): OperationFields => operationSpecOf(each).encode(each);
  return {
    compare: compares.map((each) => compareSpecOf(each).encode(each)),
    success: success.map(encode),
    failure: failure.map(encode),
  };
}

/** Throws `invalid_request` for what this version can't read. Byte fields are views. */
export function txnOf({ compare, success, failure }: TxnFields, partitionCount: number): Txn {
  return {
    kind: 'txn',
    compares: (compare ?? []).map((fields, i) => compareOf(fields, partitionCount, i)),
    success: (success ?? []).map((fields, i) => operationOf(fields, partitionCount, 'success', i)),
    failure: (failure ?? []).map((fields, i) => operationOf(fields, partitionCount, 'failure', i)),
  };
}

function keyOf(bytes: Uint8Array | null | undefined, partitionCount: number): Key {
  return hashKey(bytes ?? NO_BYTES, partitionCount);
}

function compareOf(fields: CompareFields, partitionCount: number, i: number): Compare {
  const { operator: number, revision, exists, value, path, unchanged, filter } = fields;
  const operator = OPERATORS[number ?? 0];
  if (operator === undefined) throw invalidRequest(`compare[${i}]: expected an operator from 0 to 5, found ${number}`);
  if (unchanged && operator === '=') {
    const range = { startKey: fields.key ?? NO_BYTES, endKey: unchanged.endKey ?? null };
    return rangeCompareOf(range, unchanged.since ?? 0, partitionCount);
  }
  const key = keyOf(fields.key, partitionCount);
  if (typeof revision === 'number') return { target: 'revision', key, operator, revision };
  if (value) return { target: 'value', key, operator, value, path: path ?? '' };
  if (typeof filter === 'string' && operator === '=') return { target: 'filter', key, filter };
  if (typeof exists === 'boolean' && operator === '=') return { target: 'exists', key, exists };
  throw invalidRequest(
    `compare[${i}]: expected a revision, a value, or exists, filter or unchanged with the operator EQUAL; found none of them`,
  );
}

function operationOf(fields: OperationFields, partitionCount: number, list: string, i: number): TxnOperation {
  const { put, delete: deletion, get, patch, increment, expiringIncrement, append } = fields;
  if (put?.condition || append?.put?.condition || deletion?.condition || patch?.condition) {
    throw invalidRequest(`${list}[${i}]: an operation cannot have a condition; put the condition in compare`);
  }
  if (append?.put) {
    const prefix = keyOf(append.put.key, partitionCount);
    return { kind: 'append', key: keyOf(append.counter, partitionCount), put: putOf(prefix, append.put) };
  }
  const key = keyOf((put ?? deletion ?? patch ?? increment ?? expiringIncrement ?? get)?.key, partitionCount);
  // Without a condition, as checked above.
  if (put) return putOf(key, put) as TxnOperation;
  if (patch) return patchOf(key, patch) as TxnOperation;
  if (deletion) return { kind: 'delete', key, condition: null };
  if (increment) return incrementOf(key, increment);
  if (expiringIncrement)
    return { ...incrementOf(key, expiringIncrement), ttlSeconds: expiringIncrement.ttlSeconds ?? 0 };
  if (get && !get.at && !get.consistency) return { kind: 'get', key };
  const expected = 'expected a put, delete, patch, increment, append, or a get with a key and no options';
  throw invalidRequest(`${list}[${i}]: ${expected}; found none of them`);
}

function incrementOf(key: Key, { path, by, createParents }: NonNullable<OperationFields['increment']>): Increment {
  if (createParents === true) return { kind: 'increment', key, path: path ?? '', by: by ?? 0, createParents };
  return { kind: 'increment', key, path: path ?? '', by: by ?? 0 };
}

export function txnAnswerFields({ revision, succeeded, results = [], failedCompare }: Answer): TxnAnswerFields {
  return {
    revision,
    failedCompare: failedCompare ?? null,
    succeeded: succeeded === true,
    results: results.map((result): ResultFields => {
      // Only a batch has errors among its results.
      if (result instanceof CairnError) throw result;
      const { deleted, found } = result;
      return { revision: result.revision, deleted: deleted === true, found: found ?? null };
    }),
  };
}

/** Returns null if the answer does not belong to this transaction. */
export function txnAnswerOf(txn: Txn, { revision, succeeded, results, failedCompare }: TxnAnswerFields): Answer | null {
  const operations = succeeded ? txn.success : txn.failure;
  if ((results ?? []).length !== operations.length) return null;
  const answers = operations.map((operation, i) => resultOf(operation, results![i]!));
  return txnAnswer(revision ?? 0, succeeded ?? false, answers, failedCompare ?? -1);
}

function resultOf({ kind }: TxnOperation, { revision, deleted, found }: ResultFields): Answer {
  const answer = { revision: revision ?? 0 };
  if (kind === 'delete') return { ...answer, deleted: deleted ?? false };
  return kind === 'put' || kind === 'patch' ? answer : { ...answer, found: found ? storedVersionOf(found) : null };
}

/** The value is a view of the message, unless `keep` copies it. */
export function storedVersionOf(
  fields: NonNullable<ResponseFields['get']>,
  keep = (view: Uint8Array) => view,
): StoredVersion {
  return {
    value: keep(fields.value ?? NO_BYTES),
    revision: fields.revision ?? 0,
    expiresAtMs: fields.expiresAtMs ?? 0,
    contentType: fields.contentType ?? '',
  };
}
