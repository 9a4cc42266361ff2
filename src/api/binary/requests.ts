import { copyBytes, equalRanges } from '../../base/bytes.js';
import { nameKey } from '../../base/chosen-names.js';
import { CairnError } from '../../base/errors.js';
import { SESSION_CLIENT_BYTES } from '../../codec/client-hot-codec.js';
import { type Request, type ResponseFields, wire } from '../../codec/client-protocol.js';
import { MAX_CONTENT_TYPE_BYTES } from '../../lsm/record.js';
import { MAX_USER_KEY_BYTES } from '../../lsm/row-key.js';
import {
  MAX_TTL_SECONDS,
  MIN_TTL_SECONDS,
  type Answer,
  type Command,
  type Outcome,
  type SessionCall,
} from '../../commands/command.js';
import type { Txn } from '../../commands/txn.js';
import type { BatchOperation } from '../../commands/batch.js';
import type { Patch } from '../../commands/patch.js';
import type { Delete } from '../../commands/delete.js';
import type { Put } from '../../commands/put.js';
import { conditionOf } from '../../commands/condition.js';
import { patchOf } from '../../commands/patch.js';
import { putOf, storedType } from '../../commands/put.js';
import { answerFields, type CommandFields } from '../../commands/command-codec.js';
import { hashKey } from '../../commands/key.js';
import { MAX_BOUND_BYTES } from '../../reads/user-keys.js';
import { withRetry } from '../../writes/idempotency/idempotency-keys.js';
import type { StoredVersion } from '../../codec/versions.js';
import type { ReadOptions } from '../../reads/scan.js';
import { inList } from '../../commands/evaluate-txn.js';
import { lengthProblem } from '../../commands/txn.js';
import { txnOf, type TxnFields } from '../../commands/txn-codec.js';
import type { TcpLimits } from './limits.js';

/** Returns null for valid JSON. */
export type JsonCheck = (bytes: Uint8Array, start: number, length: number) => CairnError | null;

export type PutFields = NonNullable<Request['put']>;
type PatchFields = NonNullable<Request['patch']>;
type ConditionFields = NonNullable<PutFields['condition']>;

const NO_BYTES = new Uint8Array(0);
/** Of one client's session: two bytes of a row's key. */
const MAX_SLOTS = 0x1_0000;
/** Of a condition. */
const MAX_REVISIONS = 1000;
export const LATEST_READ: ReadOptions = { at: 0 };
const PRINTABLE_ASCII = /^[\x20-\x7e]*$/;

/** The checks return errors instead of throwing them, because batches report errors key by key. */
export function keyProblem(length: number): CairnError | null {
  if (length >= 1 && length <= MAX_USER_KEY_BYTES) return null;
  return new CairnError('invalid_key', `expected a key of 1 to ${MAX_USER_KEY_BYTES} bytes, found ${length}`);
}

export function valueProblem(length: number, maxValueBytes: number): CairnError | null {
  if (length <= maxValueBytes) return null;
  return new CairnError('too_large', `expected a value of at most ${maxValueBytes} bytes, found ${length}`, {
    extra: { maxValueBytes },
  });
}

export function putProblem(put: PutFields, maxValueBytes: number, checkJson: JsonCheck): CairnError | null {
  const value = put.value ?? NO_BYTES;
  const contentType = storedType(put.contentType);
  if (contentType !== '' && (contentType.length > MAX_CONTENT_TYPE_BYTES || !PRINTABLE_ASCII.test(contentType))) {
    return new CairnError(
      'invalid_request',
      `expected a content type of at most ${MAX_CONTENT_TYPE_BYTES} printable ASCII characters, found ${contentType.length}`,
    );
  }
  return (
    keyProblem(put.key?.length ?? 0) ??
    ttlProblem(put.fractionalTtlSeconds ?? 0, 'fractional_ttl_seconds') ??
    conditionProblem(put.condition) ??
    valueProblem(value.length, maxValueBytes) ??
    (contentType === '' ? checkJson(value, 0, value.length) : null)
  );
}

function ttlProblem(seconds: number, field: string): CairnError | null {
  if (seconds === 0 || (seconds >= MIN_TTL_SECONDS && seconds <= MAX_TTL_SECONDS)) return null;
  const expected = `expected ${field} to be 0 or from ${MIN_TTL_SECONDS} to ${MAX_TTL_SECONDS}`;
  return new CairnError('invalid_request', `${expected}, found ${seconds}`);
}

/** Returns an error for a consistency that this version does not know. */
export function readOptionsOf(fields: {
  readonly at?: number | null;
  readonly consistency?: number | null;
  readonly everywhere?: boolean | null;
}): ReadOptions | CairnError {
  const at = fields.at ?? 0;
  switch (fields.consistency ?? wire.Consistency.LINEARIZABLE) {
    case wire.Consistency.LINEARIZABLE:
      if (fields.everywhere) return { at, everywhere: true };
      return at === 0 ? LATEST_READ : { at };
    case wire.Consistency.STALE:
      return { at, consistency: 'stale' };
    default:
      return new CairnError('invalid_request', `expected consistency 0 or 1, found ${fields.consistency}`);
  }
}

