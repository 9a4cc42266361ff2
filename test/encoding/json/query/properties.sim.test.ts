import assert from 'node:assert/strict';
import test from 'node:test';
import { Prng } from '../../../../sim/prng.ts';
import type { ComputeJson, GroupByJson } from '../../../../src/base/query-json.ts';
import { accumulated, type Grouping, groupsJson, merged } from './aggregating.ts';
import { absolute, aligned, exact, modelGroups, ranked } from '../../../../sim/checkers/queries/query-model.ts';

const PATHS = ['a', 'b', 'c.d', 'c', ''];
const EDGES = `0 -0 0.0 0e7 1 1.0 10e-1 0.1 0.30 -0.3 1E+2 100 999999999999999 -999999999999999 9007199254740993
  0.999999999999999999999999 1e20 1e21 1e-21 1e-22 5e-324 1.7976931348623157e308 -1e-400 0.000000000001
  -0.0000000000001`.split(/\s+/);
const STRINGS = String.raw`"" "a" "\u0061" "ab" "a\nb" "a\"" "é" "\u00e9t\u00e9" "été" "😀😁" "\ud83d\ude00x" "\uffff"
  "\ud800" "a,b" "null" "1" "a\/b" "a/b"`.split(/\s+/);
const STEPS = [1, 10, 7, 0.1, 0.25, 0.03, 1e-12, 1e-13, 1e15, 3e30, 1e-30, 123456.789];

function digits(random: Prng, most: number): string {
  return Array.from({ length: random.between(1, most) }, () => random.pick([0, 9, random.below(10)])).join('');
}

function number(random: Prng): string {
  if (random.chance(0.3)) return random.pick(EDGES);
  const whole = BigInt(digits(random, random.pick([1, 3, 17, 45])));
  const fraction = random.chance(0.6) ? `.${digits(random, random.pick([2, 14, 27]))}` : '';
  const exponent = random.chance(0.15) ? `e${random.below(80) - 40}` : '';
  return `${random.pick(['', '', '-'])}${whole}${fraction}${exponent}`;
}

function element(random: Prng, depth: number): string {
  const kind = random.below(depth === 0 ? 8 : 11);
  if (kind < 5) return number(random);
  if (kind < 7) return random.pick(STRINGS);
  if (kind < 8) return random.pick(['null', 'true', 'false', '{}']);
  if (kind < 9) return `{"d":${element(random, depth - 1)}}`;
  return `[${Array.from({ length: random.below(4) }, () => element(random, depth - 1)).join(', ')}]`;
}

function value(random: Prng): string {
  if (random.chance(0.1)) return element(random, 2);
  const names = ['a', 'b', 'c'].filter(() => random.chance(0.85));
  return `{${names.map((name) => `"${name}": ${element(random, 2)}`).join()}}`;
}

function grouping(random: Prng): Grouping {
  const groupBy = Array.from({ length: random.below(3) }, (): GroupByJson => {
    const path = random.pick(PATHS);
    return random.pick([path, { path, chars: random.between(1, 3) }, { path, step: random.pick(STEPS) }]);
  });
  const results = Array.from({ length: random.below(5) }, (_, i): [string, ComputeJson] => {
    const path = random.pick(PATHS);
    const quantile = { $quantile: path, q: random.pick([0, 0.07, 0.5, 0.99, 1]) };
    return [`r${i}`, random.pick([{ $sum: path }, { $avg: path }, { $min: path }, { $max: path }, quantile])];
  });
  return { groupBy, compute: Object.fromEntries(results) };
}

/** shared-arrays.test.ts tests which values are refused. */
function isAccepted(request: Grouping, text: string): boolean {
  try {
    accumulated(request, [text]);
    return true;
  } catch (error) {
    assert.match((error as Error).message, /lead into the same array/);
    return false;
  }
}

