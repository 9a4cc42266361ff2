import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { successorOfPrefix } from '../../../src/base/key-ranges.js';
import { plantMutations } from '../../../src/base/mutations.js';
import { Prng } from '../../../sim/prng.js';
import { RoundDemand } from '../../../src/database/watch/round-demand.js';
import type { WatchOptions } from '../../../src/database/watch/watches.js';
import { ROOMY, StagedCluster } from '../../../sim/cluster/staged-cluster.js';
import { StagedWatch } from '../../sim/cluster/staged-watch.js';
import { Scheduler } from '../../../sim/ports/scheduler.js';
import { SimClock } from '../../../sim/ports/sim-clock.js';

function consumerOf(prefix: string): Partial<WatchOptions> {
  const startKey = Buffer.from(prefix);
  return { ranges: [{ startKey, endKey: successorOfPrefix(startKey) }], consumer: prefix, isPrompt: true };
}

async function skipping(t: TestContext): Promise<void> {
  const world = new StagedCluster(1, { nodes: 1, groups: 2, limits: { ...ROOMY, historyWindowMs: 60_000 } });
  await world.start();
  t.after(() => world.cluster.stopAll());
  const host = world.cluster.hosts[0]!;
  const { recent, stored } = host.running!.node.watches;
  const first = await world.run(StagedWatch.open(host, consumerOf('a')));
  await world.scheduler.runFor(100);
  await world.run(world.put(host, 'b1', 'x'));
  assert.equal(recent.bytes, 0);
  const { rowsRead } = stored;
  await world.run(world.put(host, 'a1', 'y'));
  await world.until('the consumer has its change', () => first.events.length > 0, 50);
  assert.equal(stored.rowsRead, rowsRead);

  const later = await world.run(StagedWatch.open(host, { ...consumerOf('b'), since: first.from }));
  const client = await world.run(StagedWatch.open(host, { since: first.from }));
  await world.scheduler.runFor(1000);
  assert.deepEqual([later.story, client.story], [['b1=x'], ['b1=x', 'a1=y']], 'a change is missing');
}

test('Rule watches-miss-nothing: changes that no consumer wants are not copied, and later watches find them', skipping);

test('the planted bug watch-skipped-change-unnoticed is found', async (t) => {
  t.after(() => plantMutations([]));
  plantMutations(['watch-skipped-change-unnoticed']);
  await assert.rejects(skipping(t), /a change is missing/);
});

test('the read of a consumer can outlive its watch', async (t) => {
  const world = new StagedCluster(1, { nodes: 1, groups: 2, limits: { ...ROOMY, historyWindowMs: 60_000 } });
  await world.start();
  t.after(() => world.cluster.stopAll());
  const { watches } = world.cluster.hosts[0]!.running!.node;
  const options = { ranges: [], since: 0, withState: false, withPrevious: false, ...consumerOf('a') };
  const watch = await world.run(watches.open(options));
  await world.scheduler.runFor(100);
  const reads = t.mock.method(watches.reader, 'read');
  await world.run(watches.read(watch.topic, watch.from, null, watch.from, () => false));
  watch.close();
  await world.until('the feed forgets the partition', () => !watches.feed.follows(0), 70_000);
  const [, indexOf] = reads.mock.calls[0]!.arguments;
  assert.ok(indexOf(0) > 0);
});

test('a consumer demands a round only while it waits, and later after many changes', async () => {
  const scheduler = new Scheduler(new Prng(1));
  const wanted: number[] = [];
  const demand = new RoundDemand({ want: (each) => void wanted.push(each), wantLater() {} }, new SimClock(scheduler));
  demand.changed(1);
  assert.deepEqual(wanted, []);
  demand.waits(0);
  demand.waits(1);
  for (let revision = 2; revision <= 1000; revision++) demand.changed(revision);
  demand.waits(2);
  assert.deepEqual(wanted, [1, 2]);
  await scheduler.runFor(100);
  assert.deepEqual(wanted, [1, 2, 1000]);
});

test('a patient consumer waits longer only while changes keep coming', async () => {
  const pauseMs = async (writingMs: number): Promise<number> => {
    const scheduler = new Scheduler(new Prng(1));
    let isWanted = false;
    const demand = new RoundDemand(
      { want: () => void (isWanted = true), wantLater() {} },
      new SimClock(scheduler),
      true,
    );
    for (let revision = 1; revision <= 1000; revision++) demand.changed(revision);
    demand.waits(0);
    for (let ms = 0; ; ms++) {
      if (isWanted) return Math.round(ms / 25) * 25;
      if (ms < writingMs) demand.changed(1001 + ms);
      await scheduler.runFor(1);
    }
  };
  assert.deepEqual([await pauseMs(0), await pauseMs(10), await pauseMs(1000)], [25, 50, 100]);
});