/** For bounds of watches, and delimiters. */
export function checkBounds(...bounds: readonly (Uint8Array | null | undefined)[]): void {
  const length = Math.max(...bounds.map((bound) => bound?.length ?? 0));
  if (length <= MAX_BOUND_BYTES) return;
  throw new CairnError('invalid_request', `expected at most ${MAX_BOUND_BYTES} bytes in a bound, found ${length}`);
}

/** An empty condition is refused: it may have a member that only a later version knows. */
export function conditionProblem(fields: ConditionFields | null | undefined): CairnError | null {
  if (!fields) return null;
  const count = fields.revisions?.length ?? 0;
  if (count > MAX_REVISIONS) {
    const problem = `expected at most ${MAX_REVISIONS} revisions in a condition, found ${count}`;
    return new CairnError('invalid_request', problem);
  }
  if (count > 0 || fields.exists || fields.absent || fields.unchangedSince) return null;
  const members = 'revisions, exists, absent or unchanged_since';
  return new CairnError('invalid_request', `expected ${members} in a condition, found none of them`);
}

/** A command. `refused` has the errors of operations that were left out of a batch, by position. */
export interface CheckedCommand {
  readonly command: Command;
  readonly refused: ReadonlyMap<number, CairnError>;
}

export interface CommandChecks {
  readonly partitionCount: number;
  readonly limits: Pick<TcpLimits, 'maxValueBytes' | 'maxBatchKeys'>;
  readonly checkJson: JsonCheck;
  readonly user?: string;
}

type OperationFields = Pick<CommandFields, 'put' | 'delete'>;

const NONE_REFUSED: ReadonlyMap<number, CairnError> = new Map();

/** Throws an error that concerns the whole request. */
export function commandOf(fields: CommandFields, checks: CommandChecks): CheckedCommand {
  const checked = onceCommandOf(fields, checks);
  const { idempotencyKey, fingerprint, session } = fields;
  if (idempotencyKey && session) {
    throw new CairnError('invalid_request', 'expected an idempotency key or a session, found both');
  }
  if (session) return { ...checked, command: { retry: sessionCallOf(session), ...checked.command } };
  if (!idempotencyKey) return checked;
  return { ...checked, command: withRetry(checked.command, idempotencyKey, fingerprint ?? '', checks.user) };
}

function sessionCallOf({ client, slot, sequence, repeated }: NonNullable<CommandFields['session']>): SessionCall {
  const length = client?.length ?? 0;
  if (length !== SESSION_CLIENT_BYTES) {
    throw new CairnError('invalid_request', `session.client: expected ${SESSION_CLIENT_BYTES} bytes, found ${length}`);
  }
  if (!sequence) throw new CairnError('invalid_request', 'session.sequence: expected at least 1, found 0 or none');
  const problem = slotProblem(slot ?? 0);
  if (problem !== null) throw problem;
  const name = clientName(client!, 0);
  return { by: 'session', client: name, slot: slot ?? 0, sequence, isRepeated: repeated ?? false };
}

export function slotProblem(slot: number): CairnError | null {
  if (slot < MAX_SLOTS) return null;
  return new CairnError('invalid_request', `session.slot: expected less than ${MAX_SLOTS}, found ${slot}`);
}

interface ClientName {
  readonly bytes: Uint8Array;
  readonly text: string;
}

/** The last clients of sessions, by the first byte of their random names. */
const clients: ClientName[] = Array.from({ length: 256 }, () => ({
  bytes: new Uint8Array(SESSION_CLIENT_BYTES),
  text: '\0'.repeat(SESSION_CLIENT_BYTES),
}));

/** The name of a session's client in `bytes`. To make the string each time would take 0.4 us. */
export function clientName(bytes: Uint8Array, start: number): string {
  const known = clients[bytes[start]!]!;
  if (equalRanges(known.bytes, 0, bytes, start, SESSION_CLIENT_BYTES)) return known.text;
  const copy = copyBytes(bytes, start, SESSION_CLIENT_BYTES);
  const text = Buffer.from(copy).toString('latin1');
  clients[copy[0]!] = { bytes: copy, text };
  return text;
}

function onceCommandOf(fields: CommandFields, checks: CommandChecks): CheckedCommand {
  const { batch, patch, txn } = fields;
  if (txn) return { command: checkedTxn(txn, checks), refused: NONE_REFUSED };
  if (batch) return batchOf(batch.operations ?? [], checks);
  if (patch) return { command: checkedPatch(patch, checks), refused: NONE_REFUSED };
  if (!fields.put && !fields.delete) {
    throw new CairnError('invalid_request', 'expected a put, delete, patch, batch or txn, found none of them');
  }
  const problem = operationProblem(fields, checks);
  if (problem !== null) throw problem;
  return { command: operationOf(fields, checks.partitionCount), refused: NONE_REFUSED };
}

