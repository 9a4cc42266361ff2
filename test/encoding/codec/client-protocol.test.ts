import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { CairnError } from '../../../src/base/errors.ts';
import {
  wire,
  decodeRequest,
  decodeResponse,
  encodeRequestFrame,
  encodeResponseFrame,
  errorFromWire,
  errorToWire,
} from '../../../src/encoding/codec/client-protocol.ts';
import { FRAME_HEADER_BYTES } from '../../../src/encoding/codec/frame.ts';

function isProtocolError(error: unknown): boolean {
  return error instanceof CairnError && error.code === 'protocol_error';
}

test('64-bit fields are numbers, 0 when absent', () => {
  const frame = encodeResponseFrame({
    id: 1,
    multiGet: { revision: Number.MAX_SAFE_INTEGER, versions: [{}, { revision: 2 ** 40 }] },
  });
  const answer = decodeResponse(frame, FRAME_HEADER_BYTES, frame.length).multiGet!;
  assert.equal(answer.revision, Number.MAX_SAFE_INTEGER);
  assert.deepEqual(
    answer.versions!.map((version) => version.revision),
    [0, 2 ** 40],
  );
});

test('a frame has the same bytes whether its message is copied or moved in place', () => {
  for (const bytes of [1 << 20, (2 << 20) - 8, 2 << 20, 5 << 20]) {
    const response = { id: 1, query: { json: Buffer.alloc(bytes, 'a pattern of 23 letters') } };
    const message = wire.Response.encode(response).finish();
    const frame = Buffer.from(encodeResponseFrame(response));
    assert.equal(frame.readUInt32LE(0), message.length);
    assert.ok(frame.subarray(FRAME_HEADER_BYTES).equals(message));
  }
});

test('lists of 64-bit fields are numbers', () => {
  const revisions = [0, 1, 2 ** 52, Number.MAX_SAFE_INTEGER];
  const frame = encodeRequestFrame({ id: 1, delete: { key: Uint8Array.of(1), condition: { revisions } } });
  assert.deepEqual(decodeRequest(frame, FRAME_HEADER_BYTES, frame.length).delete!.condition!.revisions, revisions);
});

test('a 64-bit field of 2^53 or more is a protocol error, never rounded', () => {
  const frame = encodeRequestFrame({ id: 1, get: { key: Uint8Array.of(1), at: 1 } });
  frame[frame.length - 2] = 0x20;
  assert.throws(() => decodeRequest(frame, FRAME_HEADER_BYTES, frame.length), isProtocolError);
});

test('unknown fields are skipped and not kept', () => {
  // Field 1 = 9, then the unknown fields 1,023 (varint) and 1,022 (bytes).
  const message = Uint8Array.of(0x08, 9, 0xf8, 0x3f, 5, 0xf2, 0x3f, 2, 1, 2);
  const request = decodeRequest(message, 0, message.length);
  assert.equal(request.id, 9);
  assert.equal(request.body, undefined);
  assert.deepEqual(Object.keys(request), ['id']);
});

test('a request of more than 130,000 fields is a protocol error, the largest batch is none', () => {
  const key = Uint8Array.of(1);
  const condition = { revisions: [1], exists: true, absent: true, unchangedSince: 1 };
  const put = { key, value: key, contentType: 'a', fractionalTtlSeconds: 1, expiresAtMs: 1, condition };
  const batch = encodeRequestFrame({ id: 1, batch: { operations: Array.from({ length: 10_000 }, () => ({ put })) } });
  assert.equal(decodeRequest(batch, FRAME_HEADER_BYTES, batch.length).batch!.operations!.length, 10_000);
  const keys = Array.from({ length: 130_000 }, () => new Uint8Array(0));
  const bomb = encodeRequestFrame({ id: 1, multiGet: { keys } });
  assert.throws(() => decodeRequest(bomb, FRAME_HEADER_BYTES, bomb.length), isProtocolError);
});

test('any bytes are a message or a protocol error', async () => {
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 200 }), (bytes) => {
      for (const decode of [decodeRequest, decodeResponse]) {
        try {
          decode(bytes, 0, bytes.length);
        } catch (error) {
          assert.ok(isProtocolError(error), String(error));
        }
      }
    }),
    { numRuns: 2000 },
  );
});

test('an error goes over the wire with its code, message and extra members', () => {
  const extra = { currentRevision: 0, maxKeys: 2 ** 50, drained: false, text: '' };
  const frame = encodeResponseFrame({
    id: 1,
    error: errorToWire(new CairnError('precondition_failed', 'no', { extra })),
  });
  const error = errorFromWire(decodeResponse(frame, FRAME_HEADER_BYTES, frame.length).error!);
  assert.deepEqual([error.code, error.message, error.extra], ['precondition_failed', 'no', extra]);
});

test('of several members of a oneof only the last one counts', () => {
  const key = Buffer.from('a');
  const bodies = [{ put: { key } }, { get: { key } }, { delete: { key } }];
  const bytes = Buffer.concat(bodies.map((body) => wire.Request.encode(body).finish()));
  const request = decodeRequest(bytes, 0, bytes.length);
  assert.deepEqual([request.body, request.put, request.get], ['delete', null, null]);
});
