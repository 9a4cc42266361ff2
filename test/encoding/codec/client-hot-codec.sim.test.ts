import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import {
  encodeBatchFrame,
  HotRequestReader,
  HotResponseReader,
  MAX_PROGRESS_FRAME_BYTES,
  MAX_PUT_ANSWER_FRAME_BYTES,
  maxGetAnswerFrameBytes,
  maxMirrorPageFrameBytes,
  maxPageFrameBytes,
  maxPageItemBytes,
  requestFrameBytes,
  writeAbsentAnswerFrame,
  writeGetAnswerFrame,
  writeGetFrame,
  writeMirrorPageFrame,
  writePageFrame,
  writePageItem,
  writeProgressFrame,
  writePutAnswerFrame,
  writePutFrame,
} from '../../../src/encoding/codec/client-hot-codec.ts';
import { ByteWriter } from '../../../src/encoding/codec/items/byte-writer.ts';
import {
  MAX_REQUEST_ID,
  type RequestFields,
  type ResponseFields,
  decodeRequest,
  decodeResponse,
  encodeRequestFrame,
  encodeResponseFrame,
} from '../../../src/encoding/codec/client-protocol.ts';
import { FRAME_HEADER_BYTES } from '../../../src/encoding/codec/frame.ts';

const ids = fc.oneof(
  fc.integer({ min: 1, max: 300 }),
  fc.integer({ min: 1, max: MAX_REQUEST_ID }),
  fc.constant(MAX_REQUEST_ID),
);
const keys = fc.uint8Array({ minLength: 1, maxLength: 300 });
const values = fc.oneof(
  fc.uint8Array({ minLength: 1, maxLength: 300 }),
  fc.uint8Array({ minLength: 16_000, maxLength: 17_000 }),
);
const uint53 = fc.oneof(fc.integer({ min: 0, max: 5 }), fc.maxSafeInteger().map(Math.abs));
const contentTypes = fc.oneof(fc.constant(''), fc.stringMatching(/^[ -~]{1,255}$/));

/** Writes at an odd place of dirty memory. */
function written(room: number, write: (target: Uint8Array, offset: number) => number): Uint8Array {
  const target = new Uint8Array(room + 10).fill(0xee);
  const end = write(target, 5);
  assert.ok(end - 5 <= room, `wrote ${end - 5} bytes into ${room}`);
  assert.deepEqual(
    [...target.subarray(end)],
    Array.from({ length: room + 10 - end }, () => 0xee),
  );
  return target.slice(5, end);
}

function hotRequest(frame: Uint8Array): { kind: string; id: number; key: Uint8Array; value: Uint8Array } {
  const reader = new HotRequestReader();
  const kind = reader.read(frame, FRAME_HEADER_BYTES, frame.length);
  const { id, keyStart, keyLength, valueStart, valueLength } = reader;
  return {
    kind,
    id,
    key: frame.slice(keyStart, keyStart + keyLength),
    value: frame.slice(valueStart, valueStart + valueLength),
  };
}

test('a Get is written as by the generated code, in the size foretold, and read back', async () => {
  await fc.assert(
    fc.property(ids, keys, (id, key) => {
      const frame = written(requestFrameBytes(id, key.length, 0), (target, offset) =>
        writeGetFrame(target, offset, id, key),
      );
      assert.equal(frame.length, requestFrameBytes(id, key.length, 0));
      assert.deepEqual(frame, encodeRequestFrame({ id, get: { key } }));
      const read = hotRequest(frame);
      assert.deepEqual([read.kind, read.id, read.key], ['get', id, key]);
    }),
  );
});

test('a stale Get is read in place, and one with other fields is left to the generated code', async () => {
  const reader = new HotRequestReader();
  const read = (request: RequestFields): string => {
    const frame = encodeRequestFrame(request);
    return reader.read(frame, FRAME_HEADER_BYTES, frame.length);
  };
  await fc.assert(
    fc.property(ids, keys, uint53, (id, key, minRevision) => {
      assert.equal(read({ id, get: { key, consistency: 1, minRevision } }), 'get');
      assert.deepEqual([reader.isStale, reader.minRevision], [true, minRevision]);
      assert.deepEqual([read({ id, get: { key } }), reader.isStale], ['get', false]);
      assert.equal(read({ id, get: { key, consistency: 1, at: 5 } }), 'other');
      assert.equal(read({ id, get: { key, consistency: 1 }, user: 'ann' }), 'other');
      assert.equal(read({ id, get: { key, minRevision: 5 } }), 'other');
    }),
  );
});

