// What the management routes share with etcd's service Auth. This file loads no code of the HTTP routes.

import type { Stored } from '../../../../database/access/access.ts';
import { FOREIGN_USER_NAME, type AccessChange, type AuthConfig } from '../../../../database/access/auth-config.ts';
import { describedChange } from '../../../../database/access/described-change.ts';
import type { AnswerTarget } from '../../http/response/answer.ts';
import { asCairnError, statusOf } from '../../problem.ts';
import type { AccessCalls } from './calls.ts';

export const MAX_ACCESS_BODY_BYTES: number = 64 << 10;
export const FOR_USERS = { right: 'user', isAboutAccess: true } as const;
export const FOR_ADMINS = { ...FOR_USERS, right: 'admin' } as const;
export const ROLE_NAME = /^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$/;
export const LOCAL_USER_NAME = /^[A-Za-z0-9][A-Za-z0-9._@-]{0,62}$/;
export const USER_NAME: RegExp = new RegExp(`${LOCAL_USER_NAME.source}|${FOREIGN_USER_NAME.source}`);

/** Records the outcome of `storing`. `sent` returns the change, or null if none was sent to the leader. */
export async function recorded(
  { onChanged }: AccessCalls,
  { identity, address, requestId }: Pick<AnswerTarget, 'identity' | 'address' | 'requestId'>,
  storing: Promise<Stored>,
  sent: () => AccessChange | null,
): Promise<Stored> {
  const by = { user: identity?.user ?? null, address, requestId };
  const record = (outcome: 'ok' | 'unknown'): void => {
    const wanted = sent();
    if (wanted !== null) onChanged({ ...describedChange(wanted), ...by, outcome });
  };
  try {
    const done = await storing;
    record('ok');
    return done;
  } catch (error) {
    // A refused change has changed nothing.
    if (statusOf(asCairnError(error).code) >= 500) record('unknown');
    throw error;
  }
}

export async function configOf({ access }: AccessCalls): Promise<Pick<AuthConfig, 'users' | 'roles' | 'tokens'>> {
  return (await access.latest()) ?? { users: [], roles: [], tokens: [] };
}
