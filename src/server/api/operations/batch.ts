import { invalidRequest, CairnError } from '../../../base/errors.ts';
import type { BatchOperation, Command, Outcome } from '../../../database/commands/command.ts';
import { conditionOf } from '../../../database/commands/condition.ts';
import { hashKey, type Key } from '../../../database/commands/key.ts';
import { patchOf, upsertProblem } from '../../../database/commands/patch.ts';
import { putOf } from '../../../database/commands/put.ts';
import { tooManyKeys } from '../../../database/commands/write-limits.ts';
import { Literal, type ByteWriter } from '../../../encoding/codec/items/byte-writer.ts';
import type { HttpRequest } from '../../../ports/http.ts';
import { NO_BYTES, type CheckedCommand, type CommandChecks, type FieldsOf } from '../binary/requests.ts';
import type { Exchange } from '../http/exchange.ts';
import { readDeletes, readPuts, keyText, requireEachOnce, type BatchBody } from '../http/request/batch-body.ts';
import { batchHint } from '../http/request/batch-hint.ts';
import { receiveJson } from '../http/request/body.ts';
import { errorText } from '../http/request/key-list.ts';
import { clip } from '../http/request/key.ts';
import { booleanParameter, type Query } from '../http/request/query.ts';
import { writeProblem, type AnswerTarget } from '../http/response/answer.ts';
import { prefixed, statusOf } from '../problem.ts';
import { commandRequest, NO_NAMES } from './binary-request.ts';
import { deleteProblem } from './delete.ts';
import {
  boolean,
  IDEMPOTENCY_KEY,
  jsonBody,
  keyList,
  LIST_HEADERS,
  object,
  ok,
  parameter,
  problemWith,
  results,
  REUSED,
  revision,
  string,
  WRITE_PROBLEMS,
  type Schema,
} from './openapi-parts.ts';
import type { HttpOperation, Operation } from './operation.ts';
import { patchProblem } from './patch.ts';
import { putProblem } from './put.ts';

const QUOTE = new Literal('"');
const NAME_END = new Literal('":');
const COMMA = new Literal(',');
const REVISION = new Literal('{"revision":');
const RESULT_END = new Literal('}');

const ATOMIC = parameter(
  'atomic',
  'write all keys in one transaction with one revision; if any key is rejected, nothing is written',
  {
    ...boolean,
    default: false,
  },
);

/** Writes many keys, each with an outcome of its own. */
export const BATCH: Operation<'batch'> = {
  label: 'batch',
  traffic: 'write',
  routes: [
    {
      method: 'post',
      path: '/api/v1/kv/batch',
      right: 'keys',
      operationId: 'batchPut',
      summary: 'Write several keys',
      parameters: [ATOMIC, IDEMPOTENCY_KEY],
      requestBody: jsonBody({ type: 'object', maxProperties: 10_000 }),
      responses: batchResponses('all stored', { revision }),
      handle: handleBatchPut,
    },
  ],
  request: commandRequest({
    cost: ({ operations }) => Math.max(1, operations?.length ?? 0),
    audited: NO_NAMES,
    decode: decodeBatch,
  }),
};

/** Only HTTP needs this: a batch of the binary protocol can mix puts and deletes. */
export const BATCH_DELETE: HttpOperation = {
  label: 'batch_delete',
  traffic: 'write',
  routes: [
    {
      method: 'post',
      path: '/api/v1/kv/batch/delete',
      right: 'keys',
      operationId: 'batchDelete',
      summary: 'Delete several keys',
      parameters: [ATOMIC, IDEMPOTENCY_KEY],
      requestBody: keyList,
      responses: batchResponses('keys absent', { deleted: boolean, revision }),
      handle: handleBatchDelete,
    },
  ],
};

/** `result` has the members of the result for one key. */
function batchResponses(success: string, result: Record<string, Schema>): Schema {
  const error = { $ref: '#/components/schemas/Problem' };
  const hint = {
    ...string,
    description:
      'a warning that no key will expire; present if the batch seems to set an expiry, ' +
      'with a key named "ttl" or a value such as {"value": ..., "ttl": ...}',
  };
  const failed = { results: { type: 'object', additionalProperties: object({ ...result, error }, []) } };
  return {
    200: ok(success, results(object(result), { hint }), LIST_HEADERS),
    409: problemWith('batch_interrupted: some keys have failed, and a retry may write them', failed),
    422: problemWith(`batch_failed: some keys were rejected, and the others were written; ${REUSED}`, failed),
    ...WRITE_PROBLEMS,
  };
}

function handleBatchPut(target: AnswerTarget, _request: HttpRequest, query: Query): void {
  const isAtomic = booleanParameter(query, 'atomic');
  receiveJson(target, (exchange, body) => write(exchange, readPuts(exchange.context, body), isAtomic));
}

function handleBatchDelete(target: AnswerTarget, _request: HttpRequest, query: Query): void {
  const isAtomic = booleanParameter(query, 'atomic');
  receiveJson(target, (exchange, body) => write(exchange, readDeletes(exchange.context, body), isAtomic));
}

/** An atomic batch is a transaction. Throws if it has a key that can't be written. */
function commandOf({ operations, refused: [first] }: BatchBody, isAtomic: boolean): Command {
  if (isAtomic && first !== undefined) throw prefixed(`${JSON.stringify(clip(first.key))}: `, first.error);
  // A transaction needs at least one key. Concurrent HTTP requests are unordered, which allows `mayShare`.
  if (!isAtomic || operations.length === 0) return { kind: 'batch', operations, mayShare: true };
  return { kind: 'txn', compares: [], success: operations, failure: [] };
}

