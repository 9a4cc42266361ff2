import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Host } from '../../../sim/cluster/host.ts';
import { holdsUnlike } from '../../base/holds-unlike.ts';
import { areLevel, checkSameState } from '../../../sim/cluster/same-state.ts';
import { ROOMY, StagedCluster } from '../../../sim/cluster/staged-cluster.ts';
import { MIN_KEPT_ENTRIES } from '../../../sim/cluster/swarm.ts';

/** Longer than a change of leaders. */
const INSTALL_MS = 500;

/** The next snapshots take long to replace the data of the node. */
function slowDownInstalls({ cluster }: StagedCluster, host: Host): void {
  const { engine } = host.running!.node;
  const begin = engine.replicas.beginImport.bind(engine.replicas);
  engine.replicas.beginImport = async (options) => {
    const importer = await begin(options);
    const finish = importer.finish.bind(importer);
    importer.finish = async (state, install) => {
      await cluster.sleep(INSTALL_MS);
      await finish(state, install);
    };
    return importer;
  };
}

/**
 * While a follower installs a snapshot, the next leader sends it the entries behind that snapshot.
 * When the follower has acknowledged them, its power fails.
 */
async function appendDuringInstall(): Promise<void> {
  // What is on its way when links are cut arrives later. It must not be all that the node lacks.
  const limits = { ...ROOMY, snapshotAfterEntries: MIN_KEPT_ENTRIES, inFlightBytes: 1000 };
  const world = new StagedCluster(1, { nodes: 3, groups: 1, limits });
  await world.start();
  const { cluster } = world;
  const leader = cluster.leaderOf(0)!;
  const [follower, next] = cluster.hosts.filter((host) => host !== leader);
  world.cutOff(follower!);
  for (let i = 0; i < 10; i++) assert.equal(await world.run(world.put(leader, 'key', 'x'.repeat(500))), 'ok');
  slowDownInstalls(world, follower!);
  cluster.network.healAll();
  const group = world.group(follower!, 0);
  await world.until('a snapshot is being installed', () => group.isInstalling);
  const { raft } = world.group(leader, 0);
  await world.until('another node leads', () => {
    if (raft.role === 'leader') raft.transferLeadership(world.group(next!, 0).raft.id);
    return cluster.leaderOf(0) === next;
  });
  assert.equal(await world.run(world.put(next!, 'key', 'last')), 'ok');
  const { lastIndex } = world.group(next!, 0).raft;
  await world.until('the follower has heard of all entries', () => group.raft.lastIndex === lastIndex);
  assert.ok(group.isInstalling);
  await world.until('all nodes have applied the same entries', () => areLevel(cluster));
  cluster.kill(follower!, 'power-loss');
  await world.run(cluster.start(follower!));
  await world.until('all nodes have applied the same entries', () => areLevel(cluster));
  await world.run(checkSameState(cluster, ['key']));
  cluster.stopAll();
}

test('Rule snapshot-before-log: entries behind a snapshot wait until it has replaced the data', () =>
  holdsUnlike('cluster-install-overtaken', appendDuringInstall, /entry \d+ is applied after/));
