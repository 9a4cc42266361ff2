import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { compareBytes } from '../../../../src/base/bytes.ts';
import { xxHash32 } from '../../../../src/base/hash.ts';
import { KeyOrder } from '../../../../src/storage/lsm/memtable/key-order.ts';
import { KeyOrderCursor } from '../../../../src/storage/lsm/memtable/key-order-cursor.ts';
import { Memtable } from '../../../../src/storage/lsm/memtable/memtable.ts';
import { SpaceOrder } from '../../../../src/storage/lsm/memtable/space-order.ts';
import { LATEST } from '../../../../src/storage/lsm/row-key.ts';
import { checkCursor } from '../cursor-check.ts';
import { calls, revisions, RUNS, type Entry } from '../table-fixtures.ts';
import { bounds, isWithin, spaceOfKey, SPACES, userKeys, userVersions } from '../user-key-fixtures.ts';

const OTHER_SPACE = 768;

function insert(memtable: Memtable, space: number, { key, revision, record }: Entry): void {
  assert.ok(
    memtable.insert(space, key, 0, key.length, xxHash32(key, 0, key.length), revision, record, 0, record.length),
  );
}

test('Rule key-orders-hide-nothing: the order of a memtable has each key of its spaces once, with the version that a reader needs', async () => {
  await fc.assert(
    fc.property(
      userVersions,
      bounds,
      fc.oneof(fc.constant(LATEST), revisions),
      calls(userKeys),
      fc.integer({ min: 1, max: 5 }),
      async (sorted, range, at, script, leafRows) => {
        const memtable = Memtable.create(64 * 1024);
        const order = new KeyOrder(memtable.arena, SPACES, leafRows);
        for (const [i, entry] of sorted.toSorted((a, b) => a.revision - b.revision).entries()) {
          insert(memtable, spaceOfKey(entry.key), entry);
          if (i % 4 === 0) insert(memtable, OTHER_SPACE, entry);
          if (i % 3 === 0) order.catchUp(1);
        }
        while (order.backlog(memtable.rowCount, memtable.versionCount) > 0) order.catchUp(1);
        const expected = sorted.filter((entry) => {
          const row = sorted.filter(({ key }) => compareBytes(key, entry.key) === 0);
          return isWithin(entry.key, range) && entry === (row.find(({ revision }) => revision <= at) ?? row.at(-1));
        });
        await checkCursor(new KeyOrderCursor(order, range.startKey, range.endKey, at), expected, script);
        for (const space of SPACES) {
          const cursor = new KeyOrderCursor(new SpaceOrder(memtable, space), range.startKey, range.endKey, at);
          await checkCursor(
            cursor,
            expected.filter(({ key }) => spaceOfKey(key) === space),
            script,
          );
        }
      },
    ),
    { numRuns: RUNS * 4, seed: 1 },
  );
});

test('a cursor keeps its place when rows are added to the order on both sides of it', () => {
  for (const step of ['next', 'previous'] as const) {
    const memtable = Memtable.create(64 * 1024);
    const order = new KeyOrder(memtable.arena, SPACES, 2);
    const add = (byte: number): void => {
      const key = Uint8Array.of(byte);
      insert(memtable, spaceOfKey(key), { key, revision: 1, record: Uint8Array.of(0) });
      order.catchUp(Infinity);
    };
    add(100);
    const cursor = new KeyOrderCursor(order, new Uint8Array(0), null, LATEST);
    cursor.seekToFirst();
    for (let distance = 1; distance < 20; distance++) {
      add(100 - distance);
      add(100 + distance);
      cursor[step]();
      assert.equal(cursor.key[cursor.keyStart], step === 'next' ? 100 + distance : 100 - distance);
    }
  }
});

test('a cursor of one space stays in its space while inserts split the leaves around it', () => {
  for (const step of ['next', 'previous'] as const) {
    const memtable = Memtable.create(1024 * 1024);
    const add = (space: number, number: number): void =>
      insert(memtable, space, { key: Uint8Array.of(number >> 8, number), revision: 1, record: Uint8Array.of(0) });
    for (const space of [256, 512, 768]) for (let number = 0; number <= 1000; number += 2) add(space, number);
    const cursor = new KeyOrderCursor(new SpaceOrder(memtable, 512), new Uint8Array(0), null, LATEST);
    const found: number[] = [];
    for (cursor[step === 'next' ? 'seekToFirst' : 'seekToLast'](); cursor.valid; cursor[step]()) {
      const number = (cursor.key[cursor.keyStart]! << 8) | cursor.key[cursor.keyStart + 1]!;
      const following = step === 'next' ? number + 1 : number - 1;
      if (number % 4 === 2) add(512, following);
      found.push(step === 'next' ? number : 1000 - number);
    }
    assert.deepEqual(
      found,
      Array.from({ length: 1001 }, (_, i) => i).filter((i) => i % 4 !== 1),
    );
  }
});