function write(exchange: Exchange, body: BatchBody, isAtomic: boolean): void {
  const command = commandOf(body, isAtomic);
  exchange.allowance?.charge(body.operations.length + body.refused.length);
  exchange.write(command, (outcome) => {
    if (outcome instanceof CairnError) {
      exchange.fail(outcome);
      return;
    }
    const { context } = exchange;
    const { writer } = context;
    writer.reset();
    const errors = writeBatchResults(writer, exchange, body, outcome.results!);
    if (errors.length > 0) {
      exchange.reportParts(errors);
      const members = `,${Buffer.from(writer.view()).toString('utf8', 1)}`;
      return exchange.answerWith((target) => writeProblem(target, batchProblem(errors), members));
    }
    const hint = batchHint(body.operations);
    writer.utf8(hint === null ? '}' : `,"hint":${JSON.stringify(hint)}}`);
    const headers =
      command.kind === 'txn'
        ? `${context.jsonHead(-1)}${outcome.revision}"`
        : `application/json${context.dataHeaders(-1)}`;
    exchange.answer(200, headers, writer.view());
  });
}

/** The status tells whether a retry may write further keys. */
function batchProblem(errors: readonly CairnError[]): CairnError {
  const passing = errors.find(({ code }) => statusOf(code) >= 500 || code === 'rate_limited');
  const { code, message, extra } = passing ?? errors[0]!;
  const text =
    `${errors.length} of the keys failed, and the others were written; "results" has the outcome of each key. ` +
    `One error is ${code}: ${message}`;
  if (passing === undefined) return new CairnError('batch_failed', text);
  const retryAfter = extra?.['retryAfter'];
  return new CairnError('batch_interrupted', text, retryAfter === undefined ? {} : { extra: { retryAfter } });
}

type OperationFields = NonNullable<FieldsOf<'batch'>['operations']>[number];

function decodeBatch(batch: FieldsOf<'batch'>, checks: CommandChecks): CheckedCommand {
  const fields = batch.operations ?? [];
  if (fields.length > checks.limits.maxBatchKeys) throw tooManyKeys(fields.length, checks.limits.maxBatchKeys);
  const operations: BatchOperation[] = [];
  const refused = new Map<number, CairnError>();
  const refusedKeys: { readonly key: Key }[] = [];
  for (let position = 0; position < fields.length; position++) {
    const each = fields[position]!;
    const key = hashKey((each.put ?? each.delete ?? each.patch)?.key ?? NO_BYTES, checks.partitionCount);
    const problem = operationProblem(key, each, checks);
    if (problem === null) {
      operations.push(operationOf(key, each));
      continue;
    }
    refused.set(position, problem);
    if (key.bytes.length > 0) refusedKeys.push({ key });
  }
  requireEachOnce(refusedKeys.length === 0 ? operations : [...operations, ...refusedKeys]);
  return { command: { kind: 'batch', operations }, refused };
}

function operationProblem(
  key: Key,
  { put, delete: deletion, patch }: OperationFields,
  checks: CommandChecks,
): CairnError | null {
  if ((put ?? deletion ?? patch)?.condition?.orFilter)
    return invalidRequest('a condition in a batch cannot have or_filter');
  if (put) return putProblem(put, checks);
  if (deletion) return deleteProblem(deletion);
  if (patch) return patchProblem(patch, checks) ?? upsertProblem(patchOf(key, patch));
  return invalidRequest('each operation of a batch must be a put, a delete or a patch');
}

function operationOf(key: Key, { put, delete: deletion, patch }: OperationFields): BatchOperation {
  if (put) return putOf(key, put);
  return patch ? patchOf(key, patch) : { kind: 'delete', key, condition: conditionOf(deletion!.condition) };
}

/**
 * Writes `{"results":{...}` with a member for each key of the request, in their order. `results`
 * are those of the operations. Returns the errors of the keys that have failed.
 */
function writeBatchResults(
  writer: ByteWriter,
  exchange: Exchange,
  { operations, refused }: BatchBody,
  results: readonly Outcome[],
): CairnError[] {
  const errors = refused.map(({ error }) => error);
  writer.ascii('{"results":{');
  for (let written = 0, skipped = 0; written < operations.length || skipped < refused.length;) {
    if (written + skipped > 0) writer.literal(COMMA);
    if (skipped < refused.length && refused[skipped]!.after === written) {
      const { key, error } = refused[skipped++]!;
      writer.utf8(`${JSON.stringify(key)}:${errorText(exchange, error)}`);
      continue;
    }
    const { kind, key } = operations[written]!;
    const result = results[written++]!;
    writeName(writer, key);
    if (result instanceof CairnError) {
      errors.push(result);
      writer.utf8(errorText(exchange, result));
      continue;
    }
    if (kind === 'put') writer.literal(REVISION);
    else writer.ascii(`{"deleted":${result.deleted},"revision":`);
    writer.integer(result.revision);
    writer.literal(RESULT_END);
  }
  writer.ascii('}');
  return errors;
}

function writeName(writer: ByteWriter, key: Key): void {
  const start = writer.length;
  writer.literal(QUOTE);
  if (writer.plain(key.bytes, 0, key.bytes.length)) {
    writer.literal(NAME_END);
    return;
  }
  writer.length = start;
  writer.utf8(`${JSON.stringify(keyText(key))}:`);
}
