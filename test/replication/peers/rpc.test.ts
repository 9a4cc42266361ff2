import assert from 'node:assert/strict';
import test from 'node:test';
import { jsonCodec } from '../../../src/replication/peers/rpc.ts';

const codec = jsonCodec<{ readonly epoch: number }>('a request', ({ epoch }) => Number.isSafeInteger(epoch));

test('JSON between nodes comes back as it was', () => {
  assert.deepEqual(codec.decode(codec.encode({ epoch: 3 })), { epoch: 3 });
});

test('JSON that is not as expected is a protocol error, which does not show it', () => {
  for (const text of ['', 'secret', '"secret"', 'null', '{"epoch":"secret"}', '{"secret":1}']) {
    const error = { code: 'protocol_error', message: 'another node sent a message that cannot be read as a request' };
    assert.throws(() => codec.decode(Buffer.from(text)), error, text);
  }
});
