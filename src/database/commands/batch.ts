import { invalidRequest, CairnError } from '../../base/errors.ts';
import type { Revision } from '../../base/times.ts';
import {
  errorFromWire,
  errorToWire,
  type RequestFields,
  type ResponseFields,
} from '../../encoding/codec/client-protocol.ts';
import { MAX_WORK_STEPS, WorkBudget } from '../../encoding/json/work-budget.ts';
import type { RowWriter } from '../../replication/groups/rows.ts';
import { applyChange, dropIfTooLarge, maxChangeBytes } from './apply-change.ts';
import type { CommandRoute, CommandSpec } from './command-spec.ts';
import { isNever, type Answer, type Batch, type BatchOperation, type Done, type Outcome, type Put } from './command.ts';
import { DELETE_SPEC } from './delete.ts';
import { partsOf, withSender } from './parts.ts';
import { evaluatePatch, PATCH_SPEC } from './patch.ts';
import { PUT_SPEC } from './put.ts';
import { repeatedKeys } from './repeated-keys.ts';
import type { NeedsFetch, State } from './state.ts';
import { firstProblem, MAX_BATCH_KEYS, tooManyKeys, tooLarge, type WriteLimits } from './write-limits.ts';

type OperationFields = Pick<RequestFields, BatchOperation['kind']>;
type ResultFields = NonNullable<NonNullable<ResponseFields['batch']>['results']>[number];

const SPECS = { put: PUT_SPEC, delete: DELETE_SPEC, patch: PATCH_SPEC };

function specOf({ kind }: BatchOperation): CommandSpec<BatchOperation, OperationFields> {
  return kind === 'put' ? PUT_SPEC : SPECS[kind];
}

export const BATCH_SPEC: CommandSpec<Batch> = {
  feature: ({ operations }) =>
    operations.some((each) => isPatch(each) || each.condition !== null) ? 'batch-conditions' : undefined,
  isLong: false,
  addsData: ({ operations }) => operations.some(({ kind }) => kind !== 'delete'),
  keys: ({ operations }) => operations.map(({ key }) => key),
  submit: writeParts,
  rights: ({ operations }, user) => firstProblem(operations, (each) => specOf(each).rights(each, user)),
  bytes: ({ operations }) => operations.reduce((sum, each) => sum + specOf(each).bytes(each), 0),
  own: (batch) => ({ ...batch, operations: batch.operations.map((each) => specOf(each).own(each)) }),
  readsValue: ({ operations }, key) => patchedHashesOf(operations).has(key.hash),

  partition({ operations }) {
    const first = operations[0]?.key.partition ?? -1;
    return operations.every(({ key }) => key.partition === first) ? first : -1;
  },

  validate({ operations }, limits) {
    if (operations.length > MAX_BATCH_KEYS) return tooManyKeys(operations.length);
    for (const each of operations) {
      const problem = specOf(each).validate(each, limits);
      if (problem !== null) return problem;
    }
    if (repeatedKeys(operations).length === 0) return null;
    return invalidRequest('a key appears twice in the batch');
  },

  evaluate({ operations }, state, limits, revision, rows) {
    if (operations.every(isBlindPut)) return evaluateBlindPuts(operations, state, limits, revision, rows);
    return evaluateEach(operations, state, limits, revision, rows);
  },

  encode: ({ operations }) => ({ batch: { operations: operations.map((each) => specOf(each).encode(each)) } }),
  encodeAnswer: ({ results = [] }, id) => ({ id, batch: { results: results.map(resultFields) } }),
  decodeAnswer({ operations }, { batch }) {
    const results = batch?.results ?? [];
    if (results.length !== operations.length) return null;
    return batchAnswer(operations.map((operation, i) => resultOf(operation, results[i]!)));
  },
  plainAnswer: ({ operations }, revision) => ({
    revision,
    results: operations.map((each) => specOf(each).plainAnswer(each, revision)),
  }),
  isPlainAnswer: ({ results }) => results!.every((each) => !(each instanceof CairnError) && each.deleted !== false),
};

export function isPatch({ kind }: BatchOperation): boolean {
  return kind === 'patch';
}

/** `readsValue` is asked for each key, and must not search all operations each time. */
const PATCHED_HASHES = new WeakMap<readonly BatchOperation[], ReadonlySet<number>>();

function patchedHashesOf(operations: readonly BatchOperation[]): ReadonlySet<number> {
  return PATCHED_HASHES.getOrInsertComputed(
    operations,
    () => new Set(operations.filter(isPatch).map(({ key }) => key.hash)),
  );
}

