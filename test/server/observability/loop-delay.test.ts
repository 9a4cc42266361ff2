import assert from 'node:assert/strict';
import { createHistogram } from 'node:perf_hooks';
import { test } from 'node:test';
import { LOOP_DELAY_RESOLUTION_MS, LoopDelaySummary } from '../../../src/server/observability/loop-delay.ts';

test('every scrape sees a stall until the second rotation, and sum and count never fall', () => {
  const histograms = [createHistogram(), createHistogram()];
  const unused = [...histograms];
  let rotate = (): void => undefined;
  const setTimer = (_ms: number, callback: () => void): { cancel(): void } => {
    rotate = callback;
    return { cancel: () => undefined };
  };
  const summary = new LoopDelaySummary({ setTimer }, () => unused.pop()!);
  const record = (delayMs: number): void => {
    for (const histogram of histograms) histogram.record((LOOP_DELAY_RESOLUTION_MS + delayMs) * 1e6);
  };
  const scrape = (): object => {
    const [max, sum, count] = summary
      .samples()
      .slice(-3)
      .map(({ value }) => Number(value.toFixed(2)));
    return { max, sum, count };
  };
  record(500);
  assert.deepEqual(scrape(), { max: 0.5, sum: 0.5, count: 1 });
  assert.deepEqual(scrape(), { max: 0.5, sum: 0.5, count: 1 });
  record(-15);
  rotate();
  record(100);
  assert.deepEqual(scrape(), { max: 0.5, sum: 0.6, count: 3 });
  rotate();
  assert.deepEqual(scrape(), { max: 0.1, sum: 0.6, count: 3 });
});
