// The bodies of POST /query/patch, /query/delete and /query/update-one. The binary protocol carries the same JSON.

import type { UpdateOneRequest } from '../../../../database/commands/command.ts';
import type { FilteredWrite, RunPosition } from '../../../../database/service/filtered-write.ts';
import { isRunIdOf, type RunScope } from '../../../../database/service/run-slots.ts';
import type { FilterNode } from '../../../../encoding/json/filter/filter.ts';
import { Matcher } from '../../../../encoding/json/filter/matcher.ts';
import { invalidQuery } from '../../../../encoding/json/filter/refusal.ts';
import { parsePatch, type ParsedPatch, type PatchFormat } from '../../../../encoding/json/parse-patch.ts';
import { pointerTo } from '../../../../encoding/json/pointer.ts';
import { queryOf } from '../../../../encoding/json/query/parse-request.ts';
import { readRequest, type Member, type RequestObject } from '../../../../encoding/json/query/request-object.ts';
import { findUpdateSyntax } from '../../../../encoding/json/update-syntax.ts';
import { decodeCursor, encodeCursor } from '../../../../encoding/codec/range-cursor.ts';
import { ALL_KEYS } from '../../../../base/key-ranges.ts';
import { parseTtl, secondsOfJson } from './ttl.ts';

export type ChangeKind = FilteredWrite['change']['kind'];

export interface FilteredWriteRequest extends FilteredWrite, RunScope {
  /** The members that a cursor is bound to. */
  readonly parameters: string;
}

export const STEP_KEYS = 5000;
const DELETE_MEMBERS = ['prefix', 'filter', 'dryRun', 'ifUnchangedSince', 'index', 'timeout', 'cursor'];
const PATCH_MEMBERS = [...DELETE_MEMBERS, 'patch', 'update', 'ttl', 'runId'];
const UPDATE_ONE_MEMBERS = ['prefix', 'filter', 'sort', 'update', 'ttl'];
const UPDATE_HINTS = new Map([['arrayfilters', 'Put them into the update, as its member "$arrayFilters"']]);
const DELETE_ALL = 'To delete all keys with a prefix, use a range delete. With `cairn del`, omit --filter';
const PATCH_FORMS = 'an object (a merge patch) or an array (a JSON patch)';
const PATH_REMEDY =
  'Write {"address":{"city":"Rome"}} for a member of an object, or use an update. For a name with a dot, use a JSON patch';

/** `patchMayBeUpdate` is for a client that sends its updates in the member "patch". */
export function parseFilteredWrite(
  kind: ChangeKind,
  body: Uint8Array,
  origin = '',
  patchMayBeUpdate = false,
): FilteredWriteRequest {
  const request = readRequest(body);
  const members = kind === 'patch' ? request.object(PATCH_MEMBERS, UPDATE_HINTS) : request.object(DELETE_MEMBERS);
  const filter = members.required('filter', kind === 'patch' ? 'Give {} to patch all JSON values' : DELETE_ALL);
  const query = queryOf(members);
  // JSON.stringify turns {status: undefined} into {}.
  if (kind === 'delete' && isUnconditional(query.filter)) throw filter.wrong('a filter with a condition', DELETE_ALL);
  const change = kind === 'patch' ? patchChangeOf(members, patchMayBeUpdate).change : { kind };
  const unchangedSince = members.get('ifUnchangedSince')?.wholeNumber(1, Number.MAX_SAFE_INTEGER) ?? null;
  const isDry = members.get('dryRun')?.flag() ?? false;
  const runId = parseRunId(members.get('runId'), { change, origin });
  // A step that omits the run's id would leave its keys without records.
  const parameters = JSON.stringify([query.prefix, query.filter, change, unchangedSince, isDry]) + (runId ?? '');
  return {
    query: { ...query, limit: STEP_KEYS, cursor: null },
    filterText: sourceOf(filter),
    change,
    unchangedSince,
    runId,
    origin,
    isDry,
    position: query.cursor === null ? null : decodePosition(query.cursor, parameters),
    parameters,
  };
}

