import { nameKey } from '../base/chosen-names.js';
import { CairnError } from '../base/errors.js';
import { USER_DATA, type Revision } from '../lsm/row-key.js';
import { ROW_OVERHEAD_BYTES, type RowWriter } from '../groups/rows.js';
import {
  type Batch,
  type BatchOperation,
  type Command,
  type Condition,
  type Delete,
  type Outcome,
  type Patch,
  type Put,
  isNever,
} from './command.js';
import { contentOf, endOf, expiryOf, patchedContent } from './content.js';
import { deleteExpiryKey, MAX_DELETED_BYTES, mostValueBytes, expiryKeyOf, writeValue } from './expiry-rows.js';
import { NOT_HERE, type NeedsFetch, type State, type Version } from './state.js';
import { evaluateTxn, txnProblem } from './evaluate-txn.js';
import { operationProblem, tooLarge, type WriteLimits } from './write-limits.js';

/** Keeps one batch from blocking the loop for long: 10,000 inserts take some 20 ms. */
export const MAX_BATCH_OPERATIONS = 10_000;

/**
 * Turns a command into the rows of one entry, which will have `revision`. Returns what to answer
 * when the entry is applied. Without rows the answer depends on the state alone. Its only effect is
 * what it writes to `rows`. test/data/evaluate/ has examples.
 */
export function evaluate(
  command: Command,
  state: State,
  limits: WriteLimits,
  revision: Revision,
  rows: RowWriter,
): Outcome | NeedsFetch {
  switch (command.kind) {
    case 'put':
      return evaluatePut(command, state, revision, rows);
    case 'delete':
      return evaluateDelete(command, state, revision, rows);
    case 'patch':
      return evaluatePatch(command, state, limits, revision, rows);
    case 'batch':
      return evaluateBatch(command, state, limits, revision, rows);
    case 'txn':
      return evaluateTxn(command, state, limits, revision, rows);
  }
}

function evaluatePut(put: Put, state: State, revision: Revision, rows: RowWriter): Outcome | NeedsFetch {
  const { key, condition, expiry } = put;
  const version = condition !== null || !isNever(expiry) ? state.read(key) : null;
  if (condition !== null) {
    if (version === NOT_HERE) return 'needs-fetch';
    const failure = failureOf(condition, version, state);
    if (failure !== null) return failure;
  }
  const violation = state.violation(key, put);
  if (violation !== null) return violation;
  writePut(put, state, revision, rows);
  deleteExpiryKey(rows, expiryKeyOf(key, version));
  return { revision };
}

function evaluateDelete(
  { key, condition }: Delete,
  state: State,
  revision: Revision,
  rows: RowWriter,
): Outcome | NeedsFetch {
  const version = state.read(key);
  if (version === NOT_HERE) return 'needs-fetch';
  const failure = condition === null ? null : failureOf(condition, version, state);
  if (failure !== null) return failure;
  if (version === null) return { revision: state.revision, deleted: false };
  rows.delete(USER_DATA, key);
  deleteExpiryKey(rows, expiryKeyOf(key, version));
  return { revision, deleted: true };
}

function evaluatePatch(
  command: Patch,
  state: State,
  limits: WriteLimits,
  revision: Revision,
  rows: RowWriter,
): Outcome | NeedsFetch {
  const version = state.read(command.key);
  if (version === NOT_HERE) return 'needs-fetch';
  const failure = command.condition === null ? null : failureOf(command.condition, version, state);
  if (failure !== null) return failure;
  try {
    const before = version === null ? null : contentOf(version);
    const content = patchedContent(command, before, limits.maxValueBytes);
    // A patch that only renews the expiry leaves the value as it is.
    const violation = content.value === before?.value ? null : state.violation(command.key, content);
    if (violation !== null) return violation;
    writeValue(rows, command.key, content, expiryOf(content, revision, state.clockLag), revision);
    deleteExpiryKey(rows, expiryKeyOf(command.key, version));
    return { revision };
  } catch (error) {
    if (error instanceof CairnError) return error;
    throw error;
  }
}

/**
 * All operations become rows of one entry, so readers see all of them or none (rule
 * batches-are-atomic).
 */
