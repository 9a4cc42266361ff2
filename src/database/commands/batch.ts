import { invalidRequest, CairnError } from '../../base/errors.ts';
import type { Revision } from '../../base/times.ts';
import {
  errorFromWire,
  errorToWire,
  type RequestFields,
  type ResponseFields,
} from '../../encoding/codec/client-protocol.ts';
import type { RowWriter } from '../../replication/groups/rows.ts';
import { applyChange, dropIfTooLarge, maxChangeBytes, staleRowsOf, type StaleRows } from './apply-change.ts';
import type { CommandRoute, CommandSpec } from './command-spec.ts';
import { isNever, type Answer, type Batch, type BatchOperation, type Done, type Outcome, type Put } from './command.ts';
import { endOf } from './content.ts';
import { DELETE_SPEC } from './delete.ts';
import { partsOf, withSender } from './parts.ts';
import { PUT_SPEC } from './put.ts';
import { repeatedKeys } from './repeated-keys.ts';
import { NOT_HERE, type State } from './state.ts';
import { firstProblem, MAX_BATCH_KEYS, tooManyKeys, tooLarge, type WriteLimits } from './write-limits.ts';

type OperationFields = Pick<RequestFields, BatchOperation['kind']>;
type ResultFields = NonNullable<NonNullable<ResponseFields['batch']>['results']>[number];

function specOf({ kind }: BatchOperation): CommandSpec<BatchOperation, OperationFields> {
  return (kind === 'put' ? PUT_SPEC : DELETE_SPEC) as CommandSpec<BatchOperation, OperationFields>;
}

export const BATCH_SPEC: CommandSpec<Batch> = {
  isLong: false,
  addsData: ({ operations }) => operations.some(({ kind }) => kind !== 'delete'),
  keys: ({ operations }) => operations.map(({ key }) => key),
  submit: writeParts,
  rights: ({ operations }, user) => firstProblem(operations, (each) => specOf(each).rights(each, user)),
  bytes: ({ operations }) => operations.reduce((sum, each) => sum + specOf(each).bytes(each), 0),
  own: (batch) => ({ ...batch, operations: batch.operations.map((each) => specOf(each).own(each)) }),
  readsValue: () => false,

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
    let isKnown = true;
    let bytes = 0;
    const stale: StaleRows[] = [];
    // The first pass looks at all keys, so that the caller reads all missing ones from disk at
    // once.
    const writes = operations.map((operation, i) => {
      const put = operation.kind === 'put' ? operation : null;
      const expires = put !== null && !isNever(put.expiry);
      bytes += maxChangeBytes(operation.key, put, expires);
      if (put !== null && !expires) return true;
      const version = state.read(operation.key);
      stale[i] = staleRowsOf(operation.key, version);
      if (put === null && version === NOT_HERE) isKnown = false;
      return put !== null || version !== null;
    });
    if (!isKnown) return 'needs-fetch';
    const violations = operations.map((each) => (each.kind === 'put' ? state.violation(each.key, each) : null));
    if (bytes > limits.maxEntryBytes) return tooLarge(bytes, limits.maxEntryBytes);
    const answered = writes.some((isWritten, i) => isWritten && violations[i] === null) ? revision : state.revision;
    rows.reserve(bytes);
    const results = operations.map((operation, i) => {
      const violation = violations[i]!;
      if (violation !== null) return violation;
      const put = operation.kind === 'put' ? operation : null;
      const expiresAt = put === null ? 0 : endOf(put.expiry, revision, state);
      if (writes[i]!) applyChange(rows, state, operation.key, put, expiresAt, stale[i] ?? null, revision);
      return put === null ? { revision: answered, deleted: writes[i]! } : { revision: answered };
    });
    return dropIfTooLarge(rows, state.indexes, limits.maxEntryBytes) ?? { revision: answered, results };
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

function isBlindPut(operation: BatchOperation): operation is BatchOperation & Put {
  return operation.kind === 'put' && isNever(operation.expiry);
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
  return kind === 'put' ? { revision: revision ?? 0 } : { revision: revision ?? 0, deleted: deleted ?? false };
}
