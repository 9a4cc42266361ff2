// What a source accepts from and for its standbys.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { AccessChange } from '../../../../src/database/access/auth-config.js';
import { REVISIONS_PER_MS } from '../../../../src/base/times.js';
import { StagedCluster } from '../../../../sim/cluster/staged-cluster.js';
import { staged } from '../../../../sim/cluster/mirrors/mirror-world.js';
import { assertRefused, DAY_MS, PAIR, stateOf } from './promotion-stories.js';

test('a beat with a revision that the source has not reached is refused or lowered, and does not stick', () =>
  staged(PAIR, async (world) => {
    const { a } = world;
    const beat = (standby: string, fields: object): Promise<unknown> => {
      const caller = { identity: null, prefixes: [''], standby, historyId: stateOf(a).history!.id };
      return world.run(a.node.mirror.source.beat(caller, fields).catch((error: unknown) => error));
    };
    world.cutLink();
    await world.pass(2000);
    const listed = (): unknown => a.status().standbys!.map(({ name, revision }) => [name, revision]);
    const before = listed();
    for (const revision of [a.node.host.now() + DAY_MS * REVISIONS_PER_MS, 2 ** 63]) {
      for (const name of ['b', 'new']) {
        for (const field of ['mark', 'neededFrom'])
          assertRefused(
            await beat(name, { [field]: revision }),
            'invalid_request',
            /the standby reports the later revision/,
          );
      }
    }
    await world.pass(100);
    assert.deepEqual(listed(), before);
    await beat('new', { mark: a.node.host.now() + 900 * REVISIONS_PER_MS });
    assert.ok(a.status().standbys![1]!.revision <= a.node.host.now());
  }));

for (const version of [11, 12]) {
  test(`a role with the right mirror or standby is ${version < 12 ? 'refused' : 'stored'} at cluster version ${version}`, async () => {
    const stage = new StagedCluster(1, { nodes: 1, groups: 1, replicationFactor: 1 });
    const host = stage.cluster.hosts[0]!;
    host.highestVersion = version;
    await stage.start();
    const { access } = host.running!.node;
    const change = (wanted: AccessChange): Promise<unknown> => stage.scheduler.run(access.change('', wanted), 10_000);
    await change({ what: 'administrator', name: 'root', password: 'a hash', isReset: false, key: access.newKey() });
    for (const right of ['mirror', 'standby'] as const) {
      const storing = change({ what: 'role', role: { name: right, allow: [{ cluster: ['metrics', right] }] } });
      const message = new RegExp(`the right "${right}" needs cluster version 12`);
      await (version < 12 ? assert.rejects(storing, { code: 'not_implemented', message }) : storing);
      assert.equal(
        access.known.set!.roles.some(({ name }) => name === right),
        version >= 12,
      );
    }
    stage.cluster.stopAll();
  });
}

test('a standby warns until it has the cluster version of its source', () =>
  staged(
    PAIR,
    async (world) => {
      const { b } = world;
      b.moreOptions = { highestVersion: 18 };
      await world.startMirror();
      await world.until('the standby warns', () => b.status().warnings !== undefined);
      assert.match(
        b.status().warnings!.join(),
        /has cluster version 18, and its source has \d+.*cairn cluster upgrade/,
      );
      b.moreOptions = {};
      await world.restart(b);
      await world.pass(3000);
      await world.run(b.node.upgrade.run());
      await world.until('the warning ends', () => b.status().warnings === undefined);
    },
    { startsMirror: false },
  ));
