// What a source accepts from and for its standbys.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HIGHEST_VERSION } from '../../../../src/base/versions.ts';
import { REVISIONS_PER_MS } from '../../../../src/base/times.ts';
import { staged } from '../../../../sim/cluster/mirrors/mirror-world.ts';
import { assertRefused, DAY_MS, PAIR, stateOf } from './promotion-stories.ts';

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

test('a standby warns until it has the cluster version of its source', () =>
  staged(
    PAIR,
    async (world) => {
      const { a, b } = world;
      const next = { highestVersion: HIGHEST_VERSION + 1 };
      a.moreOptions = next;
      await world.restart(a);
      await world.pass(3000);
      await world.run(a.node.upgrade.run());
      await world.startMirror();
      await world.until('the standby warns', () => b.status().warnings !== undefined);
      assert.match(
        b.status().warnings!.join(),
        new RegExp(
          `has cluster version ${HIGHEST_VERSION}, and its source has ${next.highestVersion}.*cluster upgrade`,
        ),
      );
      b.moreOptions = next;
      await world.restart(b);
      await world.pass(3000);
      await world.run(b.node.upgrade.run());
      await world.until('the warning ends', () => b.status().warnings === undefined);
    },
    { startsMirror: false },
  ));
