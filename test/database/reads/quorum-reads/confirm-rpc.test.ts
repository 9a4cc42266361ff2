import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CONFIRM } from '../../../../src/database/reads/quorum-reads/confirm-rpc.ts';

const { request, response } = CONFIRM;

test('questions and confirmations come back as they were, also with numbers beyond 32 bits', () => {
  const questions = [
    { partition: 0, term: 1, from: 1, to: 2 },
    { partition: 1023, term: 70_000, from: 70_000 * 65_536 + 1, to: 3 },
  ];
  assert.deepEqual(request.decode(request.encode(questions)), questions);
  const confirmation = { clock: 2 ** 52, indexes: [0, 1, 2 ** 40] };
  assert.deepEqual(response.decode(response.encode(confirmation)), confirmation);
});

test('a body that ends too early is a protocol error', () => {
  const error = { code: 'protocol_error' };
  assert.throws(() => request.decode(Uint8Array.of(0, 1, 1)), error);
  assert.throws(() => request.decode(Uint8Array.of(0, 1, 1, 0x80)), error);
  assert.throws(() => response.decode(new Uint8Array(0)), error);
});
