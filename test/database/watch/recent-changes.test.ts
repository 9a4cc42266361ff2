import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { RowReader } from '../../../src/replication/groups/rows.ts';
import { TOMBSTONE_RECORD } from '../../../src/storage/lsm/record.ts';
import { LATEST } from '../../../src/storage/lsm/row-key.ts';
import type { Change } from '../../../src/database/watch/change.ts';
import { RecentChanges } from '../../../src/database/watch/recent-changes.ts';

const PARTITIONS = [0, 1, 2];
const ranges = [{ startKey: new Uint8Array(0), endKey: null }];

/** Adds the deletion of a key, from memory that is used for something else afterwards. */
function add(recent: RecentChanges, partition: number, revision: number, key: string): void {
  const bytes = Buffer.concat([Buffer.from(`..${key}`), TOMBSTONE_RECORD]);
  recent.add(partition, revision, { bytes, keyStart: 2, keyLength: key.length, recordLength: TOMBSTONE_RECORD.length });
  bytes.fill(0);
}

function shown({ kind, revision, partition, bytes, keyStart, keyLength }: Change): string {
  return `${kind} ${revision} ${partition} ${Buffer.from(bytes.subarray(keyStart, keyStart + keyLength)).toString()}`;
}

test('changes come in the order of their revisions, and a list ends only behind a whole revision', async () => {
  const changes = fc.array(
    fc.record({ partition: fc.nat(2), revision: fc.integer({ min: 1, max: 9 }), bytes: fc.nat(3000) }),
    { maxLength: 60, size: 'max' },
  );
  await fc.assert(
    fc.property(changes, fc.integer({ min: 1, max: 5 }), (added, maxChanges) => {
      const recent = new RecentChanges();
      for (const partition of PARTITIONS) recent.begin(partition, 0);
      const keyed = added.map((change, i) => ({ ...change, key: `${i}${'x'.repeat(change.bytes)}` }));
      for (const { partition, revision, key } of keyed) add(recent, partition, revision, key);
      const read: string[] = [];
      for (let after = 0; after < LATEST;) {
        const list = recent.read(PARTITIONS, { ranges, after, upTo: LATEST, maxChanges, maxBytes: 1 << 20 });
        assert.ok(list.to > after);
        read.push(...list.changes.map(shown));
        after = list.to;
      }
      const sorted = keyed.toSorted((a, b) => a.revision - b.revision || a.partition - b.partition);
      assert.deepEqual(
        read,
        sorted.map(({ revision, partition, key }) => `delete ${revision} ${partition} ${key}`),
      );
    }),
  );
});

test('when there are too many changes, the oldest go, and it is known from where on all are there', () => {
  const recent = new RecentChanges(10_000);
  recent.begin(0, 0);
  for (let revision = 1; revision <= 1000; revision++) add(recent, 0, revision, `key${revision}`);
  assert.ok(recent.bytes > 5_000 && recent.bytes <= 10_000, `${recent.bytes} bytes`);
  let after = 0;
  while (!recent.hasAllAfter(0, after)) after++;
  const { changes } = recent.read([0], { ranges, after, upTo: LATEST, maxChanges: 1000, maxBytes: 1 << 20 });
  const expected = Array.from({ length: 1000 - after }, (_, i) => `delete ${after + i + 1} 0 key${after + i + 1}`);
  assert.deepEqual(changes.map(shown), expected);
  recent.end(0);
  assert.equal(recent.bytes, 0);
});

test('packed lists have the same changes by partition, also from slabs that were used before', async () => {
  const change = fc.record({ partition: fc.nat(2), ahead: fc.integer({ min: 1, max: 9 }), bytes: fc.nat(3000) });
  const batches = fc.array(fc.array(change, { maxLength: 80, size: 'max' }), { maxLength: 5 });
  await fc.assert(
    fc.property(batches, fc.integer({ min: 1, max: 100_000 }), (batches, roomBytes) => {
      const recent = new RecentChanges();
      for (const partition of PARTITIONS) recent.begin(partition, 0);
      const room = new Uint8Array(roomBytes);
      let waiting: { partition: number; revision: number; key: string }[] = [];
      let after = 0;
      for (const batch of batches) {
        for (const { partition, ahead, bytes } of batch) {
          waiting.push({ partition, revision: after + ahead, key: `${waiting.length}${'x'.repeat(bytes)}` });
          add(recent, partition, after + ahead, waiting.at(-1)!.key);
        }
        for (const upTo = after + 6; after < upTo;) {
          const list = recent.pack(PARTITIONS, after, upTo, room);
          // The caller reads a revision that does not fit in another way.
          const to = list?.to ?? after + 1;
          assert.ok(to > after && to <= upTo);
          const due = waiting.filter(({ revision }) => revision <= to);
          due.sort((a, b) => a.partition - b.partition || a.revision - b.revision);
          const expected = due.map(({ revision, key }) => `${revision} ${key}`);
          if (list !== null) assert.deepEqual(unpacked(list.packed?.rows ?? new Uint8Array(0)), expected);
          if (list !== null) assert.equal(list.packed?.count ?? 0, due.length);
          waiting = waiting.filter(({ revision }) => revision > to);
          after = to;
          for (const partition of PARTITIONS) recent.dropUpTo(partition, after);
        }
      }
    }),
  );
});

function unpacked(bytes: Uint8Array): string[] {
  const found: string[] = [];
  for (const row = new RowReader().open(bytes, 0, bytes.length, 0); row.next();) {
    assert.deepEqual(bytes.slice(row.recordStart, row.recordStart + row.recordLength), TOMBSTONE_RECORD);
    found.push(`${row.revision} ${Buffer.from(bytes.subarray(row.keyStart, row.recordStart)).toString()}`);
  }
  return found;
}

test('changes that a watch has read stay as they are after they were dropped', () => {
  const recent = new RecentChanges();
  recent.begin(0, 0);
  const addMany = (from: number): void => {
    for (let revision = from; revision < from + 100; revision++) add(recent, 0, revision, `${revision}`.padEnd(500));
  };
  addMany(1);
  const { changes } = recent.read([0], { ranges, after: 0, upTo: LATEST, maxChanges: 1000, maxBytes: 1 << 20 });
  const before = changes.map(shown);
  for (let from = 101; from < 500; from += 100) {
    addMany(from);
    recent.dropUpTo(0, from + 99);
  }
  assert.deepEqual(changes.map(shown), before);
});
