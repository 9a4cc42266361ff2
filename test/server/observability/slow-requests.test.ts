import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SlowRequests, type SlowRequest } from '../../../src/server/observability/slow-requests.ts';
import { LogLines } from '../api/log-lines.ts';
import { ManualClock } from '../api/binary/harness.ts';

const REQUEST: SlowRequest = {
  protocol: 'http',
  kind: 'put',
  partition: 7,
  durationMs: 1234.56,
  outcome: 200,
  requestId: 'a-1',
  user: 'ann',
  address: '10.0.0.7',
  details: { key: 'secret', prefix: null, read: null },
};

function start(): { log: LogLines; clock: ManualClock; slowRequests: SlowRequests } {
  const log = new LogLines();
  const clock = new ManualClock();
  return { log, clock, slowRequests: new SlowRequests({ thresholdMs: 1000, clock, logger: log }) };
}

test('a slow request is one line, with its partition when it has one', () => {
  const { log, slowRequests } = start();
  slowRequests.report(REQUEST);
  slowRequests.report({ ...REQUEST, partition: -1 });
  const rest = { protocol: 'http', route: 'put', durationMs: 1235, status: 200, requestId: 'a-1' };
  assert.deepEqual(log.of('slow request'), [{ ...rest, partition: 7 }, rest]);
  assert.ok(log.all.every(({ level }) => level === 'warn'));
});

test('ten slow requests in ten seconds are logged, and of the others how many there were', () => {
  const { log, clock, slowRequests } = start();
  for (let i = 0; i < 5000; i++) slowRequests.report(REQUEST);
  assert.equal(log.all.length, 10);
  clock.advance(10_000);
  assert.deepEqual(log.of('too many slow requests to log each one; "leftOut" is the number that were not logged'), [
    { leftOut: 4990 },
  ]);

  for (let i = 0; i < 3; i++) slowRequests.report(REQUEST);
  assert.equal(log.of('slow request').length, 13);
  clock.advance(60_000);
  assert.equal(log.all.length, 14, 'nothing was left out, so nothing is said of it');
});

test('a node that ends says what it has left out so far', () => {
  const { log, clock, slowRequests } = start();
  for (let i = 0; i < 11; i++) slowRequests.report(REQUEST);
  slowRequests.close();
  assert.deepEqual(log.all.at(-1), {
    level: 'warn',
    message: 'too many slow requests to log each one; "leftOut" is the number that were not logged',
    leftOut: 1,
  });
  clock.advance(20_000);
  assert.equal(log.all.length, 11);
});
