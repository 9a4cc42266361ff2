import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Semaphore } from '../../../src/base/semaphore.ts';
import { systemKey } from '../../../src/database/commands/key.ts';
import type { WantedRange } from '../../../src/database/commands/state.ts';
import { MAX_RANGE_BYTES, MAX_RANGE_ROWS } from '../../../src/database/commands/write-limits.ts';
import { FetchedRanges } from '../../../src/database/writes/fetched-ranges.ts';
import { NodeClock } from '../../../src/platform/node-clock.ts';
import type { Group } from '../../../src/replication/groups/group.ts';
import { RowWriter } from '../../../src/replication/groups/rows.ts';
import { TrackedReads } from '../../../src/replication/groups/tracked-reads.ts';
import type { Entry } from '../../../src/replication/raft/entry.ts';
import { PayloadSlabs } from '../../../src/base/payload-slabs.ts';
import type { Engine } from '../../../src/storage/engine/engine.ts';
import { USER_DATA } from '../../../src/storage/lsm/row-key.ts';

const WANTED: WantedRange = { namespace: USER_DATA, startKey: Buffer.of(), endKey: null, withValues: true };
const VALUE = Buffer.alloc(1 << 20);
const VALUES_AT_LIMIT = MAX_RANGE_BYTES / VALUE.length;

/** A null value deletes the keys. */
function entryOf(keys: readonly string[], value: Uint8Array | null): Entry {
  const rows = new RowWriter().open(new PayloadSlabs(2 << 20));
  for (const name of keys) {
    const key = systemKey(Buffer.from(name));
    if (value === null) rows.delete(USER_DATA, key);
    else rows.put(USER_DATA, key, value, 0, '');
  }
  return { data: rows.payload, revision: 1 } as Entry;
}

/** Each scan finds `storedKeys` keys with `VALUE`. */
async function openRanges() {
  const pending: Entry[] = [];
  const trackedReads = new TrackedReads();
  const group = {
    replicaId: 1,
    trackedReads,
    get pendingCount() {
      return pending.length;
    },
    pendingAt: (index: number) => ({ entry: pending[index] }),
  };
  const ranges = await FetchedRanges.open(group as unknown as Group, new Semaphore(1));
  const fetch = (storedKeys: number): Promise<void> => {
    const key = Buffer.of(0);
    const cursor = {
      key,
      keyStart: 0,
      keyLength: 1,
      value: VALUE,
      valueStart: 0,
      valueLength: VALUE.length,
      revision: 1,
      get valid() {
        return key[0]! < storedKeys;
      },
      seekToFirst: () => true,
      next: () => ++key[0]! > 0,
      close() {},
    };
    return ranges.fetch(WANTED, { scan: () => cursor, history: {} } as unknown as Engine, new NodeClock());
  };
  const find = () => {
    const found = ranges.find(WANTED, 2);
    return found && { count: found.rows.length, isWhole: found.isWhole };
  };
  return { pending, trackedReads, fetch, find };
}

test('overwritten versions do not count against the limits of a range', async () => {
  const { trackedReads, fetch, find } = await openRanges();
  await fetch(0);
  const entry = entryOf(['a'], VALUE);
  for (let i = 0; i <= VALUES_AT_LIMIT; i++) trackedReads.endChangedBy(entry);
  assert.deepEqual(find(), { count: 1, isWhole: true });
});

test('unapplied versions and repeated evaluations do not count against the limits of a range', async () => {
  const { pending, fetch, find } = await openRanges();
  await fetch(0);
  pending.push(...Array<Entry>(VALUES_AT_LIMIT + 1).fill(entryOf(['a'], VALUE)));
  for (let i = 0; i <= VALUES_AT_LIMIT; i++) assert.deepEqual(find(), { count: 1, isWhole: true });
});

test('a range is scanned again after too many tombstones, and the first scan no longer counts', async () => {
  const { trackedReads, fetch, find } = await openRanges();
  const count = VALUES_AT_LIMIT / 2 + 1;
  await fetch(count);
  const deleted = Array.from({ length: MAX_RANGE_ROWS + 1 }, (_, i) => `deleted ${i}`);
  trackedReads.endChangedBy(entryOf(deleted, null));
  assert.equal(find(), null);
  await fetch(count);
  trackedReads.endChangedBy(entryOf(['a'], VALUE));
  assert.deepEqual(find(), { count: count + 1, isWhole: true });
  assert.equal(trackedReads.ranges.size, 1);
});

test('a range that other writes fill beyond its limit is not whole', async () => {
  const { trackedReads, fetch, find } = await openRanges();
  await fetch(0);
  for (let i = 0; i <= VALUES_AT_LIMIT; i++) trackedReads.endChangedBy(entryOf([`key ${i}`], VALUE));
  assert.equal(find(), null);
  await fetch(VALUES_AT_LIMIT + 1);
  assert.equal(find()?.isWhole, false);
});
