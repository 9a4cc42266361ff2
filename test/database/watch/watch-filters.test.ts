import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Timer } from '../../../src/ports/clock.ts';
import { SLICE_MS } from '../../../src/ports/slice.ts';
import type { Change } from '../../../src/database/watch/change.ts';
import { FilterJobs, type FilterJob } from '../../../src/database/watch/filter-jobs.ts';
import { parseReadFields } from '../../../src/encoding/json/query/parse-request.ts';
import { WatchFilters } from '../../../src/database/watch/watch-filters.ts';

/** Time passes only when a job says so, and a turn ends only when the test does. */
class TurnClock {
  nowMs = 0;
  readonly timers: { readonly ms: number; readonly fire: () => void }[] = [];
  #deferred: (() => void)[] = [];
  readonly setTimer = (ms: number, fire: () => void): Timer => {
    this.timers.push({ ms, fire });
    return { cancel: () => undefined };
  };
  readonly monotonicMs = (): number => this.nowMs;
  readonly defer = (work: () => void): void => void this.#deferred.push(work);

  /** Returns the time that the turn took. */
  turn(): number {
    const beganMs = this.nowMs;
    for (const work of this.#deferred.splice(0)) work();
    return this.nowMs - beganMs;
  }

  job(values: number, eachMs: number): FilterJob & { left: number } {
    const job = {
      left: values,
      filter: { fullQuanta: 0 },
      step: () => {
        this.nowMs += eachMs;
        return --job.left > 0;
      },
    };
    return job;
  }
}

test('costly filters take one value of a turn and pause as long, and a cheap one passes them', () => {
  const clock = new TurnClock();
  const filterJobs = new FilterJobs(clock);
  const costly = Array.from({ length: 5 }, () => clock.job(6, 20));
  for (const job of costly) filterJobs.add(job);
  assert.equal(clock.nowMs, 20);
  for (let i = 0; i < 20; i++) clock.turn();
  assert.deepEqual(
    clock.timers.map(({ ms }) => ms),
    [20],
  );
  const cheap = clock.job(100, 0.001);
  filterJobs.add(cheap);
  clock.turn();
  assert.equal(cheap.left, 0);
  assert.ok(costly.some(({ left }) => left > 0));
  while (costly.some(({ left }) => left > 0)) {
    assert.equal(clock.turn(), 0);
    clock.timers.shift()!.fire();
    assert.equal(Math.round(clock.turn()), 20);
  }
});

test('many cheap filters share a slice of each turn, and all end', () => {
  const clock = new TurnClock();
  const filterJobs = new FilterJobs(clock);
  const jobs = Array.from({ length: 1000 }, () => clock.job(2, 0.125));
  for (const job of jobs) filterJobs.add(job);
  assert.equal(clock.nowMs, SLICE_MS);
  for (let i = 0; i < 500 / SLICE_MS; i++) assert.ok(clock.turn() <= SLICE_MS);
  assert.ok(jobs.every(({ left }) => left === 0));
});

test('watches with the same filter get the same array of events for a list', async () => {
  const filters = new WatchFilters(new TurnClock());
  const bytes = Buffer.from('k\u00001');
  const place = { partition: 0, position: null, keyStart: 0, keyLength: 1, recordStart: 1, recordLength: 2 };
  const changes: Change[] = [{ kind: 'put', revision: 5, bytes, ...place, previous: null }];
  const events = await filters.join('{"":1}', false).events(changes);
  assert.equal(events.length, 1);
  assert.equal(await filters.join('{"":1}', false).events(changes), events);
  assert.deepEqual(await filters.join('{"":2}', false).events(changes), []);
});

test('watches with the same fields get the same array of projected events, however they spell the paths', async () => {
  const filters = new WatchFilters(new TurnClock());
  const bytes = Buffer.from('k\u0000{"a":1,"b":2,"c":3}');
  const place = { partition: 0, position: null, keyStart: 0, keyLength: 1, recordStart: 1 };
  const changes: Change[] = [{ kind: 'put', revision: 5, bytes, ...place, recordLength: bytes.length - 1 }];
  const eventsOf = (...fields: string[]): Promise<readonly Change[]> =>
    filters.join(null, false, false, parseReadFields(fields)).events(changes);
  const events = await eventsOf('a', 'c');
  assert.equal(Buffer.from(events[0]!.bytes).toString(), 'k\u0000{"a":1,"c":3}');
  assert.equal(await eventsOf('/c', 'a'), events);
  assert.notEqual(await eventsOf('a'), events);
});

test('a put that ends the match of a value is a leave event', async () => {
  const record = { bytes: Buffer.from('k\u00001'), keyStart: 0, keyLength: 1, recordStart: 1, recordLength: 2 };
  const previous = { value: Buffer.from('2'), contentType: '', revision: 4, expiresAtMs: 0 };
  const change: Change = { kind: 'put', revision: 5, partition: 0, position: null, ...record, previous };
  const [event] = await new WatchFilters(new TurnClock()).join('{"":2}', false).events([change]);
  assert.equal(event?.kind, 'leave');
});

test('the distinct filters of a node have a limit, and the last watch of one frees its share', () => {
  const filters = new WatchFilters(new TurnClock());
  const textOf = (i: number): string => `{"a":${i}}`.padEnd(1 << 16);
  const [first] = Array.from({ length: 32 }, (_, i) => filters.join(textOf(i), false));
  filters.join(textOf(0), false).leave();
  assert.throws(() => filters.join(textOf(32), false), { code: 'overloaded' });
  first!.leave();
  filters.join(textOf(32), false);
});
