import assert from 'node:assert/strict';
import { once } from 'node:events';
import net from 'node:net';
import { test, type TestContext } from 'node:test';
import { BinaryClient } from '../../src/client/client.ts';
import { AuthError, CairnClient, UnavailableError } from '../../src/client/index.ts';
import { encodeResponseFrame, type ResponseFields } from '../../src/encoding/codec/client-protocol.ts';
import { loadConfig } from '../../src/server/config/load.ts';
import { NodeNetwork } from '../../src/platform/network/node-network.ts';
import { NodeRandom } from '../../src/platform/node-random.ts';
import { ManualClock, startServer } from '../server/api/binary/harness.ts';

/** A node that answers the hello so, and hears each later request. Returns its endpoint. */
async function scriptedNode(
  t: TestContext,
  hello: ResponseFields,
  onRequest: (socket: net.Socket) => void = () => assert.fail('expected no request'),
): Promise<string> {
  const server = net.createServer((socket) => {
    t.after(() => socket.destroy());
    socket.on('error', () => undefined);
    socket.once('data', () => {
      socket.write(encodeResponseFrame({ id: 1, ...hello }));
      socket.on('data', () => onRequest(socket));
    });
  });
  t.after(() => server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return `127.0.0.1:${(server.address() as net.AddressInfo).port}`;
}

const HELLO = { hello: { magic: 0x4e52_4943, versionMajor: 1, nodeId: 'scripted' } };
const NOBODY = '127.0.0.1:1';

test('a read with fields is not sent to a node that would ignore them', async (t) => {
  const endpoint = await scriptedNode(t, { hello: { ...HELLO.hello, versionMinor: 17 } });
  const client = new CairnClient({ endpoints: [endpoint], routing: false });
  t.after(() => client.close());
  const fields = ['title'];
  const reads = [
    () => client.get('a', { fields }),
    () => client.get('a', { fields, consistency: 'stale' }),
    () => client.getMany(['a'], { fields }),
    () => client.range({ fields }).next(),
    () => client.rangePage({ fields }),
    () => client.watch({ key: 'a', fields }).next(),
    () => client.watch({ key: 'a', fields, initial: true }).next(),
  ];
  for (const read of reads) await assert.rejects(read, { code: 'not_implemented', message: /upgrade all nodes/ });
});

test('the client waits for the refusal of a node that has waited for a quorum, and does not ask again', async (t) => {
  const clock = new ManualClock();
  const { requestTimeoutMs } = loadConfig({ flags: {}, environment: {} });
  let requests = 0;
  const endpoint = await scriptedNode(t, HELLO, (socket) => {
    clock.advance(requestTimeoutMs);
    // A second request stays without an answer, as it would until the deadline.
    if (++requests === 1) {
      socket.write(encodeResponseFrame({ id: 2, error: { code: 'unavailable', message: 'no leader' } }));
    }
  });
  const client = new BinaryClient(
    // The scripted node would count a ping as a request.
    { endpoints: [endpoint], silenceMs: 60_000 },
    { network: new NodeNetwork(), clock, random: new NodeRandom() },
  );
  const failed: { error: Error | null } = { error: null };
  client.put('a', 1).catch((reason: Error) => (failed.error = reason));
  while (failed.error === null) {
    await new Promise((resolve) => setImmediate(resolve));
    if (requests > 0) clock.advance(10);
  }
  const { error } = failed;
  assert.ok(error instanceof UnavailableError, error.message);
  assert.deepEqual([error.message, error.outcome, requests], ['no leader', 'not_executed', 1]);
});

test('connect tries each endpoint once, and says what is wrong with each', async (t) => {
  const { server } = await startServer(t);
  const client = (...endpoints: readonly string[]): CairnClient => new CairnClient({ endpoints });
  const nowhere = client(NOBODY, '127.0.0.1:2');
  await assert.rejects(nowhere.connect(), (error) => {
    assert.ok(error instanceof UnavailableError);
    assert.match(error.message, /127\.0\.0\.1:1 can't be reached: .*; 127\.0\.0\.1:2 can't be reached: /);
    return true;
  });
  const known = client(NOBODY, `127.0.0.1:${server.port}`);
  t.after(() => known.close());
  await known.connect();
  await known.connect();
});

test('a refused hello counts more than endpoints that can’t be reached', async (t) => {
  const endpoint = await scriptedNode(t, { error: { code: 'unauthenticated', message: 'who are you?' } });
  await assert.rejects(new CairnClient({ endpoints: [endpoint, NOBODY] }).get('a'), AuthError);
});

test('a port that is no client port of a node is asked about', async (t) => {
  const answers: readonly (readonly [string, (socket: net.Socket) => void, RegExp])[] = [
    [
      'says nothing',
      () => undefined,
      /can't be reached: the handshake did not finish within 200 ms; .*overloaded.*is this the client port/,
    ],
    [
      'closes',
      (socket) => socket.destroy(),
      /can't be reached: the connection closed during .*; is this the client port/,
    ],
    [
      'speaks HTTP',
      (socket) => socket.write('HTTP/1.1 400 Bad Request\r\n\r\n'),
      /: 127\.0\.0\.1:.* is this the client port/,
    ],
    [
      'speaks something else',
      (socket) => socket.write(Buffer.from([0, 0, 0, 2, 0xff, 0xff])),
      /is this the client port/,
    ],
  ];
  for (const [name, answer, expected] of answers) {
    const server = net.createServer((socket) => {
      t.after(() => socket.destroy());
      socket.on('error', () => undefined);
      socket.once('data', () => answer(socket));
    });
    t.after(() => server.close());
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const { port } = server.address() as net.AddressInfo;
    const client = new CairnClient({ endpoints: [`127.0.0.1:${port}`], connectTimeoutMs: 200 });
    await assert.rejects(client.connect(), expected, name);
    await client.close();
  }
});

test('after a full queue, a client with thousands of writes retries only if its deadline leaves time for them all', async (t) => {
  const error = { code: 'overloaded', message: 'busy', extra: [{ name: 'expectedWaitMs', number: 4000 }] };
  for (const [deadlineMs, expected] of [
    [15_000, 'overloaded'],
    [60_000, 'retried'],
  ] as const) {
    let reads = 0;
    const endpoint = await scriptedNode(t, { hello: { ...HELLO.hello, maxInFlight: 1024 } }, (socket) => {
      if (reads++ > 0) return;
      socket.write(
        Buffer.concat([encodeResponseFrame({ id: 2, error }), encodeResponseFrame({ id: 3, put: { revision: 1 } })]),
      );
    });
    const ports = { network: new NodeNetwork(), clock: new ManualClock(), random: new NodeRandom() };
    const client = new BinaryClient({ endpoints: [endpoint], deadlineMs }, ports);
    const writes = Array.from({ length: 3500 }, () => client.put('a', 1));
    const first = await Promise.race(writes).then(
      () => 'retried',
      ({ code }: UnavailableError) => code,
    );
    assert.equal(first, expected);
  }
});

test('after a full queue, the client retries only while the next attempt can end before the deadline', async (t) => {
  const clock = new ManualClock();
  const error = { code: 'overloaded', message: 'busy', extra: [{ name: 'expectedWaitMs', number: 4500 }] };
  const sentAtMs: number[] = [];
  const endpoint = await scriptedNode(t, HELLO, (socket) => {
    socket.write(encodeResponseFrame({ id: 1 + sentAtMs.push(clock.monotonicMs()), error }));
  });
  const ports = { network: new NodeNetwork(), clock, random: new NodeRandom() };
  const failures: UnavailableError[] = [];
  new BinaryClient({ endpoints: [endpoint] }, ports).put('a', 1).catch((reason) => failures.push(reason));
  while (failures.length === 0) {
    await new Promise((resolve) => setImmediate(resolve));
    if (sentAtMs.length === 1) clock.advance(10);
  }
  assert.deepEqual([failures[0]!.code, failures[0]!.outcome, sentAtMs.length], ['overloaded', 'not_executed', 2]);
  assert.ok(sentAtMs[1]! - sentAtMs[0]! >= 2250);
});
