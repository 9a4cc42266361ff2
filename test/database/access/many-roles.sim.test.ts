import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Role } from '../../../src/base/roles.ts';
import { changed } from '../../../src/database/access/auth-config.ts';
import { peopledAccess } from './memory-access.ts';

function roleOf(name: string): Role {
  return { name, allow: [{ prefix: `tenants/${name}/`, rights: ['read', 'write'] }], rateLimit: '1000/s' };
}

test('1,000 users fit, each with a password, its own role and two tokens', () => {
  const { known, now } = peopledAccess();
  const set = known.set!;
  const names = Array.from({ length: 998 }, (_, i) => String(i).padStart(36, '0'));
  const users = names.map((name) => ({ name, password: 'h'.repeat(100), roles: [name], since: 1000 }));
  const token = { id: 't'.repeat(18), note: 'n'.repeat(40), createdAtMs: now, expiresAtMs: now };
  const tokens = [...names, ...names].map((user) => ({ ...token, user }));
  const full = { ...set, users: [...users, ...set.users], roles: [...names.map(roleOf), ...set.roles], tokens };
  assert.equal(changed(full, { what: 'role', role: roleOf('shared') }, now)!.roles.length, 1001);
});
