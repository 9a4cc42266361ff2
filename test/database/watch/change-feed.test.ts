import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { History } from '../../../src/storage/engine/tree/history.ts';
import { REVISIONS_PER_MS } from '../../../src/base/times.ts';
import { SmallMap } from '../../../src/base/small-map.ts';
import { ATTEMPTS } from '../../../src/database/transactions/attempt.ts';
import { CairnError } from '../../../src/base/errors.ts';
import { Prng } from '../../../sim/prng.ts';
import type { Group } from '../../../src/replication/groups/group.ts';
import { LATEST } from '../../../src/storage/lsm/row-key.ts';
import { ChangeFeed } from '../../../src/database/watch/change-feed.ts';
import type { PolledPart } from '../../../src/database/watch/resolved-revision.ts';
import { RecentChanges } from '../../../src/database/watch/recent-changes.ts';
import type { StoredChanges } from '../../../src/database/watch/stored-changes.ts';
import { NO_ROUND_TRIPS } from '../../replication/peers/no-round-trips.ts';
import { Scheduler } from '../../../sim/ports/scheduler.ts';
import { SimClock } from '../../../sim/ports/sim-clock.ts';

const START = 1e12;

/** A node whose leaders answer at once. Two partitions, which have replicas here or elsewhere. */
class World {
  readonly scheduler = new Scheduler(new Prng(1));
  readonly recent = new RecentChanges();
  readonly unknown: number[] = [];
  readonly feed: ChangeFeed;
  readonly groups = [0, 1].map((partition) => {
    const applied = { appliedRevision: 1, appliedIndex: 1, onApplied: () => undefined };
    return { partition, name: `${partition}`, replicaId: 1, ...applied };
  });
  /** Answers a poll with how far it goes. */
  poll: (parts: readonly PolledPart[], upTo: number) => number = (_parts, upTo) => upTo;
  /** What the other nodes have applied. */
  newest = 0;
  eachExpiring: (most: number) => Promise<number> = () => Promise.resolve(LATEST);

  constructor(isHere: boolean) {
    const eachExpiring = (_partitions: unknown, _after: unknown, _upTo: unknown, most: number): Promise<number> =>
      this.eachExpiring(most);
    this.feed = new ChangeFeed({
      host: {
        groups: this.groups as unknown as Group[],
        now: () => this.now,
        leaderOf: () => 'n2',
        whenReached: () => null,
      },
      engine: { history: { floor: 0, pin: (revision: number) => ({ revision, release(): void {} }) } as History },
      timestamps: {
        closeTimestamp: () => Promise.resolve({ get: () => 1 }),
        completeUpTo: () => (isHere ? LATEST : 0),
      },
      records: {
        of: () => ({ newestIntent: 0, intents: new SmallMap(ATTEMPTS), commitRecords: new SmallMap(ATTEMPTS) }),
        isRead: () => true,
      },
      recent: this.recent,
      roundTrips: NO_ROUND_TRIPS,
      stored: { eachExpiring } as unknown as StoredChanges,
      elsewhere: {
        poll: async (parts, upTo, _changed, risen) => {
          const answered = this.poll(parts, upTo);
          await this.scheduler.sleep(1);
          for (const part of parts) risen({ ...part, resolved: answered }, false, this.newest);
        },
      },
      clock: new SimClock(this.scheduler),
      onChange: () => true,
      onUnknown: (revision) => void this.unknown.push(revision),
      onAdvanced: () => undefined,
      consumedUpTo: () => null,
    });
  }

  get now(): number {
    return START + Math.floor(this.scheduler.nowMs) * REVISIONS_PER_MS;
  }

  /** How far the feed is behind the clock. */
  lagMs(partition: number): number {
    return (this.now - this.feed.resolvedRevision([partition])) / REVISIONS_PER_MS;
  }
}

test('Rule watches-miss-nothing: a node that was cut off for longer than the history goes on, and lets its watches find out', async () => {
  const world = new World(false);
  world.feed.follow([0]);
  await world.scheduler.runFor(500);
  const before = world.feed.resolvedRevision([0]);
  assert.ok(before > 0);
  world.unknown.length = 0;
  world.poll = (parts, upTo) => {
    if (parts.some((part) => part.resolved === before)) throw new CairnError('history_gone', 'too old');
    return upTo;
  };
  await world.scheduler.runFor(500);
  assert.ok(world.lagMs(0) < 250, `${world.lagMs(0)} ms behind`);
  assert.ok(world.unknown[0]! > before);
  world.feed.close();
});

