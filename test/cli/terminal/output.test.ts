import assert from 'node:assert/strict';
import test from 'node:test';
import { cell, clipToWidth, table } from '../../../src/cli/terminal/output.ts';

test('a table aligns its columns by their width in a terminal', () => {
  const rows = ['東京都', 'Ko\u0308ln', '😀', 'Paris'].map((key, i) => [key, String(i)]);
  assert.deepEqual(table(['KEY', '人口'], rows).split('\n'), [
    'KEY     人口',
    '東京都  0',
    'Ko\u0308ln    1',
    '😀      2',
    'Paris   3',
    '',
  ]);
});

test('a cell is at most 80 columns wide', () => {
  assert.equal(cell('a'.repeat(80)), 'a'.repeat(80));
  assert.equal(cell('a'.repeat(81)), `${'a'.repeat(79)}…`);
  assert.equal(cell('東'.repeat(40)), '東'.repeat(40));
  assert.equal(cell('東'.repeat(41)), `${'東'.repeat(39)}…`);
});

test('characters without a width do not make a cell arbitrarily long', () => {
  assert.equal(cell('\u0308'.repeat(100_000)).length, 80);
});

test('a clipped line ends before the first character that does not fit', () => {
  assert.deepEqual(
    [1, 2, 3, 4, 5, Infinity].map((columns) => clipToWidth('a東😀', columns)),
    ['a', 'a', 'a東', 'a東', 'a東😀', 'a東😀'],
  );
});
