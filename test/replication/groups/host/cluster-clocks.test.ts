import assert from 'node:assert/strict';
import { test } from 'node:test';
import { REVISIONS_PER_MS, revisionToMs } from '../../../../src/base/times.ts';
import { Prng } from '../../../../sim/prng.ts';
import { ClusterClocks } from '../../../../src/replication/groups/host/cluster-clocks.ts';
import {
  initialConfiguration,
  NO_CONFIGURATION,
  type Configuration,
} from '../../../../src/replication/raft/configuration.ts';
import { RevisionClock } from '../../../../src/replication/groups/revision-clock.ts';
import { Scheduler } from '../../../../sim/ports/scheduler.ts';
import { SimClock } from '../../../../sim/ports/sim-clock.ts';

const DAY_MS = 86_400_000;

/**
 * Nodes whose wall clocks are off by `offsetsMs`. The tests look at the revision clock of the
 * first.
 */
class World {
  readonly scheduler = new Scheduler(new Prng(1));
  readonly clocks: SimClock[];
  readonly clusterClocks: ClusterClocks;
  readonly revisions: RevisionClock;
  readonly meta: { readonly raft: { configuration: Configuration; readonly id: number } };

  /** `votesAlone`: the first node is the only voter of its partitions. */
  constructor(offsetsMs: readonly number[], votesAlone = false) {
    this.clocks = offsetsMs.map((offset) => {
      const clock = new SimClock(this.scheduler);
      clock.jumpWall(offset);
      return clock;
    });
    const own = this.clocks[0]!;
    this.revisions = new RevisionClock(own, 0, (ms) => this.clusterClocks.capAt(ms));
    const configuration = initialConfiguration(offsetsMs.map((_, i) => `n${i + 1}`));
    this.meta = { raft: { configuration, id: 1 } };
    const { meta } = this;
    const sole = { raft: { configuration: initialConfiguration(['n1']), id: 1 } };
    this.clusterClocks = new ClusterClocks(meta, votesAlone ? [sole] : [meta], own, this.revisions);
  }

  /** The node answers a leader on the first node. */
  hear(node: number): void {
    const clock = new RevisionClock(this.clocks[node - 1]!, 0).wall;
    this.clusterClocks.heard(`n${node}`, clock);
  }

  /** How far the first node's revision clock is ahead of true time. */
  get aheadMs(): number {
    return revisionToMs(this.revisions.now()) - this.#trueMs;
  }

  /** How far an instant that another node names may be ahead of true time. */
  get trustedMs(): number {
    return revisionToMs(this.clusterClocks.latestTrusted(this.revisions.now())) - this.#trueMs;
  }

  get #trueMs(): number {
    return Date.UTC(2026, 0, 1) + this.scheduler.nowMs;
  }
}

test('Rule revisions-only-rise: a clock a day ahead of the others pulls time half a second ahead, not further', async () => {
  const world = new World([DAY_MS, 0, 0]);
  world.hear(2);
  world.hear(3);
  assert.equal(world.aheadMs, 500);
  await world.scheduler.runFor(60_000);
  assert.equal(world.aheadMs, 500);
  assert.ok(revisionToMs(world.revisions.next(0, 5, 64)) <= revisionToMs(world.revisions.now()));
});

test('Rule revisions-only-rise: another node is trusted a minute ahead of the clocks, also by one whose own is slow, and not step by step', () => {
  for (const own of [0, -DAY_MS]) {
    const world = new World([own, 0, 0]);
    world.hear(2);
    world.hear(3);
    assert.equal(world.trustedMs, 60_500);
    world.revisions.raise(world.revisions.now() + 1000 * REVISIONS_PER_MS);
    assert.equal(world.trustedMs, 60_500);
  }
  assert.equal(new World([0]).trustedMs, 60_000, 'alone its own clock counts');
});

test('a clock that is right is followed to the millisecond, whatever a minority shows', () => {
  for (const others of [
    [DAY_MS, 0],
    [0, -DAY_MS],
    [DAY_MS, 0, 0, DAY_MS],
  ]) {
    const world = new World([0, ...others]);
    for (let node = 2; node <= others.length + 1; node++) world.hear(node);
    assert.equal(world.aheadMs, 0);
  }
});