test('the answer to a stale Get is written as by the generated code', async () => {
  await fc.assert(
    fc.property(ids, values, uint53, fc.integer({ min: 0, max: 0xffff_ffff }), (id, value, revision, stalenessMs) => {
      const found = written(maxGetAnswerFrameBytes(value.length, 3), (target, offset) =>
        writeGetAnswerFrame(target, offset, id, value, 0, value.length, revision, 9, 'a/b', stalenessMs),
      );
      const get = { value, revision, expiresAtMs: 9, contentType: 'a/b', stalenessMs };
      assert.deepEqual(found, encodeResponseFrame({ id, get }));
      const absent = written(maxGetAnswerFrameBytes(0, 0), (target, offset) =>
        writeAbsentAnswerFrame(target, offset, id, stalenessMs),
      );
      assert.deepEqual(absent, encodeResponseFrame({ id, get: { stalenessMs } }));
    }),
  );
});

test('a Put is written as by the generated code, in the size foretold, and read back', async () => {
  await fc.assert(
    fc.property(ids, keys, values, (id, key, value) => {
      const size = requestFrameBytes(id, key.length, value.length);
      const frame = written(size, (target, offset) => writePutFrame(target, offset, id, key, value));
      assert.equal(frame.length, size);
      assert.deepEqual(frame, encodeRequestFrame({ id, put: { key, value } }));
      assert.deepEqual(hotRequest(frame), { kind: 'put', id, key, value });
    }),
  );
});

test('a Put with a session is written as by the generated code, in the size foretold, and read back', async () => {
  const sessions = fc.record({
    client: fc.uint8Array({ minLength: 16, maxLength: 16 }),
    slot: fc.oneof(fc.constant(0), fc.nat(0xffff)),
    sequence: fc.oneof(fc.integer({ min: 1, max: 300 }), fc.integer({ min: 1, max: Number.MAX_SAFE_INTEGER })),
    repeated: fc.boolean(),
  });
  const reader = new HotRequestReader();
  await fc.assert(
    fc.property(ids, keys, values, sessions, (id, key, value, session) => {
      const size = requestFrameBytes(id, key.length, value.length, session);
      const frame = written(size, (target, offset) => writePutFrame(target, offset, id, key, value, session));
      assert.equal(frame.length, size);
      assert.deepEqual(frame, encodeRequestFrame({ id, put: { key, value }, session }));
      assert.equal(reader.read(frame, FRAME_HEADER_BYTES, frame.length), 'put');
      const { clientStart, slot, sequence, repeated, valueStart, valueLength } = reader;
      const client = frame.slice(clientStart, clientStart + 16);
      assert.deepEqual({ client, slot, sequence, repeated }, { ...session });
      assert.deepEqual(frame.slice(valueStart, valueStart + valueLength), value);
      assert.equal(reader.read(frame, FRAME_HEADER_BYTES, frame.length - 1), 'other');
    }),
  );
});

test('the ttl of a Put is read in place, and does not reach the next Put', async () => {
  const reader = new HotRequestReader();
  const sessions = fc.constantFrom(null, { client: new Uint8Array(16), slot: 3, sequence: 9 });
  await fc.assert(
    fc.property(ids, keys, values, fc.double(), sessions, (id, key, value, ttlSeconds, session) => {
      for (const fractionalTtlSeconds of [ttlSeconds, 0]) {
        const frame = encodeRequestFrame({ id, session, put: { key, value, fractionalTtlSeconds } });
        assert.equal(reader.read(frame, FRAME_HEADER_BYTES, frame.length), 'put');
        assert.equal(reader.ttlSeconds, fractionalTtlSeconds);
        assert.equal(reader.clientStart >= 0, session !== null);
      }
      const frame = encodeRequestFrame({ id, put: { key, value, fractionalTtlSeconds: ttlSeconds, expiresAtMs: 1 } });
      assert.equal(reader.read(frame, FRAME_HEADER_BYTES, frame.length), 'other');
    }),
  );
});

