import { keyBehind, successorOfPrefix, without, type KeyRange } from '../base/key-ranges.js';
import { ConflictError, invalid } from './errors.js';
import { bytesOf } from './fields.js';
import type { CallOptions, DeleteRangeOptions, RangeOptions, WriteOptions } from './options.js';
import type { Rights } from './results.js';

/** What the client does for a deletion. */
export interface DeletionCalls {
  /** Calls `onTimestamp` with the revision that was read. */
  keys(
    range: RangeOptions,
    onTimestamp: (revision: number) => void,
  ): AsyncIterable<{ readonly keyBytes: Uint8Array; readonly revision: number }>;
  delete(key: Uint8Array, options: WriteOptions): Promise<{ deleted: boolean }>;
  rights(options: CallOptions): Promise<Rights>;
}

/** Keys that are read together, then deleted at the same time. */
const STEP_KEYS = 1000;

/**
 * Deletes keys that have not changed since the revision, or since the first one that is read. Each
 * step reads what is there now, so the history at that revision may be gone by then.
 */
export async function deleteRange(
  options: DeleteRangeOptions,
  calls: DeletionCalls,
): Promise<{ deleted: number; revision: number }> {
  let rest = rangeOf(options);
  const { prefix: _p, startKey: _s, endKey: _e, revision = 0, onProgress, ...call } = options;
  let upTo = revision;
  let deleted = 0;
  for (let isFirst = true; ; isFirst = false) {
    const found: { readonly keyBytes: Uint8Array; readonly revision: number }[] = [];
    const onTimestamp = (at: number): void => {
      if (upTo > at) throw invalid('invalid_request', `options.revision: expected one of the past, found ${upTo}`);
      if (upTo === 0) upTo = at;
    };
    for await (const key of calls.keys({ ...call, ...boundsOf(rest), limit: STEP_KEYS }, onTimestamp)) found.push(key);
    if (isFirst && found.length > 0) deleted += await deleteForbidden(rest, upTo, call, calls);
    const unchanged = found.filter((key) => key.revision <= upTo);
    const outcomes = await Promise.allSettled(
      unchanged.map((key) => deleteUnchanged(key.keyBytes, { ...call, ifRevision: key.revision }, calls)),
    );
    for (const outcome of outcomes) if (outcome.status === 'fulfilled' && outcome.value) deleted++;
    onProgress?.(deleted);
    const failure = outcomes.find((outcome) => outcome.status === 'rejected');
    if (failure !== undefined) throw failure.reason;
    if (found.length < STEP_KEYS) return { deleted, revision: upTo };
    rest = { ...rest, startKey: keyBehind(found.at(-1)!.keyBytes) };
  }
}

/**
 * The range may be wider than what the user may write. If a key out there is to be deleted, it goes
 * first, so that the node's refusal comes while nothing is deleted. Returns how many such keys the
 * node has deleted all the same, as rights may change.
 */
async function deleteForbidden(
  range: KeyRange,
  upTo: number,
  call: CallOptions,
  calls: DeletionCalls,
): Promise<number> {
  let deleted = 0;
  for (const part of without(range, (await calls.rights(call)).write)) {
    for await (const { keyBytes, revision } of calls.keys({ ...call, ...boundsOf(part) }, () => undefined)) {
      if (revision > upTo) continue;
      if (await deleteUnchanged(keyBytes, { ...call, ifRevision: revision }, calls)) deleted++;
      break;
    }
  }
  return deleted;
}

function boundsOf({ startKey, endKey }: KeyRange): RangeOptions {
  return endKey === null ? { startKey } : { startKey, endKey };
}

/**
 * Throws a TypeError unless the keys are named in one way, and whole: what was left out must not
 * delete more.
 */
function rangeOf({ prefix, startKey, endKey }: DeleteRangeOptions): KeyRange {
  if (prefix !== undefined && startKey === undefined && endKey === undefined) {
    const start = bytesOf(prefix, 'options.prefix');
    return { startKey: start, endKey: successorOfPrefix(start) };
  }
  if (prefix === undefined && startKey !== undefined && endKey !== undefined) {
    return { startKey: bytesOf(startKey, 'options.startKey'), endKey: bytesOf(endKey, 'options.endKey') };
  }
  const given = Object.entries({ prefix, startKey, endKey }).filter(([, value]) => value !== undefined);
  const names = given.map(([name]) => name).join(' and ') || 'none of them';
  throw new TypeError(`options: expected prefix ('' for all keys), or startKey and endKey; found ${names}`);
}

/** False if the key has changed or expired. */
async function deleteUnchanged(
  key: Uint8Array,
  options: CallOptions & { readonly ifRevision: number },
  calls: DeletionCalls,
): Promise<boolean> {
  try {
    return (await calls.delete(key, options)).deleted;
  } catch (error) {
    if (error instanceof ConflictError) return false;
    throw error;
  }
}
