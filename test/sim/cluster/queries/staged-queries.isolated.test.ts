import assert from 'node:assert/strict';
import { afterEach, mock, test } from 'node:test';
import { watchFailpoints } from '../../../../src/base/failpoints.ts';
import { BuildStep, RemovalStep } from '../../../../src/database/indexes/index-steps.ts';
import { AdoptStep } from '../../../../src/database/schemas/adopt-step.ts';
import { holdsUnlike } from '../../../base/holds-unlike.ts';
import { hold, holdResolves, reset } from '../../../database/indexes/index-world.ts';
import { FilteredWriter } from '../../../../sim/cluster/queries/filtered-writing.ts';
import { Prng } from '../../../../sim/prng.ts';
import { Reached } from '../../../../sim/cluster/reached.ts';
import { StagedQueries } from './staged-queries.ts';

const OPEN = { status: 'open' };
const PAID = { status: 'paid' };

type Scene = (staged: StagedQueries) => Promise<void>;

afterEach(reset);

/** The scene must pass all checkers, and reach the situations in `mustReach`. */
async function check(nodes: number, scene: Scene, mustReach: readonly string[] = []): Promise<void> {
  const reached = new Reached(mustReach);
  reached.add(await play(nodes, scene));
  reached.assertAll();
}

async function play(nodes: number, scene: Scene): Promise<Reached> {
  const staged = new StagedQueries(nodes, nodes > 3 ? 4 : 2);
  try {
    await staged.start();
    await staged.run(scene(staged));
    await staged.run(staged.checks.checkAll());
    staged.cluster.countRunning();
    return staged.cluster.reached;
  } finally {
    staged.cluster.stopAll();
  }
}

/** Commits a transaction whose intent in partition 0 stays open until the returned function is called. */
async function commitLocked(staged: StagedQueries, key: string, value: unknown): Promise<() => void> {
  const release = holdResolves();
  await staged.store({ [staged.keysOf(1, 1)[0]!]: value, [key]: value });
  return release;
}

test('Rule rows-with-their-value: overwrites, a longer ttl and a removal keep rows and values together', () =>
  check(1, async (staged) => {
    await staged.build('status');
    await Promise.all([staged.store({ k1: PAID }), staged.store({ k1: { status: 'void' } })]);
    for (const key of staged.keysOf(0, 4)) await staged.store({ [key]: OPEN }, 0.1);
    await staged.store({ k1: OPEN }, 0.1);
    for (const key of staged.keysOf(0, 4)) await staged.store({ [key]: OPEN });
    await staged.scheduler.sleep(200);
    assert.ok(await staged.query({ filter: OPEN, index: 'i' }));
  }));

test('Rule rows-with-their-value: a query at the commit of a transaction finds its values by an index', () =>
  check(1, async (staged) => {
    await staged.build('status');
    const at = await staged.store({ [staged.keysOf(1, 1)[0]!]: OPEN, [staged.keysOf(0, 1)[0]!]: OPEN });
    assert.ok(await staged.query({ filter: OPEN, index: 'i', at }));
  }));

test('Rule no-row-outlives-its-value: a transaction deletes the rows of the old values at its commit', () => {
  const scene: Scene = async (staged) => {
    const keys = [staged.keysOf(1, 1)[0]!, staged.keysOf(0, 1)[0]!];
    await staged.build('status');
    for (const value of [OPEN, PAID]) await staged.store(Object.fromEntries(keys.map((key) => [key, value])));
  };
  return holdsUnlike('txn-index-rows-deleted-at-end', () => check(1, scene), /no-row-outlives-its-value/);
});

test('Rule rows-with-their-value: an index has the value of a transaction that had its lock before the build', () =>
  check(
    3,
    async (staged) => {
      const release = await commitLocked(staged, staged.keysOf(0, 1)[0]!, OPEN);
      await staged.indexes.create('i', { prefix: 'k', fields: ['status'] });
      await staged.scheduler.sleep(300);
      release();
      await staged.checks.waitForBuilds();
      assert.ok(await staged.query({ filter: OPEN, index: 'i' }));
    },
    ['index builds that met an older lock', 'answers of an index compared with a scan'],
  ));

