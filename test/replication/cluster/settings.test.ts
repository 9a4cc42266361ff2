import assert from 'node:assert/strict';
import { test } from 'node:test';
import { PayloadSlabs } from '../../../src/base/payload-slabs.ts';
import { RowWriter } from '../../../src/replication/groups/rows.ts';
import { CLUSTER_DATA, USER_DATA } from '../../../src/storage/lsm/row-key.ts';
import { isSettingInTail } from '../../../src/replication/cluster/settings.ts';
import type { Entry, EntryKind } from '../../../src/replication/raft/entry.ts';

const ACCESS = { name: 'access' };

function entry(index: number, kind: EntryKind, namespace = CLUSTER_DATA, ...keys: readonly string[]): Entry {
  const rows = new RowWriter().open(new PayloadSlabs(1024));
  for (const key of keys) rows.put(namespace, { bytes: Buffer.from(key), hash: 0 }, Buffer.from('{}'), 0, '');
  return { term: 1, index, kind, revision: index, data: rows.payload };
}

function isIn(appliedIndex: number, entries: readonly Entry[], repairing = false): boolean {
  const raft = { lastIndex: entries.length, entry: (index: number) => entries[index - 1]!, repairing };
  return isSettingInTail({ raft, appliedIndex }, ACCESS);
}

test('only a new version of the document that is not applied yet counts', () => {
  const other = [
    entry(1, 'noop'),
    entry(2, 'normal', CLUSTER_DATA, 'schemas'),
    entry(3, 'normal', USER_DATA, 'access'),
  ];
  assert.equal(isIn(0, other), false);
  const changed = [...other, entry(4, 'normal', CLUSTER_DATA, 'schemas', 'access')];
  assert.deepEqual([isIn(0, changed), isIn(3, changed), isIn(4, changed)], [true, true, false]);
});

test('a log that has lost entries may have had a new version', () => {
  assert.deepEqual([isIn(1, [entry(1, 'noop')]), isIn(1, [entry(1, 'noop')], true)], [false, true]);
});
