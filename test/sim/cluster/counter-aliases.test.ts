import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withAlias } from '../../../sim/cluster/counter-aliases.js';

test('the counters of failpoints keep the names of release 0.3.0 as aliases', () => {
  assert.deepEqual(withAlias('failpoint txn-locked'), ['failpoint txn-locked', 'place txn-locked']);
  assert.deepEqual(withAlias('fault at txn-locked'), ['fault at txn-locked', 'struck txn-locked']);
  assert.deepEqual(withAlias('faults at failpoints'), ['faults at failpoints', 'strikes at failpoints']);
  assert.deepEqual(withAlias('fault crash'), ['fault crash']);
});