test('Rule rows-with-their-value: a build goes on when its leader loses power while keys are overwritten', async () => {
  const reached = await play(3, async (staged) => {
    const { cluster, scheduler } = staged;
    const keys = staged.keysOf(0, 6);
    for (const key of keys) await staged.store({ [key]: OPEN });
    const leader = cluster.leaderOf(0)!;
    const { indexes } = leader.running!.node;
    const build = hold(BuildStep, () => indexes.stats.stepsAppended >= 3);
    await staged.indexes.create('i', { prefix: 'k', fields: ['status'] });
    while (indexes.stats.stepsAppended < 3) await scheduler.sleep(10);
    for (const key of [keys[0]!, keys.at(-1)!]) await staged.store({ [key]: PAID });
    cluster.kill(leader, 'power-loss');
    build();
    await scheduler.sleep(2000);
    await cluster.start(leader);
  });
  assert.ok(reached.get('index builds that changed their leader') > 0);
});

test('Rule rows-with-their-value: a build leaves no row of a value that a locked transaction has replaced', () =>
  check(1, async (staged) => {
    const [key] = staged.keysOf(0, 1) as [string];
    await staged.store({ [key]: OPEN });
    const build = hold(BuildStep);
    await staged.indexes.create('i', { prefix: 'k', fields: ['status'] });
    const release = await commitLocked(staged, key, PAID);
    build();
    await staged.scheduler.sleep(300);
    release();
  }));

test('Rule rows-with-their-value: the removal of a ready index ends although another index is built first', async () => {
  await play(1, async (staged) => {
    await staged.store({ k1: OPEN });
    await staged.build('status');
    const removal = hold(RemovalStep);
    await staged.indexes.remove('i');
    await staged.build('total');
    removal();
  });
});

test('Rule rows-are-hints: a key comes once, however many rows it has, and only under its prefix', () =>
  check(1, async (staged) => {
    await staged.store({ ka: { tags: ['x', 'y'] }, kb: { tags: ['y'] } });
    await staged.build('tags[]', 'total');
    const filter = { tags: { $in: ['x', 'y'] } };
    assert.ok(await staged.querying.askAndScan({ kind: 'aggregate', request: { prefix: 'k', filter, index: 'i' } }));
    assert.ok(await staged.query({ prefix: 'ka', filter, index: 'i' }));
  }));

test('Rule index-changes-no-answer: an index finds irregular values, and strings that differ behind 256 bytes', () =>
  check(1, async (staged) => {
    const long = 'z'.repeat(300);
    await staged.store({ ka: { status: ['open'] }, kb: { status: `${long}b` } });
    await staged.build('status');
    assert.ok(await staged.query({ filter: OPEN, index: 'i' }));
    assert.ok(await staged.query({ filter: { status: { $gt: `${long}a` } }, index: 'i' }));
  }));

test('Rule index-changes-no-answer: another replica goes on where a node has failed', () =>
  check(5, async (staged) => {
    const { cluster, world, querying } = staged;
    for (let i = 0; i < 24; i++) await staged.store({ [`k${i}`]: OPEN });
    await staged.build('status');
    const asked = cluster.hosts.find((host) => staged.groupsOf(host).some(({ isPresent }) => !isPresent))!;
    world.anyNode = () => asked.running;
    for (const index of ['i', false]) {
      let steps = 0;
      const passed = (failpoint: string): void => {
        if (failpoint !== 'server-part-read' || ++steps !== 2) return;
        for (const name of cluster.names) cluster.network.streams.breakConnections(asked.name, name);
      };
      watchFailpoints({ passed, takes: () => false });
      assert.ok(await querying.ask({ kind: 'aggregate', request: { prefix: 'k', filter: OPEN, index } }));
      assert.ok(steps >= 2, 'expected that the second step is lost');
    }
  }));

