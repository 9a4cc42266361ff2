// A node applies the patches and increments of a transaction at its commit. If the transaction's function reads such a
// key before that, the client applies them itself, with the code that nodes use.

import { CairnError, errorOrThrow } from '../../base/errors.js';
import { wire } from '../../encoding/codec/client-protocol.js';
import { incrementedValue } from '../../encoding/json/increment.js';
import { JsonPatch } from '../../encoding/json/json-patch.js';
import { MergePatch } from '../../encoding/json/merge-patch.js';
import { clientError } from '../errors.js';
import { JSON_TYPE, patchFields, wireType } from '../fields.js';
import type { RawEntry } from '../results.js';

export type Update = { readonly ttlSeconds?: number } & (
  | { readonly patch: Uint8Array; readonly changes: Uint8Array }
  | { readonly increment: Uint8Array; readonly path: string; readonly by: number; readonly createParents: true }
);

/** Bounds the memory of the client. The node enforces its own limit of a value at the commit. */
const MAX_VALUE_BYTES = 64 << 20;

/** Returns what a read finds after the update. Throws the error with which the node would reject the commit. */
export function updatedEntry(entry: RawEntry | null, update: Update, nowMs: number): RawEntry {
  const { ttlSeconds } = update;
  try {
    if ('patch' in update) return withTtl(patchedEntry(entry, update.changes, ttlSeconds), ttlSeconds, nowMs);
    const found = entry && { value: entry.bytes, contentType: wireType(entry.contentType) };
    const incremented = withBytes(entry, incrementedValue(update, found, MAX_VALUE_BYTES).value);
    return entry === null ? withTtl(incremented, ttlSeconds, nowMs) : incremented;
  } catch (error) {
    throw clientError(errorOrThrow(error));
  }
}

/** A ttl begins only at the commit. A read shows the end that the ttl would have after a commit at this moment. */
export function withTtl(entry: RawEntry, ttlSeconds: number | undefined, nowMs: number): RawEntry {
  return ttlSeconds ? { ...entry, expiresAt: new Date(nowMs + ttlSeconds * 1000) } : entry;
}

function patchedEntry(entry: RawEntry | null, changes: Uint8Array, ttlSeconds: number | undefined): RawEntry {
  const isMerge = patchFields(changes, undefined, 'patch').format === wire.PatchFormat.MERGE;
  const patch = isMerge ? new MergePatch(changes) : new JsonPatch(changes);
  const isTouch = ttlSeconds !== undefined && patch.isEmpty;
  if (entry === null) {
    if (patch instanceof MergePatch && !isTouch) return withBytes(null, patch.apply(null, MAX_VALUE_BYTES));
    throw new CairnError('key_not_found', 'there is no value to patch; only a merge patch with members creates one');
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
