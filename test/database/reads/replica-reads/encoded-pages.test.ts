import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { CairnError } from '../../../../src/base/errors.ts';
import { itemsOf, lastKeyOf, pageOf } from '../../../../src/database/reads/replica-reads/encoded-pages.ts';
import { decodePartResponse, encodePartResponse } from '../../../../src/encoding/codec/part-protocol.ts';
import { decodePeerMessage, MAX_PEER_REVISION, peerWire } from '../../../../src/encoding/codec/peer-protocol.ts';
import type { StoredItem } from '../../../../src/encoding/codec/versions.ts';

const ITEMS = fc.array(
  fc.record({
    key: fc.uint8Array({ maxLength: 200, size: 'max' }),
    value: fc.uint8Array({ maxLength: 400, size: 'max' }),
    revision: fc.oneof(fc.constant(0), fc.integer({ min: 1, max: MAX_PEER_REVISION })),
    expiresAtMs: fc.constantFrom(0, 1, 1_800_000_000_000),
    contentType: fc.constantFrom('', 'image/png'),
    count: fc.constantFrom(0, 1, 70_000),
  }),
  { maxLength: 5 },
);

function fieldsOf({ key, value, revision, expiresAtMs, contentType }: StoredItem): unknown[] {
  return [[...key], [...value], revision, expiresAtMs, contentType];
}

test('the generated code, which earlier releases use, reads an encoded page', async () => {
  await fc.assert(
    fc.property(ITEMS, fc.boolean(), (items, done) => {
      const answer = decodePeerMessage(peerWire.PartAnswer, encodePartResponse({ page: pageOf(items), done }));
      assert.deepEqual((answer.items as StoredItem[]).map(fieldsOf), items.map(fieldsOf));
      assert.deepEqual(
        answer.items.map(({ count }) => count),
        items.map(({ count }) => count),
      );
      assert.equal(answer.done, done);
    }),
  );
});

test('a page of the generated code is read in place', async () => {
  await fc.assert(
    fc.property(ITEMS, fc.boolean(), (items, done) => {
      const response = decodePartResponse(peerWire.PartAnswer.encode({ items, done }).finish());
      assert.deepEqual(itemsOf(response.page).map(fieldsOf), items.map(fieldsOf));
      assert.deepEqual(lastKeyOf(response.page), items.at(-1)?.key ?? null);
      assert.equal(response.done, done);
    }),
  );
});

test('a page that ends within an item is a protocol error', () => {
  const page = pageOf([
    { key: Buffer.from('k'), value: Buffer.from('1'), revision: 7, expiresAtMs: 9, contentType: '' },
  ]);
  for (let length = 1; length < page.length; length++) {
    assert.throws(
      () => decodePartResponse(Buffer.concat([page, page.subarray(0, length)])),
      (error) => error instanceof CairnError && error.code === 'protocol_error',
    );
  }
});
