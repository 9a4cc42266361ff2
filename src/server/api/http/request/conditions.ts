import { invalidRequest } from '../../../../base/errors.ts';
import type { Revision } from '../../../../base/times.ts';
import type { Condition } from '../../../../database/commands/condition.ts';
import type { AnswerTarget } from '../response/answer.ts';

/** One entity tag and the comma or the end after it (RFC 9110 section 8.8.3). */
const ENTITY_TAG = /[ \t]*(W\/)?"([\x21\x23-\x7e\x80-\xff]*)"[ \t]*(?:,|$)/y;

/**
 * The condition of the write whose headers the context has, or null. Tags that are no revisions
 * never match. Throws `invalid_request`.
 */
export function writeCondition({ context }: AnswerTarget): Condition | null {
  const { ifMatch, ifNoneMatch } = context.headers;
  if (ifMatch === '' && ifNoneMatch === '') return null;
  if (ifMatch !== '' && ifNoneMatch !== '') {
    throw invalidRequest('If-Match and If-None-Match cannot be combined');
  }
  if (ifNoneMatch !== '') {
    if (ifNoneMatch.trim() === '*') return { absent: true };
    throw invalidRequest(`If-None-Match: expected * on a write, found ${ifNoneMatch}`);
  }
  if (ifMatch.trim() === '*') return { exists: true };
  const revisions: Revision[] = [];
  for (const tag of entityTags(ifMatch, 'If-Match')) {
    const revision = tag.isWeak ? null : tagRevision(tag.opaque);
    // An error names revision 0 for an absent key, so a loop that retries with that revision would never end.
    if (revision === 0)
      throw invalidRequest('If-Match: no key has revision 0; for an absent key, send If-None-Match: *');
    if (revision !== null) revisions.push(revision);
  }
  return { revisions };
}

/**
 * Whether `If-None-Match` of a read names this revision, so that the answer is 304. Weak tags match
 * too (RFC 9110 section 13.1.2).
 */
export function namesRevision(ifNoneMatch: string, revision: Revision): boolean {
  if (ifNoneMatch.trim() === '*') return true;
  for (const tag of entityTags(ifNoneMatch, 'If-None-Match')) if (tagRevision(tag.opaque) === revision) return true;
  return false;
}

function entityTags(header: string, name: string): { isWeak: boolean; opaque: string }[] {
  const tags: { isWeak: boolean; opaque: string }[] = [];
  ENTITY_TAG.lastIndex = 0;
  while (ENTITY_TAG.lastIndex < header.length) {
    const match = ENTITY_TAG.exec(header);
    if (match === null) {
      throw invalidRequest(`${name}: expected * or a list of revisions in double quotes, found ${header}`);
    }
    tags.push({ isWeak: match[1] !== undefined, opaque: match[2]! });
  }
  return tags;
}

function tagRevision(opaque: string): Revision | null {
  if (!/^(?:0|[1-9]\d{0,15})$/.test(opaque)) return null;
  const revision = Number(opaque);
  return Number.isSafeInteger(revision) ? revision : null;
}
