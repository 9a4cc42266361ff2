import assert from 'node:assert/strict';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { afterwards, listing } from '../integration/data-directory.ts';
import { assertRestored, backUpTo, restore, startBackup } from './backups.ts';
import { TODAY, type Build } from './builds.ts';
import { checkData } from './check-data.ts';
import { CheckedLoad } from './checked-load.ts';
import { FIXTURE_KEY_NAME } from './encryption.ts';
import { checkLeaseRevocation } from './etcd.ts';
import { RunningFeeds } from './feeds.ts';
import { checkIndexes, writeIndexes } from './indexes.ts';
import { nodesOf, type Nodes } from './nodes.ts';
import { doublePartitions } from './partition-counts.ts';
import { LATER, newestRevision, readState } from './stored-state.ts';
import { checkNeedsUpgrade, untilVersion } from './upgrade-data.ts';
import type { Written } from './write-data.ts';

/**
 * Starts the stopped nodes of a release, and takes them to today's build, back, and forward for good.
 * Then their partitions split. A backup runs all the time, and so do feeds.
 */
export async function rollUnderLoad(
  t: TestContext,
  nodes: Nodes,
  names: readonly string[],
  old: Build,
  written: Written,
): Promise<void> {
  const feeds = await RunningFeeds.allow(t, nodes);
  await nodes.start(old, names);
  await feeds.create();
  const backup = join(nodes.folder, 'backup');
  await startBackup(nodes, backup, FIXTURE_KEY_NAME);
  const load = new CheckedLoad(nodes, [nodes.client(old), nodes.client(TODAY)], newestRevision(written.state));
  afterwards(t, () => load.close());
  const roll = async (build: Build, signal: 'SIGTERM' | 'SIGKILL'): Promise<void> => {
    for (const name of nodes.names) {
      await nodes.stop(signal, [name]);
      await nodes.start(build, [name]);
      await load.goesOn();
      await feeds.write();
    }
    await feeds.checkDelivered();
  };
  await load.goesOn();
  await roll(TODAY, 'SIGTERM');
  await checkData(nodes, written);
  // The release has to read the tables of the check, and a log tail that today's build has written.
  await load.goesOn();
  await roll(old, 'SIGKILL');
  await checkData(nodes, written);
  await roll(TODAY, 'SIGTERM');
  await upgradeCluster(nodes, TODAY);
  await load.goesOn();
  if (old.version !== TODAY.version) await checkRollbackIsRefused(nodes, old, load);
  await writeIndexes(nodes, nodes.client(TODAY), LATER);
  const layout = await doublePartitions(nodes);
  await load.goesOn();
  await checkIndexes(nodes, LATER);
  await load.finish();
  await feeds.write();
  await feeds.checkDelivered();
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

/**
 * Takes the stopped nodes of a release below cluster version 20 to today's build without downtime: they roll to
 * `bridge`, which raises the cluster version, and then roll again.
 */
export async function rollOverBridge(
  t: TestContext,
  nodes: Nodes,
  names: readonly string[],
  { old, bridge }: { readonly old: Build; readonly bridge: Build },
  written: Written,
): Promise<void> {
  await nodes.start(old, names);
  const load = new CheckedLoad(nodes, [nodes.client(old)], newestRevision(written.state));
  afterwards(t, () => load.close());
  const roll = async (build: Build): Promise<void> => {
    for (const name of names) {
      await nodes.stop('SIGTERM', [name]);
      await nodes.start(build, [name]);
      await load.goesOn();
    }
  };
  await roll(bridge);
  // The release of the nodes does not suffice. The cluster version decides.
  await nodes.stop('SIGTERM', ['n1']);
  await checkNeedsUpgrade(nodes, 'n1');
  await nodes.start(bridge, ['n1']);
  await upgradeCluster(nodes, bridge);
  await roll(TODAY);
  await load.finish();
  await checkData(nodes, written);
}

/** `build` is the build of the nodes. */
async function upgradeCluster(nodes: Nodes, build: Build): Promise<void> {
  // On a busy machine a node may not answer in time. The command is safe to repeat.
  for (let attempt = 1; ; attempt++) {
    const { code, out, err } = await nodes.cairn(build, ['cluster', 'upgrade', '--yes']);
    if (code === 0) break;
    assert.ok(attempt < 5, `cairn cluster upgrade: exit code ${code}: ${out}${err}`);
  }
  await untilVersion(nodes, build.version!);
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
