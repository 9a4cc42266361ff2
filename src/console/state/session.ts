import { computed, signal } from '@preact/signals';
import type { Session, SessionRule } from '../../client/management/bodies.ts';
import * as calls from '../../client/management/calls.ts';
import { mirroredPrefixes } from '../api/mirror.ts';
import { ApiError, isLoginNeeded, send } from '../api/request.ts';
import { useLoaded } from './poll.ts';
import { settings } from './settings.ts';

export type Right = 'read' | 'write' | 'metrics' | 'backup' | 'feeds' | 'admin';

const READ_ONLY = 'The console is in read-only mode';

export const session = signal<Session | null>(null);

/** True from a change of the user until the page has loaded again. Nothing is shown meanwhile. */
export const isRestarting = signal(false);

/** The user whose data this page may hold. It is null for an anonymous user, and undefined until the node has told. */
let pageUser: string | null | undefined;

/** All tabs of a browser share the login cookie, so they tell each other when it changes. */
const tabs = new BroadcastChannel('cairn.user');
tabs.addEventListener('message', ({ data }) => (data === 'logout' ? restart() : checkSession()));
// The cookie also holds for the other ports of this host, whose tabs the channel does not reach.
addEventListener('focus', checkSession);

export function checkSession(): void {
  loadSession().catch(() => {
    // The views say what is wrong.
  });
}

/** Loads the page again, which drops every cache, draft and request of the previous user, wherever it is kept. */
function restart(): void {
  isRestarting.value = true;
  // The address names the keys and filters of the previous user. A link that has led to the login is kept.
  if (typeof pageUser === 'string') history.replaceState(null, '', location.pathname);
  location.reload();
}

/** Rejects if the node can't identify the user. */
export async function loadSession(): Promise<void> {
  const found = await send(calls.getSession);
  const user = found.initialized && !found.required ? await optionalUser() : found.user;
  // While no login is required, everybody may see what an anonymous user has seen.
  const isPublic = pageUser === undefined || (pageUser === null && !found.required);
  if (user !== pageUser && !isPublic) return restart();
  pageUser = user;
  session.value = { ...found, user };
}

/** Returns the user who has logged in while authentication is off. Only calls about access reveal that user. */
async function optionalUser(): Promise<string | null> {
  try {
    return (await send(calls.checkRight({ right: 'admin' }), { isLoginOptional: true })).user;
  } catch (error) {
    if (error instanceof ApiError && error.code === 'unauthenticated') return null;
    throw error;
  }
}

export async function logIn(user: string, password: string): Promise<void> {
  await send(calls.logIn({ user, password, cookie: true }), { isRead: true });
  await beginSession('password');
}

/** The node keeps the token in a cookie that scripts can't read. An edge has no other login. */
export async function logInWithToken(token: string): Promise<void> {
  if (!/^[\w.-]+$/.test(token)) throw new ApiError(0, 'unauthenticated', 'A token has only letters, digits and ._-');
  await send(calls.setTokenCookie, { headers: { Authorization: `Bearer ${token}` }, isRead: true });
  await beginSession('token');
}

async function beginSession(proof: 'password' | 'token'): Promise<void> {
  if ((await optionalUser()) === null) {
    const reason = `The ${proof} is right, but browsers keep a login only on pages with https:// or from the same machine.`;
    throw new ApiError(0, 'no_cookie', reason);
  }
  tabs.postMessage('login');
  // If the first request for the session has failed, the page may hold the data of an unknown user.
  pageUser ??= null;
  await loadSession();
  isLoginNeeded.value = false;
}

export async function logOut(): Promise<void> {
  await send(calls.logOut, { isRead: true });
  tabs.postMessage('logout');
  restart();
}

/** The only keys and prefixes that the user may read, or null: the user may read all. */
const allowed = computed(() => {
  // The console browses by prefix, so it cannot offer the keys of a range rule.
  const rules = session.value?.allow?.filter((rule) => rule.rights?.includes('read') && !('start' in rule));
  return rules === undefined || rules.some(({ prefix }) => prefix === '') ? null : rules;
});

/** What the user may read and this node has, or null: all keys. */
export const readable = computed((): readonly SessionRule[] | null => {
  const prefixes = mirroredPrefixes.value;
  if (prefixes === null) return allowed.value;
  const rules = allowed.value ?? [{ prefix: '' }];
  const whole = prefixes.filter((mirrored) =>
    rules.some(({ prefix }) => prefix !== undefined && mirrored.startsWith(prefix)),
  );
  const parts = rules.filter(({ prefix, key }) =>
    prefixes.some((mirrored) => !whole.includes(mirrored) && (prefix ?? key ?? '').startsWith(mirrored)),
  );
  return [...whole.map((prefix) => ({ prefix })), ...parts];
});

/** Whether the user has the right, at least for some keys. It is true for all rights while the session is unknown. */
export function hasRight(right: Right): boolean {
  const rules = session.value?.allow;
  if (rules === undefined) return true;
  if (right === 'read' || right === 'write') return rules.some(({ rights = [] }) => rights.includes(right));
  return rules.some(({ cluster = [] }) => cluster.includes(right) || cluster.includes('admin'));
}

interface Target {
  readonly key?: string;
  readonly prefix?: string;
}

/** Why the user may not do something, or null. */
export function useBlocked(right: Right, target: Target = {}): string | null {
  const reason = useMissingRight(right, target);
  const isChange = right === 'write' || right === 'admin';
  return isChange && settings.isReadOnly.value ? READ_ONLY : reason;
}

/**
 * Why the user may not change users, roles, tokens, feeds or the backup, or null. `right` null:
 * every user may.
 */
export function useAccessBlocked(right: 'admin' | 'backup' | 'feeds' | null): string | null {
  const { user = null, initialized = false } = session.value ?? {};
  const reason = useRefusal(user, right, {});
  if (settings.isReadOnly.value) return READ_ONLY;
  return initialized && user === null ? 'Log in first' : reason;
}

/**
 * Works like `useBlocked`, for an action that changes nothing and so is allowed in read-only mode.
 */
export function useMissingRight(right: Right, target: Target = {}): string | null {
  return useRefusal(session.value?.required === true ? session.value.user : null, right, target);
}

/** Asks the node, if there is a user and a right. */
function useRefusal(user: string | null, right: Right | null, { key, prefix }: Target): string | null {
  const call = user === null || right === null ? null : calls.checkRight({ right, key, prefix });
  // If this request fails, the node refuses the action itself, with its reason.
  const { value } = useLoaded(call && ((stopped) => send(call, { signal: stopped })), [user, call?.path]);
  return value?.allowed === false ? `${user} lacks the right "${right}" here` : null;
}