test('Rule watches-miss-nothing: the first answer of another node names no keys, so any may have changed', async () => {
  const world = new World(false);
  world.feed.follow([0]);
  const horizon = world.feed.horizon([0]);
  world.poll = () => {
    throw new CairnError('unavailable', 'cut off');
  };
  await world.scheduler.runFor(500);
  world.poll = (_parts, upTo) => upTo;
  await world.scheduler.runFor(500);
  assert.equal(world.unknown.length, 1);
  assert.ok(world.unknown[0]! > horizon);
  world.feed.close();
});

test('a node without a replica follows a leader whose clock is ahead', async () => {
  const world = new World(false);
  world.feed.follow([0]);
  await world.scheduler.runFor(500);
  world.newest = world.now + 10_000 * REVISIONS_PER_MS;
  await world.scheduler.runFor(500);
  assert.equal(world.feed.resolvedRevision([0]), world.newest);
  world.feed.close();
});

test('a partition that a transaction holds up delays no other on the same node', async () => {
  const world = new World(false);
  world.feed.follow([0]);
  world.feed.follow([1]);
  await world.scheduler.runFor(500);
  const lock = world.now;
  world.poll = (parts, upTo) => (parts.some(({ partition }) => partition === 0) ? lock : upTo);
  await world.scheduler.runFor(5_000);
  assert.equal(world.feed.resolvedRevision([0]), lock);
  assert.ok(world.lagMs(1) < 1_500, `${world.lagMs(1)} ms behind`);
  world.feed.close();
});

test('a node without a replica keeps up with more changes than fit in one answer', async () => {
  const world = new World(false);
  world.feed.follow([0]);
  await world.scheduler.runFor(500);
  world.poll = ([part], upTo) => Math.min(upTo, part!.resolved + 20 * REVISIONS_PER_MS);
  await world.scheduler.runFor(3_000);
  assert.ok(world.lagMs(0) < 250, `${world.lagMs(0)} ms behind`);
  world.feed.close();
});

test('Rule watches-miss-nothing: while keys that expire are looked for, other nodes do not hear that there are none', async () => {
  const world = new World(true);
  const expiry = world.now + 300 * REVISIONS_PER_MS;
  let isSearching = false;
  world.eachExpiring = () => {
    if (world.now < expiry) return Promise.resolve(expiry);
    isSearching = true;
    return new Promise(() => {});
  };
  world.feed.follow([0]);
  assert.ok(await world.scheduler.runUntil(() => isSearching, 1_000));
  assert.ok(world.feed.mayHaveExpired(0, world.feed.resolvedRevision([0]), expiry));
  world.feed.close();
});

test('Rule watches-miss-nothing: no later round passes an expiry for which an earlier one still looks', async () => {
  const world = new World(true);
  const expiry = world.now + 300 * REVISIONS_PER_MS;
  let searchingRound = Infinity;
  world.eachExpiring = () => {
    if (world.now < expiry) return Promise.resolve(expiry);
    searchingRound = Math.min(searchingRound, world.feed.rounds);
    return new Promise(() => {});
  };
  world.feed.follow([0]);
  await world.scheduler.runFor(3_000);
  assert.ok(world.feed.rounds > searchingRound);
  assert.ok(world.feed.resolvedRevision([0]) < expiry);
  world.feed.close();
});

test('Rule watches-miss-nothing: a replica that leaves while its expiries are looked for may have lost some', async () => {
  const world = new World(true);
  const expiry = world.now + 300 * REVISIONS_PER_MS;
  world.eachExpiring = async () => {
    if (world.now < expiry) return expiry;
    await world.scheduler.sleep(10);
    world.groups[0]!.replicaId = 2;
    return LATEST;
  };
  world.feed.follow([0]);
  await world.scheduler.runFor(1_000);
  assert.ok(world.unknown.at(-1)! >= expiry);
  world.feed.close();
});

test('with many topics, the keys that expire are looked for once, not by each topic', async () => {
  const world = new World(true);
  let asked = 0;
  world.eachExpiring = (most) => {
    asked = most;
    return Promise.resolve(LATEST);
  };
  for (let i = 0; i < 100; i++) world.feed.follow([0]);
  await world.scheduler.runFor(100);
  assert.ok(asked >= 1_000_000, `at most ${asked} keys`);
  world.feed.close();
});

test('recent changes are kept for a minute after another node has asked, each time', async () => {
  const world = new World(true);
  for (let i = 0; i < 2; i++) {
    world.feed.remember([0]);
    assert.ok(world.recent.hasAllAfter(0, 1));
    await world.scheduler.runFor(200_000);
    assert.ok(!world.recent.hasAllAfter(0, 1), `after ${i + 1} questions`);
  }
});
