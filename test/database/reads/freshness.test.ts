import assert from 'node:assert/strict';
import { test } from 'node:test';
import { revisionAtMs } from '../../../src/base/times.ts';
import type { ClockStep } from '../../../src/base/clock-steps.ts';
import { CairnError } from '../../../src/base/errors.ts';
import { Prng } from '../../../sim/prng.ts';
import { Freshness, type Confirmed } from '../../../src/database/reads/freshness.ts';
import { NO_ROUND_TRIPS } from '../../replication/peers/no-round-trips.ts';
import { Scheduler } from '../../../sim/ports/scheduler.ts';
import { SimClock } from '../../../sim/ports/sim-clock.ts';

/** A round takes `roundMs`. Without a quorum it fails after the same time. */
class World {
  readonly scheduler = new Scheduler(new Prng(1));
  readonly clock = new SimClock(this.scheduler);
  readonly groups = [0, 1, 2].map((partition) => ({ partition, isPresent: true, generation: 0, appliedRevision: 0 }));
  readonly rounds: number[] = [];
  roundMs = 10;
  hasQuorum = true;
  timestamp = 1000;
  clockSteps: ClockStep[] = [];
  readonly freshness = new Freshness(this, this, this.clock, NO_ROUND_TRIPS, () => this.clockSteps);
  /** The timestamps that were closed. */
  readonly closes: number[] = [];

  completeUpTo(): number {
    return this.closes.at(-1) ?? 0;
  }

  complete(_partition: number, _expiry: number, now: number): Promise<void> {
    this.closes.push(now);
    return Promise.resolve();
  }

  async linearize({ partition }: { readonly partition: number }): Promise<number> {
    this.rounds.push(partition);
    const timestamp = this.timestamp++;
    await this.scheduler.sleep(this.roundMs);
    if (!this.hasQuorum) throw new CairnError('not_leader', 'nobody leads');
    return timestamp;
  }

  /** One stale read: the age of its answer at most, and how long it took. */
  async read(partition = 0): Promise<{ stalenessMs: number; tookMs: number; confirmed: Confirmed }> {
    const startedMs = this.scheduler.nowMs;
    const confirmed = await this.scheduler.run(this.freshness.last(this.groups[partition]!), 10_000);
    const stalenessMs = this.freshness.stalenessMs(confirmed);
    return { stalenessMs, tookMs: this.scheduler.nowMs - startedMs, confirmed };
  }

  wait(ms: number): Promise<void> {
    return this.scheduler.runFor(ms);
  }
}

test('the age of a state counts from when its round was asked for, not from when it was confirmed', async () => {
  const world = new World();
  await world.scheduler.run(world.freshness.pass(world.groups[0]!), 1000);
  assert.equal((await world.read()).stalenessMs, 10);
});

test('a stale read does not wait while it is known how old the state can be', async () => {
  const world = new World();
  await world.scheduler.run(world.freshness.pass(world.groups[0]!), 1000);
  await world.wait(1500);
  const { stalenessMs, tookMs } = await world.read();
  assert.deepEqual([stalenessMs, tookMs], [1510, 0]);
  await world.wait(20);
  assert.equal((await world.read()).stalenessMs, 20, 'it started a round for the next one');
});

test('stale reads in quick succession share a round, and one confirms all groups', async () => {
  const world = new World();
  await world.read();
  assert.deepEqual(world.rounds.toSorted(), [0, 1, 2]);
  for (let i = 0; i < 50; i++) await world.read();
  assert.equal(world.rounds.length, 3);
  await world.wait(150);
  for (let i = 0; i < 50; i++) await world.read();
  assert.deepEqual(world.rounds.slice(3), [0]);
});

test('Rule reads-are-linearizable: what was confirmed of a replica is no bound for the empty one that takes its place', async () => {
  const world = new World();
  await world.read();
  // A round for the old replica ends when the new one is there.
  const late = world.freshness.pass(world.groups[0]!);
  world.groups[0]!.generation++;
  await world.scheduler.run(late, 1000);
  world.roundMs = 30;
  assert.equal((await world.read()).tookMs, 30);
});

test('nobody reads stale data: no rounds', async () => {
  const world = new World();
  await world.read();
  await world.wait(600_000);
  assert.equal(world.rounds.length, 3);
});

test('the first stale read after a long time waits for its round, for a moment', async () => {
  const world = new World();
  await world.read();
  await world.wait(600_000);
  assert.deepEqual((await world.read()).stalenessMs, 10);
  await world.wait(600_000);
  world.roundMs = 5000;
  const { stalenessMs, tookMs } = await world.read();
  assert.equal(tookMs, 250);
  assert.ok(stalenessMs > 600_000);
});

