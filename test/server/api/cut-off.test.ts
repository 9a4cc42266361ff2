import assert from 'node:assert/strict';
import test from 'node:test';
import { CutOff } from '../../../src/server/api/cut-off.ts';
import { FailureCloser, spreadRetry } from '../../../src/server/api/http/failover.ts';

function roundSeconds(isCutOff: (second: number) => boolean): number[] {
  const cutOff = new CutOff();
  const rounds: number[] = [];
  let second = 0;
  cutOff.onRound(() => rounds.push(second));
  for (; second < 200; second++) cutOff.observe(isCutOff(second), 1000 * second);
  return rounds;
}

test('the rounds begin when a load balancer has noticed, and become rarer', () => {
  assert.deepEqual(
    roundSeconds(() => true),
    [2, 6, 14, 30, 62, 122, 182],
  );
});

test('short outages have no round, and each outage begins with the shortest pause', () => {
  assert.deepEqual(
    roundSeconds((second) => second % 3 > 0),
    [],
  );
  assert.deepEqual(
    roundSeconds((second) => second % 100 < 10),
    [2, 6, 102, 106],
  );
});

test('a single stream returns after a second, and any number of streams within ten', () => {
  const longestMs = (streamCount: number): number => {
    const lines = Array.from({ length: 20_000 }, (_, i) => String(spreadRetry(streamCount, { uint32: () => i })));
    return Math.max(...lines.map((line) => Number(/^retry: (\d+)\n\n$/.exec(line)![1])));
  };
  assert.deepEqual([1, 500, 100_000].map(longestMs), [1010, 6000, 9999]);
});

test('each slow failure closes its connection, but only ten fast failures in a second', () => {
  const closer = new FailureCloser();
  const times = Array.from({ length: 1000 }, (_, i) => 10_000 + i);
  assert.equal(times.filter((nowMs) => closer.closes(nowMs, nowMs)).length, 10);
  assert.ok(times.every((nowMs) => closer.closes(0, nowMs)));
});
