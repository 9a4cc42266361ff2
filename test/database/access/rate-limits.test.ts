import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Grants } from '../../../src/database/access/grants.ts';
import { RateLimit, RateLimits } from '../../../src/database/access/rate-limits.ts';
import type { Role } from '../../../src/base/roles.ts';

/** How many of so many requests pass at this moment. */
function passed(limits: RateLimits, network: string, nowMs: number, requests: number): number {
  let count = 0;
  for (let i = 0; i < requests; i++) if (limits.ofNetwork(network)!.take(nowMs) === null) count++;
  return count;
}

test('a limit is a number of requests in a second or a minute, and nothing else', () => {
  assert.equal(RateLimit.parse('5000/s').toString(), '5000/s');
  assert.equal(RateLimit.parse('300/m').toString(), '300/m');
  for (const wrong of [
    '',
    '5000',
    '0/s',
    '-1/s',
    '1.5/s',
    '5/h',
    '5/s ',
    '1e3/s',
    '9999999999/s',
    5,
    null,
    undefined,
  ]) {
    assert.throws(() => RateLimit.parse(wrong), /expected requests per second or minute, as 5000\/s or 300\/m, found/);
  }
});

test("a second's worth of requests may come at once, and then as many as the limit says", () => {
  const limits = new RateLimits(RateLimit.parse('100/s'));
  assert.equal(passed(limits, 'a', 5000, 250), 100);
  assert.equal(passed(limits, 'a', 5100, 250), 10);
  assert.equal(passed(limits, 'a', 5100, 250), 0);
  assert.equal(passed(limits, 'b', 5100, 250), 100, 'another one has its own');
  assert.equal(passed(limits, 'a', 900_000, 250), 100, 'a long pause saves up no more');
});

test('a low limit lets ten requests come at once', () => {
  const limits = new RateLimits(RateLimit.parse('30/m'));
  assert.equal(passed(limits, 'a', 0, 20), 10);
  const refusal = limits.ofNetwork('a')!.take(500);
  assert.deepEqual([refusal?.code, refusal?.extra], ['rate_limited', { retryAfter: 2 }]);
  assert.equal(limits.ofNetwork('a')!.take(2000), null);
});

test('a clock reading from before the last one takes nothing away and adds nothing', () => {
  const limits = new RateLimits(RateLimit.parse('10/s'));
  assert.equal(passed(limits, 'a', 1000, 20), 10);
  assert.equal(passed(limits, 'a', 0, 20), 0);
  assert.equal(passed(limits, 'a', 1100, 20), 1);
});

test('a request with many keys counts as one for each hundred, and those after it wait for that', () => {
  const allowance = new RateLimits(RateLimit.parse('10/s')).ofNetwork('a')!;
  assert.equal(allowance.take(0), null);
  allowance.charge(100);
  assert.match(allowance.headers, /r=9;t=1$/);
  allowance.charge(1000);
  assert.match(allowance.headers, /r=0;t=1$/);
  allowance.charge(10_000);
  assert.equal(allowance.take(900)?.extra?.['retryAfter'], 10);
  assert.notEqual(allowance.take(9900), null);
  assert.equal(allowance.take(10_100), null);
});

test('batches of any size get as many keys through as the limit allows', () => {
  for (const keys of [100, 1000, 10_000]) {
    const allowance = new RateLimits(RateLimit.parse('10/s')).ofNetwork('a')!;
    let sent = 0;
    for (let nowMs = 0; nowMs < 100_000; nowMs += 50) {
      if (allowance.take(nowMs) !== null) continue;
      allowance.charge(keys);
      sent += keys;
    }
    assert.ok(sent >= 100_000 && sent <= 101_000 + keys, `${sent} keys in batches of ${keys}`);
  }
});

test('a request with more keys than a node executes counts as the largest one', () => {
  const allowance = new RateLimits(RateLimit.parse('10/s')).ofNetwork('a')!;
  assert.equal(allowance.take(0), null);
  allowance.charge(1_000_000);
  assert.equal(allowance.take(9200), null);
});

test('of the limits of several roles the highest counts, instead of that of the node', () => {
  const role = (name: string, rateLimit?: string): Role => ({ name, allow: [], ...(rateLimit && { rateLimit }) });
  const limits = new RateLimits(RateLimit.parse('10/s'));
  const limitOf = (...roles: Role[]): string =>
    String(limits.ofUser({ user: 'ann', rateLimit: new Grants(roles).rateLimit })?.limit);
  assert.equal(limitOf(role('a')), '10/s');
  assert.equal(limitOf(role('a', '600/m'), role('b', '11/s'), role('c')), '11/s');
  assert.equal(limitOf(role('a', '5/s')), '5/s');
  assert.equal(new RateLimits(null).ofUser({ user: 'ann', rateLimit: null }), null);
  assert.equal(new RateLimits(null).ofNetwork('10.0.0.7'), null);
});

test('strangers with ever new addresses neither fill the memory nor free a user of its limit', () => {
  const limits = new RateLimits(RateLimit.parse('10/s'));
  const user = { user: 'ann', rateLimit: null };
  for (let i = 0; i < 10; i++) assert.equal(limits.ofUser(user)!.take(0), null);
  const first = new WeakRef(limits.ofNetwork('first')!);
  for (let i = 0; i < 25_000; i++) limits.ofNetwork(`10.0.${i}`);
  assert.notEqual(limits.ofNetwork('first'), first.deref());
  assert.notEqual(limits.ofUser(user)!.take(0), null);
});