test('a clock that jumps ahead while the node runs is not followed', async () => {
  const world = new World([0, 0, 0]);
  world.hear(2);
  world.hear(3);
  assert.equal(world.aheadMs, 0);
  world.clocks[0]!.jumpWall(DAY_MS);
  assert.ok(world.aheadMs <= 500);
  await world.scheduler.runFor(5000);
  assert.equal(world.aheadMs, 500);
});

test('when most clocks are ahead, they are right', () => {
  const world = new World([DAY_MS, DAY_MS, 0]);
  world.hear(2);
  world.hear(3);
  assert.equal(world.aheadMs, DAY_MS);
});

test('a clock that was set right is heard again', () => {
  const world = new World([DAY_MS, DAY_MS, 0]);
  world.hear(2);
  world.hear(3);
  world.clocks[1]!.jumpWall(-DAY_MS);
  world.hear(2);
  assert.ok(world.clusterClocks.capAt(world.clocks[0]!.monotonicMs() + 100) < world.revisions.wall);
});

test('a node that has heard from no quorum since its start does not follow its own clock', () => {
  const world = new World([DAY_MS, 0, 0, 0, 0]);
  world.revisions.raise(4_000_000);
  assert.equal(world.revisions.now(), 4_000_000);
  world.hear(2);
  assert.equal(world.revisions.now(), 4_000_000);
  world.hear(3);
  assert.equal(world.aheadMs, 500);
});

test('Rule revisions-only-rise: of two nodes the one that votes alone does not follow its own clock only', async () => {
  const world = new World([0, 0], true);
  world.hear(2);
  assert.equal(world.aheadMs, 0);
  world.clocks[0]!.jumpWall(DAY_MS);
  await world.scheduler.runFor(5000);
  assert.equal(world.aheadMs, 500);
});

test('a node that votes alone follows its own clock when the others have been down since its start', async () => {
  const world = new World([0, 0], true);
  world.revisions.raise(4_000_000);
  assert.equal(world.revisions.now(), 4_000_000);
  await world.scheduler.runFor(11_000);
  assert.equal(world.aheadMs, 0);
});

test('a node that votes alone among many goes by the median of all nodes', () => {
  const world = new World([DAY_MS, 0, 0], true);
  world.hear(2);
  world.hear(3);
  assert.equal(world.aheadMs, 500);
});

test('Rule revisions-only-rise: a node that has just joined does not follow its own clock only', () => {
  const joining = (offsetsMs: readonly number[]): World => {
    const world = new World(offsetsMs, true);
    world.meta.raft.configuration = NO_CONFIGURATION;
    return world;
  };
  const world = joining([DAY_MS, 0]);
  assert.ok(world.aheadMs < 1000, 'it has heard nobody');
  world.hear(2);
  assert.ok(world.aheadMs < 1000, 'it has heard one node');
});

test('a node alone follows its own clock', () => {
  assert.equal(new World([DAY_MS]).aheadMs, DAY_MS);
});

test('Rule revisions-only-rise: beyond the cap revisions tick by one from the last one', () => {
  const world = new World([DAY_MS, 0, 0]);
  world.hear(2);
  world.hear(3);
  const ahead = world.revisions.now() + 3_600_000 * REVISIONS_PER_MS;
  const first = world.revisions.next(ahead, 5, 64);
  assert.ok(first > ahead && first <= ahead + 64);
  assert.equal(world.revisions.next(first, 5, 64), first + 64);
});

test('Rule history-has-a-begin: the begin is below the revisions of an earlier process whose clock was set back', () => {
  const { clusterClocks, revisions } = new World([0, 0, 0]);
  const second = 1000 * REVISIONS_PER_MS;
  assert.equal(clusterClocks.bySlowestClock(revisions.wall - second), revisions.wall - second);
  // The directory was created 5 s later by the former clock, and the previous process began a second ago.
  assert.ok(clusterClocks.bySlowestClock(revisions.wall + 5 * second) < revisions.wall - second);
});
