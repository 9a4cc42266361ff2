import { copyBytes, NO_BYTES } from '../../../base/bytes.ts';
import { CairnError } from '../../../base/errors.ts';
import type { UpdateOne } from '../../../database/commands/command.ts';
import { copyValue } from '../../../database/commands/content.ts';
import { hashKey } from '../../../database/commands/key.ts';
import { writeListItem } from '../../../encoding/codec/items/list-item.ts';
import { viewOf } from '../../../encoding/codec/versions.ts';
import { MAX_QUERY_BYTES } from '../../../encoding/json/filter/parse-filter.ts';
import type { FieldsOf } from '../binary/requests.ts';
import type { Exchange } from '../http/exchange.ts';
import { receiveJson } from '../http/request/body.ts';
import { parseUpdateOne } from '../http/request/filtered-write-body.ts';
import { commandRequest } from './binary-request.ts';
import { PATCH_MEMBERS } from './filtered-write.ts';
import {
  DATA_HEADERS,
  IDEMPOTENCY_KEY,
  item,
  jsonBody,
  object,
  ok,
  problem,
  REUSED,
  WRITE_PROBLEMS,
} from './openapi-parts.ts';
import type { Operation } from './operation.ts';
import { SORT } from './query-schemas.ts';
import { auditedPrefix, QUERY_PROBLEMS } from './query.ts';

const { prefix, filter, update, ttl } = PATCH_MEMBERS;
const BODY = {
  ...object({ prefix, filter, sort: SORT, update, ttl }, ['prefix', 'filter', 'update']),
  examples: [{ prefix: 'job:', filter: { state: 'ready' }, sort: ['due'], update: { $set: { state: 'running' } } }],
};

export const UPDATE_ONE: Operation<'updateOne'> = {
  label: 'update_one',
  traffic: 'write',
  routes: [
    {
      method: 'post',
      path: '/api/v1/query/update-one',
      right: 'keys',
      operationId: 'updateOne',
      summary: 'Update the first value that matches a filter, and return it',
      description: 'The key changes only if it still matches. If another caller was first, the next match is updated.',
      parameters: [IDEMPOTENCY_KEY],
      requestBody: jsonBody(BODY),
      responses: {
        200: ok(
          'the key with its new value, or null if no key matches',
          { oneOf: [item, { type: 'null' }] },
          DATA_HEADERS,
        ),
        ...WRITE_PROBLEMS,
        400: QUERY_PROBLEMS[400],
        422: problem(
          'patch_failed, schema_violation: the first match, `key`, cannot be updated; query_too_slow: the search ' +
            `needs an index, such as \`suggestedIndex\`; ${REUSED}`,
        ),
      },
      handle: (target) => receiveJson(target, answer, MAX_QUERY_BYTES),
    },
  ],
  request: commandRequest({
    cost: () => 1,
    audited: auditedPrefix,
    decode: (fields, { partitionCount }) => ({ command: commandOf(fields, partitionCount), returnsValues: true }),
  }),
};

function commandOf({ json, step }: FieldsOf<'updateOne'>, partitionCount: number): UpdateOne {
  const request = parseUpdateOne(copyValue(json ?? NO_BYTES));
  const home = hashKey(Buffer.from(request.query.prefix, 'utf8'), partitionCount);
  const key = step?.key?.length ? hashKey(copyBytes(step.key), partitionCount) : null;
  return { kind: 'updateOne', request, home, step: step ? { key, isAtKey: step.isAtKey === true } : null };
}

function answer(exchange: Exchange, json: Uint8Array): void {
  const { context, audited } = exchange;
  if (audited !== null) Object.assign(audited.names, auditedPrefix({ json }));
  exchange.write(commandOf({ json }, context.partitionCount), (outcome) => {
    if (outcome instanceof CairnError) return exchange.fail(outcome);
    const { writer } = context;
    writer.reset();
    const { key, found } = outcome;
    if (key === undefined) writer.ascii('null');
    else writeListItem(writer, { key, keyStart: 0, keyLength: key.length, ...viewOf(found!) }, false);
    exchange.answerValues(`application/json${context.dataHeaders(-1)}`, writer.view());
  });
}
