import assert from 'node:assert/strict';
import test from 'node:test';
import type { ComputeJson, GroupByJson, GroupJson } from '../../../../src/base/query-json.ts';
import { hashOf } from '../../../../src/encoding/json/query/group-table.ts';
import { accumulated, type Grouping, groupsJson, merged } from './aggregating.ts';

function resultOf(compute: ComputeJson, values: readonly string[]): string {
  return /"x":(.*)\}\}\]$/.exec(groupsJson(accumulated({ compute: { x: compute } }, values)))![1]!;
}

/** Each group as `by × count`. */
function counts(groupBy: readonly GroupByJson[], values: readonly string[]): string {
  const groups = groupsJson(accumulated({ groupBy }, values));
  return [...groups.matchAll(/"by":\[(.*?)\],"count":(\d+)/g)].map(([, by, count]) => `${by}×${count}`).join(' ');
}

const times = (count: number, text: (i: number) => string): string[] =>
  Array.from({ length: count }, (_, i) => text(i));
const tooLarge = (message: RegExp): object => ({ code: 'too_large', message });

test('without groupBy there is one group, also of no values, and with it there is none', () => {
  const compute = { s: { $sum: 'a' }, m: { $min: 'a' }, q: { $quantile: 'a', q: 0.5 } };
  assert.equal(
    groupsJson(merged({ compute }, [[], []])),
    '[{"by":[],"count":0,"values":{"s":null,"m":null,"q":null}}]',
  );
  assert.equal(groupsJson(accumulated({ groupBy: ['a'], compute }, [])), '[]');
});

test('a key counts once for each distinct value, and what is no scalar is null', () => {
  const values = ['{"a":[1,1.0,"x","\\u0078"]}', '{"a":10e-1}', '{}', '{"a":[]}', '{"a":[{},[1],null]}', '{"a":true}'];
  assert.equal(counts(['a'], values), 'null×3 true×1 1×2 "x"×1');
  assert.equal(counts(['a', 'b'], ['{"a":[1,2],"b":["x","y"]}', '{"a":2,"b":"x"}']), '1,"x"×1 1,"y"×1 2,"x"×2 2,"y"×1');
});

test('chars cuts at whole characters, and step rounds down exactly', () => {
  assert.equal(
    counts([{ path: '', chars: 2 }], ['"é😀x"', '"\\u00e9\\ud83d\\ude00y"', '"a"', '123']),
    '123×1 "a"×1 "é😀"×2',
  );
  const numbers = ['0.3', '0.39', '-0.01', '-0.1', '-1e-999999', '1e-999999', '"text"'];
  assert.equal(counts([{ path: '', step: 0.1 }], numbers), '-0.1×3 0×1 0.3×2 "text"×1');
});

test('sums are exact where doubles are not, and use only numbers', () => {
  assert.equal(resultOf({ $sum: '' }, ['0.1', '0.2', '"5"', 'true', '[1,[2]]']), '1.3');
  assert.equal(resultOf({ $sum: '' }, ['1e300', '1', '-1e300', '0e999999999999999999']), '1');
  assert.equal(resultOf({ $sum: '' }, ['9'.repeat(60), '2']), `1${'0'.repeat(59)}1`);
  // Each of the three doubles passes 2^53.
  const nines = times(10_000, () => `${'9'.repeat(15)}.${'9'.repeat(24)}`);
  assert.equal(resultOf({ $sum: '' }, nines), `${'9'.repeat(19)}.${'9'.repeat(20)}`);
});

test('an average is exact if it can be, and else has 20 more digits than its sum', () => {
  assert.equal(resultOf({ $avg: '' }, ['0.1', '0.2', 'null']), '0.15');
  assert.equal(resultOf({ $avg: '' }, ['-1', '-1', '0']), `-0.${'6'.repeat(20)}7`);
});

test('min and max put numbers before strings, and give each value one spelling', () => {
  assert.equal(resultOf({ $min: '' }, ['"0"', '1.50', '15e-1', 'null', 'false']), '1.5');
  assert.equal(resultOf({ $max: '' }, ['99', '"\\u00e9"', '"z"', '{}']), '"é"');
  assert.equal(resultOf({ $min: '' }, ['1', '1e-999999']), '1e-999999');
});