function checkedPatch(fields: PatchFields, checks: CommandChecks): Patch {
  const problem = patchProblem(fields, checks);
  if (problem !== null) throw problem;
  return patchOf(hashKey(fields.key ?? NO_BYTES, checks.partitionCount), fields);
}

function patchProblem(fields: PatchFields, { limits }: CommandChecks): CairnError | null {
  const { key, patch, format, condition, ttlSeconds } = fields;
  if ((format ?? 0) > wire.PatchFormat.JSON) {
    return new CairnError('invalid_request', `expected a patch of the format 0 or 1, found ${format}`);
  }
  return (
    keyProblem(key?.length ?? 0) ??
    ttlProblem(ttlSeconds ?? 0, 'ttl_seconds') ??
    conditionProblem(condition) ??
    valueProblem(patch?.length ?? 0, limits.maxValueBytes)
  );
}

function checkedTxn(fields: TxnFields, checks: CommandChecks): Txn {
  const [compare, success, failure] = [fields.compare ?? [], fields.success ?? [], fields.failure ?? []];
  const wrongLength = lengthProblem(compare.length, success.length, failure.length);
  if (wrongLength !== null) throw wrongLength;
  const txn = txnOf(fields, checks.partitionCount);
  for (let i = 0; i < compare.length; i++) {
    const { value } = compare[i]!;
    const problem = value ? checks.checkJson(value, 0, value.length) : null;
    if (problem !== null) throw inList(problem, 'compare', i);
  }
  checkOperations('success', success, checks);
  checkOperations('failure', failure, checks);
  return txn;
}

function checkOperations(list: string, operations: NonNullable<TxnFields['success']>, checks: CommandChecks): void {
  for (let i = 0; i < operations.length; i++) {
    const { put, patch } = operations[i]!;
    const problem = put
      ? putProblem(put, checks.limits.maxValueBytes, checks.checkJson)
      : patch
        ? patchProblem(patch, checks)
        : null;
    if (problem !== null) throw inList(problem, list, i);
  }
}

function batchOf(fields: readonly OperationFields[], checks: CommandChecks): CheckedCommand {
  const { maxBatchKeys } = checks.limits;
  if (fields.length > maxBatchKeys) throw tooManyKeys(fields.length, maxBatchKeys);
  const operations: BatchOperation[] = [];
  const refused = new Map<number, CairnError>();
  const seen = new Set<string>();
  for (const [i, each] of fields.entries()) {
    const problem = operationProblem(each, checks) ?? batchProblem(each, seen);
    if (problem === null) operations.push({ ...operationOf(each, checks.partitionCount), condition: null });
    else refused.set(i, problem);
  }
  return { command: { kind: 'batch', operations }, refused };
}

function operationOf({ put, delete: deletion }: OperationFields, partitionCount: number): Put | Delete {
  const key = hashKey((put ?? deletion)!.key!, partitionCount);
  return put ? putOf(key, put) : { kind: 'delete', key, condition: conditionOf(deletion!.condition) };
}

function operationProblem({ put, delete: deletion }: OperationFields, checks: CommandChecks): CairnError | null {
  if (put) return putProblem(put, checks.limits.maxValueBytes, checks.checkJson);
  if (deletion) return keyProblem(deletion.key?.length ?? 0) ?? conditionProblem(deletion.condition);
  return new CairnError('invalid_request', 'expected put or delete in a batch operation, found neither');
}

function batchProblem({ put, delete: deletion }: OperationFields, seen: Set<string>): CairnError | null {
  const { key, condition } = (put ?? deletion)!;
  if (condition) {
    return new CairnError('invalid_request', 'expected no condition in a batch, found one: use single requests');
  }
  const name = nameKey(Buffer.from(key!.buffer, key!.byteOffset, key!.length).toString('latin1'));
  if (seen.has(name)) return new CairnError('invalid_request', 'expected this key once, found it twice');
  seen.add(name);
  return null;
}

export function tooManyKeys(found: number, most: number): CairnError {
  return new CairnError('too_large', `expected at most ${most} keys in one request, found ${found}`, {
    extra: { maxKeys: most },
  });
}

/** The answer to a command that took effect. */
export function checkedAnswer(
  id: number,
  kind: Command['kind'],
  refused: CheckedCommand['refused'],
  answer: Answer,
): ResponseFields {
  if (refused.size === 0) return answerFields(kind, answer, id);
  const outcomes: Outcome[] = [...answer.results!];
  for (const [position, error] of refused) outcomes.splice(position, 0, error);
  return answerFields(kind, { ...answer, results: outcomes }, id);
}

export function versionFields(version: StoredVersion | null): NonNullable<ResponseFields['get']> {
  // An absent version is an empty message.
  return version === null ? {} : { ...version };
}
