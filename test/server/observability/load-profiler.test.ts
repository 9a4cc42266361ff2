import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prng } from '../../../sim/prng.js';
import { LoadProfiler, MAX_OBSERVATIONS } from '../../../src/server/observability/load-profiler.js';
import { RequestDetails } from '../../../src/server/observability/request-details.js';
import { RequestSeries } from '../../../src/server/observability/request-metrics.js';
import { ManualClock } from '../api/binary/harness.js';

const GET = new RequestSeries('tcp', 'get', 'read');
const QUERY = new RequestSeries('http', 'query', 'read');

function start(seed = 1) {
  const clock = new ManualClock();
  const profiler = new LoadProfiler(clock, new Prng(seed));
  let samples = 0;
  const send = (series: RequestSeries, keysOf: () => string[]): void => {
    const details = new RequestDetails(profiler.sample(series), false);
    if (!details.isSampled) return;
    samples++;
    details.noteKeys(keysOf(), (key) => key);
    details.bytes = 100;
    profiler.add({ series, user: 'ann', address: '10.0.0.7', details });
  };
  return { clock, profiler, send, samples: () => samples };
}

for (const keysPerRequest of [1, 16]) {
  test(`a key with 5 % of the requests is found among a million, with ${keysPerRequest} keys in a request`, async () => {
    for (let seed = 1; seed <= 3; seed++) {
      const { clock, profiler, send, samples } = start(seed);
      const observed = profiler.observe(5000, 5);
      for (let i = 0; i < 1_000_000; i++) {
        if (i % 200 === 0) clock.advance(0.99);
        const keyAt = (_: unknown, k: number): string =>
          i % 20 === 7 && k === keysPerRequest - 1 ? 'hot' : `k:${i}:${k}`;
        send(GET, () => Array.from({ length: keysPerRequest }, keyAt));
        if (i % 100_000 === 0) send(QUERY, () => []);
      }
      clock.advance(100);
      const { total, keys, calls, prefixes } = await observed;
      assert.deepEqual([keys[0]!.name, prefixes[0]!.name], ['hot', 'k:']);
      assert.ok(Math.abs(keys[0]!.counts[0]! - 50_000) < 20_000, String(keys[0]!.counts));
      assert.ok(Math.abs(total.requests - 1_000_000) < 50_000, String(total.requests));
      assert.deepEqual(calls[1]!.counts, [10, 1000, 0], 'a rare kind of request is counted exactly');
      assert.ok(samples() < 3500, `${samples()} samples`);
    }
  });
}

test('observations are limited, fail at a shutdown, and leave nothing active', async () => {
  const { profiler } = start();
  const observed = Array.from({ length: MAX_OBSERVATIONS }, () => profiler.observe(60_000, 5));
  await assert.rejects(profiler.observe(1000, 5), { code: 'overloaded' });
  profiler.close();
  for (const each of observed) await assert.rejects(each, { code: 'shutting_down' });
  assert.equal(profiler.isActive, false);
});
