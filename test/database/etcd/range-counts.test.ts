import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MAX_LISTS, RangeCounts, type KeyCounter } from '../../../src/database/etcd/range-counts.ts';
import type { Group } from '../../../src/replication/groups/group.ts';

const NO_REPLICA = { appliedRevision: 0, onApplied() {} } as unknown as Group;
const from = (start: number, end = 100) => ({ startKey: Uint8Array.of(start), endKey: Uint8Array.of(end) });

/** Counts in a keyspace that has every key of one byte. */
function counterFrom(firstReadable: number, scans: number[][]): KeyCounter {
  return {
    mayRead: ({ startKey }) => startKey[0]! >= firstReadable,
    scan({ startKey, endKey }) {
      scans.push([startKey[0]!, endKey![0]!]);
      return Promise.resolve(endKey![0]! - startKey[0]!);
    },
  };
}

test('a count scans no key that its user may not read', async () => {
  const [counts, scans] = [new RangeCounts(NO_REPLICA), []];
  await counts.count(from(1), 7, counterFrom(0, []));
  assert.equal(await counts.count(from(50), 7, counterFrom(50, scans)), 50);
  assert.deepEqual(scans, [[50, 100]]);
});

test('concurrent counts share one scan, but not its failure', async () => {
  const [counts, scans] = [new RangeCounts(NO_REPLICA), []];
  const failing = counts.count(from(1), 7, { mayRead: () => true, scan: () => Promise.reject(new Error('cancelled')) });
  const others = [1, 2, 3].map(() => counts.count(from(1), 7, counterFrom(0, scans)));
  await assert.rejects(failing, /cancelled/);
  assert.deepEqual([await Promise.all(others), scans], [[99, 99, 99], [[1, 100]]]);
});

test('the pages of a fast list do not displace the count of a slow list', async () => {
  const [counts, scans] = [new RangeCounts(NO_REPLICA), []];
  counts.rememberRest(from(10), 7, 90);
  for (let revision = 0; revision < 2 * MAX_LISTS; revision++) {
    counts.rememberRest(from(150, 200), revision, 50);
    await counts.count(from(150, 200), revision, counterFrom(0, scans));
  }
  assert.deepEqual([await counts.count(from(10), 7, counterFrom(0, scans)), scans], [90, []]);
});
