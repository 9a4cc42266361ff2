import { compareBytes } from '../../base/bytes.js';
import { ALL_KEYS } from '../../base/key-ranges.js';
import type { JsonScanner } from '../../codec/json-scan.js';
import { deleteStep, type RangeDeletion } from '../../service/range-deletion.js';
import { keyAfter, successorOfPrefix } from '../../reads/user-keys.js';
import { ROUTE_RANGE_DELETE } from '../../observability/metrics.js';
import { receiveJson } from './batch.js';
import { decodeCursor, encodeCursor } from '../http/request/cursor-token.js';
import type { Exchange } from '../http/exchange.js';
import { JsonMembers, refusal } from '../http/request/json-members.js';
import { boundaryBytes } from '../http/request/range-query.js';
import type { Route } from '../http/routes.js';

const RANGE_MEMBERS = ['prefix', 'startKey', 'endKey'];
const MEMBERS = [...RANGE_MEMBERS, 'revision', 'dryRun', 'cursor'];
const KNOWN: ReadonlySet<string> = new Set(MEMBERS);

interface DeletionRequest {
  readonly deletion: RangeDeletion;
  /** As for `encodeCursor`. */
  readonly parameters: string;
}

/** Deletes a range in steps. No Idempotency-Key: `revision` makes it safe to repeat a step. */
export const RANGE_DELETE: Route = {
  metric: ROUTE_RANGE_DELETE,
  right: 'keys',
  takesBody: true,
  handle: (target) =>
    receiveJson(target, (exchange, body) => {
      const request = parseDeletion(exchange.context.scanner, body);
      run(exchange, request).catch((error: unknown) => exchange.fail(error));
    }),
};

async function run(exchange: Exchange, { deletion, parameters }: DeletionRequest): Promise<void> {
  const { context, service, identity } = exchange;
  const writable = identity?.writable ?? [ALL_KEYS];
  const { deleted, upTo, lastKey } = await deleteStep(service, context.clock, deletion, writable, exchange);
  const cursor = lastKey === null ? '' : `,"cursor":"${encodeCursor({ revision: upTo, lastKey }, parameters)}"`;
  const headers = `application/json${context.dataHeaders(-1)}`;
  exchange.answer(200, headers, `{"deleted":${deleted},"revision":${upTo}${cursor}}`);
}

function parseDeletion(scanner: JsonScanner, body: Uint8Array): DeletionRequest {
  scanner.reset(body, 0, body.length);
  const members = new JsonMembers(scanner, body, KNOWN);
  scanner.finish();
  scanner.release();
  members.check('an object', [], MEMBERS);
  const [startKey, endKey] = boundsOf(members);
  const revision = members.has('revision') ? members.wholeNumber('revision', 1) : 0;
  const isDry = members.has('dryRun') && members.flag('dryRun');
  const given = RANGE_MEMBERS.map((name) => (members.has(name) ? members.source(name) : null));
  const parameters = JSON.stringify([...given, revision]);
  if (!members.has('cursor')) return { deletion: { startKey, endKey, upTo: revision, isDry }, parameters };
  const position = decodeCursor(members.text('cursor'), parameters);
  return {
    deletion: { startKey: keyAfter(position.lastKey), endKey, upTo: position.revision, isDry },
    parameters,
  };
}

/**
 * A member that was forgotten must not delete more. So each bound has to be there, even an empty
 * one.
 */
function boundsOf(members: JsonMembers): [Uint8Array, Uint8Array | null] {
  const [hasPrefix, hasStart, hasEnd] = RANGE_MEMBERS.map((name) => members.has(name));
  if (hasPrefix ? hasStart || hasEnd : !hasStart || !hasEnd) {
    const found = RANGE_MEMBERS.filter((name) => members.has(name));
    throw refusal(
      'expected "prefix" ("" for all keys), or "startKey" and "endKey" ("" for the end); ' +
        `found ${found.length === 0 ? 'none of them' : found.join(' and ')}`,
    );
  }
  if (hasPrefix) {
    const prefix = boundOf(members, 'prefix');
    return [prefix, successorOfPrefix(prefix)];
  }
  const [startKey, endKey] = [boundOf(members, 'startKey'), boundOf(members, 'endKey')];
  if (endKey.length === 0) return [startKey, null];
  if (compareBytes(startKey, endKey) > 0) throw members.wrong('endKey', 'a key behind "startKey"');
  return [startKey, endKey];
}

function boundOf(members: JsonMembers, name: string): Uint8Array {
  const text = members.text(name);
  // UTF-8 would have another character instead, and other keys might begin with that.
  if (!text.isWellFormed()) throw members.wrong(name, 'Unicode text');
  return boundaryBytes(text, name);
}