/** No two operations have the same key, so each is evaluated like a single write. One that fails has written no row. */
function evaluateEach(
  operations: readonly BatchOperation[],
  state: State,
  limits: WriteLimits,
  revision: Revision,
  rows: RowWriter,
): Outcome | NeedsFetch {
  const { maxEntryBytes } = limits;
  let bytes = 0;
  for (const each of operations) {
    const put = each.kind === 'put' ? each : null;
    bytes += maxChangeBytes(each.key, put, put !== null && !isNever(put.expiry));
  }
  if (bytes > maxEntryBytes) return tooLarge(bytes, maxEntryBytes);
  rows.reserve(bytes);
  const outcomes: Outcome[] = [];
  let steps = 0;
  // The loop goes on after a key that is on disk, so that the caller reads all such keys at once.
  for (const each of operations) {
    let outcome: Outcome | NeedsFetch;
    if (each.kind !== 'patch') outcome = specOf(each).evaluate(each, state, limits, revision, rows);
    else if (steps > MAX_WORK_STEPS || rows.length > maxEntryBytes) {
      const problem = steps > MAX_WORK_STEPS ? tooMuchPatchWork(maxEntryBytes) : tooLarge(rows.length, maxEntryBytes);
      rows.clear();
      state.indexes.dropped();
      return problem;
    } else {
      const budget = new WorkBudget();
      outcome = evaluatePatch(each, state, limits, revision, rows, budget);
      steps += budget.steps;
    }
    if (outcome !== 'needs-fetch') outcomes.push(outcome);
  }
  if (outcomes.length < operations.length) return 'needs-fetch';
  const answered = rows.count > 0 ? revision : state.revision;
  const results = outcomes.map((each) =>
    each instanceof CairnError || each.deleted !== false ? each : { revision: answered, deleted: false },
  );
  return dropIfTooLarge(rows, state.indexes, maxEntryBytes) ?? { revision: answered, results };
}

/** It has `maxEntryBytes`, so that routers split the batch. */
function tooMuchPatchWork(maxEntryBytes: number): CairnError {
  const problem = `the patches and updates of one log entry may need at most ${MAX_WORK_STEPS} steps of work`;
  const extra = { maxEntryBytes, maxSteps: MAX_WORK_STEPS };
  return new CairnError('too_large', `${problem}; change fewer keys with the same hash tag at once`, { extra });
}

function isBlindPut(operation: BatchOperation): operation is Put {
  return operation.kind === 'put' && operation.condition === null && isNever(operation.expiry);
}

/** The hot path: puts without an expiry need no version, and all that are stored have one answer. */
function evaluateBlindPuts(
  puts: readonly Put[],
  state: State,
  { maxEntryBytes }: WriteLimits,
  revision: Revision,
  rows: RowWriter,
): Outcome {
  let bytes = 0;
  for (const put of puts) bytes += maxChangeBytes(put.key, put, false);
  if (bytes > maxEntryBytes) return tooLarge(bytes, maxEntryBytes);
  rows.reserve(bytes);
  const stored: Answer = { revision };
  const results = puts.map((): Outcome => stored);
  let isChange = false;
  for (let i = 0; i < puts.length; i++) {
    const put = puts[i]!;
    const violation = state.violation(put.key, put);
    if (violation === null) applyChange(rows, state, put.key, put, 0, null, revision);
    else results[i] = violation;
    isChange ||= violation === null;
  }
  return (
    dropIfTooLarge(rows, state.indexes, maxEntryBytes) ?? { revision: isChange ? revision : state.revision, results }
  );
}

/** Splits a batch into one for each partition, and answers when all of them are answered. */
export function writeParts(batch: Batch, route: Pick<CommandRoute, 'write'>, done: Done): void {
  const { operations, retry } = batch;
  const results = roomForResults(operations);
  const parts = partsOf(operations, ({ key }) => key.partition);
  let waiting = parts.length;
  if (waiting === 0) queueMicrotask(() => done(batchAnswer(results)));
  for (const { partition, items, positions } of parts) {
    route.write(partition, withSender<Batch>({ kind: 'batch', operations: items }, retry, batch), (outcome) => {
      for (let i = 0; i < positions.length; i++) {
        results[positions[i]!] = outcome instanceof CairnError ? outcome : outcome.results![i]!;
      }
      if (--waiting === 0) done(batchAnswer(results));
    });
  }
}

const NO_RESULT: Outcome = { revision: 0 };

/** Results come in any order. An array that is filled beyond its end would be slow. */
export function roomForResults(operations: readonly BatchOperation[]): Outcome[] {
  return operations.map(() => NO_RESULT);
}

export function batchAnswer(results: readonly Outcome[]): Answer {
  let revision = 0;
  for (const result of results) if (!(result instanceof CairnError)) revision = Math.max(revision, result.revision);
  return { revision, results };
}

function resultFields(outcome: Outcome): ResultFields {
  if (outcome instanceof CairnError) return { error: errorToWire(outcome) };
  return { revision: outcome.revision, deleted: outcome.deleted ?? false };
}

/** The message has `deleted: false` for a put too, which in an `Answer` would mean that nothing has changed. */
function resultOf({ kind }: BatchOperation, { error, revision, deleted }: ResultFields): Outcome {
  if (error) return errorFromWire(error);
  return kind !== 'delete' ? { revision: revision ?? 0 } : { revision: revision ?? 0, deleted: deleted ?? false };
}