/** The values in another order, cut into pieces. */
function pieces(random: Prng, values: readonly string[]): string[][] {
  const all = Array.from({ length: random.between(1, 5) }, (): string[] => []);
  for (const each of values) {
    const piece = random.pick(all);
    piece.splice(random.below(piece.length + 1), 0, each);
  }
  return all;
}

test('groups and their size are those of the model, for every order and split of the values', () => {
  for (let seed = 1; seed <= 200; seed++) {
    const random = new Prng(seed);
    const request = grouping(random);
    const values = Array.from({ length: random.below(25) }, () => value(random)).filter((each) =>
      isAccepted(request, each),
    );
    const [direct, split] = [accumulated(request, values), merged(request, pieces(random, values))];
    const bytes = direct.bytes;
    assert.equal(split.bytes, bytes, `seed ${seed}`);
    const partial = split.takePartial();
    assert.ok(partial.length <= bytes, `seed ${seed}`);
    // After `takePartial` the groups are empty.
    split.merge(partial);
    const expected = modelGroups(request, values);
    assert.equal(groupsJson(direct), expected, `seed ${seed}`);
    assert.equal(groupsJson(split), expected, `seed ${seed}`);
  }
});

test('an accumulator that is used again passes on only its new values', () => {
  for (let seed = 1; seed <= 200; seed++) {
    const random = new Prng(seed);
    const request = grouping(random);
    const values = Array.from({ length: 25 }, () => value(random)).filter((each) => isAccepted(request, each));
    const [reused, whole] = [accumulated(request, []), accumulated(request, [])];
    for (const piece of pieces(random, values)) {
      reused.merge(accumulated(request, piece).takePartial());
      whole.merge(reused.takePartial());
    }
    assert.equal(reused.takePartial().length, 0, `seed ${seed}`);
    assert.equal(whole.bytes, accumulated(request, values).bytes, `seed ${seed}`);
    assert.equal(groupsJson(whole), modelGroups(request, values), `seed ${seed}`);
  }
});

test('each step rounds each kind of number as the model does', () => {
  const random = new Prng(1);
  for (const step of STEPS) {
    const request = { groupBy: [{ path: '', step }] };
    const values = [...EDGES, ...Array.from({ length: 100 }, () => number(random))];
    assert.equal(groupsJson(accumulated(request, values)), modelGroups(request, values), `step ${step}`);
  }
});

test('quantiles of dense numbers are within 1 % of the true ones, and are those of the model', () => {
  for (let seed = 1; seed <= 5; seed++) {
    const random = new Prng(seed);
    const [exponent, base] = [random.pick([0, 3, -7, 290, -999_999]), 1 + 8 * random.unit()];
    const draw = (): string => `${random.chance(0.3) ? '-' : ''}${base * (1 + random.unit() / 5)}e${exponent}`;
    const values = Array.from({ length: 120 }, draw);
    for (const q of [0, 0.1, 0.29, 0.5, 0.77, 1]) {
      const request = { compute: { x: { $quantile: '', q } } };
      const groups = groupsJson(merged(request, pieces(random, values)));
      assert.equal(groups, modelGroups(request, values), `seed ${seed}, q ${q}`);
      const [sorted, position] = ranked(values, q);
      const [found, expected] = aligned(exact(/"x":([^}]+)/.exec(groups)![1]!), sorted[position]!);
      assert.ok(100n * absolute(found - expected) < absolute(expected), `seed ${seed}, q ${q}`);
    }
  }
});

test('the middle of the widest bucket is within 1 % of both its ends, at each first four digits', () => {
  for (let first = 1000; first < 10_000; first += Math.floor((first * 17) / 1000) + 1) {
    const [least, greatest] = [first, Math.min(9999, first + Math.floor((first * 17) / 1000)) + 0.999];
    for (const median of [least, greatest]) {
      const values = [least, median, greatest].map(String);
      const groups = groupsJson(accumulated({ compute: { x: { $quantile: '', q: 0.5 } } }, values));
      assert.ok(Math.abs(Number(/"x":([^}]+)/.exec(groups)![1]) - median) < 0.0096 * median, groups);
    }
  }
});
