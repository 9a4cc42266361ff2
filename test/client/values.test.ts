import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { CairnClient } from '../../src/client/index.ts';
import { startServer } from '../server/api/binary/harness.ts';

async function clientOf(t: TestContext): Promise<CairnClient> {
  const { server } = await startServer(t);
  const client = new CairnClient({ endpoints: [`127.0.0.1:${server.port}`] });
  t.after(() => client.close());
  return client;
}

test('a value that JSON would change without a word is a TypeError that says what was found and where', async (t) => {
  const client = await clientOf(t);
  const cyclic: { a: { b?: unknown } } = { a: {} };
  cyclic.a.b = cyclic;
  const HIDDEN = ': copy its content into a plain object or an array';
  const cases: [unknown, string][] = [
    [undefined, 'value: expected a JSON-serializable value, found undefined'],
    [Number.NaN, 'value: expected a JSON-serializable value, found NaN'],
    [new Map([['a', 1]]), `value: expected a JSON-serializable value, found a Map${HIDDEN}`],
    [{ a: [1, { 'b/c~d': -Infinity }] }, 'value at /a/1/b~1c~0d: expected a JSON-serializable value, found -Infinity'],
    [cyclic, 'value at /a/b: expected a JSON-serializable value, found an object that contains itself'],
    [[1, undefined], 'value at /1: expected a JSON-serializable value, found undefined'],
    [[null, () => 1], 'value at /1: expected a JSON-serializable value, found a function'],
    [{ user: Promise.resolve(1) }, `value at /user: expected a JSON-serializable value, found a Promise${HIDDEN}`],
    [{ error: new Error('x') }, `value at /error: expected a JSON-serializable value, found an Error${HIDDEN}`],
    [{ tags: new Set(['a']) }, `value at /tags: expected a JSON-serializable value, found a Set${HIDDEN}`],
    [{ when: new Date(Number.NaN) }, 'value at /when: expected a JSON-serializable value, found an invalid Date'],
    [
      { photo: Buffer.from('a') },
      'value at /photo: expected a JSON-serializable value, found a Uint8Array: ' +
        'store bytes under a key of their own, or as text',
    ],
    [
      { image: Uint8Array.of(1) },
      'value at /image: expected a JSON-serializable value, found a Uint8Array: ' +
        'store bytes under a key of their own, or as text',
    ],
  ];
  for (const [value, message] of cases) {
    await assert.rejects(client.put('a', value), { name: 'TypeError', message });
  }
  await assert.rejects(client.batch([{ delete: 'b' }, { put: 'a', value: [Number.NaN] }]), {
    message: 'operations[1].value at /0: expected a JSON-serializable value, found NaN',
  });
  assert.equal(await client.get('a'), null);
});

test('an Error, a Map or a Set is refused even if it has a member of its own', async (t) => {
  const client = await clientOf(t);
  for (const hiding of [new RangeError('lost'), new Map([['a', 1]]), new Set([1]), /a/]) {
    const value = { a: [Object.assign(hiding, { code: 'x' })] };
    await assert.rejects(client.put('a', value), {
      name: 'TypeError',
      message: /^value at \/a\/0: .*copy its content/,
    });
    await assert.rejects(client.patch('a', value), TypeError);
  }
});

test('what users of JSON expect is stored as JSON.stringify does', async (t) => {
  const client = await clientOf(t);
  class Point {
    readonly x = 1;
    readonly label = undefined;
  }
  class Empty {}
  const shared = { a: null };
  for (const value of [
    null,
    '',
    { left: undefined, out: () => 1, kept: null },
    new Date(0),
    { at: new Date(0), to: { toJSON: () => [null] } },
    [new Point(), new Empty(), {}, [], Object.create(null), new Number(1), new Boolean(false)],
    [shared, shared],
    {
      error: Object.assign(new Error(), { message: 'kept' }),
      other: Object.assign(new Error('x'), { toJSON: () => 'x' }),
    },
    { tagged: { [Symbol.toStringTag]: 'Money', cents: 1 }, absent: { toJSON: () => undefined }, constructor: 1 },
    Object.create({ inherited: new Map() }),
    { hash: Object.assign(Uint8Array.of(1), { toJSON: () => '01' }) },
    { 0: 'a', null: '{}' },
    '\ud800 half a surrogate pair',
  ]) {
    await client.put('a', value);
    assert.deepEqual((await client.get('a'))?.value, JSON.parse(JSON.stringify(value)));
  }
});

test('bytes are stored as bytes, also in a batch', async (t) => {
  const client = await clientOf(t);
  const { buffer } = Uint8Array.of(0, 1, 2, 3, 4, 255);
  for (const value of [
    new Uint8Array(buffer, 1, 3),
    Buffer.from(buffer, 1, 3),
    new DataView(buffer, 1, 3),
    new Uint16Array(buffer, 2, 1),
    buffer,
  ]) {
    const expected = ArrayBuffer.isView(value)
      ? Buffer.from(value.buffer, value.byteOffset, value.byteLength)
      : Buffer.from(value);
    await client.put('a', value);
    await client.batch([{ put: 'b', value }]);
    for (const entry of [await client.getRaw('a'), await client.getRaw('b')]) {
      assert.equal(entry?.contentType, 'application/octet-stream');
      assert.deepEqual(Buffer.from(entry.bytes), expected);
    }
    assert.ok((await client.get('a'))?.value instanceof Uint8Array);
  }
});

test('a patch whose JSON would replace the whole value is a TypeError', async (t) => {
  const client = await clientOf(t);
  await client.put('a', { n: 1 });
  const refusal = { name: 'TypeError', message: /to replace the value, use put/ };
  for (const changes of [new Date(), new URL('http://localhost/'), { toJSON: () => null }]) {
    await assert.rejects(client.patch('a', changes), refusal);
    await assert.rejects(client.txn({ success: [{ patch: 'a', changes }] }), refusal);
  }
  await client.patch('a', { toJSON: () => ({ at: new Date(0) }) });
  assert.deepEqual((await client.get('a'))?.value, { n: 1, at: '1970-01-01T00:00:00.000Z' });
});
