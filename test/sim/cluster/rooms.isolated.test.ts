import assert from 'node:assert/strict';
import { test } from 'node:test';
import { runMirrors } from '../../../sim/cluster/mirrors/run-mirrors.ts';
import { Reached } from '../../../sim/cluster/reached.ts';
import { ClusterRooms } from '../../../sim/cluster/rooms/cluster-rooms.ts';
import { runCluster } from '../../../sim/cluster/run.ts';
import { StagedCluster } from '../../../sim/cluster/staged-cluster.ts';
import { Prng } from '../../../sim/prng.ts';
import { holdsUnlike } from '../../base/holds-unlike.ts';

const MAX_SEEDS = 12;
/** If an append writes a key that an intent has locked, the memtable may notice that before the checkers do. */
const BROKEN = /appends-have-no-gaps|compared-ranges-stay|a new revision of a row/;

/** Clients without pauses in a cluster without faults, so that many appends meet a lock. */
async function busyRooms(seed: number): Promise<Reached> {
  const world = new StagedCluster(seed, { nodes: 3, groups: 4 });
  const { cluster, scheduler } = world;
  const rooms = new ClusterRooms({ cluster, scheduler, prng: new Prng(seed) }, 2, true);
  try {
    await world.start();
    rooms.start();
    await scheduler.runFor(2000);
    await world.run(rooms.stop());
    await scheduler.runFor(2000);
    rooms.checkCommitted();
    return cluster.reached;
  } finally {
    cluster.stopAll();
  }
}

test('Rule appends-have-no-gaps: an append waits for the locks on keys and ranges under its prefix', () =>
  holdsUnlike(
    'txn-append-ignores-locks',
    async () => {
      const reached = new Reached([
        'appends answered after a retry',
        'appends whose key existed',
        'ranges of appends found unchanged',
      ]);
      for (const seed of [1, 2]) reached.add(await busyRooms(seed));
      reached.assertAll();
    },
    BROKEN,
  ));

test('Rule appends-have-no-gaps: a transaction across partitions appends in its primary partition', () =>
  holdsUnlike(
    'txn-append-in-intent',
    async () => {
      const reached = new Reached([
        'checkouts answered after a retry',
        'checkouts aborted',
        'checkouts in the branch without an append',
      ]);
      for (const seed of [1, 5]) reached.add(await busyRooms(seed));
      reached.assertAll();
    },
    BROKEN,
  ));

test('Rule update-one-changes-one-key: attempts that select different jobs claim one of them', () =>
  holdsUnlike(
    'update-one-choice-not-recorded',
    async () => {
      const reached = new Reached([
        'claims answered with a job after a retry',
        'claims answered with null',
        'late attempts of claims',
      ]);
      reached.add(await busyRooms(3));
      reached.assertAll();
    },
    /update-one-changes-one-key/,
  ));

test('Rule appends-have-no-gaps: appends and updates take effect once under faults and splits', async () => {
  const features = { splits: true, queries: false, backups: false };
  const { failure, reached } = await runCluster({ seed: 2, hasRooms: true, features });
  assert.ifError(failure);
  for (const what of ['appends', 'checkouts', 'updates'])
    assert.ok(reached.get(`${what} answered`) > 0, reached.table());
});

test('Rule appends-have-no-gaps: the numbers continue at a promoted standby', async () => {
  for (let seed = 1; seed <= MAX_SEEDS; seed++) {
    const { failure, reached } = await runMirrors({ seed, hasRooms: true }, { kind: 'standby', hasEdge: false });
    assert.ifError(failure);
    if (reached.get('rooms checked after a promotion') > 0) return;
  }
  assert.fail(`none of ${MAX_SEEDS} seeds has a promotion`);
});
