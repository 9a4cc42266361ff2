import { writeJson } from '../../http/response/answer.ts';
import { clockSteps, described, object, revision } from '../openapi-parts.ts';
import { managementOperation } from './json-route.ts';

/** Every `history_gone` error tells a user the same revisions, so this route needs no particular right. */
export const HISTORY_WINDOW = managementOperation({
  method: 'get',
  path: '/api/v1/history-window',
  right: 'user',
  operationId: 'historyWindow',
  summary: 'Get the oldest readable revision of this node',
  responses: {
    200: described(
      'how far back this node can read and watch old versions of keys',
      object(
        {
          minRevision: {
            ...revision,
            description: 'the oldest revision that reads accept in `at`, and watches in `since`',
          },
          storeBegin: { ...revision, description: 'the revision at which the store was created, or 0 if unknown' },
          clockSteps,
        },
        ['minRevision', 'storeBegin'],
      ),
    ),
  },
  handle(target) {
    const storeBegin = target.context.storeBegin();
    const minRevision = Math.max(1, storeBegin, target.context.historyFloor());
    const steps = target.context.clockSteps();
    writeJson(target, { minRevision, storeBegin, ...(steps.length > 0 && { clockSteps: steps }) });
  },
});
