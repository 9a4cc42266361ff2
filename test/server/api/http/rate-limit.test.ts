import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RateLimit, RateLimits } from '../../../../src/database/access/rate-limits.ts';
import { NodeClock } from '../../../../src/platform/node-clock.ts';
import { peopledAccess } from '../../../database/access/memory-access.ts';
import { ManualClock } from '../binary/harness.ts';
import { problemOf, rawExchange, startFixture } from './http-fixture.ts';

test('whoever sends too much gets 429 with the headers that say when to come again', async (t) => {
  const clock = new ManualClock();
  const api = await startFixture(t, { clock, rateLimits: new RateLimits(RateLimit.parse('12/s')) });
  const policy = '"default";q=12;w=1';
  for (let left = 11; left >= 0; left--) {
    const { status, headers } = await api.fetch('/api/v1/kv/a');
    assert.deepEqual([status, headers.get('ratelimit-policy')], [404, policy]);
    assert.equal(headers.get('ratelimit'), `"default";r=${left};t=1`);
  }
  const refused = await api.fetch('/api/v1/kv/a');
  const { status, code, detail } = await problemOf(refused);
  assert.deepEqual([status, code], [429, 'rate_limited']);
  assert.match(String(detail), /rate limit of 12\/s for one user or address is exceeded; try again in 1 s/);
  assert.equal(refused.headers.get('retry-after'), '1');
  assert.equal(refused.headers.get('ratelimit-policy'), policy);
  assert.equal(refused.headers.get('ratelimit'), '"default";r=0;t=1');
  clock.advance(1000);
  assert.equal((await api.fetch('/api/v1/kv/a')).status, 404);
});

test('a refusal comes before the body, and nothing is written', async (t) => {
  const clock = new ManualClock();
  // The wait for the body ends in real time, while the rate limit sees no time pass.
  clock.setTimer = (delayMs, callback) => new NodeClock().setTimer(delayMs, callback);
  const api = await startFixture(t, { clock, rateLimits: new RateLimits(RateLimit.parse('1/s')) });
  for (let i = 0; i < 10; i++) await api.put(`a${i}`, i);
  const head = 'PUT /api/v1/kv/late HTTP/1.1\r\nHost: localhost\r\nContent-Length: 11\r\n\r\n';
  const { text } = await rawExchange(api.port, [head], (found) => found.includes('"code":"rate_limited"'));
  assert.match(text, /^HTTP\/1\.1 429 Too Many Requests\r\n/);
  clock.advance(1000);
  assert.equal((await api.fetch('/api/v1/kv/late')).status, 404);
});

test('a batch of a thousand keys counts as ten requests', async (t) => {
  const clock = new ManualClock();
  const api = await startFixture(t, { clock, rateLimits: new RateLimits(RateLimit.parse('20/s')) });
  const send = async (path: string, body: unknown): Promise<string | null> => {
    const headers = { 'Content-Type': 'application/json' };
    const answer = await api.fetch(path, { method: 'POST', headers, body: JSON.stringify(body) });
    assert.equal(answer.status, 200);
    return answer.headers.get('ratelimit');
  };
  const keys = Array.from({ length: 1000 }, (_, i) => `key${i}`);
  assert.match((await send('/api/v1/kv/batch/get', { keys }))!, /r=10;/);
  const success = keys.slice(0, 300).map((key) => ({ op: 'get', key }));
  assert.match((await send('/api/v1/kv/txn', { compare: [], success, failure: [] }))!, /r=7;/);
});

test('each user has its own limit, that of its roles before that of the node, with all its tokens together', async (t) => {
  const access = peopledAccess();
  const role = { name: 'clerk', allow: [{ prefix: 'orders/', rights: ['read'] }], rateLimit: '15/s' } as const;
  access.apply({ what: 'role', role });
  const rateLimits = new RateLimits(RateLimit.parse('20/s'));
  const api = await startFixture(t, {
    clock: new ManualClock(),
    access: access.known,
    logins: access.logins,
    rateLimits,
  });
  const tokens = { ann: [access.tokenOf('ann'), access.tokenOf('ann')], root: [access.tokenOf('root')] };
  const passed = async (user: 'ann' | 'root'): Promise<number> => {
    for (let i = 0; ; i++) {
      const headers = { Authorization: `Bearer ${tokens[user][i % tokens[user].length]}` };
      if ((await api.fetch('/api/v1/kv/orders/1', { headers })).status === 429) return i;
    }
  };
  assert.deepEqual([await passed('ann'), await passed('root')], [15, 20]);
  // Nobody is locked out, not even from another machine's address.
  const body = JSON.stringify({ user: 'ann', password: 'correct horse' });
  const login = await api.fetch('/api/v1/auth/login', {
    method: 'POST',
    headers: { 'Content-Type': 'application/json' },
    body,
  });
  assert.deepEqual([login.status, login.headers.get('ratelimit')], [200, null]);
});
