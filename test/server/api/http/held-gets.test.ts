import assert from 'node:assert/strict';
import { connect } from 'node:net';
import { test } from 'node:test';
import type { Service } from '../../../../src/database/service/service.ts';
import { NodeClock } from '../../../../src/platform/node-clock.ts';
import { RequestGate } from '../../../../src/server/api/request-gate.ts';
import { ConfirmingService } from '../../../database/service/confirming-service.ts';
import { problemOf, startFixture } from './http-fixture.ts';

async function until(isSo: () => boolean): Promise<void> {
  while (!isSo()) await new Promise((resolve) => setImmediate(resolve));
}

for (const missesCache of [false, true]) {
  test(`GETs keep their keys and parameters until their confirmation${missesCache ? ' and the disk' : ''}`, async (t) => {
    const api = await startFixture(t);
    const reads = new ConfirmingService(api.service);
    const revision = await api.put('a b/ü', 1);
    await api.put('other', [2]);
    api.service.blocked = missesCache;
    const path = `/api/v1/kv/${encodeURIComponent('a b/ü')}`;
    const fetching = Promise.all([
      api.fetch(path),
      api.fetch(path, { headers: { 'If-None-Match': `"${revision}"` } }),
      api.fetch(path, { method: 'HEAD' }),
      api.fetch('/api/v1/kv/other?raw=true'),
      api.fetch('/api/v1/kv/none'),
    ]);
    await until(() => reads.arrivedGets === 5);
    const { confirm, confirmation } = reads.nextRound();
    confirm();
    const [plain, unchanged, head, raw, absent] = await fetching;
    assert.deepEqual(await plain.json(), { key: 'a b/ü', value: 1, revision });
    assert.equal(plain.headers.get('x-cairn-staleness-ms'), null);
    assert.deepEqual([unchanged.status, head.status, await head.text(), await raw.text()], [304, 200, '', '[2]']);
    assert.equal((await problemOf(absent))['detail'], 'there is no key "none"');
    assert.deepEqual([...reads.givenConfirmations], missesCache ? [confirmation] : []);
  });
}

test('a GET whose client has left before the confirmation reads nothing', async (t) => {
  const api = await startFixture(t);
  const reads = new ConfirmingService(api.service);
  const socket = connect(api.port, '127.0.0.1');
  socket.write('GET /api/v1/kv/key HTTP/1.1\r\nHost: localhost\r\n\r\n');
  await until(() => reads.arrivedGets === 1);
  socket.resetAndDestroy();
  while (!(await api.metrics.text()).includes('cairn_http_aborted_total 1')) await new Promise(setImmediate);
  reads.nextRound().confirm();
  assert.equal(reads.confirmedGets, 0);
});

test('a stale GET that has waited at the gate does not bound its staleness by its arrival', async (t) => {
  const gate = new RequestGate(new NodeClock());
  const api = await startFixture(t, { gate });
  const times: (number | undefined)[] = [];
  (api.service as Service).tryGet = (_key, _start, _length, _options, nowMs) => (times.push(nowMs), 'absent');
  let isWaiting = false;
  const wait = gate.wait.bind(gate);
  gate.wait = (bytes, resume) => ((isWaiting = true), wait(bytes, resume));
  const hold = gate.hold();
  const fetching = api.fetch('/api/v1/kv/key?consistency=stale');
  await until(() => isWaiting);
  hold.release();
  assert.equal((await fetching).status, 404);
  assert.deepEqual(times, [undefined]);
});
