import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { Prng } from '../../../../sim/prng.ts';
import type { TcpLimits } from '../../../../src/server/api/binary/limits.ts';
import { SlowRequests } from '../../../../src/server/observability/slow-requests.ts';
import { ConfirmingService } from '../../../database/service/confirming-service.ts';
import { LogLines } from '../log-lines.ts';
import { bytes, ManualClock, RawClient, startServer } from './harness.ts';

const text = (value: Uint8Array | null | undefined): string => Buffer.from(value ?? []).toString();
const gets = (count: number, key: string) =>
  Array.from({ length: count }, (_, i) => ({ id: 100 + i, get: { key: bytes(key) } }));

async function until(isSo: () => boolean): Promise<void> {
  while (!isSo()) await new Promise((resolve) => setImmediate(resolve));
}

async function stage(t: TestContext, limits: Partial<TcpLimits> = {}) {
  const clock = new ManualClock();
  const logger = new LogLines();
  const audited: unknown[] = [];
  const running = await startServer(t, limits, clock, {
    slowRequests: new SlowRequests({ thresholdMs: 500, clock, logger }),
    audit: { record: ({ what, key, code }) => what === 'get' && audited.push([key, code]) > 0 },
  });
  const client = await RawClient.open(t, running.server.port);
  const put = async (key: string, value: string): Promise<void> => {
    client.send({ id: 2, put: { key: bytes(key), value: bytes(value) } });
    assert.equal((await client.next())!.body, 'put');
  };
  const sample = async (name: string): Promise<string | undefined> =>
    (await running.metrics.text()).split('\n').find((line) => line.startsWith(`cairn_tcp_${name}`));
  return { ...running, clock, logger, audited, client, put, sample, reads: new ConfirmingService(running.service) };
}

test('a get waits for its confirmation, and a write behind the get does not', async (t) => {
  const { client, put, reads, clock, logger, audited, sample } = await stage(t);
  client.send({ id: 7, get: { key: bytes('key') } }, { id: 8, get: { key: bytes('none') } });
  await put('key', '1');
  clock.advance(600);
  reads.nextRound().confirm();
  const answers = await client.take(2);
  assert.deepEqual(
    answers.map(({ id, get }) => [id, text(get!.value)]),
    [
      [7, '1'],
      [8, ''],
    ],
  );
  assert.equal(reads.waitingGets, 0);
  assert.equal(await sample('requests_total{kind="get"'), 'cairn_tcp_requests_total{kind="get",code="ok"} 2');
  assert.deepEqual(
    logger.of('slow request').map(({ durationMs }) => durationMs),
    [600, 600],
  );
  assert.deepEqual(audited, [
    ['key', 'ok'],
    ['none', 'ok'],
  ]);
});

test('each get receives the value of its own key after its own confirmation, in any order of the rounds', async (t) => {
  const { client, put, reads } = await stage(t);
  const prng = new Prng(1);
  const keys = Array.from({ length: 20 }, (_, i) => `${i}`.padEnd(prng.pick([2, 30, 700, 4096]), 'x'));
  for (const key of keys) await put(key, JSON.stringify(key));
  const rounds: { readonly confirm: () => void; readonly wanted: [number, string][] }[] = [];
  for (let step = 0, id = 100; step < 300; step++) {
    if (rounds.length === 0 || (rounds.length < 6 && prng.chance(0.5))) {
      const wanted = Array.from({ length: prng.between(1, 8) }, (): [number, string] => [id++, prng.pick(keys)]);
      client.send(...wanted.map(([each, key]) => ({ id: each, get: { key: bytes(key) } })), { id: 3, ping: {} });
      assert.equal((await client.next())!.body, 'ping');
      rounds.push({ confirm: reads.nextRound().confirm, wanted });
      continue;
    }
    const [{ confirm, wanted }] = rounds.splice(prng.between(0, rounds.length - 1), 1) as [(typeof rounds)[0]];
    confirm();
    const answers = await client.take(wanted.length);
    assert.deepEqual(
      answers.map((answer) => [answer.id, JSON.parse(text(answer.get!.value))]),
      wanted,
    );
  }
});

