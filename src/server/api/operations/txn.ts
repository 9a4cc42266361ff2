import { appendedKey } from '../../../base/appended-key.ts';
import { decodeText } from '../../../base/decode-text.ts';
import { CairnError } from '../../../base/errors.ts';
import type { ByteWriter } from '../../../encoding/codec/items/byte-writer.ts';
import { writeVersionMembers } from '../../../encoding/codec/items/list-item.ts';
import { viewOf } from '../../../encoding/codec/versions.ts';
import type { Answer, Append, Outcome, Txn } from '../../../database/commands/command.ts';
import { inList } from '../../../database/commands/evaluate-txn.ts';
import { txnOf } from '../../../database/commands/txn-codec.ts';
import { isGet, isReadOnly, isWithin, lengthProblem, TXN_SPEC } from '../../../database/commands/txn.ts';
import type { CheckedCommand, CommandChecks, FieldsOf } from '../binary/requests.ts';
import type { Exchange } from '../http/exchange.ts';
import { receiveJson } from '../http/request/body.ts';
import { parseTxn, skimWritingTxn } from '../http/request/txn-json.ts';
import { throwIf } from '../problem.ts';
import { commandRequest, NO_NAMES } from './binary-request.ts';
import {
  anyPatch,
  array,
  boolean,
  IDEMPOTENCY_KEY,
  integer,
  jsonBody,
  object,
  ok,
  problem,
  REUSED,
  revision,
  string,
  ttl,
  update,
  UPSERT,
  WRITE_PROBLEMS,
  type Schema,
} from './openapi-parts.ts';
import type { Operation } from './operation.ts';
import { patchProblem } from './patch.ts';
import { putProblem } from './put.ts';
import { sendReadOnlyTxn } from '../budgeted-reads.ts';

const operator: Schema = { enum: ['=', '!=', '<', '<=', '>', '>='] };
/** One kind of operation in a transaction. */
const txnOperation = (op: string, members: Record<string, Schema> = {}, optional: string[] = []): Schema => {
  const properties = { op: { const: op }, key: string, ...members };
  return object(
    properties,
    Object.keys(properties).filter((name) => !optional.includes(name)),
  );
};
const txnOperations: Schema = {
  type: 'array',
  maxItems: 1000,
  items: {
    oneOf: [
      txnOperation('put', { value: {}, ttl }, ['ttl']),
      txnOperation('delete'),
      txnOperation('get'),
      txnOperation('patch', { patch: anyPatch, ttl: { ...ttl, minimum: 0 } }, ['ttl']),
      txnOperation('update', { update, upsert: { ...boolean, description: UPSERT }, ttl: { ...ttl, minimum: 0 } }, [
        'upsert',
        'ttl',
      ]),
      object(
        {
          op: { const: 'append' },
          prefix: { ...string, description: 'the value gets this prefix and the next number, padded to 16 digits' },
          counter: {
            ...string,
            description:
              'the key of the last number; all counters and prefixes of a transaction need the same hash tag',
          },
          value: {},
          ttl,
        },
        ['op', 'prefix', 'counter', 'value'],
      ),
      txnOperation(
        'increment',
        {
          path: { ...string, description: 'a JSON pointer to the integer' },
          by: { type: 'integer', default: 1 },
          createParents: { ...boolean, description: 'create the missing parents of the integer as objects' },
          ttl: { ...ttl, description: 'if the increment creates the key, the time until the key expires' },
        },
        ['path', 'by', 'createParents', 'ttl'],
      ),
      txnOperation('touch', {
        ttl: {
          ...ttl,
          minimum: 0,
          description: 'the time until the key expires: seconds, or a duration such as "10m"; 0: never expires',
        },
      }),
    ],
  },
};
const unchangedSince: Schema = {
  ...integer,
  description: 'holds if no key in the range was added, changed or deleted, or has expired, after this revision',
};
const txnCompares: Schema = {
  type: 'array',
  maxItems: 1000,
  items: {
    oneOf: [
      object({
        key: string,
        revision: { ...integer, description: 'the expected revision, or 0 if the key must not exist' },
      }),
      object({ key: string, exists: boolean }),
      object({ key: string, filter: { type: 'object', description: 'a missing or raw value matches no filter' } }),
      object({ prefix: string, unchangedSince }),
      object({
        startKey: string,
        endKey: { ...string, description: 'excluded; "" for no upper bound' },
        unchangedSince,
      }),
      object(
        {
          key: string,
          target: { enum: ['revision', 'value', 'exists', 'path'] },
          path: {
            ...string,
            description: 'the part of the value to compare, as a JSON pointer; used if `target` is "path"',
          },
          op: operator,
          value: {},
        },
        ['key', 'target', 'op', 'value'],
      ),
    ],
  },
};
const txnBody: Schema = {
  ...object({ compare: txnCompares, success: txnOperations, failure: txnOperations }, []),
  examples: [
    {
      compare: [{ key: 'a', exists: false }],
      success: [{ op: 'put', key: 'a', value: 1 }],
      failure: [{ op: 'get', key: 'a' }],
    },
  ],
};
const txnResult = object(
  {
    revision,
    deleted: boolean,
    value: {},
    valueBase64: string,
    contentType: string,
    expiresAt: string,
    key: string,
    number: integer,
  },
  ['revision'],
);

