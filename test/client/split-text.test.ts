import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { NodeSplitProgress } from '../../src/base/split-json.ts';
import { copiedPercent } from '../../src/client/management/split-text.ts';

function node(state: NodeSplitProgress['state'], copiedBytes = 0, totalBytes = 0): NodeSplitProgress {
  return { id: 'n1', state, copiedBytes, totalBytes, hasFixedCount: false };
}

test('the progress of a split weighs the nodes by the size of their tables', () => {
  assert.equal(copiedPercent([node('copying', 100, 300), node('ready', 100, 100), node('not_reached')]), 50);
  assert.equal(copiedPercent([node('copying', 0, 300), node('ready')]), 0);
  assert.equal(copiedPercent([node('copying', 999, 1000)]), 99);
});

test('a split without tables is copied once a node catches up', () => {
  assert.equal(copiedPercent([]), 0);
  assert.equal(copiedPercent([node('idle'), node('copying'), node('not_reached')]), 0);
  assert.equal(copiedPercent([node('catching_up'), node('not_reached')]), 100);
  assert.equal(copiedPercent([node('ready')]), 100);
});
