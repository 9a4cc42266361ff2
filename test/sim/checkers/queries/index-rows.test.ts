import assert from 'node:assert/strict';
import test from 'node:test';
import { IndexRowChecker } from '../../../../sim/checkers/queries/index-rows.ts';
import type { WrittenEntry } from '../../../../sim/checkers/queries/written-entries.ts';
import { progressKey } from '../../../../src/database/index-catalog/index-progress.ts';
import { ADOPTED } from '../../../../src/database/schemas/schema-cache.ts';
import type { SchemaSet } from '../../../../src/database/schemas/schema-set.ts';
import { CLUSTER_DATA, INDEXES, USER_DATA } from '../../../../src/storage/lsm/row-key.ts';

const [ADOPTION, COMMIT, READY, RESOLVE] = [10, 20, 30, 40];

function entry(revision: number, namespace: number, bytes: Uint8Array, payload: string, more = {}): WrittenEntry {
  const key = Buffer.from(bytes).toString('latin1');
  const row = { namespace, key, payload, revision, expiresAt: Infinity, isJson: true, ...more };
  return { term: 1, revision, rows: [row] };
}

function resolveWithoutRows(expiresAt: number): void {
  const set = { epoch: 1, indexes: [{ id: 1, name: 'a', prefix: 'doc:', fields: ['n'] }] } as unknown as SchemaSet;
  new IndexRowChecker(0, () => [set]).follow([
    entry(ADOPTION, CLUSTER_DATA, ADOPTED.bytes, '1'),
    entry(READY, INDEXES, progressKey(1, 0).bytes, '\x01'),
    entry(RESOLVE, USER_DATA, Buffer.from('doc:1'), '{"n":1}', { revision: COMMIT, expiresAt }),
  ]);
}

test('the value of a transaction needs index rows, unless it has expired before the index is ready', () => {
  assert.doesNotThrow(() => resolveWithoutRows(READY - 1));
  assert.throws(() => resolveWithoutRows(READY + 1), /lacks a row/);
  assert.throws(() => resolveWithoutRows(Infinity), /lacks a row/);
});
