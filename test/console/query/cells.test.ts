import assert from 'node:assert/strict';
import test from 'node:test';
import { cellOf, fieldsOf, shapeOf, titleOf } from '../../../src/console/query/cells.ts';
import { columnsOf, MAX_COLUMNS } from '../../../src/encoding/text/table-columns.ts';

test('a cell keeps the digits of a number, and the quotes of a string that looks like something else', () => {
  const same = ['9007199254740993', '1.10', '1e400', 'null', '"7"', '"null"', '""', '" a"', '"[1]"', '{"a": 1.0}'];
  for (const json of same) assert.equal(cellOf(json).text, json);
  assert.deepEqual(cellOf('"2026-11-01"'), { kind: 'string', text: '2026-11-01' });
  assert.equal(cellOf('{\n  "a": [\n    1\n  ]\n}').text, '{ "a": [ 1 ] }');
});

test('a cell shows characters that would hide or turn text as escapes', () => {
  const text = 'a\n\u0000\u007f\u0085\u202e\u2066\u2028b';
  assert.equal(cellOf(JSON.stringify(text)).text, String.raw`a\n\u0000\u007f\u0085\u202e\u2066\u2028b`);
  assert.equal(cellOf('["\u202e"]').text, String.raw`["\u202e"]`);
});

test('a long cell is cut between two characters', () => {
  const { text } = cellOf(JSON.stringify(`a${'😀'.repeat(100_000)}`));
  assert.equal(text, `a${'😀'.repeat(119)}…`);
});

test('each member gets a column whatever its name, and other values share one', () => {
  const rows = ['{"__proto__":1,"a.b":2,"":3,"2":4,"1":5,"-x":6}', '[1]', '7'].map(fieldsOf);
  const { paths } = columnsOf(rows, []);
  assert.deepEqual(paths, ['__proto__', '/a.b', '/', '2', '1', '/-x', '']);
  assert.deepEqual(paths.map(titleOf), ['__proto__', 'a.b', '""', '2', '1', '-x', '(value)']);
});

test('of too many members the frequent ones stay, and the one of the sort', () => {
  const rows = Array.from({ length: 100 }, (_, i) => fieldsOf(`{"own${i}":1${i > 90 ? ',"common":1' : ''}}`));
  const { paths, leftOut } = columnsOf(rows, ['own99']);
  assert.deepEqual([paths.length, leftOut], [MAX_COLUMNS, 101 - MAX_COLUMNS]);
  assert.deepEqual(paths.slice(-2), ['common', 'own99']);
});

test('a column of numbers has room for an exact sum', () => {
  assert.deepEqual(shapeOf(['1'.repeat(45), 'null', undefined]), { characters: 45, isNumeric: true });
  assert.deepEqual(shapeOf(['1', `"${'a'.repeat(500)}"`]), { characters: 36, isNumeric: false });
});
