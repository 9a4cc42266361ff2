import type { AccessChange } from './auth-config.ts';

/** A change without its secrets, for logging. */
export type DescribedChange = Readonly<Record<string, unknown>> & { readonly change: string };

export function describedChange(change: AccessChange): DescribedChange {
  switch (change.what) {
    case 'administrator': {
      const { name, isReset } = change;
      const what = isReset ? 'administrator reset' : 'first administrator made';
      return { change: what, name };
    }
    case 'user': {
      const { name, roles, password } = change;
      return {
        change: 'user set',
        name,
        ...(roles !== undefined && { roles }),
        hasNewPassword: password !== undefined,
      };
    }
    case 'role':
      return { change: 'role set', ...change.role };
    case 'token': {
      const { id, user: owner, expiresAtMs } = change.token;
      return { change: 'token made', id, owner, expiresAt: new Date(expiresAtMs).toISOString() };
    }
    case 'no-user':
      return { change: 'user removed', name: change.name };
    case 'no-role':
      return { change: 'role removed', name: change.name };
    case 'no-token':
      return { change: 'token revoked', id: change.id };
    case 'enabled':
      return { change: change.isEnabled ? 'authentication enabled' : 'authentication disabled' };
    case 'key':
      return { change: change.isOnly ? 'all signing keys replaced' : 'signing key added', id: change.key.id };
  }
}