/** The request keeps `json`. */
export function parseUpdateOne(json: Uint8Array): UpdateOneRequest {
  const members = readRequest(json).object(UPDATE_ONE_MEMBERS, UPDATE_HINTS);
  const filterText = sourceOf(members.required('filter', 'Give {} to select among all JSON values'));
  members.required('update', 'Give operators, as in {"$set":{"state":"running"}}');
  const query = queryOf(members);
  const { change, parsed } = patchChangeOf(members, false);
  return { json, query, filterText, matcher: new Matcher(query.filter), change: { parsed, ...change } };
}

/** An id that was used with another patch would make the run report keys as patched that it has not patched. */
function parseRunId(member: Member | undefined, scope: RunScope): string | null {
  if (member === undefined) return null;
  if (isRunIdOf(member.string(), scope)) return member.string();
  throw member.wrong(
    'a run id for the same text of a JSON patch or an update, and the same ttl, from this cluster and after its last promotion',
    'A run without its id patches keys again, unless the filter or "ifUnchangedSince" excludes them',
  );
}

/**
 * Unfinished keys follow an ordinary cursor, separated by dots. The cursor's checksum covers them, so a cursor that
 * has lost them is rejected.
 */
export function encodePosition({ unfinished, ...position }: RunPosition, parameters: string): string {
  const parts = unfinished ? [Buffer.from(unfinished.afterKey ?? []).toString('base64url'), ...unfinished.digests] : [];
  return [encodeCursor(position, [parameters, ...parts].join('.')), ...parts].join('.');
}

function decodePosition(text: string, parameters: string): RunPosition {
  const [cursor, ...parts] = text.split('.');
  // A query never leaves its prefix, wherever it is told to begin.
  const position = decodeCursor(cursor!, [parameters, ...parts].join('.'), ALL_KEYS);
  const [afterKey, ...digests] = parts;
  if (afterKey === undefined) return position;
  return {
    ...position,
    unfinished: { afterKey: afterKey === '' ? null : Buffer.from(afterKey, 'base64url'), digests },
  };
}

function isUnconditional(filter: FilterNode): boolean {
  if (filter.op === '$and') return filter.children.every(isUnconditional);
  return filter.op === '$or' && filter.children.some(isUnconditional);
}

/** An invalid patch is rejected here, instead of failing for each key. */
function patchChangeOf(
  members: RequestObject,
  patchMayBeUpdate: boolean,
): { change: UpdateOneRequest['change']; parsed: ParsedPatch } {
  const update = members.get('update');
  if (update && members.get('patch')) throw update.refusal('expected either "patch" or "update", found both');
  const member = update ?? members.required('patch', `Give ${PATCH_FORMS}, or give operators as "update"`);
  const format = update ? 'update' : patchFormat(member, patchMayBeUpdate);
  const patch = Buffer.from(sourceOf(member), 'utf8');
  const parsed = parsePatch(format, patch);
  const ttl = members.get('ttl');
  if (parsed.isEmpty && ttl === undefined)
    throw member.wrong(`${update ? 'an update' : 'a patch'} that changes something, or a "ttl"`);
  const expiry = ttl === undefined ? null : { ttlSeconds: ttlSecondsOf(sourceOf(ttl)), expiresAtMs: 0 };
  return { change: { kind: 'patch', format, patch, expiry }, parsed };
}

function patchFormat(member: Member, mayBeUpdate: boolean): PatchFormat {
  const { text, value, where } = member;
  if (text.isArray(value)) return 'json';
  if (!member.isObject) throw member.wrong(PATCH_FORMS);
  const mistake = findUpdateSyntax(text, value);
  if (mistake !== null) {
    if (mayBeUpdate) return 'update';
    throw invalidQuery(where + mistake.where, `expected a merge patch, found ${mistake.found}. ${mistake.remedy}`);
  }
  // The filter beside the patch takes a dotted name as a path. A merge patch would add that name to every value.
  const dotted = Array.from(text.children(value), (name) => text.string(name)).find((name) => name.includes('.'));
  if (dotted === undefined) return 'merge';
  throw invalidQuery(where + pointerTo([dotted]), `expected a merge patch, found a dotted path. ${PATH_REMEDY}`);
}

/** 0 removes the expiry. */
function ttlSecondsOf(json: string): number {
  return secondsOfJson(json) === 0 ? 0 : parseTtl(json);
}

function sourceOf({ text, value }: Member): string {
  return text.source(value);
}
