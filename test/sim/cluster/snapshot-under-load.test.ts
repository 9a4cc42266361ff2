import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Host } from '../../../sim/cluster/host.ts';
import { holdsUnlike } from '../../base/holds-unlike.ts';
import { ROOMY, StagedCluster } from '../../../sim/cluster/staged-cluster.ts';
import { MIN_KEPT_ENTRIES } from '../../../sim/cluster/swarm.ts';

/** Of each piece of a snapshot. Meanwhile the leader flushes its memtable several times. */
const PIECE_MS = 400;
const LONG = 'x'.repeat(2800);

/** From now on, snapshots of this node are sent slowly. */
function slowDownSnapshots({ cluster }: StagedCluster, host: Host): void {
  const { engine } = host.running!.node;
  const open = engine.replicas.openSnapshot.bind(engine.replicas);
  engine.replicas.openSnapshot = (options) => {
    const snapshot = open(options);
    const next = snapshot.next.bind(snapshot);
    snapshot.next = async () => {
      await cluster.sleep(PIECE_MS);
      return next();
    };
    return snapshot;
  };
}

/** A follower was away for so long that it needs a snapshot. The others go on writing all the time. */
async function catchUpUnderLoad(snapshotAfterEntries: number): Promise<void> {
  // Memory keeps few entries, so the log is asked for them.
  const limits = { ...ROOMY, snapshotAfterEntries };
  const world = new StagedCluster(1, { nodes: 3, groups: 1, limits });
  await world.start();
  const { cluster, scheduler } = world;
  const leader = cluster.leaderOf(0)!;
  const follower = cluster.hosts.find((host) => host !== leader)!;
  let isStopped = false;
  const write = async (key: string): Promise<void> => {
    while (!isStopped) {
      await world.put(leader, key, LONG);
      await cluster.sleep(15);
    }
  };
  const writing = Promise.all(['a', 'b', 'c'].map(write));
  world.cutOff(follower);
  await scheduler.runFor(3000);
  slowDownSnapshots(world, leader);
  const { snapshots } = follower.running!.node.host;
  cluster.healAll();
  const [own, theirs] = [world.group(follower, 0), world.group(leader, 0)];
  await world.until('a snapshot has come', () => snapshots.received > 0);
  await world.until(
    'the follower has all but the last entries',
    () => own.appliedIndex + 50 > theirs.appliedIndex,
    8000,
  );
  assert.equal(snapshots.received, 1);
  isStopped = true;
  await world.run(writing);
  cluster.stopAll();
}

test('a follower that needs a snapshot catches up while clients write more than the log usually keeps', () =>
  holdsUnlike('log-released-under-snapshot', () => catchUpUnderLoad(20), /expected within|strictly equal/));

test('after the healing, the simulator does not hide the entries that follow a snapshot', () =>
  holdsUnlike(
    'log-released-under-snapshot',
    () => catchUpUnderLoad(MIN_KEPT_ENTRIES),
    /expected within|strictly equal/,
  ));
