import { CairnError } from '../../base/errors.ts';
import type { Revision } from '../../base/times.ts';
import type { RequestFields } from '../../encoding/codec/client-protocol.ts';
import type { State, Version } from './state.ts';

/** Makes a write a compare-and-swap. All members that are set must hold. */
export interface Condition {
  /** The current revision is one of these. */
  readonly revisions?: readonly Revision[];
  /** The key exists (`If-Match: *`). */
  readonly exists?: true;
  /** The key is absent (`If-None-Match: *`). */
  readonly absent?: true;
  /** Nobody has written or deleted the key above this revision. */
  readonly unchangedSince?: Revision;
  /** For a patch or a delete, a value that matches this filter overrides the other members (filter-condition.ts). */
  readonly orFilter?: string;
}

const WEAK_ETAG_HINT =
  'A proxy that compresses responses changes their ETags, for example to W/"7": turn that compression off ' +
  '(`gzip off` in nginx), or send the revision of the body in double quotes';

type ConditionFields = NonNullable<NonNullable<RequestFields['put']>['condition']>;

/** Returns null if the condition holds. `version` is what `state` has just read. */
export function failureOf(
  { revisions, exists, absent, unchangedSince = Infinity }: Condition,
  version: Version | null,
  { lastChange }: State,
): CairnError | null {
  const current = version?.revision ?? 0;
  if (lastChange > unchangedSince) {
    const text =
      `the write was rejected, because the key has changed since revision ${unchangedSince}, ` +
      `at revision ${lastChange}`;
    return new CairnError('precondition_failed', text, { extra: { currentRevision: current } });
  }
  const holds =
    (exists !== true || current !== 0) &&
    (absent !== true || current === 0) &&
    (revisions === undefined || (current !== 0 && revisions.includes(current)));
  if (holds) return null;
  const found = current === 0 ? 'no value' : `revision ${current}`;
  // Such a condition comes from If-Match. Another node sends it with both flags.
  const hasNoRevision = revisions?.length === 0 || (exists === true && absent === true);
  const presence = exists === true ? 'an existing key' : 'an absent key';
  const expected = revisions === undefined ? presence : `revision ${revisions.join(' or ')}`;
  const message = hasNoRevision
    ? `If-Match must be a revision as a strong ETag, such as "7"; the key has ${found}. ${WEAK_ETAG_HINT}`
    : `expected ${expected}, found ${found}`;
  return new CairnError('precondition_failed', message, { extra: { currentRevision: current } });
}

export function conditionFields(condition: Condition | null): ConditionFields | null {
  if (condition === null) return null;
  // An empty list would arrive as no list at all. This condition holds for no key either.
  if (condition.revisions?.length === 0) return { exists: true, absent: true };
  const { revisions = [], exists = false, absent = false, unchangedSince = 0, orFilter } = condition;
  return { revisions: [...revisions], exists, absent, unchangedSince, ...(orFilter && { orFilter }) };
}

export function conditionOf(fields: ConditionFields | null | undefined): Condition | null {
  if (!fields) return null;
  const revisions = fields.revisions ?? [];
  return {
    ...(revisions.length > 0 ? { revisions } : {}),
    ...(fields.exists ? { exists: true as const } : {}),
    ...(fields.absent ? { absent: true as const } : {}),
    ...(fields.unchangedSince ? { unchangedSince: fields.unchangedSince } : {}),
    ...(fields.orFilter ? { orFilter: fields.orFilter } : {}),
  };
}
