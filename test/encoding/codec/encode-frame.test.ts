import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prng } from '../../../sim/prng.ts';
import { encodeResponseFrame, wire, type ResponseFields } from '../../../src/encoding/codec/client-protocol.ts';

function expectedFrame(response: ResponseFields): Buffer {
  const message = wire.Response.encode(response).finish();
  const header = Buffer.alloc(4);
  header.writeUInt32LE(message.length);
  return Buffer.concat([header, message]);
}

test('frames of any size have the bytes of the generated code, and keep them while later frames are written', () => {
  const prng = new Prng(1);
  const responses = Array.from({ length: 600 }, (_, i): ResponseFields => {
    const length = i % 200 === 199 ? 3 << 20 : prng.below(prng.pick([10, 200, 3000, 40_000]));
    return i % 2 === 1
      ? { id: i, get: { value: Buffer.alloc(length, i), revision: i } }
      : { id: i, error: { message: 'ü'.repeat(length) } };
  });
  const frames = responses.map(encodeResponseFrame);
  responses.forEach((response, i) => assert.ok(expectedFrame(response).equals(frames[i]!), `frame ${i}`));
});

test('a message that cannot be encoded does not damage the next frame', () => {
  assert.throws(() => encodeResponseFrame({ id: 1, multiGet: { versions: [null as never] } }));
  const response = { id: 2, get: { value: Buffer.from('1') } };
  assert.ok(expectedFrame(response).equals(encodeResponseFrame(response)));
});

test('the fields behind a large value do not double the buffer of its frame', () => {
  const frame = encodeResponseFrame({ id: 1, get: { value: Buffer.alloc(3 << 20), revision: 1 } });
  assert.ok(frame.buffer.byteLength < 1.01 * frame.length);
});
