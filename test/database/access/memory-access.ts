import { randomFillSync } from 'node:crypto';
import type { Access } from '../../../src/database/access/access.ts';
import { changed, type AccessChange, type AuthConfig } from '../../../src/database/access/auth-config.ts';
import { Authenticator, type AuthenticatorOptions } from '../../../src/database/access/authenticator.ts';
import { Logins } from '../../../src/database/access/logins.ts';
import type { Clock } from '../../../src/ports/clock.ts';
import type { Passwords } from '../../../src/ports/passwords.ts';
import type { AccessCalls, RecordedChange } from '../../../src/server/api/operations/management/calls.ts';

/** Quick, and not secret. */
export const PLAIN_PASSWORDS: Passwords = {
  hash: async (password) => `hash of ${password}`,
  verify: async (hash, password) => hash === `hash of ${password}`,
};

export const DIRECTORY_TOKEN = 'first-token';
export const ADMIN_PASSWORD = 'correct horse';

export interface MemoryAccess extends AccessCalls {
  readonly access: AccessCalls['access'] & Pick<Access, 'refuseOnEdge'>;
  readonly known: Authenticator;
  readonly logins: Logins;
  readonly clock: Clock;
  /** In milliseconds. Tests move it. */
  now: number;
  /** What was recorded of the changes that came over HTTP. */
  readonly recorded: RecordedChange[];
  apply(change: AccessChange): AuthConfig | null;
  /** The token of a new login. */
  tokenOf(user: string): string;
}

/** Users and rights without a cluster. */
export function memoryAccess(options: Partial<AuthenticatorOptions> = {}): MemoryAccess {
  const memory = { now: Date.UTC(2026, 0, 1) };
  const clock = {
    wallMs: () => memory.now,
    monotonicMs: () => memory.now,
    setTimer: () => ({ cancel: () => undefined }),
    defer: (callback: () => void) => queueMicrotask(callback),
  };
  const known = new Authenticator({
    clusterId: 'c1',
    clock,
    isForced: false,
    maxAgeMs: Infinity,
    foreign: null,
    isBehind: false,
    ...options,
  });
  let set: AuthConfig | null = null;
  const apply = (change: AccessChange): AuthConfig | null => {
    const next = changed(set, change, memory.now);
    if (next !== null) known.changed((set = next));
    return set;
  };
  const randomText = (length: number): string => randomFillSync(Buffer.alloc(length)).toString('base64url');
  const access: AccessCalls['access'] & Pick<Access, 'refuseOnEdge'> = {
    known,
    latest: async () => set,
    change: async (_by, change) => ({ epoch: apply(change)?.epoch ?? 0, pending: [] }),
    update: (by, plan) => access.change(by, plan(set!)),
    newKey: () => ({ id: randomText(6), seed: randomText(32), createdAtMs: memory.now }),
    randomText,
    refuseOnMirror: () => undefined,
    refuseOnEdge: () => undefined,
  };
  const recorded: RecordedChange[] = [];
  return Object.assign(memory, {
    access,
    recorded,
    onChanged: (change: RecordedChange) => void recorded.push(change),
    known,
    apply,
    clock,
    logins: new Logins(access, PLAIN_PASSWORDS, clock),
    directoryToken: {
      kindOf: (token: string) => (token === DIRECTORY_TOKEN ? ('first' as const) : null),
      used: () => undefined,
    },
    tokenOf: (user: string) => {
      const { since } = set!.users.find(({ name }) => name === user)!;
      // A random id could begin like that of a listed token.
      return known.tokenFor(user, `l-${randomText(6)}`, memory.now + 3_600_000, since);
    },
  });
}

/** With an administrator `root`, and `ann`, who may read `orders/`. Authentication is on. */
export function peopledAccess(options: Partial<AuthenticatorOptions> = {}): MemoryAccess {
  const access = memoryAccess(options);
  const password = `hash of ${ADMIN_PASSWORD}`;
  access.apply({
    what: 'administrator',
    name: 'root',
    password,
    isReset: false,

    key: access.access.newKey(),
  });
  access.apply({ what: 'role', role: { name: 'clerk', allow: [{ prefix: 'orders/', rights: ['read'] }] } });
  access.apply({ what: 'user', name: 'ann', password, roles: ['clerk'] });
  access.apply({ what: 'enabled', isEnabled: true });
  return access;
}
