// A batch has keys of many partitions. The client sends each leader its part, which saves a hop,
// and puts the results back in order. An atomic batch is one transaction instead.

import { covers } from '../base/key-ranges.ts';
import { xxHash32 } from '../base/hash.ts';
import { encodeBatchFrame, type PutSpans, type WriteName } from '../encoding/codec/client-hot-codec.ts';
import { encodeRequestFrame } from '../encoding/codec/client-protocol.ts';
import { BatchAttempts } from './batch-attempts.ts';
import { CALL_OPTIONS, OPERATIONS, checkMembers, copyOptions } from './check-options.ts';
import { BatchError, ClientError, ConflictError, DeadlineError, invalid, withNameOf } from './errors.ts';
import { NO_BYTES, batchFields, checkKeyCount, conditionMember, listOf, type BatchFields } from './fields.ts';
import { checkKnowsBatchConditions } from './node-version.ts';
import type { BatchOperation, BatchOptions, CallOptions } from './options.ts';
import type { VersionsOf } from './pending-writes.ts';
import type { Channels } from './connection/pool.ts';
import type { BatchResult, BatchSuccess } from './results.ts';
import type { UnaryRequest } from './unary-call.ts';
import { NO_OPTIONS, type Calls } from './calls.ts';
import { mayHaveUser, readRights } from './rights.ts';
import { stepOptions } from './step-options.ts';
import { sendTxn } from './transactions/txn.ts';
import type { OrderedWrite } from './write-order.ts';

/** How to route and encode one representation of batch operations: message fields, or spans of bytes. */
interface Form<Operation> {
  keyOf(operation: Operation): Uint8Array;
  readonly isDeletion: (operation: Operation) => boolean;
  readonly isPatch: (operation: Operation) => boolean;
  readonly hasCondition: (operation: Operation) => boolean;
  routeTo(calls: Calls, operation: Operation): Channels;
  encode(id: number, operations: readonly Operation[], session: WriteName | null): Uint8Array;
}

/** Who sends an operation again that a node has not executed, as when the node is overloaded. */
export type RetriedBy = 'client' | 'caller';

/** What all parts of a batch have in common. */
interface Batch<Operation> {
  readonly calls: Calls;
  readonly form: Form<Operation>;
  readonly retriedBy: RetriedBy;
}

/** The operations that go to one node. */
interface Part<Operation> {
  readonly operations: readonly Operation[];
  readonly route: Channels;
  readonly place?: OrderedWrite;
}

const FIELDS: Form<BatchFields> = {
  keyOf: (fields) => bodyOf(fields).key ?? NO_BYTES,
  isDeletion: (fields) => Boolean(fields.delete),
  isPatch: ({ patch }) => Boolean(patch),
  hasCondition: (fields) => Boolean(bodyOf(fields).condition),
  routeTo: (calls, fields) => calls.routeTo(FIELDS.keyOf(fields)),
  encode: (id, operations, session) => encodeRequestFrame({ id, batch: { operations: [...operations] }, session }),
};

const SPANS: Form<PutSpans> = {
  keyOf: ({ key, keyStart, keyLength }) => key.subarray(keyStart, keyStart + keyLength),
  isDeletion: () => false,
  isPatch: () => false,
  hasCondition: () => false,
  routeTo: (calls, { key, keyStart, keyLength }) => calls.routeTo(key, keyStart, keyLength),
  encode: encodeBatchFrame,
};

/** Resolves even if operations have failed, with their errors among the results. */
export function sendBatch(
  calls: Calls,
  operations: readonly BatchOperation[],
  options: BatchOptions,
  retriedBy: RetriedBy,
): Promise<BatchResult[]> {
  checkMembers(options, CALL_OPTIONS.batch, 'options');
  const fields = listOf(operations, 'operations').map((operation, i) =>
    conditionalFields(operation, `operations[${i}]`),
  );
  refuseDuplicate(fields.map((each) => FIELDS.keyOf(each)));
  if (options.atomic === true && fields.length > 0) return sendAtomic(calls, fields, options);
  const puts = plainPuts(fields);
  return puts === null
    ? send({ calls, form: FIELDS, retriedBy }, fields, options)
    : send({ calls, form: SPANS, retriedBy }, puts, options);
}

function bodyOf({ put, delete: deletion, patch }: BatchFields): NonNullable<BatchFields['delete']> {
  return (put ?? deletion ?? patch)!;
}