test('a Batch of plain Puts is written as by the generated code', async () => {
  const session = { client: new Uint8Array(16).fill(7), slot: 3, sequence: 9, repeated: true };
  const puts = fc.array(fc.record({ key: keys, value: values }), { maxLength: 4 });
  await fc.assert(
    fc.property(ids, puts, fc.constantFrom(null, session), (id, all, name) => {
      const spans = all.map(({ key, value }) => {
        const bytes = Buffer.concat([Buffer.of(1), key, value, Buffer.of(1)]);
        const keySpan = { key: bytes, keyStart: 1, keyLength: key.length };
        return { ...keySpan, value: bytes, valueStart: 1 + key.length, valueLength: value.length };
      });
      const expected = encodeRequestFrame({ id, batch: { operations: all.map((put) => ({ put })) }, session: name });
      assert.deepEqual(new Uint8Array(encodeBatchFrame(id, spans, name)), expected);
    }),
    { numRuns: 25 },
  );
});

test('the answer to a Get is written as by the generated code', async () => {
  await fc.assert(
    fc.property(
      ids,
      fc.oneof(fc.constant(new Uint8Array(0)), values),
      uint53,
      uint53,
      contentTypes,
      (id, value, revision, expiresAtMs, contentType) => {
        const room = maxGetAnswerFrameBytes(value.length, contentType.length);
        const frame = written(room, (target, offset) =>
          writeGetAnswerFrame(target, offset, id, value, 0, value.length, revision, expiresAtMs, contentType),
        );
        assert.deepEqual(frame, encodeResponseFrame({ id, get: { value, revision, expiresAtMs, contentType } }));
      },
    ),
  );
});

test('the answers "absent" and to a Put, and progress, are written as by the generated code', async () => {
  await fc.assert(
    fc.property(ids, uint53, (id, revision) => {
      const absent = written(MAX_PUT_ANSWER_FRAME_BYTES, (target, offset) =>
        writeAbsentAnswerFrame(target, offset, id),
      );
      assert.deepEqual(absent, encodeResponseFrame({ id, get: {} }));
      const put = written(MAX_PUT_ANSWER_FRAME_BYTES, (target, offset) =>
        writePutAnswerFrame(target, offset, id, revision),
      );
      assert.deepEqual(put, encodeResponseFrame({ id, put: { revision } }));
      const progress = written(MAX_PROGRESS_FRAME_BYTES, (target, offset) =>
        writeProgressFrame(target, offset, id, revision),
      );
      assert.deepEqual(progress, encodeResponseFrame({ id, watch: { revision } }));
    }),
  );
});

test('a page of a range is written as by the generated code', async () => {
  const item = fc.record({
    key: keys,
    value: fc.oneof(fc.constant(new Uint8Array(0)), values),
    revision: uint53,
    expiresAtMs: uint53,
    contentType: contentTypes,
    count: fc.constantFrom(0, 1, 200, 70_000),
  });
  const stalenesses = fc.oneof(fc.constant(0), fc.integer({ min: 0, max: 0xffff_ffff }));
  await fc.assert(
    fc.property(
      fc.tuple(ids, fc.array(item, { maxLength: 4 }), uint53, fc.boolean(), stalenesses),
      ([id, items, revision, done, stalenessMs]) => {
        const pieces = items.map(({ key, value, contentType, ...rest }) => {
          const room = maxPageItemBytes(key.length, value.length, contentType.length);
          const padded = Buffer.concat([Buffer.from('ab'), key, value]);
          const ranges = { key: padded, keyStart: 2, keyLength: key.length, bytes: padded, start: 2 + key.length };
          const view = { ...ranges, length: value.length, contentType, ...rest };
          const writer = new ByteWriter(1);
          writePageItem(writer, view);
          assert.ok(writer.length <= room);
          return writer.view();
        });
        const body = Buffer.concat(pieces);
        const frame = written(maxPageFrameBytes(body.length), (target, offset) =>
          writePageFrame(target, offset, id, body, revision, done, stalenessMs),
        );
        assert.deepEqual(frame, encodeResponseFrame({ id, rangePage: { items, revision, done, stalenessMs } }));
      },
    ),
  );
});

