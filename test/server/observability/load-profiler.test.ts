import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prng } from '../../../sim/prng.ts';
import type { HeavyHitter } from '../../../src/base/heavy-hitters.ts';
import { LoadProfiler, MAX_OBSERVATIONS } from '../../../src/server/observability/load-profiler.ts';
import { RequestDetails } from '../../../src/server/observability/request-details.ts';
import { RequestSeries } from '../../../src/server/observability/request-metrics.ts';
import { ManualClock } from '../api/binary/harness.ts';

const GET = new RequestSeries('tcp', 'get', 'read');
const QUERY = new RequestSeries('http', 'query', 'read');

interface Sent {
  readonly keys?: readonly string[];
  readonly bytes?: number;
  readonly hasFailedComparison?: boolean;
}

function requestOf(series: RequestSeries, { keys = [], bytes = 100, hasFailedComparison = false }: Sent) {
  const details = Object.assign(new RequestDetails(true, false), { bytes, hasFailedComparison });
  details.noteKeys(keys, (key) => key);
  return { series, user: 'ann', address: '10.0.0.7', details };
}

function start() {
  const clock = new ManualClock();
  return { clock, profiler: new LoadProfiler(clock, new Prng(1)) };
}

/** Observes `count` calls of `send`, which are spread over 5 s. */
function observe(count: number, send: (i: number, profiler: LoadProfiler) => void) {
  const { clock, profiler } = start();
  const observed = profiler.observe(5000, 5);
  for (let i = 0; i < count; i++) {
    if (i % (count / 1000) === 0) clock.advance(4.99);
    send(i, profiler);
  }
  clock.advance(100);
  return observed;
}

function countsOf(list: readonly HeavyHitter[], name: string): readonly number[] {
  return list.find((entry) => entry.name === name)?.counts ?? [0, 0, 0];
}

function assertNear(found: number | undefined, expected: number, tolerance: number): void {
  assert.ok(Math.abs(found! - expected) <= tolerance * expected, `expected about ${expected}, found ${found}`);
}

for (const keysPerRequest of [1, 16]) {
  test(`a key with 5 % of the requests is found among many, with ${keysPerRequest} keys in a request`, async () => {
    const { total, keys, calls, prefixes } = await observe(100_000, (i, profiler) => {
      const keyAt = (_: unknown, k: number): string =>
        i % 20 === 7 && k === keysPerRequest - 1 ? 'hot' : `k:${i}:${k}`;
      profiler.add(requestOf(GET, { keys: Array.from({ length: keysPerRequest }, keyAt) }));
      if (i % 10_000 === 0) profiler.add(requestOf(QUERY, {}));
    });
    assert.deepEqual([keys[0]!.name, prefixes[0]!.name], ['hot', 'k:']);
    assertNear(keys[0]!.counts[0], 5000, 0.3);
    assertNear(total.requests, 100_000, 0.06);
    assert.deepEqual(calls[1]!.counts, [10, 1000, 0], 'a rare kind of request is counted exactly');
  });
}

test('a busy node samples, and samples fewer requests if they have many keys', async () => {
  for (const [keyCount, maxSamples] of [
    [1, 3500],
    [640, 120],
  ] as const) {
    let samples = 0;
    const { details } = requestOf(GET, { keys: Array<string>(keyCount).fill('k') });
    const request = {
      series: GET,
      address: '',
      details,
      get user() {
        return String(samples++);
      },
    };
    await observe(50_000, (_, profiler) => profiler.add(request));
    assert.ok(samples < maxSamples, `${samples} samples`);
  }
});

test('rare large requests and rare conflicts are counted exactly among many small requests', async () => {
  const { keys, total } = await observe(100_000, (i, profiler) => {
    if (i % 10_000 === 17) profiler.add(requestOf(GET, { keys: ['catalog'], bytes: 900_000 }));
    else if (i % 10_000 === 18) profiler.add(requestOf(GET, { keys: ['stock'], hasFailedComparison: true }));
    else profiler.add(requestOf(GET, { keys: [`user:${i}`] }));
  });
  assert.deepEqual(
    [countsOf(keys, 'catalog'), countsOf(keys, 'stock')],
    [
      [10, 9_000_000, 0],
      [10, 1000, 10],
    ],
  );
  assertNear(total.bytes, 19_000_000, 0.05);
});

test('the position of a key in a large request does not matter', async () => {
  const { keys, prefixes } = await observe(5000, (i, profiler) => {
    const names = Array.from({ length: 100 }, (_, k) => `row:${(i + k) % 400}`);
    [names[0], names[1], names[99]] = ['first:', 'second:', 'last:'];
    profiler.add(requestOf(GET, { keys: names, bytes: 10_000 }));
  });
  for (const name of ['first:', 'second:', 'last:']) {
    for (const [requests, bytes] of [countsOf(keys, name), countsOf(prefixes, name)]) {
      assertNear(requests, 5000, 0.1);
      assertNear(bytes, 500_000, 0.1);
    }
  }
  assertNear(countsOf(prefixes, 'row:')[1], 48_500_000, 0.1);
});

test('among thousands of keys in a request, a large value, a hot key and the prefixes still count in full', async () => {
  const { keys, prefixes } = await observe(1000, (i, profiler) => {
    if (i % 100 !== 0) return profiler.add(requestOf(GET, { keys: ['hot'] }));
    const names = Array.from({ length: 3000 }, (_, k) => `row:${i}-${k}`);
    [names[7], names[8]] = ['large', i === 0 ? 'cold' : 'hot'];
    const request = requestOf(GET, { keys: names, bytes: 130_000 });
    request.details.noteValue(7, 100_000);
    profiler.add(request);
  });
  assert.deepEqual(countsOf(keys, 'large').slice(0, 2), [10, 10 * 100_010]);
  assert.equal(countsOf(keys, 'hot')[0], 990 + 9);
  assert.deepEqual(countsOf(prefixes, 'row:').slice(0, 2), [10, 10 * 29_980]);
});

test('requests after a burst are counted exactly again', async () => {
  const { keys } = await observe(1000, (i, profiler) => {
    if (i === 0) for (let k = 0; k < 20_000; k++) profiler.add(requestOf(GET, { keys: ['burst'] }));
    if (i >= 500) profiler.add(requestOf(GET, { keys: ['calm'] }));
  });
  assert.equal(countsOf(keys, 'calm')[0], 500);
});

test('a running stream counts once, with the bytes that it sends during the observation', async () => {
  const stream = { ...requestOf(QUERY, { keys: ['log'], bytes: 20_000_000 }), startedMs: -Infinity };
  const { keys } = await observe(1000, (i, profiler) => {
    if (i === 0) profiler.addPort(() => [stream]);
    profiler.addPart(stream, 70);
  });
  const [requests, bytes] = countsOf(keys, 'log');
  assert.deepEqual([requests, Math.round(bytes!)], [1, 70_000]);
});

test('observations are limited, fail at a shutdown, and leave nothing active', async () => {
  const { profiler } = start();
  const observed = Array.from({ length: MAX_OBSERVATIONS }, () => profiler.observe(60_000, 5));
  await assert.rejects(profiler.observe(1000, 5), { code: 'overloaded' });
  profiler.close();
  for (const each of observed) await assert.rejects(each, { code: 'shutting_down' });
  assert.equal(profiler.isActive, false);
});

test('the keys of a request are not copied before the request is sampled', () => {
  const keys = [Buffer.from('a'), Buffer.from('b')];
  const details = new RequestDetails(true, false);
  details.noteKeys(keys, (key) => key);
  assert.equal(details.keys?.names[1], keys[1]);
});