test('a quantile of few numbers is the one at the nearest rank', () => {
  const hundred = times(100, (i) => String(i - 20));
  assert.deepEqual(
    [0, 0.07, 0.21, 0.5, 1].map((q) => resultOf({ $quantile: '', q }, hundred)),
    ['-20', '-14', '0', '29', '79'],
  );
});

test('a number that would take unbounded work is refused, not rounded', () => {
  for (const number of ['1e-999999', '1e-401', '1e400', `0.${'1'.repeat(100_000)}`]) {
    assert.throws(() => resultOf({ $sum: '' }, ['1', number]), tooLarge(/at most 400 decimal places.*"filter"/));
  }
  const absurd = [`1e-${'9'.repeat(400)}`];
  assert.throws(() => resultOf({ $quantile: '', q: 1 }, absurd), tooLarge(/exponent/));
  assert.throws(() => resultOf({ $max: '' }, absurd), tooLarge(/exponent/));
  assert.throws(() => counts([''], absurd), tooLarge(/exponent/));
  assert.throws(() => counts([{ path: '', step: 1 }], ['1e999999']), tooLarge(/below 1e400/));
});

test('10,000 groups are allowed and one more is not, also when partial results meet', () => {
  const values = times(10_000, String);
  const full = accumulated({ groupBy: [''] }, values);
  assert.deepEqual(
    (JSON.parse(groupsJson(full)) as GroupJson[]).map(({ by }) => JSON.stringify(by[0])),
    values,
  );
  assert.throws(() => full.merge(accumulated({ groupBy: [''] }, ['-1']).takePartial()), tooLarge(/10000 groups/));
});

test('the product of several arrays is refused before it is built', () => {
  const value = `[${times(1000, String).join()}]`;
  assert.throws(() => counts(['', '', '', ''], [value]), tooLarge(/one value whose arrays alone create 1000000000000/));
});

test('keys, names, strings and buckets count towards 16 MiB', () => {
  const long = 'x'.repeat(60_000);
  const cases: [Grouping, (i: number) => string][] = [
    [{ groupBy: [''] }, (i) => `"${i}${long}"`],
    [{ groupBy: [''], compute: { [long]: { $sum: '' } } }, String],
    [{ groupBy: ['a'], compute: { x: { $max: 'b' } } }, (i) => `{"a":${i},"b":"${long}"}`],
  ];
  for (const [grouping, value] of cases)
    assert.throws(() => accumulated(grouping, times(300, value)), tooLarge(/16 MiB/));
  const sketch = (numbers: number): number => {
    return accumulated(
      { compute: { x: { $quantile: '', q: 1 } } },
      times(numbers, (i) => `1e-${i}`),
    ).bytes;
  };
  assert.equal(sketch(101) - sketch(1), 100 * 24);
});

test('values that were chosen for their hash still find their groups', () => {
  const hash = (text: string): number => hashOf(Buffer.from(`${text}\n`), 0, text.length + 1);
  const values = times(10_000, String).filter((text) => hash(text) % 256 === 0);
  assert.ok(values.length > 20);
  assert.equal(counts([''], [...values, ...values]), values.map((text) => `${text}×2`).join(' '));
});

test('a partial result that is cut short, or is of another aggregate, is refused', () => {
  const grouping = { groupBy: ['a'], compute: { s: { $sum: 'b' }, m: { $max: 'b' }, q: { $quantile: 'b', q: 1 } } };
  const partial = accumulated(grouping, ['{"a":"x","b":1e30}']).takePartial();
  for (let length = 1; length < partial.length; length++) {
    assert.throws(() => accumulated(grouping, []).merge(partial.subarray(0, length)), { code: 'corruption' });
  }
  assert.throws(() => accumulated({ groupBy: ['a', 'b'] }, []).merge(partial), { code: 'corruption' });
});

test('the sort of many groups pauses often, and more often for long keys', () => {
  const pausesWith = (stem: string): number => {
    const names = Array.from({ length: 1001 }, (_, i) => `${stem}${(i * 389) % 1001}`);
    const texts = [
      ...accumulated(
        { groupBy: [''] },
        names.map((name) => `"${name}"`),
      ).groupTexts(),
    ];
    const found = texts.flatMap((text) => (text === null ? [] : (JSON.parse(text) as GroupJson).by));
    assert.deepEqual(found, names.toSorted());
    return texts.length - names.length;
  };
  assert.ok(pausesWith('') >= 10);
  assert.ok(pausesWith('x'.repeat(100)) >= 200);
});