test('Rule only-whole-indexes: an index answers nothing during its build, or about the time before', () =>
  check(1, async (staged) => {
    const at = await staged.store({ k1: OPEN });
    const build = hold(BuildStep);
    await staged.indexes.create('i', { prefix: 'k', fields: ['status'] });
    assert.equal(await staged.query({ filter: OPEN, index: 'i' }), null);
    build();
    await staged.checks.waitForBuilds();
    assert.equal(await staged.query({ filter: OPEN, index: 'i', at }), null);
    assert.deepEqual((await staged.query({ filter: OPEN, at }))?.plans, [null]);
  }));

test('Rule only-whole-indexes: a cursor keeps its instant and its order when its index is removed', () =>
  check(
    1,
    async (staged) => {
      for (let i = 0; i < 40; i++) await staged.store({ [`k${i}`]: { total: 40 - i } });
      await staged.build('total');
      const answer = await staged.query({ filter: { total: { $lte: 3 } }, limit: 1 }, async () => {
        await staged.indexes.remove('i');
        await staged.store({ k37: { total: 9 } });
      });
      assert.deepEqual(answer?.plans.slice(0, 2), ['i', null]);
    },
    ['cursors that went on with another plan'],
  ));

// The node plans with an index that its replica still keeps. Then the read waits for an intent, whose resolve
// adopts the removal and stores a value below the instant, without rows.
test('Rule only-whole-indexes: a node that has not heard of a removal plans again after it has waited for a lock', () =>
  check(
    3,
    async (staged) => {
      const { cluster, scheduler, world } = staged;
      for (const key of staged.keysOf(0, 40).slice(1)) await staged.store({ [key]: PAID });
      await staged.build('status');
      const release = await commitLocked(staged, staged.keysOf(0, 1)[0]!, OPEN);
      const leaders = [cluster.leaderOf(0), cluster.leaderOf(1)];
      const behind = cluster.hosts.find((host) => !leaders.includes(host))!.running!;
      const { known } = behind.node.schemas;
      const unheard = mock.method(known, 'changed', () => undefined);
      const held = [hold(AdoptStep), hold(RemovalStep)];
      await staged.indexes.remove('i');
      await scheduler.sleep(50);
      world.anyNode = () => behind;
      const [answer] = await Promise.all([staged.query({ filter: OPEN }), scheduler.sleep(100).then(release)]);
      assert.ok(answer);
      for (const each of held) each();
      unheard.mock.restore();
      known.changed(unheard.mock.calls.at(-1)!.arguments[0]!);
    },
    ['queries planned again'],
  ));

const LATE_ATTEMPTS: readonly (readonly [string, Scene])[] = [
  ...[null, '{"seen":true}', '[{"op":"add","path":"/seen","value":true}]'].map(
    (patch) =>
      [
        patch === null ? 'a delete by a filter' : `the patch ${patch} by a filter`,
        async (staged: StagedQueries) => {
          await staged.store({ k1: OPEN, k2: OPEN });
          const writer = new FilteredWriter(staged.world, new Prng(1), { prefix: 'k', filter: OPEN }, patch);
          writer.delayedShare = 1;
          staged.checks.filteredRuns.push(writer.record);
          await writer.run(true);
          await staged.store({ k1: OPEN, k3: OPEN });
          await writer.deliverDelayed();
        },
      ] as const,
  ),
  [
    'the creation of an index',
    async (staged) => {
      await staged.build('status');
      await staged.indexes.remove('i');
    },
  ],
];

for (const [what, scene] of LATE_ATTEMPTS) {
  test(`Rule returned-call-changes-nothing: a late attempt of ${what} undoes no later change`, () => check(3, scene));
}
