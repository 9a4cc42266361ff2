import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RateLimit, RateLimits } from '../../../../src/database/access/rate-limits.ts';
import { BinaryClient } from '../../../../src/client/client.ts';
import { UnavailableError } from '../../../../src/client/index.ts';
import type { RequestSeries } from '../../../../src/server/observability/request-metrics.ts';
import { NodeNetwork } from '../../../../src/platform/network/node-network.ts';
import { NodeRandom } from '../../../../src/platform/node-random.ts';
import { peopledAccess } from '../../../database/access/memory-access.ts';
import { bytes, ManualClock, RawClient, startServer } from './harness.ts';

const key = bytes('a');

test('requests over the limit are refused with the time to wait, and pings are not counted', async (t) => {
  const clock = new ManualClock();
  const rateLimits = new RateLimits(RateLimit.parse('10/s'));
  const { server } = await startServer(t, {}, clock, { rateLimits });
  const client = await RawClient.open(t, server.port);
  client.send(...Array.from({ length: 12 }, (_, i) => ({ id: 10 + i, get: { key } })), { id: 99, ping: {} });
  const answers = await client.take(13);
  const refused = answers.filter(({ error }) => error?.code === 'rate_limited');
  assert.deepEqual(refused.map(({ id }) => id).sort(), [20, 21]);
  assert.deepEqual(
    refused[0]?.error?.extra?.map(({ name, number }) => [name, number]),
    [['retryAfter', 1]],
  );
  assert.ok(answers.some(({ id, body }) => id === 99 && body === 'ping'));

  const second = await RawClient.open(t, server.port);
  second.send({ id: 2, put: { key, value: bytes('1') } });
  assert.equal((await second.take(1))[0]?.error?.code, 'rate_limited', 'two connections have one limit');
  clock.advance(1000);
  const operations = Array.from({ length: 901 }, (_, i) => ({ put: { key: bytes(`k${i}`), value: bytes('1') } }));
  second.send({ id: 3, batch: { operations } }, { id: 4, get: { key } });
  const codes = new Map((await second.take(2)).map(({ id, error }) => [id, error?.code]));
  assert.deepEqual([codes.get(3), codes.get(4)], [undefined, 'rate_limited'], 'a batch counts by its keys');
});

test('the pages of a range go on when the limit is used up', async (t) => {
  const rateLimits = new RateLimits(RateLimit.parse('10/s'));
  const { server, service } = await startServer(t, {}, new ManualClock(), { rateLimits });
  const client = await RawClient.open(t, server.port);
  const operations = Array.from({ length: 50 }, (_, i) => ({ put: { key: bytes(`k${i}`), value: bytes('1') } }));
  client.send({ id: 1, batch: { operations } });
  assert.equal((await client.take(1))[0]?.error, null);
  client.send({ id: 2, range: { pageItems: 10, credits: 1 } });
  let items = (await client.take(1))[0]?.rangePage?.items?.length ?? 0;
  client.send(...Array.from({ length: 9 }, (_, i) => ({ id: 10 + i, get: { key } })));
  assert.equal((await client.take(9)).at(-1)?.error?.code, 'rate_limited');
  client.send({ id: 3, rangeMore: { rangeId: 2, credits: 10 } });
  for (let isDone = false; !isDone;) {
    const page = (await client.take(1))[0]?.rangePage;
    assert.ok(page);
    items += page.items?.length ?? 0;
    isDone = page.done === true;
  }
  assert.equal(items, 50);
  assert.equal(service.tryGet(bytes('k0'), 0, 2), 'found');
});

test('a user has one limit on all connections, and another user has another', async (t) => {
  const access = peopledAccess();
  const rateLimits = new RateLimits(RateLimit.parse('10/s'));
  const { server } = await startServer(t, {}, new ManualClock(), { rateLimits, access: access.known });
  const refusedOf = async (user: string): Promise<number> => {
    const client = await RawClient.open(t, server.port, access.tokenOf(user));
    client.send(...Array.from({ length: 8 }, (_, i) => ({ id: 2 + i, get: { key: bytes('orders/1') } })));
    return (await client.take(8)).filter(({ error }) => error?.code === 'rate_limited').length;
  };
  assert.deepEqual([await refusedOf('ann'), await refusedOf('ann'), await refusedOf('root')], [0, 6, 0]);
});

test('the client waits as long as the node says, and gives up at once if its deadline comes first', async (t) => {
  const clock = new ManualClock();
  const rateLimits = new RateLimits(RateLimit.parse('10/s'));
  const { server, service } = await startServer(t, {}, clock, { rateLimits });
  const ports = { network: new NodeNetwork(), clock, random: new NodeRandom() };
  const client = new BinaryClient({ endpoints: [`127.0.0.1:${server.port}`] }, ports);
  t.after(() => client.close());
  const writes = Array.from({ length: 10 }, (_, i) => client.put(`a${i}`, i));
  await Promise.all(writes);

  await assert.rejects(client.put('late', 1, { deadlineMs: 900 }), (error) => {
    assert.ok(error instanceof UnavailableError);
    assert.deepEqual([error.code, error.outcome], ['rate_limited', 'not_executed']);
    return true;
  });
  const refusedBefore = refusals(server.putSeries);
  const waiting: { revision: number | null } = { revision: null };
  const write = client.put('patient', 1).then(({ revision }) => (waiting.revision = revision));
  while (refusals(server.putSeries) === refusedBefore) await new Promise((resolve) => setImmediate(resolve));
  while (waiting.revision === null) {
    await new Promise((resolve) => setImmediate(resolve));
    clock.advance(10, 10);
  }
  await write;
  assert.equal(refusals(server.putSeries), refusedBefore + 1, 'the second attempt is the last');
  assert.equal(service.tryGet(bytes('patient'), 0, 7), 'found');
  assert.equal(service.tryGet(bytes('late'), 0, 4), 'absent');
});

function refusals({ outcomes }: RequestSeries): number {
  return new Map(outcomes).get('rate_limited') ?? 0;
}
