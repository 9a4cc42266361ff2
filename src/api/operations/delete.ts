import { CairnError } from '../../base/errors.js';
import { ROUTE_DELETE } from '../../observability/metrics.js';
import type { AnswerTarget } from '../http/response/answer.js';
import { writeCondition } from '../http/request/conditions.js';
import { Exchange } from '../http/exchange.js';
import { KEY_OFFSET } from './get.js';
import type { Route } from '../http/routes.js';
import type { HttpRequest } from '../../ports/http.js';

export const DELETE: Route = {
  metric: ROUTE_DELETE,
  right: 'keys',
  honouredHeaders: new Set(['if-match', 'if-none-match', 'idempotency-key']),
  handle: handleDelete,
};

function handleDelete(target: AnswerTarget, request: HttpRequest): void {
  const exchange = new Exchange(target);
  const { key, partitionCount } = target.context;
  try {
    key.decode(request.getUrl(), KEY_OFFSET);
    const placed = key.placed(partitionCount);
    exchange.partition = placed.partition;
    const condition = writeCondition(target);
    const keyJson = key.jsonText();
    exchange.write({ kind: 'delete', key: placed, condition }, (outcome) => {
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
