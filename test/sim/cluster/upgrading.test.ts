import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MUTATIONS, plantMutations, type Mutation } from '../../../src/base/mutations.ts';
import { Reached } from '../../../sim/cluster/reached.ts';
import { runUpgrade } from './upgrading.ts';

/** The last one has a single node. */
const SEEDS = [2, 4, 5, 8];
/** The search for a planted bug ends at the first seed that finds it. */
const MAX_SEEDS = 200;

test('upgrades hold among crashes, joins and nodes that go back (rule nothing-new-before-the-version)', async () => {
  const reached = new Reached([
    'writes answered',
    'nodes that tried to go back',
    'starts of an older release refused',
    'joins of an older release refused',
  ]);
  for (const seed of SEEDS) await runUpgrade(seed, reached);
  reached.assertAll();
});

/** With a seed that finds the bug. When the simulator changes, a later seed may have to. */
const BUGS: readonly (readonly [Mutation, number])[] = [
  ['version-features-at-once', 1],
  ['version-silent-node-skipped', 12],
  ['version-not-prepared', 2],
  ['version-epoch-unchecked', 4],
  ['version-join-unchecked', 2],
];

for (const [bug, firstSeed] of BUGS) {
  test(`the planted bug is found: ${MUTATIONS[bug]}`, async (t) => {
    plantMutations([bug]);
    t.after(() => plantMutations([]));
    const search = async (): Promise<void> => {
      for (let seed = firstSeed; seed < firstSeed + MAX_SEEDS; seed++) await runUpgrade(seed, new Reached());
    };
    await assert.rejects(search, { rule: 'nothing-new-before-the-version' });
  });
}
