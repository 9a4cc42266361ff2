import type { Role } from '../../base/roles.js';
import { ApiError, query, requestJson } from './request.js';

export interface User {
  readonly name: string;
  readonly roles: readonly string[];
  readonly hasPassword: boolean;
}

export interface Token {
  readonly id: string;
  readonly user: string;
  readonly note: string;
  readonly createdAt: string;
  readonly expiresAt: string;
}

export interface AccessChange {
  /** Nodes that do not know the change yet. */
  readonly pending?: readonly string[];
}

export interface UserChange {
  readonly roles?: readonly string[];
  readonly password?: string;
  readonly currentPassword?: string;
}

export interface TokenRequest {
  readonly user: string;
  readonly note: string;
  /** How long the token is valid, in seconds. */
  readonly ttl: number;
}

/** The only answer that has the token itself. */
export interface NewToken extends AccessChange {
  readonly user: string;
  readonly token: string;
  readonly expiresAt: string;
}

export interface RightQuestion {
  readonly user: string;
  readonly right: string;
  readonly key?: string;
  readonly prefix?: string;
}

export type Kind = 'users' | 'roles' | 'tokens';

export const AUTH = '/api/v1/auth';

export function accessPath(kind: Kind, name?: string): string {
  return `${AUTH}/${kind}${name === undefined ? '' : `/${encodeURIComponent(name)}`}`;
}

async function list<T>(kind: Kind, signal: AbortSignal): Promise<readonly T[]> {
  return (await requestJson<{ items: T[] }>('GET', accessPath(kind), { signal })).items;
}

export const readUsers = (signal: AbortSignal): Promise<readonly User[]> => list('users', signal);
export const readRoles = (signal: AbortSignal): Promise<readonly Role[]> => list('roles', signal);
export const readTokens = (signal: AbortSignal): Promise<readonly Token[]> => list('tokens', signal);

/**
 * Rejects unless the user or role is as the page has shown it; `shown` null: there was none. The
 * API has no conditions for these writes, so a change in the moment between this read and the write
 * is not noticed.
 */
export async function mustBeUnchanged(kind: 'users' | 'roles', name: string, shown: User | Role | null): Promise<void> {
  const found = await requestJson<unknown>('GET', accessPath(kind, name)).catch((error: unknown) => {
    if (error instanceof ApiError && error.code === 'name_not_found') return null;
    throw error;
  });
  if (JSON.stringify(found) === JSON.stringify(shown)) return;
  const what = shown === null ? `${name} exists already` : `somebody has changed ${name} meanwhile`;
  throw new ApiError(0, 'changed_meanwhile', `${what}. Close this and open it from the list`);
}

export function setUser(name: string, change: UserChange): Promise<AccessChange> {
  return requestJson('PUT', accessPath('users', name), { body: JSON.stringify(change) });
}

export function setRole({ name, ...role }: Role): Promise<AccessChange> {
  return requestJson('PUT', accessPath('roles', name), { body: JSON.stringify(role) });
}

export function createToken(wanted: TokenRequest): Promise<NewToken> {
  return requestJson('POST', accessPath('tokens'), { body: JSON.stringify(wanted) });
}

/** Deletes a user or a role, or revokes a token. */
export function remove(kind: Kind, name: string): Promise<AccessChange> {
  return requestJson('DELETE', accessPath(kind, name));
}

export function setAuthentication(enabled: boolean): Promise<AccessChange> {
  return requestJson('PUT', AUTH, { body: JSON.stringify({ enabled }) });
}

export function replaceSigningKeys(): Promise<AccessChange> {
  return requestJson('POST', `${AUTH}/keys`);
}

export function questionPath(question: RightQuestion): string {
  return `${AUTH}/can-i${query({ ...question })}`;
}

export function askRight(question: RightQuestion): Promise<{ readonly allowed: boolean; readonly reason?: string }> {
  return requestJson('GET', questionPath(question));
}
