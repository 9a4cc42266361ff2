import { CairnError } from '../../../base/errors.ts';
import { conditionOf } from '../../../database/commands/condition.ts';
import { hashKey } from '../../../database/commands/key.ts';
import { keyLengthProblem } from '../../../database/commands/write-limits.ts';
import type { HttpRequest } from '../../../ports/http.ts';
import { conditionProblem, type FieldsOf } from '../binary/requests.ts';
import { Exchange } from '../http/exchange.ts';
import { writeCondition } from '../http/request/conditions.ts';
import { KEY_OFFSET, KEY_PATH } from '../http/request/key.ts';
import type { AnswerTarget } from '../http/response/answer.ts';
import { throwIf } from '../problem.ts';
import { commandRequest, ONE_KEY_REQUEST } from './binary-request.ts';
import {
  boolean,
  IDEMPOTENCY_KEY,
  IF_MATCH,
  IF_NONE_MATCH,
  KEY_REUSED,
  object,
  ok,
  revision,
  string,
  WRITE_PROBLEMS,
} from './openapi-parts.ts';
import type { Operation } from './operation.ts';

export const DELETE: Operation<'delete'> = {
  label: 'delete',
  traffic: 'write',
  routes: [
    {
      method: 'delete',
      path: KEY_PATH,
      right: 'keys',
      operationId: 'delete',
      summary: 'Delete a key',
      parameters: [IF_MATCH, IF_NONE_MATCH, IDEMPOTENCY_KEY],
      responses: {
        200: ok(
          'the key is now absent; `deleted` says whether it existed',
          object({ key: string, deleted: boolean, revision }),
        ),
        422: KEY_REUSED,
        ...WRITE_PROBLEMS,
      },
      handle: handleDelete,
    },
  ],
  request: commandRequest({
    ...ONE_KEY_REQUEST,
    decode(fields, checks) {
      throwIf(deleteProblem(fields));
      const key = hashKey(fields.key!, checks.partitionCount);
      return { command: { kind: 'delete', key, condition: conditionOf(fields.condition) } };
    },
  }),
};

function handleDelete(target: AnswerTarget, request: HttpRequest): void {
  const exchange = new Exchange(target);
  const { key, partitionCount } = target.context;
  try {
    key.decode(request.getUrl(), KEY_OFFSET);
    const hashed = key.hashed(partitionCount);
    exchange.partition = hashed.partition;
    const condition = writeCondition(target);
    const keyJson = key.jsonText();
    exchange.write({ kind: 'delete', key: hashed, condition }, (outcome) => {
      if (outcome instanceof CairnError) {
        exchange.fail(outcome);
        return;
      }
      const { revision, deleted } = outcome;
      const head = exchange.context.jsonHead(exchange.partition);
      exchange.answer(200, `${head}${revision}"`, `{"key":${keyJson},"deleted":${deleted},"revision":${revision}}`);
    });
  } catch (error) {
    exchange.fail(error);
  }
}

export function deleteProblem({ key, condition }: FieldsOf<'delete'>): CairnError | null {
  return keyLengthProblem(key?.length ?? 0) ?? conditionProblem(condition);
}
