import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { LOWEST_VERSION } from '../../src/base/versions.ts';
import { TODAY } from './builds.ts';
import { checkCluster, checkSettled, CLUSTER_FIXTURES, namesOf, unpackCluster } from './cluster-fixtures.ts';
import { checkNeedsUpgrade, identityOf, killAtIdentity, UPGRADE_DATA } from './upgrade-data.ts';

/** The lowest version, and the split in which the nodes have different partition counts. */
const KILLED = ['cluster-0.1.1', 'cluster-0.5.0-switched'];

// Clusters mostly wait for elections, so two run side by side.
describe('fixtures of clusters', { concurrency: 2 }, () => {
  for (const [name, shape] of Object.entries(CLUSTER_FIXTURES)) {
    test(`rule old-data-always-opens: a majority raises ${name}, and its last node catches up`, async (t) => {
      const [nodes, written] = await unpackCluster(t, name);
      const [majority, last] = [namesOf(shape).slice(0, -1), namesOf(shape).at(-1)!];
      await checkNeedsUpgrade(nodes, 'n1');
      await nodes.start(TODAY, majority, UPGRADE_DATA);
      await checkCluster(nodes, written);
      await checkNeedsUpgrade(nodes, last);
      await nodes.start(TODAY, [last], UPGRADE_DATA);
      await checkSettled(nodes, shape, written);
    });

    if (!KILLED.includes(name)) continue;
    test(`rule old-data-always-opens: the nodes of ${name} are killed at each step of the raise`, async (t) => {
      const [nodes, written] = await unpackCluster(t, name);
      // Each node has stored its format, and is about to open its engine.
      for (const node of namesOf(shape)) {
        nodes.launch(TODAY, [node], UPGRADE_DATA);
        await killAtIdentity(nodes, ({ format }) => format === LOWEST_VERSION);
      }

      // A node alone has no majority, so the map keeps its version.
      nodes.launch(TODAY, ['n1'], UPGRADE_DATA);
      await nodes.untilAlive('n1');
      await nodes.stop('SIGKILL');
      assert.notEqual(identityOf(nodes, 'n1').clusterVersion, LOWEST_VERSION);

      // The map has the new version, and the first node has learnt of it.
      nodes.launch(TODAY, ['n1', 'n2'], UPGRADE_DATA);
      await killAtIdentity(nodes, ({ clusterVersion }) => clusterVersion === LOWEST_VERSION);

      await nodes.start(TODAY, namesOf(shape), UPGRADE_DATA);
      await checkSettled(nodes, shape, written);
      await checkCluster(nodes, written);
    });
  }
});
