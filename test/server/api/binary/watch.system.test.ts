import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import type { RequestFields, Response } from '../../../../src/encoding/codec/client-protocol.ts';
import { WatchedNode } from '../../node/watched-node.ts';
import { bytes, RawClient } from './harness.ts';

const node = await WatchedNode.shared();

type WatchFields = NonNullable<RequestFields['watch']>;

/** The keys that begin with a letter. */
function keysWith(letter: string): Pick<WatchFields, 'ranges'> {
  return { ranges: [{ startKey: bytes(letter), endKey: bytes(String.fromCharCode(letter.charCodeAt(0) + 1)) }] };
}

function textOf(key: Uint8Array | null | undefined): string {
  return Buffer.from(key!).toString();
}

/** The next part that has events. Gives the credits that the others have used. */
async function nextEvents(client: RawClient, id: number): Promise<NonNullable<Response['watch']>> {
  for (;;) {
    const answer = await client.next();
    assert.equal(answer?.id, id);
    assert.ok(answer.watch, answer.error?.message ?? 'no part');
    if ((answer.watch.events ?? []).length > 0) return answer.watch;
    client.send({ id, rangeMore: { rangeId: id, credits: 1 } });
  }
}

async function opened(t: TestContext, id: number, watch: WatchFields): Promise<RawClient> {
  const client = await RawClient.open(t, node.running.clientPort);
  client.send({ id, watch });
  return client;
}

test('a watch tells puts with their values, deletes, and what was there before', async (t) => {
  const writer = node.client(t);
  const { revision } = await writer.put('a1', { n: 1 });
  const { revision: gone } = await writer.delete('a1');
  const client = await opened(t, 7, { ...keysWith('a'), since: revision - 1, previous: true, credits: 10 });
  const { events, revision: told } = await nextEvents(client, 7);
  const [put, deleted] = events!;
  assert.deepEqual([textOf(put!.key), textOf(put!.value), put!.revision], ['a1', '{"n":1}', revision]);
  assert.equal(put!.previous!.revision ?? 0, 0, 'there was nothing');
  assert.deepEqual([deleted!.kind, textOf(deleted!.previous!.value), deleted!.revision], [1, '{"n":1}', gone]);
  assert.ok(told! >= gone);
});

test('the node sends a part for each credit, and goes on where it was', async (t) => {
  const writer = node.client(t);
  const { revision: since } = await writer.put('b0', 0);
  const client = await opened(t, 7, { ...keysWith('b'), since, credits: 1 });
  assert.ok((await client.next())?.watch, 'the only credit');
  const other = await opened(t, 8, { ...keysWith('b'), since, credits: 100 });
  await writer.put('b1', 1);
  assert.equal(textOf((await nextEvents(other, 8)).events![0]!.key), 'b1', 'the change can be told');
  client.send({ id: 9, ping: {} });
  assert.ok((await client.next())?.ping, 'nothing came without a credit');
  client.send({ id: 7, rangeMore: { rangeId: 7, credits: 1 } });
  assert.equal(textOf((await nextEvents(client, 7)).events![0]!.key), 'b1');
});

test('RangeStop ends a watch, and so does the end of the connection', async (t) => {
  await node.untilWatches(0);
  const client = await opened(t, 7, { ...keysWith('c'), credits: 1000 });
  await client.next();
  const other = await opened(t, 7, { ...keysWith('c'), credits: 1 });
  await other.next();
  assert.equal(await node.watchCount(), 2);
  client.send({ id: 7, rangeStop: { rangeId: 7 } });
  other.socket.destroy();
  await node.untilWatches(0);
  client.send({ id: 7, watch: { ...keysWith('c') } });
  assert.ok((await client.next())?.watch, 'the id is free again');
});

test('a watch with the id of another one is an error that ends the connection', async (t) => {
  const client = await opened(t, 7, { ...keysWith('d'), credits: 1 });
  await client.next();
  client.send({ id: 7, watch: { ...keysWith('d') } });
  const answer = await client.next();
  assert.deepEqual([answer?.id, answer?.error?.code], [7, 'protocol_error']);
  assert.equal(await client.next(), null);
  await node.untilWatches(0);
});

test('a watch that can not begin is answered with an error, and the connection goes on', async (t) => {
  const { revision } = await node.client(t).put('e', 1);
  const client = await RawClient.open(t, node.running.clientPort);
  for (const [watch, message] of [
    [{}, /expected 1 to 100 ranges to watch, found 0/],
    [{ ranges: Array.from({ length: 101 }, () => ({})) }, /found 101/],
    [{ ...keysWith('e'), since: revision + 4096 * 3_600_000 }, /in the future/],
  ] as const) {
    client.send({ id: 7, watch: { ...watch, ranges: [...(watch.ranges ?? [])] } });
    const answer = await client.next();
    assert.deepEqual([answer?.id, answer?.error?.code], [7, 'invalid_request']);
    assert.match(answer!.error!.message!, message);
  }
});

test('a node that shuts down ends its watches, so that clients go to another one', async (t) => {
  const ending = await WatchedNode.forgetful(t);
  const client = await RawClient.open(t, ending.running.clientPort);
  client.send({ id: 7, watch: { ...keysWith('a'), credits: 1000 } });
  await client.next();
  await ending.running.stop();
  const errors: unknown[] = [];
  for (let answer = await client.next(); answer !== null; answer = await client.next()) {
    if (answer.error) errors.push([answer.id ?? 0, answer.error.code]);
  }
  assert.deepEqual(errors, [
    [0, 'shutting_down'],
    [7, 'shutting_down'],
    [0, 'shutting_down'],
  ]);
});
