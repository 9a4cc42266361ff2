// The transaction as a command: its partition, rights, limits and encoding. evaluate-txn.ts evaluates it.

import { invalidRequest, CairnError } from '../../base/errors.ts';
import { longListProblem } from '../../base/txn-lengths.ts';
import { WorkBudget } from '../../encoding/json/work-budget.ts';
import { appendPartitionOf, appendsOf, leavesTagOf, primaryProblem } from './append.ts';
import type { CommandSpec } from './command-spec.ts';
import type { Command, Compare, Txn, TxnOperation } from './command.ts';
import { compareSpecOf } from './compare.ts';
import { evaluateTxn, inList } from './evaluate-txn.ts';
import { filterProblem, isFilterCompare, MAX_FILTER_PARSING_STEPS } from './filter-compare.ts';
import { BY_KEY_BYTES, type Key } from './key.ts';
import { txnAnswerFields, txnAnswerOf, txnFields } from './txn-codec.ts';
import { withSender } from './parts.ts';
import { hasSelectors } from './patch.ts';
import { boundsProblem, comparedRanges } from './range-compare.ts';
import { operationSpecOf } from './txn-operation.ts';
import { firstProblem } from './write-limits.ts';

/** The limit for the total size of a transaction's keys, values and patches. */
const MAX_TXN_BYTES = 4 << 20;

export const TXN_SPEC: CommandSpec<Txn> = {
  feature(txn) {
    if (txn.success.some(hasSelectors) || txn.failure.some(hasSelectors)) return 'array-filters';
    const [append] = appendsOf(txn);
    if (append !== undefined) return leavesTagOf(append, txn, keysOf(txn)) ? 'appends-across-tags' : 'appends';
    if (txn.success.some(isUpdate) || txn.failure.some(isUpdate)) return 'updates';
    return txn.compares.some(isFilterCompare) ? 'filter-compares' : undefined;
  },
  isLong: true,
  addsData: ({ success, failure }) => [...success, ...failure].some(({ kind }) => kind !== 'delete' && kind !== 'get'),
  keys: keysOf,
  evaluate: evaluateTxn,

  /** The leader of this partition coordinates the transaction, or hands it over to the leader of a hot key. */
  partition(txn) {
    const ofAppends = appendPartitionOf(txn);
    if (ofAppends !== null) return ofAppends;
    const first = txn.compares.find((each) => each.target !== 'range') ?? txn.success[0] ?? txn.failure[0];
    if (first === undefined) return Math.max(0, comparedRanges(txn)[0]!.partition);
    // A retry must reach the partition that has its idempotency record, even if it lists its keys in another order.
    if (txn.retry?.by === 'key') return Math.min(...keysOf(txn).map(({ partition }) => partition));
    return first.key.partition;
  },

  submit(txn, route, done) {
    const partition = TXN_SPEC.partition(txn);
    if (isReadOnly(txn) && !isWithin(txn, partition)) route.read(txn, done);
    else route.write(partition, txn, done);
  },

  rights({ compares, success, failure }, user) {
    const refusal = (each: TxnOperation): CairnError | null => operationSpecOf(each).rights(each, user);
    const compared = firstProblem(compares, (each) => compareSpecOf(each).rights(each, user));
    return compared ?? firstProblem(success, refusal) ?? firstProblem(failure, refusal);
  },

  bytes({ compares, success, failure }) {
    let sum = 0;
    for (const each of compares) sum += compareSpecOf(each).bytes(each);
    for (const each of success) sum += operationSpecOf(each).bytes(each);
    for (const each of failure) sum += operationSpecOf(each).bytes(each);
    return sum;
  },

  own(txn) {
    if (txn.isOwn === true) return txn;
    const own = (each: TxnOperation): TxnOperation => operationSpecOf(each).own(each);
    const compares = txn.compares.map((each) => compareSpecOf(each).own(each));
    const [success, failure] = [txn.success.map(own), txn.failure.map(own)];
    return withSender<Txn>({ kind: 'txn', compares, success, failure, isOwn: true }, txn.retry, txn);
  },

  validate(txn, limits) {
    const { compares, success, failure } = txn;
    const problem = lengthProblem(compares.length, success.length, failure.length);
    if (problem !== null) return problem;
    const bytes = TXN_SPEC.bytes(txn);
    if (bytes > MAX_TXN_BYTES) {
      return new CairnError('too_large', `expected a transaction of at most ${MAX_TXN_BYTES} bytes, found ${bytes}`);
    }
    const validate = (each: TxnOperation): CairnError | null => operationSpecOf(each).validate(each, limits);
    const parsing = new WorkBudget(MAX_FILTER_PARSING_STEPS);
    const validateCompare = (each: Compare): CairnError | null =>
      (each.target === 'filter' ? filterProblem(each, parsing) : null) ?? compareSpecOf(each).validate(each, limits);
    const compared = listProblem('compare', compares, validateCompare) ?? boundsProblem(comparedRanges(txn));
    const operations = listProblem('success', success, validate) ?? listProblem('failure', failure, validate);
    const appends = appendsOf(txn);
    return compared ?? operations ?? (appends.length === 0 ? null : primaryProblem(appends, txn, keysOf(txn)));
  },

  readsValue({ compares, success, failure }, key) {
    const isKey = (each: { readonly key: Key }): boolean => BY_KEY_BYTES.isSame(each.key.bytes, key.bytes);
    const reads = (each: TxnOperation): boolean => operationSpecOf(each).readsValue(each, key) && isKey(each);
    const isCompared = compares.some((each) => (each.target === 'value' || each.target === 'filter') && isKey(each));
    return isCompared || success.some(reads) || failure.some(reads);
  },

  encode: (txn) => ({ txn: txnFields(txn) }),
  encodeAnswer: (answer, id) => ({ id, txn: txnAnswerFields(answer) }),
  decodeAnswer: (command, { txn }) => (txn ? txnAnswerOf(command, txn) : null),
  plainAnswer: (_, revision) => ({ revision }),
  isPlainAnswer: () => false,
};