function conditionalFields(operation: BatchOperation, where: string): BatchFields {
  if (typeof operation !== 'object' || operation === null || !('ifRevision' in operation))
    return batchFields(operation, where);
  const { ifRevision, ...write } = operation;
  checkMembers({ ifRevision }, OPERATIONS.condition, where);
  const fields = batchFields(write, where);
  Object.assign(bodyOf(fields), conditionMember(operation));
  return fields;
}

export function throwIfFailed(results: BatchResult[]): BatchSuccess[] {
  if (results.every((result) => result.error === undefined)) return results;
  const errors = results.flatMap(({ error }) => error ?? []);
  const cause = errors[0]!;
  const position = results.findIndex(({ error }) => error !== undefined);
  const isPartial = errors.length < results.length;
  const message =
    `${errors.length} of ${results.length} operations failed${isPartial ? ', and the others were written' : ''}; ` +
    `the error's \`results\` has the result of each. operations[${position}]: ${cause.message}`;
  const outcomes = new Set(errors.map(({ outcome }) => outcome));
  const outcome =
    isPartial || outcomes.has('unknown') ? 'unknown' : outcomes.has('refused') ? 'refused' : 'not_executed';
  throw new BatchError('batch_failed', message, outcome, { extra: { results }, cause });
}

export function sendPuts(calls: Calls, puts: readonly PutSpans[]): Promise<BatchResult[]> {
  return send({ calls, form: SPANS, retriedBy: 'caller' }, puts, NO_OPTIONS);
}

function send<Operation>(
  batch: Batch<Operation>,
  operations: readonly Operation[],
  options: CallOptions,
): Promise<BatchResult[]> {
  const { calls, form } = batch;
  const parts = new Map<Channels, number[]>();
  for (let i = 0; i < operations.length; i++) {
    const route = form.routeTo(calls, operations[i]!);
    const positions = parts.get(route);
    if (positions === undefined) parts.set(route, [i]);
    else positions.push(i);
  }
  const first = parts.keys().next().value ?? calls.pool;
  // The client knows only which keys its user may write. A patch also reads, so one node must check all keys.
  if (parts.size <= 1 || calls.isClosed || (mayHaveUser(first) && operations.some(form.isPatch))) {
    return sendPart(batch, partOf(batch, operations, first), options);
  }
  const sending = sendParts(batch, operations, parts, copyOptions(options, CALL_OPTIONS.call));
  return calls.whileUnderWay(sending, versionsOfBatch(form, operations));
}

function versionsOfBatch<Operation>(
  form: Form<Operation>,
  operations: readonly Operation[],
): VersionsOf<BatchResult[]> {
  return (results) =>
    operations.flatMap((operation, i) => {
      const result = results?.[i] ?? { revision: 0, deleted: false };
      return result.error || result.deleted ? [] : { key: form.keyOf(operation), revision: result.revision };
    });
}

function partOf<Operation>(
  { calls, form }: Batch<Operation>,
  operations: readonly Operation[],
  route: Channels,
): Part<Operation> {
  return { operations, route, place: calls.order.begin(() => operations.map((each) => form.keyOf(each))) };
}

/** Sends each leader its part. `routes` maps each route to the positions of its operations. */
async function sendParts<Operation>(
  batch: Batch<Operation>,
  operations: readonly Operation[],
  routes: ReadonlyMap<Channels, readonly number[]>,
  given: CallOptions,
): Promise<BatchResult[]> {
  const { calls, form } = batch;
  // The parts take their places before the rights are read, so that no later write passes them.
  const parts = Array.from(routes, ([route, positions]) => {
    const own = positions.map((i) => operations[i]!);
    return { positions, ...partOf(batch, own, route) };
  });
  try {
    let options = given;
    const asked = parts.find(({ route }) => route.ready !== null)?.route ?? calls.pool;
    if (mayHaveUser(asked)) {
      const { clock } = calls.ports;
      const { deadlineMs, signal } = calls.limitsOf(given);
      const dueMs = clock.monotonicMs() + deadlineMs;
      const { write } = await readRights(calls, given, asked);
      const leftMs = Math.ceil(dueMs - clock.monotonicMs());
      if (leftMs <= 0) throw notSent(deadlineMs);
      options = stepOptions({ deadlineMs, signal }, leftMs);
      // If a key is forbidden, a single node must reject the whole batch. Other nodes would write their parts.
      const mayWriteAll = operations.every((each) => covers(write, form.keyOf(each)));
      if (!mayWriteAll) return await sendPart(batch, { operations, route: asked }, options, true);
    }
    const results: BatchResult[] = [];
    await Promise.all(
      parts.map(async (part) => {
        // Other parts may have succeeded, so the results tell which part has failed.
        const answers = await sendPart(batch, part, options, true).catch((error: unknown): BatchResult[] => {
          if (!(error instanceof ClientError)) throw error;
          return part.positions.map(() => ({ error }));
        });
        part.positions.forEach((position, i) => (results[position] = answers[i]!));
      }),
    );
    return results;
  } finally {
    for (const { place } of parts) calls.order.end(place!);
  }
}

