// A consumer is a named reader of changes, such as a feed or a mirror. Changes reach it in *rounds*, which advance the
// resolved timestamp. A *prompt* consumer requests a round when its keys change, instead of waiting for the periodic
// round. These tests cover which changes the node buffers for such a consumer, and when the consumer requests a round.

import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { successorOfPrefix } from '../../../src/base/key-ranges.ts';
import { plantMutations } from '../../../src/base/mutations.ts';
import { Prng } from '../../../sim/prng.ts';
import { RoundDemand } from '../../../src/database/watch/round-demand.ts';
import type { WatchOptions } from '../../../src/database/watch/watches.ts';
import { ROOMY, StagedCluster } from '../../../sim/cluster/staged-cluster.ts';
import { StagedWatch } from '../../sim/cluster/staged-watch.ts';
import { Scheduler } from '../../../sim/ports/scheduler.ts';
import { SimClock } from '../../../sim/ports/sim-clock.ts';

function promptConsumerOf(prefix: string): Partial<WatchOptions> {
  const startKey = Buffer.from(prefix);
  return { ranges: [{ startKey, endKey: successorOfPrefix(startKey) }], consumer: prefix, isPrompt: true };
}

async function checkSkippedChanges(t: TestContext): Promise<void> {
  const world = new StagedCluster(1, { nodes: 1, groups: 2, limits: { ...ROOMY, historyWindowMs: 60_000 } });
  await world.start();
  t.after(() => world.cluster.stopAll());
  const host = world.cluster.hosts[0]!;
  const { recent, stored } = host.running!.node.watches;
  const first = await world.run(StagedWatch.open(host, promptConsumerOf('a')));
  await world.scheduler.runFor(100);
  // Nobody watches `b1`, so its change is not buffered.
  await world.run(world.put(host, 'b1', 'x'));
  assert.equal(recent.bytes, 0);
  // The consumer still receives `a1` from the buffer, without a read of stored rows.
  const { rowsRead } = stored;
  await world.run(world.put(host, 'a1', 'y'));
  await world.until('the consumer has its change', () => first.events.length > 0, 50);
  assert.equal(stored.rowsRead, rowsRead);

  // Watches that start before `b1` must notice that the buffer lacks that change.
  const later = await world.run(StagedWatch.open(host, { ...promptConsumerOf('b'), since: first.from }));
  const client = await world.run(StagedWatch.open(host, { since: first.from }));
  await world.scheduler.runFor(1000);
  assert.deepEqual([later.story, client.story], [['b1=x'], ['b1=x', 'a1=y']], 'a change is missing');
}

test(
  'Rule watches-miss-nothing: changes that no consumer wants are not copied, and later watches find them',
  checkSkippedChanges,
);

test('the planted bug watch-skipped-change-unnoticed is found', async (t) => {
  t.after(() => plantMutations([]));
  plantMutations(['watch-skipped-change-unnoticed']);
  await assert.rejects(checkSkippedChanges(t), /a change is missing/);
});

test('a read keeps the log indexes of its partitions after its watch has closed', async (t) => {
  const world = new StagedCluster(1, { nodes: 1, groups: 2, limits: { ...ROOMY, historyWindowMs: 60_000 } });
  await world.start();
  t.after(() => world.cluster.stopAll());
  const { watches } = world.cluster.hosts[0]!.running!.node;
  const options = { ranges: [], since: 0, withState: false, withPrevious: false, ...promptConsumerOf('a') };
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
  const requestedRevisions: number[] = [];
  const demand = new RoundDemand(
    { want: (each) => void requestedRevisions.push(each), wantLater() {} },
    new SimClock(scheduler),
  );
  // The consumer is busy, so this change requests no round until `waits(0)`.
  demand.changed(1);
  assert.deepEqual(requestedRevisions, []);
  demand.waits(0);
  // The consumer has caught up, so revision 2 requests a round at once. The other 998 changes wait for a pause.
  demand.waits(1);
  for (let revision = 2; revision <= 1000; revision++) demand.changed(revision);
  demand.waits(2);
  assert.deepEqual(requestedRevisions, [1, 2]);
  await scheduler.runFor(100);
  assert.deepEqual(requestedRevisions, [1, 2, 1000]);
});

test('a relaxed consumer, such as a standby, extends its pause only while changes keep coming', async () => {
  /** Returns the time until the next round, in steps of 25 ms, if changes keep arriving for `writingMs`. */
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
