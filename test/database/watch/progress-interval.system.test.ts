import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { Channel } from '../../../src/client/connection/channel.ts';
import { InvalidRequestError } from '../../../src/client/index.ts';
import { SMALL, temporaryDirectory } from '../../integration/data-directory.ts';
import { startInProcess } from '../../integration/node-in-process.ts';
import { EventReader } from '../../server/api/http/event-reader.ts';
import { WatchedNode } from '../../server/node/watched-node.ts';

const node = await WatchedNode.shared();
const port = node.running.httpPort;

/** Resolves when an ordinary watch has received this many events. */
async function ticks(t: TestContext, httpPort: number, count: number): Promise<void> {
  const reader = await EventReader.open(t, httpPort, 'key=idle');
  for (let i = 0; i < count; i++) await reader.next();
}

test('watches with progressSeconds are silent until a change, and the client neither pings nor resumes', async (t) => {
  const client = node.client(t, { routing: false });
  const reader = await EventReader.open(t, port, 'key=a&progressSeconds=60');
  const events = client.watch({ key: 'a', progress: true, progressSeconds: 60 });
  assert.equal((await reader.next())?.event, 'progress');
  assert.equal((await events.next()).value?.type, 'progress');
  const next = events.next();
  const send = t.mock.method(Channel.prototype, 'send');
  await ticks(t, port, 9);
  assert.equal(send.mock.callCount(), 0);
  await client.put('a', 1);
  assert.equal((await reader.next())?.event, 'put');
  assert.equal((await next).value?.type, 'put');
  await events.return();
});

test('a short history window shortens the interval', async (t) => {
  const forgetful = await WatchedNode.forgetful(t);
  const reader = await EventReader.open(t, forgetful.running.httpPort, 'key=idle&progressSeconds=60');
  await ticks(t, forgetful.running.httpPort, 3);
  await forgetful.client(t).put('idle', 1);
  for (let i = 0; i < 2; i++) assert.equal((await reader.next())?.event, 'progress');
});

test('a shutdown ends a silent watch in order, with a recent id', async (t) => {
  const stopping = await startInProcess(temporaryDirectory(t), SMALL);
  const reader = await EventReader.open(t, stopping.httpPort, 'key=a&progressSeconds=60');
  const first = await reader.next();
  await ticks(t, stopping.httpPort, 3);
  await stopping.stop();
  assert.ok(Number((await reader.next())?.id) > Number(first?.id));
  assert.equal(await reader.next(), null);
});

test('progressSeconds must be a whole number from 1 to 60', async (t) => {
  for (const progressSeconds of [0, 61, 1.5, -1]) {
    assert.equal((await EventReader.open(t, port, `key=a&progressSeconds=${progressSeconds}`)).status, 400);
    await assert.rejects(async () => node.client(t).watch({ key: 'a', progressSeconds }).next(), InvalidRequestError);
  }
});
