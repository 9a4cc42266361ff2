import assert from 'node:assert/strict';
import test from 'node:test';
import { REQUEST_WORK, TurnLimit } from '../../../../src/server/api/http/turn-limit.ts';
import { rawExchange, startFixture } from './http-fixture.ts';

test('the limit applies to the requests of one turn, and never to those of many turns', () => {
  const deferred: (() => void)[] = [];
  const limit = new TurnLimit({ defer: (callback) => void deferred.push(callback) });
  function closesInTurn(requests: number): number {
    let closes = 0;
    for (let i = 0; i < requests; i++) if (limit.isExceededBy(REQUEST_WORK)) closes++;
    for (const callback of deferred.splice(0)) callback();
    return closes;
  }
  assert.deepEqual([65_536, 65_536, 65_536, 131_072, 65_536].map(closesInTurn), [0, 0, 0, 1, 0]);
});

test('Rule bad-input-costs-one-connection: a request beyond the limit closes its connection', async (t) => {
  const fixture = await startFixture(t);
  const limit = t.mock.method(TurnLimit.prototype, 'isExceededBy', () => true);
  assert.equal((await rawExchange(fixture.port, ['GET /api/v1/kv/a HTTP/1.1\r\nHost: localhost\r\n\r\n'])).text, '');
  limit.mock.restore();
  await fixture.put('well', 1);
});