function notSent(deadlineMs: number): DeadlineError {
  const message = `the deadline of ${deadlineMs} ms passed before the batch was sent`;
  return new DeadlineError('deadline_exceeded', message, 'not_executed');
}

/** The conditions become the comparisons of the transaction. */
async function sendAtomic(calls: Calls, success: BatchFields[], options: CallOptions): Promise<BatchResult[]> {
  const conditional = success.filter(FIELDS.hasCondition);
  const compare = conditional
    .map(bodyOf)
    .map(({ key, condition }) => ({ key: key!, revision: condition!.revisions![0] ?? 0 }));
  for (const fields of conditional) delete bodyOf(fields).condition;
  try {
    const { succeeded, failedCompare = 0, results } = await sendTxn(calls, { compare, success }, options);
    if (!succeeded) {
      const problem = `the key does not have revision ${compare[failedCompare]!.revision}, so nothing was written`;
      throw new ConflictError(
        'precondition_failed',
        `operations[${success.indexOf(conditional[failedCompare]!)}]: ${problem}`,
        'refused',
      );
    }
    return results.map((result) => ({ revision: 0, deleted: false, ...result }));
  } catch (error) {
    throw withNameOf(error, (position) => `operations[${position}]`);
  }
}

function sendPart<Operation>(
  { calls, form, retriedBy }: Batch<Operation>,
  { operations, route, place }: Part<Operation>,
  options: CallOptions,
  isPartOfCall = false,
): Promise<BatchResult[]> {
  const attempts = new BatchAttempts(operations, form.isDeletion);
  const request: UnaryRequest<BatchResult[]> = {
    isRead: false,
    place,
    ...(!isPartOfCall && { versionsOf: versionsOfBatch(form, operations) }),
    ...(retriedBy === 'client' && { narrow: (results) => attempts.narrow(results) }),
    check: (channel) => {
      checkKeyCount(operations.length);
      if (operations.some(form.isPatch) || operations.some(form.hasCondition)) checkKnowsBatchConditions(channel);
    },
    encode: (id, session) => form.encode(id, attempts.operations, session),
    decode: (response, isUncertain, isRecorded) => attempts.decode(response, isUncertain, isRecorded),
    errorsIn: (results) => results.filter(({ error }) => error !== undefined).map(({ error }) => error!),
  };
  return calls.unary(options, route, request, isPartOfCall);
}

/** Null unless all operations are puts of JSON without an expiry or a condition. */
function plainPuts(operations: readonly BatchFields[]): PutSpans[] | null {
  const puts: PutSpans[] = [];
  for (const { put } of operations) {
    if (!put?.key?.length || !put.value?.length || put.contentType) return null;
    if (put.fractionalTtlSeconds || put.expiresAtMs || put.condition) return null;
    const { key, value } = put;
    puts.push({ key, keyStart: 0, keyLength: key.length, value, valueStart: 0, valueLength: value.length });
  }
  return puts;
}

/** The parts of a batch go to different nodes, so only the client can refuse it before anything is written. */
function refuseDuplicate(keys: readonly Uint8Array[]): void {
  // Keys with different hashes differ, which saves a string for each.
  if (new Set(keys.map((key) => xxHash32(key, 0, key.length) | 0)).size === keys.length) return;
  const seen = new Set<string>();
  for (const [i, key] of keys.entries()) {
    seen.add(Buffer.from(key.buffer, key.byteOffset, key.length).toString('latin1'));
    if (seen.size > i) continue;
    throw invalid(
      'invalid_request',
      `operations[${i}]: this key appears twice in the batch; keep only its last operation`,
    );
  }
}
