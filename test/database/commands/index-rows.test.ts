import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Index, IndexRows } from '../../../src/database/commands/index-rows.ts';
import { IndexSet } from '../../../src/database/commands/index-set.ts';
import type { Operand } from '../../../src/encoding/json/filter/filter.ts';
import { operandKey } from '../../../src/encoding/json/filter/order-key.ts';

const hex = (...parts: Uint8Array[]): string => Buffer.concat(parts).toString('hex');

function rowsOf(fields: string[], text: string, key = 'k', ordersTimes = false): string[] {
  const index = new Index({ name: 'i', id: 258, prefix: '', fields, ...(ordersTimes && { ordersTimes }) });
  const value = Buffer.from(` ${text} `);
  const rows = new IndexRows().fill(index, Buffer.from(key), value, 1, value.length - 1);
  return Array.from({ length: rows.count }, (_, i) => hex(rows.bytes.subarray(rows.start(i), rows.end(i))));
}

const regular = (...fields: Operand[]): string =>
  `0000010201${hex(...fields.map((field) => operandKey(field, false)))}6b`;
const IRREGULAR = '00000102006b';
const ONE = { number: '1' };

test('a row is the id, the fields in order and the key, with null for a missing field', () => {
  assert.deepEqual(rowsOf(['b', 'a.c', 'd'], '{"a":{"c":1.0},"b":"x"}'), [regular('x', ONE, null)]);
  assert.deepEqual(rowsOf([''], 'true'), [regular(true)]);
});

test('a field with [] gives a row for each distinct value, in order', () => {
  const expected = [regular('s', null), regular('s', ONE), regular('s', 'a'), regular('s', 'b')];
  assert.deepEqual(rowsOf(['s', 't[]'], '{"s":"s","t":["b",1,"a",null,10e-1,"\\u0061"]}'), expected);
  assert.deepEqual(rowsOf(['t.u[]'], '{"t":[{"u":[1]},{},{"u":null}]}'), [regular(null), regular(ONE)]);
  assert.deepEqual(rowsOf(['t[]'], '{"t":"a"}'), [regular('a')]);
  assert.deepEqual(rowsOf(['t[]'], '{"t":[]}'), []);
});

test('an array under another field, more than 100 rows or a long key make a value irregular', () => {
  const numbers = (count: number, distinct = count): string =>
    JSON.stringify(Array.from({ length: count }, (_, i) => (count - i) % distinct));
  assert.deepEqual(rowsOf(['a'], '{"a":[1]}'), [IRREGULAR]);
  assert.deepEqual(rowsOf(['a.b', 'c[]'], '{"a":[{"b":1}],"c":[]}'), [IRREGULAR]);
  assert.deepEqual(rowsOf(['[]'], numbers(101)), [IRREGULAR]);
  const rows = rowsOf(['[]'], numbers(5000, 100));
  assert.deepEqual(rows, [...new Set(rows)].sort());
  assert.equal(rows.length, 100);
  assert.match(rowsOf(['a'], '{}', 'k'.repeat(1024))[0]!, /^0000010201/);
  assert.match(rowsOf(['a'], '{}', 'k'.repeat(1025))[0]!, /^0000010200(6b){1024}[0-9a-f]{64}$/);
});

test('the longest row is a key that the engine can store', () => {
  const long = JSON.stringify('\0'.repeat(999));
  const [row] = rowsOf(['a', 'b', 'c', 'd[]'], `{"a":${long},"b":${long},"c":${long},"d":${long}}`, 'k'.repeat(1024));
  assert.ok(row!.length / 2 <= 4096);
});

test('a key is covered by the indexes of all its prefixes, in the order of their ids', () => {
  const prefixes = { 3: 'a', 1: 'ab', 2: '', 4: 'b', 5: 'ab' };
  const set = new IndexSet(
    Object.entries(prefixes)
      .map(([id, prefix]) => ({ name: id, id: Number(id), prefix, fields: ['n'] }))
      .reverse(),
  );
  const idsOf = (key: string): number[] => set.covering(Buffer.from(key)).map(({ id }) => id);
  assert.deepEqual([idsOf('abc'), idsOf('a'), idsOf('c')], [[1, 2, 3, 5], [2, 3], [2]]);
});

test('the rows of times have the stored format, and a text index keeps the text', () => {
  const stringKey = (text: string): string => `40${hex(Buffer.from(text, 'latin1').map((byte) => byte + 1))}00`;
  const rowsOfTime = (time: string, ordersTimes = true) =>
    rowsOf(['n', 'at'], JSON.stringify({ at: time }), 'k', ordersTimes);
  const fields = `10${stringKey('2027-01-08T23:00:00.120Z\xf845')}6b`;
  assert.deepEqual(rowsOfTime('2027-01-08T23:00:00.1204500Z'), [`0000010201${fields}`]);
  assert.deepEqual(rowsOfTime('2027-01-09 08:00:00.12045+09:00'), [
    `0000010202${fields}`,
    `000001020305a027bc${fields}`,
  ]);
  assert.deepEqual(rowsOfTime('2027-01-09T08:00:00+09:00', false), [
    `000001020110${stringKey('2027-01-09T08:00:00+09:00')}6b`,
  ]);
});

test('a marker row stands for an array within an element, and for no elements after the first field', () => {
  const markersOf = (fields: string[], text: string, ordersTimes = true): string[] =>
    rowsOf(fields, text, 'k', ordersTimes)
      .map((row) => row.slice(-4, -2))
      .filter((tag) => ['50', '60', '61'].includes(tag));
  assert.deepEqual(markersOf(['a.b[]'], '{"a":[{"b":true},{"b":false}]}'), []);
  assert.deepEqual(markersOf(['a.b[]'], '{"a":{"b":[true,false]}}'), []);
  assert.deepEqual(markersOf(['a.b[]'], '{"a":[{"b":[true,false]}]}'), ['60']);
  assert.deepEqual(markersOf(['a.b[]'], '{"a":[{"b":[true,false]}]}', false), []);
  assert.deepEqual(markersOf(['a.b.c[]'], '{"a":[{"b":[{"c":true},{"c":false}]}]}'), ['61']);
  assert.deepEqual(markersOf(['a.b.c[]'], '{"a":[{"b":[],"b":{"c":true}},{"b":{"c":false}}]}'), []);
  assert.deepEqual(markersOf(['n', 'a[]'], '{"a":[]}'), ['50']);
  assert.deepEqual(markersOf(['n', 'a[]'], '{"a":[]}', false), []);
  assert.deepEqual(markersOf(['a[]', 'n'], '{"a":[]}'), []);
});

test('a numeral selects an element, except in a text index', () => {
  const value = '{"l":[{"a":1}]}';
  assert.deepEqual(rowsOf(['l.0.a'], value, 'k', true), [regular(ONE)]);
  assert.deepEqual(rowsOf(['l.0.a'], value), [IRREGULAR]);
  assert.deepEqual(rowsOf(['l.0.a[]'], value), [regular(null)]);
});
