import assert from 'node:assert/strict';
import { test } from 'node:test';
import { EtcdWorkload } from '../../../sim/cluster/etcd/etcd-workload.ts';
import { NO_FEATURES } from '../../../sim/cluster/features/features.ts';
import { runMirrors } from '../../../sim/cluster/mirrors/run-mirrors.ts';
import { runCluster } from '../../../sim/cluster/run.ts';
import { ROOMY, StagedCluster } from '../../../sim/cluster/staged-cluster.ts';
import { Prng } from '../../../sim/prng.ts';
import { MUTATIONS, plantMutations, type Mutation } from '../../../src/base/mutations.ts';

/** The search for a planted bug ends at the first seed that finds it. */
const MAX_SEEDS = 40;

test('the etcd keyspace keeps its rules under faults, beside the other features', async () => {
  const features = { etcd: true, queries: true, feeds: true, backups: true, encryption: true };
  const { failure, reached } = await runCluster({ seed: 7, untilMs: 4000, features });
  assert.equal(failure?.message, undefined);
  for (const mark of ['txn response', 'watch events', 'leases expired'])
    assert.ok(reached.get(`etcd ${mark}`) > 0, mark);
});

test('Rule locks-have-one-owner: locks and elections exclude each other under faults', async () => {
  const { failure, reached } = await runCluster({ seed: 6, untilMs: 4000, features: { ...NO_FEATURES, etcd: true } });
  assert.equal(failure?.message, undefined);
  for (const proof of ['lock', 'campaign', 'guarded write'])
    assert.ok(reached.get(`etcd owners by ${proof}`) > 0, proof);
});

test('the etcd keyspace keeps its rules across planned promotions', async () => {
  const { failure, reached } = await runMirrors({ seed: 74, untilMs: 2500, features: { ...NO_FEATURES, etcd: true } });
  assert.equal(failure?.message, undefined);
  for (const mark of ['planned promotions', 'etcd txn response']) assert.ok(reached.get(mark) > 0, mark);
});

/** Only the etcd clients run, so their checkers must find the bug. A leader sleeps while it is replaced. */
async function runAlone(seed: number): Promise<void> {
  const world = new StagedCluster(seed, { nodes: 3, groups: 1, limits: { ...ROOMY, memtableSizeBytes: 16 * 1024 } });
  const { cluster, scheduler } = world;
  const workload = new EtcdWorkload({ cluster, scheduler, prng: new Prng(seed), slowness: 0.3 });
  try {
    await world.start();
    workload.start();
    await scheduler.runFor(1000);
    await world.until('the keyspace has a leader', () => cluster.isWhole);
    const leader = cluster.leaderOf(0)!;
    world.cutOff(leader);
    leader.machine.events.pause();
    await scheduler.runFor(800);
    workload.probe(leader.name, 0);
    await scheduler.runFor(1);
    cluster.healAll();
    await world.run(workload.finish());
  } finally {
    cluster.stopAll();
  }
}

/** Each bug has the rules that it breaks, and the seed at which the search begins. */
const BUGS: readonly (readonly [Mutation, RegExp, number])[] = [
  ['store-range-misses-applied', /^(etcd-one-revision|etcd-responses-match|etcd-counts|keys-end-with)/, 3],
  ['raft-read-without-round', /^(etcd-revisions-follow|etcd-responses-match|leases-last)/, 1],
  ['etcd-watch-position-ignored', /^etcd-watches-skip-nothing/, 1],
  ['etcd-quiet-period-ahead', /^etcd-quiet-watches-resume/, 1],
  ['etcd-watch-progress-ahead', /^etcd-progress-follows-events/, 1],
];

for (const [bug, rule, firstSeed] of BUGS) {
  test(`the planted bug is found: ${MUTATIONS[bug]}`, async (t) => {
    plantMutations([bug]);
    t.after(() => plantMutations([]));
    const search = async (): Promise<void> => {
      for (let seed = firstSeed; seed < firstSeed + MAX_SEEDS; seed++) await runAlone(seed);
    };
    await assert.rejects(search, { rule });
  });
}
