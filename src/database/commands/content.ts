// Single writes and transactions both compute what a key will hold: a value, its content type and its expiry. This file
// has that *content*, and the two computations that they share: converting an expiry, and applying a patch.
//
// An expiry has two forms. A request gives a ttl or a time (`expiry`), whereas a stored record has the revision at
// which it expires (`expiresAt`). A ttl counts from the revision of the write, which a transaction learns only at its
// commit. So a content keeps the requested form until `expiryOf` converts it.

import { endOfTtlAhead, expiryRevisionAt, NO_STEPS, offsetMsAt, type ClockSteps } from '../../base/clock-steps.ts';
import { CairnError } from '../../base/errors.ts';
import { REVISIONS_PER_MS, type Revision } from '../../base/times.ts';
import { MAX_REVISION } from '../../replication/groups/revision-clock.ts';
import { JsonPatch } from '../../encoding/json/json-patch.ts';
import type { ParsedPatch } from '../../encoding/json/parse-patch.ts';
import { Update } from '../../encoding/json/update/update.ts';
import { recordContentType, recordExpiresAt } from '../../storage/lsm/record.ts';
import type { Expiry, Patch } from './command.ts';
import { payloadOf, type State, type Version } from './state.ts';

/** What a key holds, or what a write puts there. */
export interface Content {
  /** JSON text, or raw bytes when `contentType` is not ''. */
  readonly value: Uint8Array;
  readonly contentType: string;
  /** The ttl or the time that the write requests. Null means that `expiresAt` applies. */
  readonly expiry: Expiry | null;
  /** The revision at which the stored value expires, or 0 for never. */
  readonly expiresAt: Revision;
}

/** The content that a read in a transaction returns. */
export interface FoundContent extends Content {
  /** The revision of the value, or 0 if the transaction itself has written it. */
  readonly revision: Revision;
  /** Replaces `expiresAt` in a read-only transaction, whose reads have already converted the expiry to a time. */
  readonly expiresAtMs?: number;
}

/** The result of an operation. The transaction's own revision may not be known yet. */
export type OperationResult =
  | { readonly kind: 'written' }
  | { readonly kind: 'deleted'; readonly deleted: boolean }
  | { readonly kind: 'found'; readonly found: FoundContent | null };

/** Copies a value into Node's buffer pool. A separate array would cost 0.8 us, and commands are short-lived. */
export function copyValue(value: Uint8Array): Uint8Array {
  return Buffer.from(value);
}

/** Decodes a stored version. The value is not copied, so it is valid only as long as the version's bytes. */
export function contentOf(version: Version): Content {
  const contentType = recordContentType(version.bytes, version.recordStart);
  const expiresAt = recordExpiresAt(version.bytes, version.recordStart);
  return { value: payloadOf(version), contentType, expiry: null, expiresAt };
}

/** What is needed to turn a ttl or a time into a revision. */
export type ExpiryClock = Pick<State, 'clockLag' | 'clockSteps' | 'currentClockSteps'>;

/** A clock without lag that has these steps. */
export function expiryClockOf(clockSteps: ClockSteps = NO_STEPS): ExpiryClock {
  return { clockLag: 0, clockSteps, currentClockSteps: () => clockSteps };
}

/** Returns when the content expires if `revision` writes it, or 0 for never. */
export function expiryOf({ expiry, expiresAt }: Content, revision: Revision, clock: ExpiryClock): Revision {
  if (expiry !== null) return endOf(expiry, revision, clock);
  return expiresAt === 0 ? 0 : Math.max(expiresAt, revision);
}

/**
 * Converts a requested expiry to a revision. Returns 0 for never, and otherwise at least `revision`, that of the write.
 * So a time in the past gives a record that expires at once, and hides older versions as a tombstone does.
 */
export function endOf({ ttlSeconds, expiresAtMs }: Expiry, revision: Revision, clock: ExpiryClock): Revision {
  if (ttlSeconds === 0 && expiresAtMs === 0) return 0;
  const end =
    expiresAtMs > 0
      ? expiryRevisionAt(clock.currentClockSteps(), expiresAtMs, revision)
      : endOfTtl(Math.ceil(ttlSeconds * 1000), revision, clock);
  return Math.min(Math.max(end, revision), MAX_REVISION);
}

function endOfTtl(ttlMs: number, revision: Revision, { clockLag, clockSteps }: ExpiryClock): Revision {
  if (offsetMsAt(clockSteps, revision) === 0) return revision + clockLag + ttlMs * REVISIONS_PER_MS;
  return endOfTtlAhead(clockSteps, ttlMs, revision);
}

/**
 * Applies a patch to a key's content, which is null for an absent key. An empty patch with an expiry changes only the
 * expiry. The caller must check the write's condition.
 *
 * Throws `key_not_found`, `patch_failed` or `too_large`.
 */
export function patchedContent(
  { upsert, expiry }: Patch,
  parsed: ParsedPatch,
  found: Content | null,
  maxBytes: number,
): Content {
  if (expiry !== null && parsed.isEmpty) {
    if (found !== null) return { ...found, expiry };
    if (upsert !== true) throw new CairnError('key_not_found', 'cannot set the expiry of a key that does not exist');
  }
  if (found === null && parsed instanceof Update && upsert !== true) {
    throw new CairnError('key_not_found', 'there is no value to update; with upsert, the update would create one');
  }
  const value = patchedValue(parsed, found, maxBytes);
  return { value, contentType: '', expiry, expiresAt: found?.expiresAt ?? 0 };
}

function patchedValue(patch: ParsedPatch, found: Content | null, maxBytes: number): Uint8Array {
  if (found === null) {
    if (!(patch instanceof JsonPatch)) return patch.apply(null, maxBytes);
    throw new CairnError('key_not_found', 'there is no value to patch; a merge patch would create one');
  }
  if (found.contentType === '') return patch.apply(found.value, maxBytes);
  throw new CairnError(
    'patch_failed',
    `only JSON values can be patched, but this value has the type ${found.contentType}`,
  );
}
