import assert from 'node:assert/strict';
import { test } from 'node:test';
import { StagedCluster } from '../../../sim/cluster/staged-cluster.ts';

test('Rule access-updates-are-atomic: each concurrent update of a role takes effect exactly once', async (t) => {
  const world = new StagedCluster(1, { nodes: 3, groups: 1 });
  t.after(() => world.cluster.stopAll());
  await world.start();
  const { access } = world.host('n1').running!.node;
  const root = { name: 'root', password: 'hash', isReset: false, key: access.newKey() };
  await world.run(access.change('', { what: 'administrator', ...root }));
  const rules = ['a', 'b', 'c', 'd', 'e', 'f'].map((key) => ({ key, rights: ['read'] }) as const);
  let plans = 0;
  const updates = rules.map((rule, i) =>
    world.cluster.hosts[i % 3]!.running!.node.access.update('', ({ roles }) => {
      plans++;
      const allow = roles.find(({ name }) => name === 'app')?.allow ?? [];
      return { what: 'role', role: { name: 'app', allow: [...allow, rule] } };
    }),
  );
  await world.run(Promise.all(updates));
  const { roles } = (await world.run(access.latest()))!;
  assert.deepEqual(new Set(roles.find(({ name }) => name === 'app')!.allow), new Set(rules));
  assert.ok(plans > rules.length, 'some updates conflict');
});
