import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { AccessChange, AuthConfig } from '../../../../src/database/access/auth-config.ts';
import { AuthService } from '../../../../src/server/api/etcd/auth/auth-service.ts';
import type { MethodCaller, MethodHost } from '../../../../src/server/api/etcd/method.ts';
import { peopledAccess } from '../../../database/access/memory-access.ts';

const CALLS: Readonly<Record<string, (auth: AuthService) => Promise<void>>> = {
  'creates no user': (auth) => auth.addUser('eve', 'password of a thief'),
  'changes no password': (auth) => auth.changePassword('ann', 'password of a thief'),
};

for (const [what, call] of Object.entries(CALLS)) {
  test(`Rule rights-have-bounded-staleness: a token revoked during etcd's password hash ${what}`, async () => {
    const calls = peopledAccess();
    const { access, known, logins } = calls;
    const { users } = known.set!;
    const identity = known.identify(calls.tokenOf('root'));
    logins.hash = async () => {
      const { tokenId: id, expiresAtMs } = identity.proof;
      calls.apply({ what: 'no-token', id, nowMs: calls.now, expiresAtMs });
      return 'hash';
    };
    // Like the leader, this function does not see the token.
    const update = (by: string, plan: (config: AuthConfig) => AccessChange) => access.change(by, plan(known.set!));
    const accessCalls: MethodHost['accessCalls'] = { ...calls, access: { ...access, update } };
    const auth = new AuthService({ accessCalls } as MethodHost, { identity } as MethodCaller);
    await assert.rejects(call(auth), { code: 'unauthenticated' });
    assert.deepEqual(known.set!.users, users);
  });
}
