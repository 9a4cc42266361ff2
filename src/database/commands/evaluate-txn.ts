import { compareBytes } from '../../base/bytes.ts';
import { CairnError, errorOrThrow } from '../../base/errors.ts';
import { contains } from '../../base/key-ranges.ts';
import type { Revision } from '../../base/times.ts';
import type { RowWriter } from '../../replication/groups/rows.ts';
import { numberedRangeOf } from './append.ts';
import type { Outcome, Txn } from './command.ts';
import type { WriteLimits } from './write-limits.ts';
import { comparedRanges } from './range-compare.ts';
import { NOT_HERE, type NeedsFetch, type State } from './state.ts';
import { answerOf, txnAnswer, TxnView } from './txn-view.ts';
import type { OperationResult } from './content.ts';

/** Evaluates a transaction whose keys are all in this partition. */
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
    const failedCompare = view.firstFailed(txn.compares);
    const succeeded = failedCompare === -1;
    const results = runAll(txn, succeeded, view);
    if (view.missesAppendedKey(state)) return 'needs-fetch';
    view.write(state, revision, rows, limits.maxEntryBytes);
    const answered = rows.count > 0 ? revision : state.revision;
    const answers = results.map((result) => answerOf(result, answered, state.clockSteps));
    return txnAnswer(answered, succeeded, answers, failedCompare);
  } catch (error) {
    return errorOrThrow(error);
  }
}

/**
 * Looks at all keys and ranges, so that the caller reads all missing ones from disk at once. A put needs
 * nothing of its key.
 */
export function isInMemory(txn: Txn, state: State): boolean {
  const { compares, success, failure } = txn;
  const ranges = comparedRanges(txn);
  let isWhole = ranges.length === 0 || state.checkRanges(ranges);
  for (const each of compares) if (each.target !== 'range' && state.read(each.key) === NOT_HERE) isWhole = false;
  for (const { kind, key } of success) if (kind !== 'put' && state.read(key) === NOT_HERE) isWhole = false;
  for (const { kind, key } of failure) if (kind !== 'put' && state.read(key) === NOT_HERE) isWhole = false;
  return isWhole;
}

/** Runs one of the two branches. Throws the error of an operation, with its position. */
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
  const { bytes } = wrong.key;
  const last = txn[name].findLastIndex(
    (each) =>
      (each.kind !== 'get' && compareBytes(each.key.bytes, bytes) === 0) ||
      (each.kind === 'append' && contains(numberedRangeOf(each), bytes)),
  );
  throw inList(wrong.error, name, last);
}

/** Adds the position in a transaction to an error, as the member `place`: `success[2]`. */
export function inList({ code, message, extra = {}, cause }: CairnError, name: string, position: number): CairnError {
  const place = `${name}[${position}]`;
  return new CairnError(code, `${place}: ${message}`, { extra: { ...extra, place }, cause });
}
