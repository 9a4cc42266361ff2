import { nameKey } from '../../base/chosen-names.js';
import { CairnError } from '../../base/errors.js';
import type { BatchOperation } from '../../commands/batch.js';
import type { Answer, Command, Outcome } from '../../commands/command.js';
import { hashKey } from '../../commands/key.js';
import { plainPut, putOf } from '../../commands/put.js';
import { MAX_BATCH_KEYS, tooManyKeys, valueProblem } from '../../commands/write-limits.js';
import type { HttpRequest } from '../../ports/http.js';
import type { CheckedCommand, CommandChecks } from '../binary/requests.js';
import type { Exchange } from '../http/exchange.js';
import { receiveJson } from '../http/request/body.js';
import { errorText, failureOf, readKeys, type RequestedKey } from '../http/request/key-list.js';
import { checkedKeyLength, clip, keyBytes } from '../http/request/key.js';
import { booleanParameter, type Query } from '../http/request/query.js';
import type { AnswerTarget } from '../http/response/answer.js';
import { invalidRequest, prefixed, throwIf } from '../problem.js';
import { commandRequest, NO_NAMES, type FieldsOf } from './binary-request.js';
import { deleteProblem } from './delete.js';
import {
  boolean,
  IDEMPOTENCY_KEY,
  jsonBody,
  KEY_REUSED,
  keyList,
  LIST_HEADERS,
  object,
  ok,
  parameter,
  results,
  revision,
  WRITE_PROBLEMS,
} from './openapi-parts.js';
import type { HttpOperation, Operation } from './operation.js';
import { putProblem } from './put.js';

const ATOMIC = parameter('atomic', 'all keys in one transaction: one revision, and one wrong key refuses them all', {
  ...boolean,
  default: false,
});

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
      parameters: [ATOMIC, IDEMPOTENCY_KEY],
      requestBody: jsonBody({ type: 'object', maxProperties: 10_000 }),
      responses: {
        200: ok('all stored', results(object({ revision })), LIST_HEADERS),
        207: ok(
          'some keys failed',
          results(object({ revision, error: { $ref: '#/components/schemas/Problem' } }, [])),
          LIST_HEADERS,
        ),
        422: KEY_REUSED,
        ...WRITE_PROBLEMS,
      },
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
      parameters: [ATOMIC, IDEMPOTENCY_KEY],
      requestBody: keyList,
      responses: {
        200: ok('keys absent', results(object({ deleted: boolean, revision })), LIST_HEADERS),
        207: ok(
          'some keys failed',
          results(object({ deleted: boolean, revision, error: { $ref: '#/components/schemas/Problem' } }, [])),
          LIST_HEADERS,
        ),
        422: KEY_REUSED,
        ...WRITE_PROBLEMS,
      },
      handle: handleBatchDelete,
    },
  ],
};

/** The body is `{"key1": value1, "key2": value2}`. */
function handleBatchPut(target: AnswerTarget, _request: HttpRequest, query: Query): void {
  const isAtomic = booleanParameter(query, 'atomic');
  receiveJson(target, (exchange, body) => {
    const { context } = exchange;
    const { scanner, limits } = context;
    const requested: RequestedKey[] = [];
    const operations: BatchOperation[] = [];
    const seen = new Set<string>();
    scanner.reset(body, 0, body.length);
    scanner.enterObject();
    while (scanner.nextMember()) {
      const key = scanner.name();
      const id = nameKey(key);
      if (seen.has(id)) {
        throw invalidRequest(`expected each key once, found ${JSON.stringify(key)} twice`);
      }
      seen.add(id);
      if (seen.size > MAX_BATCH_KEYS) throw tooManyKeys('more');
      scanner.value();
      const { valueStart, valueEnd } = scanner;
      const error = failureOf(() => {
        checkedKeyLength(key, 'the key');
        throwIf(valueProblem(valueEnd - valueStart, limits.maxValueBytes));
      });
      requested.push({ key, error });
      if (error === null) {
        const hashed = hashKey(keyBytes(key), context.partitionCount);
        operations.push(plainPut(hashed, body.subarray(valueStart, valueEnd)));
      }
    }
    scanner.finish();
    scanner.release();
    const command = commandOf(requested, operations, isAtomic);
    write(exchange, requested, command, (result) => `{"revision":${result.revision}}`);
  });
}

