import { endOfTtlAhead, expiryRevisionAt, NO_STEPS, offsetMsAt, type ClockSteps } from '../../base/clock-steps.js';
import { CairnError } from '../../base/errors.js';
import { REVISIONS_PER_MS, type Revision } from '../../base/times.js';
import { MAX_REVISION } from '../../replication/groups/revision-clock.js';
import { JsonPatch } from '../../encoding/json/json-patch.js';
import { MergePatch } from '../../encoding/json/merge-patch.js';
import { recordContentType, recordExpiresAt } from '../../storage/lsm/record.js';
import type { Expiry, Patch } from './command.js';
import { payloadOf, type State, type Version } from './state.js';

/** What a key holds, or what a write puts there. */
export interface Content {
  /** JSON text, or raw bytes when `contentType` is not ''. */
  readonly value: Uint8Array;
  readonly contentType: string;
  /** A ttl counts from the revision of the write. Null means that `expiresAt` applies. */
  readonly expiry: Expiry | null;
  /** When the value expires, or 0 for never. */
  readonly expiresAt: Revision;
}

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

/**
 * Copies into Node's buffer pool: an array of its own costs 0.8 us, and commands are short-lived.
 */
export function copyValue(value: Uint8Array): Uint8Array {
  return Buffer.from(value);
}

/** The value is a view, valid as long as the version. */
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
 * Returns 0 for never, otherwise at least `revision`. A record that expires at its own revision
 * hides older versions, as a tombstone does.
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
 * Applies a patch to a key's content, which is null for an absent key. The caller checks the
 * condition. `onWork` gets the bytes that the patch has read and written beside the value. Throws
 * `key_not_found`, `patch_failed`, `too_large`, or what is wrong with the patch.
 */
export function patchedContent(
  { format, patch, expiry }: Patch,
  found: Content | null,
  maxBytes: number,
  onWork: (bytes: number) => void = () => undefined,
): Content {
  const parsed = format === 'merge' ? new MergePatch(patch) : new JsonPatch(patch);
  if (expiry !== null && parsed.isEmpty) {
    if (found !== null) return { ...found, expiry };
    throw new CairnError('key_not_found', 'cannot set the expiry of a key that does not exist');
  }
  const value = patched(parsed, found, maxBytes);
  onWork(value.length + (parsed instanceof JsonPatch ? parsed.readBytes : 0));
  return { value, contentType: '', expiry, expiresAt: found?.expiresAt ?? 0 };
}

function patched(patch: MergePatch | JsonPatch, found: Content | null, maxBytes: number): Uint8Array {
  if (found === null) {
    if (patch instanceof MergePatch) return patch.apply(null, maxBytes);
    throw new CairnError('key_not_found', 'there is no value to patch; a merge patch would create one');
  }
  if (found.contentType === '') return patch.apply(found.value, maxBytes);
  throw new CairnError(
    'patch_failed',
    `only JSON values can be patched, but this value has the type ${found.contentType}`,
  );
}
