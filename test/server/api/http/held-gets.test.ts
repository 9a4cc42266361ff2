import assert from 'node:assert/strict';
import { connect } from 'node:net';
import { test } from 'node:test';
import { ConfirmingService } from '../../../database/service/confirming-service.js';
import { problemOf, startFixture } from './http-fixture.js';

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
