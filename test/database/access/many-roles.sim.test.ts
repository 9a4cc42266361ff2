import assert from 'node:assert/strict';
import { test } from 'node:test';
import { StagedCluster } from '../../../sim/cluster/staged-cluster.js';
import type { Role } from '../../../src/base/roles.js';
import { changed } from '../../../src/database/access/auth-config.js';
import { peopledAccess } from './memory-access.js';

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

for (const version of [17, 18]) {
  test(`role 257 is ${version === 17 ? 'rejected' : 'stored'} at cluster version ${version}`, async (t) => {
    const world = new StagedCluster(1, { nodes: 1, groups: 1, replicationFactor: 1 });
    world.host('n1').highestVersion = version;
    await world.start();
    t.after(() => world.cluster.stopAll());
    const { access } = world.host('n1').running!.node;
    const store = (role: Role): Promise<unknown> => world.run(access.change('', { what: 'role', role }));
    for (let i = 0; i < 256; i++) await store({ name: `r${i}`, allow: [] });
    if (version === 17) await assert.rejects(store(roleOf('more')), { code: 'too_large', message: /version 18/ });
    else await store(roleOf('more'));
    await store(roleOf('r0'));
  });
}
