import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DEFAULT_TCP_LIMITS } from '../../../../src/server/api/binary/limits.ts';
import { MAX_LINE_VALUE_BYTES } from '../../../../src/server/api/binary/range-stream.ts';
import { RawClient, bytes, startServer } from './harness.ts';

const text = (field: Uint8Array | null | undefined): string => Buffer.from(field ?? []).toString();

test('a range with lines sends the lines of an export, their count and the last key', async (t) => {
  const { server } = await startServer(t);
  const client = await RawClient.open(t, server.port);
  const operations = [
    { put: { key: bytes('a'), value: bytes('{\r\n"n":1}') } },
    { put: { key: bytes('b"'), value: bytes('hi'), contentType: 'text/plain' } },
    { put: { key: bytes('c'), value: bytes('3') } },
  ];
  client.send({ id: 2, batch: { operations } });
  await client.next();
  client.send({ id: 3, range: { lines: true, pageItems: 2, credits: 2 } });
  const pages = (await client.take(2)).map(({ rangePage }) => {
    const { items, lines, lineCount, lastKey, done } = rangePage!;
    return [items!.length, text(lines).replaceAll(/"revision":\d+/g, 'R'), lineCount, text(lastKey), done];
  });
  assert.deepEqual(pages, [
    [
      0,
      '{"key":"a","value":{\t\t\t\t "n":1}\t \t  \t,R}\n{"key":"b\\"","valueBase64":"aGk=","contentType":"text/plain",R}\n',
      2,
      'b"',
      false,
    ],
    [0, '{"key":"c","value":3,R}\n', 1, 'c', true],
  ]);
});

test('a raw value whose line would not fit a frame comes as an item, in a page of its own', async (t) => {
  const { server } = await startServer(t, { maxValueBytes: 16 << 20 });
  const client = await RawClient.open(t, server.port);
  client.send({ id: 2, put: { key: bytes('a'), value: bytes('1') } });
  client.send({ id: 3, put: { key: bytes('b'), value: new Uint8Array(13 << 20), contentType: 'image/png' } });
  await client.take(2);
  client.send({ id: 4, range: { lines: true, credits: 2 } });
  const pages = (await client.take(2)).map(({ rangePage }) => {
    const { items, lineCount, done } = rangePage!;
    return [lineCount, items!.map(({ value }) => value!.length), done];
  });
  assert.deepEqual(pages, [
    [1, [], false],
    [0, [13 << 20], true],
  ]);
});

test('the line of the largest value fits a frame, even if every byte is escaped', async (t) => {
  const { server } = await startServer(t, { maxValueBytes: 16 << 20 });
  const client = await RawClient.open(t, server.port);
  client.send({ id: 2, put: { key: bytes('a'), value: bytes(`[${'\r'.repeat(MAX_LINE_VALUE_BYTES - 2)}]`) } });
  await client.next();
  client.send({ id: 3, range: { lines: true, credits: 1 } });
  const { lines } = (await client.next())!.rangePage!;
  assert.ok(lines!.length > 3 * MAX_LINE_VALUE_BYTES && lines!.length < DEFAULT_TCP_LIMITS.maxFrameBytes);
});

test('the smallest item that is too large for a line ends its page, so no item is dropped or reordered', async (t) => {
  const length = MAX_LINE_VALUE_BYTES + 1;
  assert.ok(DEFAULT_TCP_LIMITS.rangePageBytes < length, 'a page must be smaller than such an item');
  const { server } = await startServer(t, { maxValueBytes: 16 << 20 });
  const client = await RawClient.open(t, server.port);
  const large = `[${'\t'.repeat(length - 2)}]`;
  const values = { a: large, b: large, c: '1' };
  const operations = Object.entries(values).map(([key, text]) => ({ put: { key: bytes(key), value: bytes(text) } }));
  client.send({ id: 2, batch: { operations } });
  await client.next();
  client.send({ id: 3, range: { lines: true, credits: 5 } });
  const pages = (await client.take(5)).map(({ rangePage }) => text(rangePage!.items![0]?.key ?? rangePage!.lastKey));
  assert.deepEqual(pages, ['', 'a', '', 'b', 'c']);
});

test('lines are refused with a count or a delimiter', async (t) => {
  const { server } = await startServer(t);
  const client = await RawClient.open(t, server.port);
  client.send(
    { id: 2, range: { lines: true, countOnly: true } },
    { id: 3, range: { lines: true, delimiter: bytes('/') } },
  );
  for (const { error } of await client.take(2))
    assert.match(error!.message!, /cannot combine the field "lines" with "count_only" or "delimiter"/);
});
