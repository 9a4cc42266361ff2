import assert from 'node:assert/strict';
import test from 'node:test';
import {
  MetricsHistory,
  type MetricsHistoryOptions,
  type NodeGauges,
} from '../../../src/server/observability/metrics-history.ts';
import { Metrics } from '../../../src/server/observability/metrics.ts';
import { GET } from '../../../src/server/api/operations/get.ts';
import { HEALTH } from '../../../src/server/api/operations/management/health.ts';
import { PUT } from '../../../src/server/api/operations/put.ts';
import { statusOfOutcome } from '../../../src/server/api/problem.ts';
import { ManualClock } from '../api/binary/harness.ts';

const GAUGES: NodeGauges = { logBytes: 1, tableBytes: 2, compactedBytes: 0, memoryBytes: 3, loopDelayP99Ms: 1.234 };
const STEP_MS = 10_000;

function start(options: Partial<MetricsHistoryOptions> = {}): {
  clock: ManualClock;
  metrics: Metrics;
  history: MetricsHistory;
} {
  const clock = new ManualClock();
  const metrics = new Metrics();
  const diskSpace = (): Promise<{ freeBytes: number }> => Promise.resolve({ freeBytes: 5 });
  const history = new MetricsHistory({ clock, traffic: metrics.traffic, gauges: () => GAUGES, diskSpace, ...options });
  return { clock, metrics, history };
}

test('a sample has the requests of both protocols in its ten seconds, and not earlier ones', async () => {
  const { clock, metrics, history } = start();
  const tcp = metrics.addProtocol('tcp', statusOfOutcome);
  const send = (count: number): void => {
    for (let i = 0; i < count; i++) {
      metrics.http.series(GET).count(200, 0.1);
      metrics.http.series(PUT).count(i === 0 ? 503 : 200, 3);
      tcp.series(GET).count('ok', 0.1, 2);
      tcp.series(PUT).count(i === 0 ? 'disk_full' : 'precondition_failed', 3);
    }
    metrics.http.series(HEALTH).count(503, 1000);
  };
  send(100);
  await Promise.resolve();
  clock.advance(STEP_MS);
  send(50);
  clock.advance(STEP_MS);
  clock.advance(STEP_MS);
  const [first, second, idle] = history.samples;
  assert.deepEqual(first!.requests, { reads: 30, writes: 20 });
  assert.deepEqual(second!.requests, { reads: 15, writes: 10 });
  assert.equal(first!.errors, 0.2);
  assert.ok(first!.latencyMs.readP99! > 0.0625 && first!.latencyMs.readP99! <= 0.125);
  assert.ok(first!.latencyMs.writeP50! > 2 && first!.latencyMs.writeP50! <= 4);
  assert.deepEqual(idle!.requests, { reads: 0, writes: 0 });
  assert.deepEqual(idle!.latencyMs, { readP50: null, readP99: null, writeP50: null, writeP99: null });
  assert.deepEqual([idle!.logBytes, idle!.loopDelayP99Ms, first!.freeBytes], [1, 1.23, 5]);
});

test('the history has an hour, and what compactions write in a second', () => {
  let compactedBytes = 0;
  const { clock, history } = start({ gauges: () => ({ ...GAUGES, compactedBytes: (compactedBytes += 1000) }) });
  clock.advance(2 * 3_600_000, 1000);
  assert.equal(history.samples.length, 360);
  assert.ok(history.samples.every((sample) => sample.compactedBytes === 100));
  history.close();
  clock.advance(STEP_MS);
  assert.equal(compactedBytes, 721 * 1000);
});

test('a disk that does not answer leaves its place empty, and the samples go on', async () => {
  let answer = (_: { freeBytes: number }): void => {};
  const { clock, history } = start({
    diskSpace: () =>
      new Promise((resolve, reject) => {
        answer = resolve;
        if (history?.samples.length === 2) reject(new Error('gone'));
      }),
  });
  clock.advance(STEP_MS);
  answer({ freeBytes: 7 });
  await Promise.resolve();
  clock.advance(STEP_MS);
  await Promise.resolve();
  clock.advance(STEP_MS);
  assert.deepEqual(
    history.samples.map(({ freeBytes }) => freeBytes),
    [null, 7, null],
  );
});
