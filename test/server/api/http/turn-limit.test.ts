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

const CHUNKED = 'HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n1\r\n{\r\n1\r\n}\r\n0\r\n\r\n';

for (const [what, request, exceedingWork] of [
  ['a request', 'GET /api/v1/kv/a HTTP/1.1\r\nHost: localhost\r\n\r\n', REQUEST_WORK],
  ['a chunk', `POST /api/v1/kv/batch ${CHUNKED}`, 1],
  ['a discarded chunk', `POST /nowhere ${CHUNKED}`, 1],
] as const) {
  test(`Rule bad-input-costs-one-connection: ${what} beyond the limit closes its connection`, async (t) => {
    const fixture = await startFixture(t);
    const limit = t.mock.method(TurnLimit.prototype, 'isExceededBy', (work: number) => work === exceedingWork);
    assert.equal((await rawExchange(fixture.port, [request])).text, '');
    limit.mock.restore();
    await fixture.put('well', 1);
  });
}
