import assert from 'node:assert/strict';
import { test } from 'node:test';
import { PageBuffers } from '../../../../src/server/api/binary/page-buffers.js';
import { RawClient, bytes, startServer } from './harness.js';

const FULL_PAGE_BYTES = 256 << 10;

test('a buffer is used again only when its stream has sent all bytes', () => {
  const spare: Uint8Array[] = [];
  const stream = { bufferedBytes: 0 };
  const [slow, other] = [new PageBuffers(stream, spare), new PageBuffers({ bufferedBytes: 0 }, spare)];
  const first = slow.lend(FULL_PAGE_BYTES);
  assert.equal(slow.lend(FULL_PAGE_BYTES), first);
  stream.bufferedBytes = 1;
  const second = slow.lend(FULL_PAGE_BYTES);
  slow.reclaim();
  assert.equal(new Set([first, second, other.lend(FULL_PAGE_BYTES)]).size, 3);
  stream.bufferedBytes = 0;
  slow.reclaim();
  assert.ok(spare.length === 2 && spare[0] === first && spare[1] === second);
});

test('a server keeps at most 8 spare buffers', () => {
  const spare: Uint8Array[] = [];
  const stream = { bufferedBytes: 1 };
  const connections = [new PageBuffers(stream, spare), new PageBuffers(stream, spare)];
  for (const buffers of connections) for (let i = 0; i < 10; i++) buffers.lend(FULL_PAGE_BYTES);
  stream.bufferedBytes = 0;
  for (const buffers of connections) buffers.reclaim();
  assert.equal(spare.length, 8);
});

test('small and very large pages get no buffer', () => {
  const buffers = new PageBuffers({ bufferedBytes: 0 }, []);
  assert.deepEqual([buffers.lend(100 << 10), buffers.lend(1 << 20)], [null, null]);
});

test('clients that read full pages at the same time each get their own bytes', async (t) => {
  const { server } = await startServer(t);
  const clients = [await RawClient.open(t, server.port), await RawClient.open(t, server.port)];
  const keys = Array.from({ length: 24 }, (_, i) => `${10 + i}`);
  const valueOf = (key: string): string => `"${key.repeat(100_000)}"`;
  clients[0]!.send(...keys.map((key, i) => ({ id: 2 + i, put: { key: bytes(key), value: bytes(valueOf(key)) } })));
  await clients[0]!.take(keys.length);
  const read = async (client: RawClient, reverse: boolean): Promise<string[]> => {
    client.send({ id: 100, range: { reverse, pageItems: 1, credits: keys.length } });
    const items = (await client.take(keys.length)).flatMap(({ rangePage }) => rangePage!.items!);
    const texts = items.map(({ key, value }) => [Buffer.from(key!).toString(), Buffer.from(value!).toString()]);
    return texts.filter(([key, value]) => value === valueOf(key!)).map(([key]) => key!);
  };
  assert.deepEqual(await Promise.all([read(clients[0]!, false), read(clients[1]!, true)]), [keys, keys.toReversed()]);
  assert.ok(server.sparePageBuffers.length > 0);
});
