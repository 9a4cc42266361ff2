import assert from 'node:assert/strict';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { afterwards, listing, until } from '../integration/data-directory.js';
import { assertRestored, backUpTo, restore, startBackup } from './backups.js';
import { hasFeature, TODAY, type Build } from './builds.js';
import { checkData } from './check-data.js';
import { CheckedLoad } from './checked-load.js';
import { FIXTURE_KEY_NAME } from './encryption.js';
import { checkLeaseRevocation } from './etcd.js';
import { checkFeedsAndZonesBeforeUpgrade, RunningFeeds } from './feeds.js';
import { checkIndexes, checkQueriesBeforeUpgrade, writeIndexes } from './indexes.js';
import { nodesOf, type Nodes } from './nodes.js';
import { checkQueryOptionsInMixedCluster, checkReleaseRejectsQueryOptions } from './query-options.js';
import { doublePartitions } from './partition-counts.js';
import { LATER, newestRevision, readState } from './stored-state.js';
import { checkWebCallsBeforeUpgrade } from './web-calls.js';
import type { Written } from './write-data.js';

/**
 * Starts the stopped nodes of a release, and takes them to today's build, back, and forward for good.
 * Then their partitions split. A backup runs all the time, and so do feeds if the release has them.
 */
export async function rollUnderLoad(
  t: TestContext,
  nodes: Nodes,
  names: readonly string[],
  old: Build,
  written: Written,
): Promise<void> {
  const feeds = hasFeature(old, 'feeds') ? await RunningFeeds.allow(t, nodes) : null;
  await nodes.start(old, names);
  const lacksQueryOptions = !hasFeature(old, 'projections');
  if (lacksQueryOptions) await checkReleaseRejectsQueryOptions(nodes);
  const lacksWebCalls = hasFeature(old, 'queries') && !hasFeature(old, 'expiring-increments');
  if (lacksWebCalls) await checkWebCallsBeforeUpgrade(nodes, false);
  await feeds?.create();
  const backup = join(nodes.folder, 'backup');
  await startBackup(nodes, backup, hasFeature(old, 'encrypted-backups') ? FIXTURE_KEY_NAME : undefined);
  const load = new CheckedLoad(nodes, [nodes.client(old), nodes.client(TODAY)], newestRevision(written.state));
  afterwards(t, () => load.close());
  const roll = async (build: Build, signal: 'SIGTERM' | 'SIGKILL'): Promise<void> => {
    for (const name of nodes.names) {
      await nodes.stop(signal, [name]);
      await nodes.start(build, [name]);
      await load.goesOn();
      await feeds?.write();
      if (build === TODAY && lacksQueryOptions && name === names[0]) await checkQueryOptionsInMixedCluster(nodes);
      if (build === TODAY && lacksWebCalls && name === names[0]) await checkWebCallsBeforeUpgrade(nodes, true);
      if (build === TODAY && !hasFeature(old, 'indexes')) await checkQueriesBeforeUpgrade(nodes, name);
      if (build === TODAY && !hasFeature(old, 'zones')) await checkFeedsAndZonesBeforeUpgrade(nodes, name);
    }
    await feeds?.checkDelivered();
  };
  await load.goesOn();
  await roll(TODAY, 'SIGTERM');
  await checkData(nodes, written);
  // The release has to read the tables of the check, and a log tail that today's build has written.
  await load.goesOn();
  await roll(old, 'SIGKILL');
  await checkData(nodes, written);
  await roll(TODAY, 'SIGTERM');
  if (!hasFeature(old, 's3-encryption')) await feeds?.checkSseIsRefused();
  await upgradeCluster(nodes, old, load);
  if (old.version !== TODAY.version) await checkRollbackIsRefused(nodes, old, load);
  await writeIndexes(nodes, nodes.client(TODAY), LATER);
  const layout = await doublePartitions(nodes, written.layout);
  await load.goesOn();
  await checkIndexes(nodes, LATER);
  await load.finish();
  await feeds?.write();
  await feeds?.checkDelivered();
  await checkData(nodes, { ...written, layout });

  await backUpTo(nodes, load.lastRevision);
  const restored = await nodesOf(t, ['n1']);
  restored.partitions = null;
  await restore(restored, backup);
  const client = restored.client(TODAY);
  assertRestored(await readState(client), written.state);
  await load.checkValues(client);
  const etcdKeys = written.features?.etcdKeys;
  if (etcdKeys !== undefined) for (const each of [nodes, restored]) await checkLeaseRevocation(each, etcdKeys);
}

async function upgradeCluster(nodes: Nodes, old: Build, load: CheckedLoad): Promise<void> {
  assert.equal(await clusterVersion(nodes), old.version);
  // On a busy machine a node may not answer in time. The command is safe to repeat.
  for (let attempt = 1; ; attempt++) {
    const { code, out, err } = await nodes.cairn(TODAY, ['cluster', 'upgrade', '--yes']);
    if (code === 0) break;
    assert.ok(attempt < 5, `cairn cluster upgrade: exit code ${code}: ${out}${err}`);
  }
  await until('the cluster has the new version', async () => (await clusterVersion(nodes)) === TODAY.version);
  await load.goesOn();
}

async function checkRollbackIsRefused(nodes: Nodes, old: Build, load: CheckedLoad): Promise<void> {
  const name = nodes.names.at(-1)!;
  await nodes.stop('SIGTERM', [name]);
  const before = listing(nodes.directory(name));
  const { code, out, err } = await nodes.failToStart(old, name);
  assert.equal(code, 1);
  assert.match(out + err, /^[^\n]*Start it with the newer version that wrote it[^\n]*\n$/);
  assert.deepEqual(listing(nodes.directory(name)), before);
  await nodes.start(TODAY, [name]);
  await load.goesOn();
}

async function clusterVersion(nodes: Nodes): Promise<number> {
  return (await nodes.ask<{ clusterVersion: number }>('management', 'GET', '/cluster')).clusterVersion;
}
