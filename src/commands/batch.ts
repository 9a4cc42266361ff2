import { CairnError } from '../base/errors.js';
import { errorFromWire, errorToWire, type RequestFields, type ResponseFields } from '../codec/client-protocol.js';
import { applyChange, maxChangeBytes, staleRowsOf, type StaleRows } from './apply-change.js';
import type { CommandRoute, CommandSpec } from './command-spec.js';
import { isNever, type Answer, type Done, type Idempotent, type Outcome } from './command.js';
import { endOf } from './content.js';
import { DELETE, type Delete } from './delete.js';
import { keyName } from './key.js';
import { PUT, type Put } from './put.js';
import { NOT_HERE } from './state.js';
import { firstProblem, MAX_BATCH_KEYS, tooManyKeys, tooLarge } from './write-limits.js';

/**
 * The operations on one partition become one entry, so readers see all of them or none (rule
 * batches-are-atomic). Each partition succeeds or fails on its own.
 */
export interface Batch extends Idempotent {
  readonly kind: 'batch';
  /** No two operations have the same key. */
  readonly operations: readonly BatchOperation[];
}

export type BatchOperation = (Put | Delete) & { readonly condition: null };

type OperationFields = Pick<RequestFields, BatchOperation['kind']>;
type ResultFields = NonNullable<NonNullable<ResponseFields['batch']>['results']>[number];

function specOf({ kind }: BatchOperation): CommandSpec<BatchOperation, OperationFields> {
  return (kind === 'put' ? PUT : DELETE) as CommandSpec<BatchOperation, OperationFields>;
}

export const BATCH: CommandSpec<Batch> = {
  isLong: false,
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
    const problem = firstProblem(operations, (each) => specOf(each).validate(each, limits));
    if (problem !== null) return problem;
    if (new Set(operations.map(({ key }) => keyName(key.bytes))).size === operations.length) return null;
    return new CairnError('invalid_request', 'expected each key once in a batch, found one twice');
  },

  evaluate({ operations }, state, limits, revision, rows) {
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
      const expiresAt = put === null ? 0 : endOf(put.expiry, revision, state.clockLag);
      if (writes[i]!) applyChange(rows, operation.key, put, expiresAt, stale[i] ?? null, revision);
      return put === null ? { revision: answered, deleted: writes[i]! } : { revision: answered };
    });
    return { revision: answered, results };
  },

  encode: ({ operations }) => ({ batch: { operations: operations.map((each) => specOf(each).encode(each)) } }),
  encodeAnswer: ({ results = [] }, id) => ({ id, batch: { results: results.map(resultFields) } }),
  decodeAnswer({ operations }, { batch }) {
    const results = batch?.results ?? [];
    return results.length === operations.length ? batchAnswer(results.map(resultOf)) : null;
  },
  plainAnswer: ({ operations }, revision) => ({
    revision,
    results: operations.map((each) => specOf(each).plainAnswer(each, revision)),
  }),
  isPlainAnswer: ({ results }) => results!.every((each) => !(each instanceof CairnError) && each.deleted !== false),
};

/** Splits a batch into one for each partition, and answers when all of them are answered. */
function writeParts({ operations, retry, user }: Batch, route: CommandRoute, done: Done): void {
  const results: Outcome[] = [];
  const parts = new Map<number, { readonly operations: BatchOperation[]; readonly positions: number[] }>();
  for (const [position, operation] of operations.entries()) {
    const { partition } = operation.key;
    let part = parts.get(partition);
    if (part === undefined) parts.set(partition, (part = { operations: [], positions: [] }));
    part.operations.push(operation);
    part.positions.push(position);
  }
  let waiting = parts.size;
  if (waiting === 0) queueMicrotask(() => done(batchAnswer(results)));
  for (const [partition, part] of parts) {
    const command: Batch = {
      kind: 'batch',
      operations: part.operations,
      ...(retry && { retry }),
      ...(user && { user }),
    };
    route.write(partition, command, (outcome) => {
      part.positions.forEach((position, i) => {
        results[position] = outcome instanceof CairnError ? outcome : outcome.results![i]!;
      });
      if (--waiting === 0) done(batchAnswer(results));
    });
  }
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

function resultOf({ error, revision, deleted }: ResultFields): Outcome {
  return error ? errorFromWire(error) : { revision: revision ?? 0, deleted: deleted ?? false };
}