for (const [limit, count] of [
  [{ maxInFlight: 10 }, 10],
  [{ maxHeldKeyBytes: 15 }, 5],
] as const) {
  test(`a connection reads no further request while its held gets reach ${Object.keys(limit)[0]}`, async (t) => {
    const { client, reads } = await stage(t, limit);
    client.send(...gets(3 * count, 'key'));
    for (let round = 1; round <= 3; round++) {
      await until(() => reads.arrivedGets >= round * count);
      assert.equal(reads.arrivedGets, round * count);
      reads.nextRound().confirm();
      await client.take(count);
    }
  });
}

test('confirmed gets wait without their values while their client does not read', async (t) => {
  const { client, put, reads } = await stage(t);
  await put('key', JSON.stringify('x'.repeat(60_000)));
  client.socket.pause();
  client.send(...gets(1000, 'key'));
  await until(() => reads.arrivedGets === 1000);
  reads.nextRound().confirm();
  await until(() => reads.confirmedGets > 0);
  // The buffers of the system take some megabytes.
  assert.ok(reads.confirmedGets < 300, `${reads.confirmedGets} values were read`);
  client.socket.resume();
  assert.equal(new Set((await client.take(1000)).map(({ id }) => id)).size, 1000);
});

test('confirmed gets that miss the cache keep their confirmation, and the limit of waiting reads applies', async (t) => {
  const { client, service, reads } = await stage(t, { maxWaitingReads: 4 });
  let open!: () => void;
  service.gate = new Promise((resolve) => (open = resolve));
  service.blocked = true;
  client.send(...gets(20, 'key'));
  await until(() => reads.arrivedGets === 20);
  const { confirm, confirmation } = reads.nextRound();
  confirm();
  await until(() => reads.waitingGets > 0);
  assert.equal(reads.waitingGets, 4);
  open();
  assert.ok((await client.take(20)).every(({ body }) => body === 'get'));
  assert.deepEqual([...reads.givenConfirmations], [confirmation]);
  assert.ok(reads.confirmedGets <= 2 * 20, 'a get is not looked up again while it has to wait');
});

test('a client that has ended its side still gets the responses of its held gets', async (t) => {
  const { client, reads } = await stage(t);
  client.send(...gets(2, 'key'));
  client.socket.end();
  await until(() => reads.arrivedGets === 2);
  reads.nextRound().confirm();
  await client.take(2);
  assert.equal(await client.next(), null);
});

test('held gets whose client leaves are counted as aborted', async (t) => {
  const { client, reads, server, sample } = await stage(t);
  client.send(...gets(3, 'key'));
  await until(() => reads.arrivedGets === 3);
  client.socket.resetAndDestroy();
  await until(() => server.connectionCount === 0);
  reads.nextRound().confirm();
  assert.equal(await sample('aborted_total'), 'cairn_tcp_aborted_total 3');
  assert.equal(reads.confirmedGets, 0);
});

test('Rule requests-wait-for-a-reopening: a held get outlasts a split, and the new node confirms it again', async (t) => {
  const { client, reads, server } = await stage(t);
  client.send(...gets(1, 'key'));
  await until(() => reads.arrivedGets === 1);
  const hold = server.gate.hold();
  assert.equal(server.isDrained, false);
  reads.nextRound().confirm();
  assert.equal(server.isDrained, true);
  await new Promise((resolve) => setImmediate(resolve));
  server.abortRequests();
  reads.reopen();
  hold.release();
  await until(() => reads.arrivedGets === 2);
  assert.equal(reads.confirmedGets, 0);
  reads.nextRound().confirm();
  assert.equal((await client.next())!.body, 'get');
});