test('without a quorum stale reads go on, with a bound that grows, and try again now and then', async () => {
  const world = new World();
  await world.read();
  world.hasQuorum = false;
  await world.wait(3000);
  for (let i = 1; i <= 20; i++) {
    const { stalenessMs } = await world.read();
    assert.ok(stalenessMs >= 3000);
    await world.wait(10);
  }
  assert.ok(world.rounds.length < 15, `${world.rounds.length} rounds`);
  world.hasQuorum = true;
  await world.wait(200);
  await world.read();
  await world.wait(20);
  assert.ok((await world.read()).stalenessMs <= 40);
});

test('a replica that has nothing waits for the first round and fails with it', async () => {
  const world = new World();
  assert.equal((await world.read()).stalenessMs, 10);
  const other = new World();
  other.hasQuorum = false;
  await assert.rejects(other.read(), { code: 'not_leader' });
});

test('without a round since the start, data is as old as its newest entry, and a minute for clocks that differ', async () => {
  const world = new World();
  world.hasQuorum = false;
  const [group] = world.groups;
  group!.appliedRevision = revisionAtMs(world.clock.wallMs());
  await world.wait(3_600_000);
  const { stalenessMs, tookMs, confirmed } = await world.read();
  assert.deepEqual([stalenessMs, tookMs], [3_600_000 + 60_000 + 10, 10]);
  assert.equal(confirmed.timestamp, group!.appliedRevision, 'what had expired by then is absent, nothing else');
  // A read waits only a moment for a round without an answer.
  await world.wait(1000);
  world.roundMs = Infinity;
  assert.equal((await world.read()).tookMs, 250);
  // The entry is at least as old as the process, whatever the wall clock shows.
  world.clock.jumpWall(-86_400_000);
  assert.ok((await world.read()).stalenessMs > 3_600_000);
  world.clock.jumpWall(2 * 86_400_000);
  assert.ok((await world.read()).stalenessMs > 86_400_000);
});

test('the age of an entry from before a restart counts from its time, even if its revision is ahead', () => {
  const world = new World();
  const revision = revisionAtMs(world.clock.wallMs() + 8 * 3_600_000);
  world.clockSteps = [{ after: revision, revision, wallMs: world.clock.wallMs() - 3_600_000 }];
  const confirmed = world.freshness.byWallClock(revision, world.clock.monotonicMs());
  assert.equal(world.freshness.stalenessMs(confirmed), 3_600_000 + 60_000);
});

test('linearizable reads confirm all groups now and then, so that each has a bound when the quorum is lost', async () => {
  const world = new World();
  for (let i = 0; i < 60; i++) {
    await world.scheduler.run(world.freshness.pass(world.groups[0]!), 1000);
    await world.wait(500);
  }
  const others = world.rounds.filter((partition) => partition === 1).length;
  assert.equal(others, 3);
  world.hasQuorum = false;
  await world.wait(1000);
  const { stalenessMs } = await world.read(1);
  assert.ok(stalenessMs < 15_000, `${stalenessMs} ms`);
});

test('a round that was asked for earlier and confirmed later does not make the state older', async () => {
  const world = new World();
  world.roundMs = 500;
  const slow = world.freshness.pass(world.groups[0]!);
  await world.wait(100);
  world.roundMs = 10;
  await world.scheduler.run(world.freshness.pass(world.groups[0]!), 1000);
  const { confirmed } = await world.read();
  await world.scheduler.run(slow, 1000);
  assert.deepEqual((await world.read()).confirmed, confirmed);
});

test('a round closes its timestamp only if the partition has had no entry and no close for some seconds', async () => {
  const world = new World();
  const group = world.groups[0]!;
  world.groups.length = 1;
  const startMs = world.clock.wallMs();
  for (let second = 1; second <= 20; second++) {
    world.timestamp = revisionAtMs(startMs + 1000 * second);
    if (second <= 8) group.appliedRevision = world.timestamp - 1;
    await world.scheduler.run(world.freshness.pass(group), 1000);
  }
  assert.deepEqual(world.closes, [revisionAtMs(startMs + 13_000), revisionAtMs(startMs + 19_000)]);
});

test('the closed timestamp does not fall while a replica lags, but a new replica starts without one', () => {
  const world = new World();
  const group = world.groups[0]!;
  world.closes.push(7);
  assert.equal(world.freshness.closedUpTo(group), 7);
  world.closes.push(0);
  assert.equal(world.freshness.closedUpTo(group), 7);
  group.generation++;
  assert.equal(world.freshness.closedUpTo(group), 0);
});
