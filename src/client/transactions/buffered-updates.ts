// A node applies the patches, updates and increments of a transaction at its commit. If the transaction's function reads such a
// key before that, the client applies them itself, with the code that nodes use.

import { CairnError, errorOrThrow } from '../../base/errors.ts';
import { incrementedValue } from '../../encoding/json/increment.ts';
import { JsonText } from '../../encoding/json/json-text.ts';
import { MergePatch } from '../../encoding/json/merge-patch.ts';
import { parsePatch } from '../../encoding/json/parse-patch.ts';
import { Update } from '../../encoding/json/update/update.ts';
import { clientError } from '../errors.ts';
import { JSON_TYPE, wireType } from '../fields.ts';
import type { RawEntry } from '../results.ts';
import type { TransactionAppendOptions, TransactionUpdateOptions } from './transaction.ts';

type BufferedPatch = TransactionUpdateOptions & { readonly changes: Uint8Array } & (
    | { readonly patch: Uint8Array }
    | { readonly update: Uint8Array }
  );

/** For a read of its counter, an append is an increment. */
export type BufferedAppend = TransactionAppendOptions &
  Pick<RawEntry, 'bytes' | 'contentType'> & { readonly append: string; readonly counter: Uint8Array };

export type BufferedUpdate = { readonly ttlSeconds?: number } & (
  | BufferedPatch
  | BufferedAppend
  | { readonly increment: Uint8Array; readonly path: string; readonly by: number; readonly createParents: true }
);

/** Bounds the memory of the client. The node enforces its own limit of a value at the commit. */
const MAX_VALUE_BYTES = 64 << 20;

/** Returns what a read finds after the update. Throws the error with which the node would reject the commit. */
export function updatedEntry(entry: RawEntry | null, update: BufferedUpdate, nowMs: number): RawEntry {
  if ('append' in update) {
    return updatedEntry(entry, { increment: update.counter, path: '', by: 1, createParents: true }, nowMs);
  }
  const { ttlSeconds } = update;
  try {
    if ('changes' in update) return withTtl(patchedEntry(entry, update), ttlSeconds, nowMs);
    const found = entry && { value: entry.bytes, contentType: wireType(entry.contentType) };
    const incremented = withBytes(entry, incrementedValue(update, found, MAX_VALUE_BYTES).value);
    return entry === null ? withTtl(incremented, ttlSeconds, nowMs) : incremented;
  } catch (error) {
    // The package of the client alone has no dependencies, and only `$regex` in `$pull` loads one.
    if (!(error instanceof CairnError) && 'update' in update && Buffer.from(update.changes).includes('$regex')) {
      const problem = 'a read after a $pull with $regex needs the package re2js, which could not be loaded';
      throw new TypeError(`${problem}; install it, or read the key before the update`, { cause: error });
    }
    throw clientError(errorOrThrow(error));
  }
}

/** A ttl begins only at the commit. A read shows the end that the ttl would have after a commit at this moment. */
export function withTtl(entry: RawEntry, ttlSeconds: number | undefined, nowMs: number): RawEntry {
  return ttlSeconds ? { ...entry, expiresAt: new Date(nowMs + ttlSeconds * 1000) } : entry;
}

function patchedEntry(entry: RawEntry | null, change: BufferedPatch): RawEntry {
  const { changes, ttlSeconds, upsert } = change;
  const patchFormat = new JsonText(changes, 1).isArray(0) ? 'json' : 'merge';
  const patch = parsePatch('update' in change ? 'update' : patchFormat, changes);
  const isTouch = ttlSeconds !== undefined && patch.isEmpty;
  if (entry === null) {
    const creates = (patch instanceof MergePatch && !isTouch) || (patch instanceof Update && upsert);
    if (creates) return withBytes(null, patch.apply(null, MAX_VALUE_BYTES));
    const creators = 'only a merge patch with members or an update with upsert creates one';
    throw new CairnError('key_not_found', `there is no value to patch; ${creators}`);
  }
  if (isTouch) return { bytes: entry.bytes, contentType: entry.contentType, revision: 0 };
  if (entry.contentType !== JSON_TYPE) {
    throw new CairnError(
      'patch_failed',
      `only JSON values can be patched, but this value has the type ${entry.contentType}`,
    );
  }
  return withBytes(ttlSeconds === undefined ? entry : null, patch.apply(entry.bytes, MAX_VALUE_BYTES));
}

/** Keeps the expiry of `before`. */
function withBytes(before: RawEntry | null, bytes: Uint8Array): RawEntry {
  return { bytes, contentType: JSON_TYPE, revision: 0, ...(before?.expiresAt && { expiresAt: before.expiresAt }) };
}
