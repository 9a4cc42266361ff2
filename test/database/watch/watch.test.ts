import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prng } from '../../../sim/prng.ts';
import type { Change } from '../../../src/database/watch/change.ts';
import { Topic } from '../../../src/database/watch/topic.ts';
import { Watch, type WatchHost } from '../../../src/database/watch/watch.ts';
import { WatchFilters } from '../../../src/database/watch/watch-filters.ts';
import { WatchMemory } from '../../../src/database/watch/watch-memory.ts';
import { MemoryBudget } from '../../../src/ports/memory-budget.ts';
import { Scheduler } from '../../../sim/ports/scheduler.ts';
import { SimClock } from '../../../sim/ports/sim-clock.ts';

const NOTHING = { ranges: [], partitions: [0], withPrevious: false, isConsumer: false };

function hostWith(clock: SimClock): Omit<WatchHost, 'resolvedRevision' | 'read'> {
  return {
    clock,
    memory: new WatchMemory(new MemoryBudget(1 << 20, clock), clock),
    whenResolved: () => Promise.resolve(),
    previous: () => assert.fail('no previous value is missing'),
    stalled: () => [],
    clockSteps: [],
    delivered: () => undefined,
    ended: () => undefined,
  };
}

function put(value: number, revision: number): Change {
  const place = { partition: 0, position: null, keyStart: 0, keyLength: 1, recordStart: 1, recordLength: 2 };
  return { kind: 'put', revision, bytes: Buffer.from(`k\0${value}`), ...place, previous: null };
}

test('a watch that reads a long history shows after some seconds that it is alive, then each second', async () => {
  const scheduler = new Scheduler(new Prng(1));
  const clock = new SimClock(scheduler);
  const topic = new Topic(clock, 'all', NOTHING);
  const wake = (): void => {
    topic.wake();
    clock.setTimer(100, wake);
  };
  wake();
  const watch = new Watch(
    {
      ...hostWith(clock),
      resolvedRevision: () => 100,
      read: () => scheduler.sleep(8_000).then(() => ({ changes: [], to: 100, within: null })),
    },
    topic,
    7,
    null,
  );
  const told = [];
  while (scheduler.nowMs < 9_000) told.push({ news: await scheduler.run(watch.next()), atMs: scheduler.nowMs });
  told.reduce((before, { atMs }) => {
    assert.ok(atMs - before <= (before === 0 ? 4_000 : 1_000), `nothing from ${before} to ${atMs} ms`);
    return atMs;
  }, 0);
  assert.deepEqual(told[0]!.news, { kind: 'progress', revision: 7 });
  assert.deepEqual(told.at(-1)!.news, { kind: 'progress', revision: 100 });
  watch.close();
});

test('when a filter drops the rest of a revision, a progress event says at once that it is whole', async () => {
  const scheduler = new Scheduler(new Prng(1));
  const clock = new SimClock(scheduler);
  // The first two parts of the list end amid a revision.
  const changes = [put(1, 9), ...Array.from({ length: 2500 }, () => put(0, 9))];
  const host = {
    ...hostWith(clock),
    resolvedRevision: () => 9,
    read: () => Promise.resolve({ changes, to: 9, within: null }),
  };
  const watch = new Watch(
    host,
    new Topic(clock, 'all', NOTHING),
    7,
    null,
    new WatchFilters(clock).join('{"":1}', true),
  );
  assert.deepEqual(await scheduler.run(watch.next()), { kind: 'progress', revision: 7 });
  assert.deepEqual(await scheduler.run(watch.next()), { kind: 'changes', changes: [changes[0]], isWhole: false });
  assert.deepEqual(await scheduler.run(watch.next()), { kind: 'progress', revision: 9 });
  assert.ok(scheduler.nowMs < 500);
  watch.close();
});

for (const [name, clientMs, readMs] of [
  ['a watch', 0, 0],
  ['a watch that is sending when its tick comes', 30, 0],
  ['a watch that must read the changes itself', 0, 700],
] as const) {
  test(`${name} reports progress each second, whenever a burst of writes ends`, async () => {
    for (let burstMs = 0; burstMs < 4000; burstMs += 40) {
      const scheduler = new Scheduler(new Prng(1));
      const clock = new SimClock(scheduler);
      const topic = new Topic(clock, 'all', NOTHING);
      let revision = 7;
      const write = (): void => {
        const changes = [put(1, ++revision)];
        if (readMs > 0) topic.skipTo(revision);
        else topic.publish({ changes, to: revision, within: null });
      };
      for (let atMs = 40; atMs < burstMs; atMs += 40) clock.setTimer(atMs, write);
      for (let atMs = 500; atMs < 9000; atMs += 900) clock.setTimer(atMs, () => topic.tick());
      const host: WatchHost = {
        ...hostWith(clock),
        resolvedRevision: () => revision,
        read: () => scheduler.sleep(readMs).then(() => ({ changes: [], to: revision, within: null })),
      };
      const watch = new Watch(host, topic, revision, null);
      await scheduler.run(watch.next());
      for (let lastMs = scheduler.nowMs; lastMs < 6000;) {
        const event = await scheduler.run(watch.next());
        assert.ok(scheduler.nowMs - lastMs <= 1000, `no progress from ${lastMs} to ${scheduler.nowMs} ms`);
        if (event?.kind === 'progress') lastMs = scheduler.nowMs;
        else await scheduler.run(scheduler.sleep(clientMs));
      }
      watch.close();
    }
  });
}

test('a watch with a long interval reports at once only its start, a completed revision and a stall', async () => {
  const scheduler = new Scheduler(new Prng(1));
  const clock = new SimClock(scheduler);
  const topic = new Topic(clock, 'all', NOTHING);
  // There is one tick each second, and the revision is the number of the last tick outside the stall.
  let [tick, revision] = [1, 1];
  const isStalled = (): boolean => tick === 50 || tick === 51;
  const advance = (): void => {
    tick++;
    if (!isStalled()) revision = tick;
    topic.tick();
    const changes = [put(1, 40), ...Array.from({ length: 1500 }, () => put(0, 40))];
    if (tick === 39) topic.publish({ changes, to: 40, within: null });
    clock.setTimer(1000, advance);
  };
  clock.setTimer(1000, advance);
  const host: WatchHost = {
    ...hostWith(clock),
    resolvedRevision: () => revision,
    stalled: () => (isStalled() ? [0] : []),
    read: () => assert.fail('the watch misses no list'),
  };
  const watch = new Watch(host, topic, 1, null, new WatchFilters(clock).join('{"":1}', true));
  watch.reportIntervalMs = 30_000;
  const sent = [];
  while (tick < 90) {
    const event = (await scheduler.run(watch.next()))!;
    if (event.kind !== 'progress') sent.push(event.kind);
    else if (watch.takeReport()) sent.push(event.revision);
  }
  assert.deepEqual(sent, [1, 31, 'changes', 40, 'stalled', 49, 52, 82]);
  watch.close();
});