function handleBatchDelete(target: AnswerTarget, _request: HttpRequest, query: Query): void {
  const isAtomic = booleanParameter(query, 'atomic');
  receiveJson(target, (exchange, body) => {
    const requested = readKeys(exchange.context, body);
    const operations: BatchOperation[] = [];
    const { partitionCount } = exchange.context;
    for (const { key, error } of requested) {
      if (error !== null) continue;
      operations.push({ kind: 'delete', key: hashKey(keyBytes(key), partitionCount), condition: null });
    }
    const command = commandOf(requested, operations, isAtomic);
    write(exchange, requested, command, ({ deleted, revision }) => `{"deleted":${deleted},"revision":${revision}}`);
  });
}

/** An atomic batch is a transaction. Throws if it has a key that can't be written. */
function commandOf(
  requested: readonly RequestedKey[],
  operations: readonly BatchOperation[],
  isAtomic: boolean,
): Command {
  // A transaction has at least one key.
  if (!isAtomic || requested.length === 0) return { kind: 'batch', operations };
  for (const { key, error } of requested) {
    if (error === null) continue;
    const name = JSON.stringify(clip(key));
    throw prefixed(`${name}: `, error);
  }
  return { kind: 'txn', compares: [], success: operations, failure: [] };
}

/** Writes the keys. Answers 207 when one of them failed, else 200. */
function write(
  exchange: Exchange,
  requested: readonly RequestedKey[],
  command: Command,
  format: (answer: Answer) => string,
): void {
  const isAtomic = command.kind === 'txn';
  exchange.allowance?.charge(requested.length);
  exchange.write(command, (outcome) => {
    if (outcome instanceof CairnError) {
      exchange.fail(outcome);
      return;
    }
    let next = 0;
    let hasFailed = false;
    const parts = requested.map(({ key, error }) => {
      const result: Outcome = error ?? outcome.results![next++]!;
      const isFailure = result instanceof CairnError;
      hasFailed ||= isFailure;
      return `${JSON.stringify(key)}:${isFailure ? errorText(exchange, result) : format(result)}`;
    });
    const { context } = exchange;
    const headers = isAtomic
      ? `${context.jsonHead(-1)}${outcome.revision}"`
      : `application/json${context.dataHeaders(-1)}`;
    exchange.answer(hasFailed ? 207 : 200, headers, `{"results":{${parts.join(',')}}}`);
  });
}

type OperationFields = NonNullable<FieldsOf<'batch'>['operations']>[number];

function decodeBatch(batch: FieldsOf<'batch'>, checks: CommandChecks): CheckedCommand {
  const fields = batch.operations ?? [];
  if (fields.length > checks.limits.maxBatchKeys) throw tooManyKeys(fields.length, checks.limits.maxBatchKeys);
  const operations: BatchOperation[] = [];
  const refused = new Map<number, CairnError>();
  const seen = new Set<string>();
  for (const [i, each] of fields.entries()) {
    const problem = operationProblem(each, checks) ?? batchProblem(each, seen);
    if (problem !== null) {
      refused.set(i, problem);
      continue;
    }
    const key = hashKey((each.put ?? each.delete)!.key!, checks.partitionCount);
    operations.push(each.put ? { ...putOf(key, each.put), condition: null } : { kind: 'delete', key, condition: null });
  }
  return { command: { kind: 'batch', operations }, refused };
}

function operationProblem({ put, delete: deletion }: OperationFields, checks: CommandChecks): CairnError | null {
  if (put) return putProblem(put, checks);
  if (deletion) return deleteProblem(deletion);
  return invalidRequest('expected put or delete in a batch operation, found neither');
}

function batchProblem({ put, delete: deletion }: OperationFields, seen: Set<string>): CairnError | null {
  const { key, condition } = (put ?? deletion)!;
  if (condition) {
    return invalidRequest('expected no condition in a batch, found one: use single requests');
  }
  const name = nameKey(Buffer.from(key!.buffer, key!.byteOffset, key!.length).toString('latin1'));
  if (seen.has(name)) return invalidRequest('expected this key once, found it twice');
  seen.add(name);
  return null;
}