/** A transaction: compare-and-swap over any number of keys and partitions. */
export const TXN: Operation<'txn'> = {
  label: 'txn',
  traffic: 'write',
  routes: [
    {
      method: 'post',
      path: '/api/v1/kv/txn',
      right: 'keys',
      operationId: 'txn',
      summary: 'Run a transaction',
      description:
        'Compares keys, then carries out "success" if all comparisons hold, else "failure". All changes have one revision and take effect together, or none does.',
      parameters: [IDEMPOTENCY_KEY],
      requestBody: jsonBody(txnBody),
      responses: {
        200: ok(
          'the transaction ran either its `success` or its `failure` operations; ' +
            '`results` has one item for each operation that ran',
          object(
            {
              succeeded: boolean,
              failedCompare: { ...integer, description: 'the position in `compare` of a false comparison, from 0' },
              revision,
              results: array({ oneOf: [txnResult, { type: 'null' }] }),
            },
            ['succeeded', 'revision', 'results'],
          ),
        ),
        404: problem(
          'key_not_found: the transaction applies a JSON patch, an update or a "touch" (a change of expiry) to a ' +
            'key that does not exist',
        ),
        410: problem('history_gone: `unchangedSince` is older than the history; read the range again'),
        422: problem(
          'patch_failed: a patch or an update cannot be applied at `path`, a value to increment is not an integer, ' +
            'or the key of an append exists; ' +
            `schema_violation: a value does not fit its schema; ${REUSED}`,
        ),
        ...WRITE_PROBLEMS,
      },
      handle: (target) =>
        receiveJson(target, (exchange, body) => {
          const refusal = earlyRefusal(exchange, body);
          if (refusal !== null) return exchange.fail(refusal);
          const { scanner, partitionCount } = exchange.context;
          const txn = parseTxn(scanner, body, partitionCount);
          exchange.partition = onlyPartitionOf(txn);
          exchange.allowance?.charge(txn.compares.length + txn.success.length + txn.failure.length);
          const send = (outcome: Outcome): void => answer(exchange, txn, outcome);
          if (exchange.idempotencyKey !== '' || !isReadOnly(txn)) exchange.write(txn, send);
          else exchange.failOn(sendReadOnlyTxn(exchange, txn, (own, done) => exchange.write(own, done), send));
        }),
    },
  ],
  request: commandRequest({
    cost: ({ compare, success, failure }) =>
      Math.max(1, (compare?.length ?? 0) + (success?.length ?? 0) + (failure?.length ?? 0)),
    audited: NO_NAMES,
    decode: decodeTxn,
  }),
};