test('the page of a mirror has the bytes of the generated code', async () => {
  const rows = fc.oneof(values, fc.constant(new Uint8Array(0)));
  await fc.assert(
    fc.property(ids, fc.nat(2), rows, uint53, (id, kind, rows, revision) => {
      const frame = written(maxMirrorPageFrameBytes(rows.length), (target, offset) =>
        writeMirrorPageFrame(target, offset, id, kind, rows, revision),
      );
      assert.deepEqual(frame, encodeResponseFrame({ id, mirror: { page: { kind, rows, revision } } }));
    }),
  );
});

test('whatever the hot reader accepts as an answer is what the generated code reads', async () => {
  await fc.assert(
    fc.property(ids, values, uint53, uint53, contentTypes, (id, value, revision, expiresAtMs, contentType) => {
      const answers: ResponseFields[] = [
        { id, get: { value, revision, expiresAtMs, contentType } },
        { id, get: { value, revision } },
        { id, get: {} },
        { id, put: { revision } },
        { id, ping: {} },
        { id, delete: { revision, deleted: true } },
      ];
      for (const answer of answers) checkResponse(encodeResponseFrame(answer));
    }),
  );
});

function checkResponse(frame: Uint8Array): void {
  const reader = new HotResponseReader();
  const kind = reader.read(frame, FRAME_HEADER_BYTES, frame.length);
  if (kind === 'other') return;
  const slow = decodeResponse(frame, FRAME_HEADER_BYTES, frame.length);
  assert.equal(reader.id, slow.id);
  assert.equal(slow.body, kind);
  assert.equal(reader.revision, slow[kind]!.revision);
  if (kind === 'put') return;
  assert.deepEqual(
    frame.slice(reader.valueStart, reader.valueStart + reader.valueLength),
    Uint8Array.from(slow.get!.value!),
  );
  assert.deepEqual([slow.get!.contentType, slow.get!.expiresAtMs], ['', 0]);
}

test('whatever the hot reader accepts as a request is what the generated code reads, also from damaged bytes', async () => {
  await fc.assert(
    fc.property(
      ids,
      keys,
      fc.uint8Array({ minLength: 0, maxLength: 40 }),
      fc.array(fc.tuple(fc.nat(), fc.nat(255)), { maxLength: 3 }),
      (id, key, value, changes) => {
        const requests: RequestFields[] = [
          { id, get: { key } },
          { id, put: { key, value } },
          { id, put: { key, value, ttlSeconds: 5 } },
          { id, put: { key, value, fractionalTtlSeconds: 2.5 } },
          { id, get: { key, at: 7 } },
        ];
        for (const request of requests) {
          const frame = encodeRequestFrame(request);
          for (const [place, byte] of changes) {
            frame[FRAME_HEADER_BYTES + (place % (frame.length - FRAME_HEADER_BYTES))] = byte;
          }
          const hot = hotRequest(frame);
          if (hot.kind === 'other') continue;
          const slow = decodeRequest(frame, FRAME_HEADER_BYTES, frame.length);
          assert.equal(slow.body, hot.kind);
          assert.equal(slow.id, hot.id);
          const fields =
            hot.kind === 'get'
              ? { key: slow.get!.key!, value: hot.value }
              : { key: slow.put!.key!, value: slow.put!.value! };
          assert.deepEqual([hot.key, hot.value], [Uint8Array.from(fields.key), Uint8Array.from(fields.value)]);
        }
      },
    ),
    { numRuns: 500 },
  );
});

test('plain requests are read by the hot reader, others are left to the generated code', () => {
  const key = Uint8Array.of(1);
  const kindOf = (request: RequestFields): string => hotRequest(encodeRequestFrame(request)).kind;
  assert.equal(kindOf({ id: 1, get: { key } }), 'get');
  assert.equal(kindOf({ id: 1, put: { key, value: key } }), 'put');
  assert.equal(kindOf({ id: 1, put: { key, value: key, contentType: 'a/b' } }), 'other');
  assert.equal(kindOf({ id: 1, put: { key, value: key, condition: { exists: true } } }), 'other');
  assert.equal(kindOf({ get: { key } }), 'other');
  assert.equal(kindOf({ id: 1, ping: {} }), 'other');
});
