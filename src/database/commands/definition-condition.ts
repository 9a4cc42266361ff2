// Conditional writes of users, roles and schemas. The node that received the request checks the condition against the
// latest version of the cluster setting. The leader stores the change only if the setting still has that epoch, so the
// leader needs to know nothing about the condition.

import { CairnError } from '../../base/errors.ts';
import type { Condition } from './condition.ts';

/** Throws `precondition_failed` unless the condition holds. `version` is undefined if `subject` does not exist. */
export function requireCondition(condition: Condition | null, subject: string, version: number | undefined): void {
  const problem = condition && problemOf(condition, version);
  if (problem !== null) throw new CairnError('precondition_failed', `${subject} ${problem}`);
}

function problemOf({ absent, revisions }: Condition, version: number | undefined): string | null {
  if (version === undefined) return absent ? null : 'does not exist; somebody may have deleted it';
  if (absent) return 'exists already';
  if (revisions === undefined || revisions.includes(version)) return null;
  return 'has changed since it was read; read it again, and repeat your change';
}