/** Under overload, most transactions meet a full queue. Parsing them would take the time of those that commit. */
function earlyRefusal({ context, idempotencyKey, identity, allowance }: Exchange, body: Uint8Array): CairnError | null {
  const { recentRefusals } = context.serviceFor(null);
  if (recentRefusals?.isEmpty !== false || idempotencyKey !== '') return null;
  const keys = skimWritingTxn(context.scanner, body, context.partitionCount);
  // A user must not learn that the key of another user is busy.
  for (const { bytes } of keys) {
    if (identity?.keyRefusal('write', bytes) ?? identity?.keyRefusal('read', bytes)) return null;
  }
  const refusal = recentRefusals.predict(keys);
  if (refusal !== null) allowance?.charge(keys.length);
  return refusal;
}

/** The partition that has all keys, or -1. */
function onlyPartitionOf(txn: Txn): number {
  const partition = TXN_SPEC.partition(txn);
  return isWithin(txn, partition) ? partition : -1;
}

function answer(exchange: Exchange, txn: Txn, outcome: Outcome): void {
  if (outcome instanceof CairnError) {
    exchange.fail(outcome);
    return;
  }
  const { revision, succeeded, results, failedCompare } = outcome;
  const { context, partition } = exchange;
  const { writer } = context;
  writer.reset();
  writer.ascii(`{"succeeded":${succeeded},"revision":${revision},"results":[`);
  for (const [i, result] of results!.entries()) {
    if (i > 0) writer.ascii(',');
    // Only a batch has errors among its results.
    const operation = (succeeded === true ? txn.success : txn.failure)[i]!;
    if (operation.kind === 'append') writeAppended(writer, operation, result as Answer);
    else writeResult(writer, result as Answer);
  }
  writer.ascii(failedCompare === undefined ? ']}' : `],"failedCompare":${failedCompare}}`);
  exchange.answerValues(`${context.jsonHead(partition)}${revision}"`, writer.view());
}

function writeAppended(writer: ByteWriter, { put }: Append, { revision, found }: Answer): void {
  const number = Number(decodeText(found!.value, 'latin1'));
  const key = JSON.stringify(decodeText(appendedKey(put.key.bytes, number), 'utf8'));
  writer.utf8(`{"key":${key},"number":${number},"revision":${revision}}`);
}

function writeResult(writer: ByteWriter, { revision, deleted, found }: Answer): void {
  if (found === null) {
    writer.ascii('null');
  } else if (found !== undefined) {
    writer.ascii('{');
    writeVersionMembers(writer, viewOf(found));
    writer.ascii('}');
  } else {
    writer.ascii(`{${deleted === undefined ? '' : `"deleted":${deleted},`}"revision":${revision}}`);
  }
}

function decodeTxn(fields: FieldsOf<'txn'>, checks: CommandChecks): CheckedCommand {
  const [compare, success, failure] = [fields.compare ?? [], fields.success ?? [], fields.failure ?? []];
  throwIf(lengthProblem(compare.length, success.length, failure.length));
  const command = txnOf(fields, checks.partitionCount);
  for (let i = 0; i < compare.length; i++) {
    const { value } = compare[i]!;
    const problem = value ? checks.checkJson(value, 0, value.length) : null;
    if (problem !== null) throw inList(problem, 'compare', i);
  }
  checkOperations('success', success, checks);
  checkOperations('failure', failure, checks);
  return { command, returnsValues: command.success.some(isGet) || command.failure.some(isGet) };
}

function checkOperations(
  list: string,
  operations: NonNullable<FieldsOf<'txn'>['success']>,
  checks: CommandChecks,
): void {
  for (let i = 0; i < operations.length; i++) {
    const { patch, append } = operations[i]!;
    const put = operations[i]!.put ?? append?.put;
    const problem = put ? putProblem(put, checks) : patch ? patchProblem(patch, checks) : null;
    if (problem !== null) throw inList(problem, list, i);
  }
}