function evaluateBatch(
  { operations }: Batch,
  state: State,
  limits: WriteLimits,
  revision: Revision,
  rows: RowWriter,
): Outcome | NeedsFetch {
  let isKnown = true;
  let bytes = 0;
  // Whether each operation writes something. Looks at all keys first, so that the caller reads all
  // missing ones at once.
  const places: (Uint8Array | null)[] = [];
  const writes = operations.map((operation, i) => {
    bytes += rowBytes(operation);
    const isPut = operation.kind === 'put';
    if (isPut && isNever(operation.expiry)) return true;
    const version = state.read(operation.key);
    places[i] = expiryKeyOf(operation.key, version);
    if (isPut) return true;
    if (version === NOT_HERE) isKnown = false;
    return version !== null;
  });
  if (!isKnown) return 'needs-fetch';
  const violations = operations.map((operation) =>
    operation.kind === 'put' ? state.violation(operation.key, operation) : null,
  );
  if (bytes > limits.maxEntryBytes) return tooLarge(bytes, limits.maxEntryBytes);
  const answered = writes.some((isWritten, i) => isWritten && violations[i] === null) ? revision : state.revision;
  rows.reserve(bytes);
  const results = operations.map((operation, i) => {
    const violation = violations[i]!;
    if (violation !== null) return violation;
    if (operation.kind === 'put') writePut(operation, state, revision, rows);
    else if (writes[i]!) rows.delete(USER_DATA, operation.key);
    deleteExpiryKey(rows, places[i] ?? null);
    if (operation.kind === 'put') return { revision: answered };
    return { revision: answered, deleted: writes[i]! };
  });
  return { revision: answered, results };
}

function rowBytes(operation: BatchOperation): number {
  if (operation.kind === 'delete') return ROW_OVERHEAD_BYTES + operation.key.bytes.length + MAX_DELETED_BYTES;
  return mostValueBytes(operation.key, operation, !isNever(operation.expiry));
}

function writePut(put: Put, { clockLag }: State, revision: Revision, rows: RowWriter): void {
  writeValue(rows, put.key, put, endOf(put.expiry, revision, clockLag), revision);
}

/** Null if the condition holds. `version` is what `state` has just read. */
function failureOf(
  { revisions, exists, absent, unchangedSince = Infinity }: Condition,
  version: Version | null,
  { lastChange }: State,
): CairnError | null {
  const current = version?.revision ?? 0;
  if (lastChange > unchangedSince) {
    const text = `expected no change of the key since revision ${unchangedSince}, found one at ${lastChange}`;
    return new CairnError('precondition_failed', text, { extra: { currentRevision: current } });
  }
  const holds =
    (exists !== true || current !== 0) &&
    (absent !== true || current === 0) &&
    (revisions === undefined || (current !== 0 && revisions.includes(current)));
  if (holds) return null;
  const found = current === 0 ? 'no value' : `revision ${current}`;
  // Such a condition comes from If-Match. Another node sends it with both flags.
  const hasNoRevision = revisions?.length === 0 || (exists === true && absent === true);
  const expected =
    revisions !== undefined
      ? `revision ${revisions.join(' or ')}`
      : exists === true
        ? 'an existing key'
        : 'an absent key';
  const message = hasNoRevision
    ? `expected a strong tag with a revision in If-Match, found none; the key has ${found}`
    : `expected ${expected}, found ${found}`;
  return new CairnError('precondition_failed', message, { extra: { currentRevision: current } });
}

/** What is wrong with a command whatever the state is, or null. */
export function problemOf(command: Command, limits: WriteLimits): CairnError | null {
  if (command.kind === 'txn') return txnProblem(command, limits);
  if (command.kind !== 'batch') return operationProblem(command, limits);
  const { operations } = command;
  if (operations.length > MAX_BATCH_OPERATIONS) {
    const expected = `expected at most ${MAX_BATCH_OPERATIONS} keys in a batch`;
    return new CairnError('too_large', `${expected}, found ${operations.length}`);
  }
  const seen = new Set<string>();
  for (const operation of operations) {
    const { bytes } = operation.key;
    seen.add(nameKey(Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('latin1')));
    const problem = operationProblem(operation, limits);
    if (problem !== null) return problem;
  }
  if (seen.size === operations.length) return null;
  return new CairnError('invalid_request', 'expected each key once in a batch, found one twice');
}
