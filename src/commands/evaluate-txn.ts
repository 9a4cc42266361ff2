import { compareBytes } from '../base/bytes.js';
import { CairnError } from '../base/errors.js';
import type { Revision } from '../lsm/row-key.js';
import { parsePointer } from '../json/pointer.js';
import type { RowWriter } from '../groups/rows.js';
import { commandBytes, type Outcome, type Txn, type TxnOperation } from './command.js';
import { keyProblem, operationProblem, type WriteLimits } from './write-limits.js';
import { NOT_HERE, type NeedsFetch, type State } from './state.js';
import { answerOf, TxnView, writeChanges, type OperationResult } from './txn-view.js';

/** Of one list. Bounds how long a transaction keeps the event loop. */
export const MAX_TXN_OPERATIONS = 1_000;
/** Of keys, values and patches. */
export const MAX_TXN_BYTES = 4 << 20;

/** As `evaluate`, for a transaction whose keys are all in this partition. */
export function evaluateTxn(
  txn: Txn,
  state: State,
  limits: WriteLimits,
  revision: Revision,
  rows: RowWriter,
): Outcome | NeedsFetch {
  if (!isInMemory(txn, state)) return 'needs-fetch';
  const view = TxnView.over(state, limits);
  try {
    const succeeded = view.meets(txn.compares);
    const results = runAll(txn, succeeded, view);
    writeChanges(view.changes, state, revision, rows, limits.maxEntryBytes);
    const answered = rows.count > 0 ? revision : state.revision;
    return { revision: answered, succeeded, results: results.map((result) => answerOf(result, answered)) };
  } catch (error) {
    if (error instanceof CairnError) return error;
    throw error;
  }
}

/**
 * Looks at all keys, so that the caller reads all missing ones from disk at once. A put needs
 * nothing of its key.
 */
export function isInMemory({ compares, success, failure }: Txn, state: State): boolean {
  let isWhole = true;
  for (const { key } of compares) if (state.read(key) === NOT_HERE) isWhole = false;
  for (const { kind, key } of success) if (kind !== 'put' && state.read(key) === NOT_HERE) isWhole = false;
  for (const { kind, key } of failure) if (kind !== 'put' && state.read(key) === NOT_HERE) isWhole = false;
  return isWhole;
}

/** Carries out one of the lists. Throws the error of an operation, with its place. */
export function runAll(txn: Txn, succeeded: boolean, view: TxnView): OperationResult[] {
  const name = succeeded ? 'success' : 'failure';
  const results = txn[name].map((operation, i) => {
    try {
      return view.run(operation);
    } catch (error) {
      throw error instanceof CairnError ? inList(error, name, i) : error;
    }
  });
  const wrong = view.violation();
  if (wrong === null) return results;
  const last = txn[name].findLastIndex(
    ({ key, kind }) => kind !== 'get' && compareBytes(key.bytes, wrong.key.bytes) === 0,
  );
  throw inList(wrong.error, name, last);
}

/** Adds the place in a transaction to an error. */
export function inList({ code, message, extra = {}, cause }: CairnError, name: string, position: number): CairnError {
  const place = `${name}[${position}]`;
  return new CairnError(code, `${place}: ${message}`, { extra: { ...extra, place }, cause });
}

/**
 * What is wrong with the lengths of a transaction's lists, or null. The protocols ask this before
 * they decode the lists.
 */
export function lengthProblem(...lengths: readonly number[]): CairnError | null {
  const longest = Math.max(...lengths);
  if (longest === 0) {
    return new CairnError('invalid_request', 'expected a transaction that names a key, found an empty one');
  }
  if (longest <= MAX_TXN_OPERATIONS) return null;
  const expected = `expected at most ${MAX_TXN_OPERATIONS} entries in each list of a transaction`;
  return new CairnError('too_large', `${expected}, found ${longest}`);
}

/** What is wrong with a transaction whatever the state is, or null. */
export function txnProblem(txn: Txn, limits: WriteLimits): CairnError | null {
  const { compares, success, failure } = txn;
  const problem = lengthProblem(compares.length, success.length, failure.length);
  if (problem !== null) return problem;
  const bytes = commandBytes(txn);
  if (bytes > MAX_TXN_BYTES) {
    return new CairnError('too_large', `expected a transaction of at most ${MAX_TXN_BYTES} bytes, found ${bytes}`);
  }
  for (let i = 0; i < compares.length; i++) {
    const compare = compares[i]!;
    const problem = keyProblem(compare.key) ?? (compare.target === 'value' ? pathProblem(compare.path) : null);
    if (problem !== null) return inList(problem, 'compare', i);
  }
  return listProblem('success', success, limits) ?? listProblem('failure', failure, limits);
}

function listProblem(name: string, operations: readonly TxnOperation[], limits: WriteLimits): CairnError | null {
  for (let i = 0; i < operations.length; i++) {
    const operation = operations[i]!;
    const problem = operationProblem(operation, limits) ?? incrementProblem(operation);
    if (problem !== null) return inList(problem, name, i);
  }
  return null;
}

function incrementProblem(operation: TxnOperation): CairnError | null {
  if (operation.kind !== 'increment') return null;
  if (Number.isSafeInteger(operation.by)) return pathProblem(operation.path);
  return new CairnError('invalid_request', `expected a whole number within 2^53 to add, found ${operation.by}`);
}

function pathProblem(path: string): CairnError | null {
  try {
    parsePointer(path);
    return null;
  } catch (error) {
    if (error instanceof CairnError) return error;
    throw error;
  }
}