export function keysOf({ compares, success, failure }: Txn): Key[] {
  const keys: Key[] = [];
  for (const each of compares) if (each.target !== 'range') keys.push(each.key);
  for (const { key } of success) keys.push(key);
  for (const { key } of failure) keys.push(key);
  return keys;
}

/** The keys that either branch may change. */
export function writtenKeysOf({ success, failure }: Txn): Key[] {
  const keys: Key[] = [];
  for (const each of success) if (!isGet(each)) keys.push(each.key);
  for (const each of failure) if (!isGet(each)) keys.push(each.key);
  return keys;
}

/** Whether all keys and ranges of a transaction are in this partition. */
export function isWithin({ compares, success, failure }: Txn, partition: number): boolean {
  for (const each of compares) if ((each.target === 'range' ? each : each.key).partition !== partition) return false;
  for (const { key } of success) if (key.partition !== partition) return false;
  for (const { key } of failure) if (key.partition !== partition) return false;
  return true;
}

/** Whether the command is a transaction with keys outside of this partition. */
export function isAcrossPartitions(command: Command, partition: number): boolean {
  return command.kind === 'txn' && !isWithin(command, partition);
}

function isUpdate(operation: TxnOperation): boolean {
  return operation.kind === 'patch' && operation.format === 'update';
}

export function isGet({ kind }: TxnOperation): boolean {
  return kind === 'get';
}

/** Returns an error if all lists are empty or one is too long. Protocols call this before they decode the lists. */
export function lengthProblem(...lengths: readonly number[]): CairnError | null {
  if (Math.max(...lengths) === 0) {
    return invalidRequest('the transaction is empty; it must name at least one key');
  }
  return longListProblem(lengths);
}

function listProblem<T>(
  name: string,
  list: readonly T[],
  problemOf: (each: T) => CairnError | null,
): CairnError | null {
  for (let i = 0; i < list.length; i++) {
    const problem = problemOf(list[i]!);
    if (problem !== null) return inList(problem, name, i);
  }
  return null;
}

/**
 * Whether a snapshot read can answer the transaction. A request that may be retried is never read-only, because its
 * response is stored as a row. Only a leader can compare a range.
 */
export function isReadOnly(txn: Txn): boolean {
  return (
    txn.retry === undefined && txn.success.every(isGet) && txn.failure.every(isGet) && comparedRanges(txn).length === 0
  );
}
