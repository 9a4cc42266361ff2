import { ALL_KEYS, immediateSuccessor } from '../../../base/key-ranges.ts';
import { decodeCursor, encodeCursor } from '../../../encoding/codec/range-cursor.ts';
import { pageProblem } from '../../../database/commands/delete-unchanged.ts';
import type { DeleteUnchanged } from '../../../database/commands/command.ts';
import { hashKey } from '../../../database/commands/key.ts';
import { keyAfter } from '../../../database/reads/user-keys.ts';
import { deleteStep, type RangeDeletion } from '../../../database/service/range-deletion.ts';
import type { Exchange } from '../http/exchange.ts';
import { receiveJson } from '../http/request/body.ts';
import { readMembers, type JsonMembers } from '../http/request/json-members.ts';
import { RANGE_MEMBERS, rangeOf } from '../http/request/range-members.ts';
import { throwIf } from '../problem.ts';
import { observedCalls } from '../observed-calls.ts';
import { commandRequest, rangeNames } from './binary-request.ts';
import {
  boolean,
  integer,
  jsonBody,
  LIST_HEADERS,
  object,
  ok,
  problem,
  revision,
  string,
  type ObjectSchema,
} from './openapi-parts.ts';
import type { HttpOperation, Operation } from './operation.ts';

const rangeDeletion: ObjectSchema = {
  ...object(
    {
      prefix: { ...string, description: 'the key prefix, or "" for all keys; alternatively pass startKey and endKey' },
      startKey: string,
      endKey: { ...string, description: 'the end of the range, which is not deleted itself; "" for no upper bound' },
      revision: {
        ...revision,
        description: 'delete only keys that have not changed since this revision; the current revision by default',
      },
      dryRun: { ...boolean, description: 'count the keys without deleting them', default: false },
      cursor: {
        type: ['string', 'null'],
        description:
          'to continue with the remaining keys, the `cursor` of the previous response; ' +
          'the rest of the request must be unchanged',
      },
    },
    [],
  ),
  examples: [{ prefix: 'tmp:', dryRun: true }],
};
const rangeDeleted = object(
  {
    deleted: { ...integer, description: 'the number of keys that this call deleted' },
    revision: {
      ...revision,
      description: 'the revision up to which keys were deleted; keys that changed after it were kept',
    },
    cursor: string,
  },
  ['deleted', 'revision'],
);

interface DeletionRequest {
  readonly deletion: RangeDeletion;
  /** The members that a cursor is bound to. */
  readonly parameters: string;
}

/** Deletes a range in steps. */
export const RANGE_DELETE: HttpOperation = {
  label: 'range_delete',
  traffic: 'write',
  routes: [
    {
      method: 'post',
      path: '/api/v1/kv/range/delete',
      right: 'keys',
      operationId: 'rangeDelete',
      summary: 'Delete a range of keys',
      description:
        'Deletes the keys with a prefix, or in [startKey, endKey), that have not changed since a revision. ' +
        'One call deletes up to about 10,000 keys; continue with the cursor.',
      retryRemedy: 'pass the revision of a dry run as "revision"',
      requestBody: jsonBody(rangeDeletion),
      responses: {
        200: ok(
          'the number of deleted keys; if there is a cursor, send the request again with it',
          rangeDeleted,
          LIST_HEADERS,
        ),
        400: problem('invalid_request, invalid_json, invalid_cursor'),
        503: problem(
          'overloaded, unavailable, shutting_down: the node cannot serve the request now; ' +
            'retry after the seconds in the header Retry-After',
        ),
        504: problem('deadline_exceeded: the request timed out, and some of the keys may already have been deleted'),
        507: problem('disk_full'),
      },
      handle: (target) =>
        receiveJson(target, (exchange, body) => {
          const members = readMembers(exchange.context.scanner, body, rangeDeletion);
          exchange.failOn(run(exchange, parseDeletion(members)));
        }),
    },
  ],
};

/** Clients of the binary protocol read the pages of a range themselves, and send this for each. */
export const DELETE_UNCHANGED: Operation<'deleteUnchanged'> = {
  label: 'delete_unchanged',
  traffic: 'write',
  routes: [],
  request: commandRequest({
    cost: ({ keys }) => Math.max(1, keys?.length ?? 0),
    audited: ({ keys }) =>
      keys?.length ? rangeNames({ startKey: keys[0]!, endKey: immediateSuccessor(keys.at(-1)!) }) : {},
    decode({ keys, upTo }, { partitionCount, limits }) {
      const hashed = (keys ?? []).map((key) => hashKey(key, partitionCount));
      const command: DeleteUnchanged = { kind: 'deleteUnchanged', keys: hashed, upTo: upTo ?? 0 };
      throwIf(pageProblem(command, limits.maxBatchKeys));
      return { command };
    },
  }),
};

async function run(exchange: Exchange, { deletion, parameters }: DeletionRequest): Promise<void> {
  const { context, identity, details } = exchange;
  const service = observedCalls(exchange.service, details);
  details.noteRange(deletion);
  // The range is in the body, which the audit log does not read.
  if (exchange.audited !== null) {
    Object.assign(exchange.audited.names, rangeNames(deletion), deletion.isDry ? { dryRun: 'true' } : {});
  }
  const writable = identity?.writable ?? [ALL_KEYS];
  const { deleted, upTo, lastKey, failure } = await deleteStep(service, context.clock, deletion, writable, exchange);
  exchange.reportParts([failure]);
  const cursor = lastKey === null ? '' : `,"cursor":"${encodeCursor({ revision: upTo, lastKey }, parameters)}"`;
  const headers = `application/json${context.dataHeaders(-1)}`;
  exchange.answer(200, headers, `{"deleted":${deleted},"revision":${upTo}${cursor}}`);
}

function parseDeletion(members: JsonMembers): DeletionRequest {
  const { startKey, endKey } = rangeOf(members);
  const revision = members.has('revision') ? members.wholeNumber('revision', 1) : 0;
  const isDry = members.has('dryRun') && members.flag('dryRun');
  const given = RANGE_MEMBERS.map((name) => (members.has(name) ? members.source(name) : null));
  const parameters = JSON.stringify([...given, revision]);
  const isFirstStep = !members.has('cursor') || members.source('cursor') === 'null';
  if (isFirstStep) return { deletion: { startKey, endKey, upTo: revision, isDry }, parameters };
  const position = decodeCursor(members.text('cursor'), parameters, { startKey, endKey });
  return {
    deletion: { startKey: keyAfter(position.lastKey), endKey, upTo: position.revision, isDry },
    parameters,
  };
}
