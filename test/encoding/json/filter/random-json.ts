// Random values and filters, as text, from so few names and values that filters often match.

import type { SimRandom } from '../../../../sim/ports/sim-random.ts';

const NAMES = ['"a"', '"a"', '"b"', '"b"', '"\\u0061"', '"ab"', '"0"', '""', '"é"', '"\\u00E9"', '"\\ud800"', '"a.b"'];
const NAMED_PATHS = [
  'a',
  'a',
  'b',
  'a.a',
  'a.b',
  '/a/b',
  'b.a',
  'a.b.a',
  'a.0',
  '0',
  '1.a',
  'a.0.0',
  'a.1.b',
  '',
  '/',
  'é',
  '\ud800',
  '/a.b',
];
const POSITION_PATHS = ['$[0]', '$[1].a', '$.a[1]', '$.a[0]', '$.a[0].b', '$.a.b[0]', '$.b[0][1]', '$["a.b"][0]'];
export const PATHS = [...NAMED_PATHS, ...POSITION_PATHS];

const digits = (count: number): string => '1234567890'.repeat(100).slice(0, count);
const NUMBERS = [
  ...'0 -0 0.0 0e9 1 1.0 10e-1 0.1E+1 -1 -1.00 2 1.1 1.10 1.01 -1.1 -1.01 10 100 1e2 0.01 99.5 -99.5 0.5'.split(' '),
  ...'9007199254740992 9007199254740993 0.30000000000000004 0.3 123456789012345 1234567890123456'.split(' '),
  ...'1e400 -1e400 1e-400 -1e-400 10e399 1e125 1e126 1e-127 1e-128 -1e126 1e999999999999999 1e21 1e-7'.split(' '),
  ...[255, 256, 257, 258, 1000].flatMap((count) => [`0.${digits(count)}`, `-0.${digits(count)}`]),
  `1.${'0'.repeat(300)}1`,
  `1.${'0'.repeat(300)}`,
];
/** One instant in several spellings, its neighbours, and strings that only look like times. */
const TIMES = [
  ...['00Z', '00.000Z', '00.5Z', '00.0000001Z', '00.00000010+00:00', '00', '00.5', '61Z'].map(
    (end) => `2027-01-09T10:00:${end}`,
  ),
  ...[
    '2027-01-09T19:00:00+09:00',
    '2027-01-09T19:00:00\\u002B09:00',
    '2027-01-08 23:00:01-11:00',
    '2027-01-09t09:59:60z',
  ],
  ...['2027-01-09', '2027-02-30T00:00:00Z', '9999-12-31T23:59:59-05:00', '0000-01-01T00:00:00+01:00', ':'],
];
const CONTAINERS = ['[]', '{}', '[1]', '[1.0,2]', '[null]', '["a"]', '[[1]]', '{"a":1}', '{"b":null}', '{"b":2,"a":1}'];
const STRINGS = [
  ...TIMES,
  ...['', 'a', '\\u0061', 'A', 'ab', 'a\\u0062', 'b', 'ba', 'a\\u0000', '\\u0000', 'a\\n', 'a\\u000a', '\\"', '\\\\'],
  ...['/', '\\/', '}', '],', 'a.b', 'é', '\\u00e9', '\uffff', '😀', '\\ud83d\\ude00', '\\ud83d', '\\ude00\\ud83d'],
  ...[254, 255, 256].flatMap((count) => ['', 'a', 'b', 'é', '\\u00e8'].map((end) => 'a'.repeat(count) + end)),
  `${'b'.repeat(200)}\\u0061b`,
].map((text) => `"${text}"`);
const PATTERNS = ['a', '^a', 'b$', '^ab$', '', '^$', 'a\\.b', 'é', '😀', '^.$', 'a+b', '(?i)^a$', '^[ab]{2}', '\\\\'];

export class RandomJson {
  readonly #random: SimRandom;

  constructor(random: SimRandom) {
    this.#random = random;
  }

  pick<T>(items: readonly T[]): T {
    return items[this.#below(items.length)]!;
  }

  scalar(): string {
    if (this.#below(2) === 0) return this.pick(['null', 'null', 'true', 'false', '1', '2', '"a"', '"ab"']);
    return this.#rangeEnd();
  }

  value(depth = 4): string {
    const kind = depth === 0 ? 0 : this.#below(depth === 4 ? 12 : 4);
    if (kind < 2) return this.scalar();
    const space = (): string => this.pick(['', '', '', '', ' ', '\n\t\r ']);
    const item = (): string => space() + this.value(depth - 1) + space();
    if (kind === 2) return `[${this.#list(0, 3, item)}${space()}]`;
    return `{${this.#list(0, 4, () => `${space()}${this.pick(NAMES)}${space()}:${item()}`)}${space()}}`;
  }

  filter(depth = 2): string {
    const names = this.#distinct(depth > 0 ? [...PATHS, '$and', '$or', '$or'] : PATHS);
    const clause = (name: string): string => {
      if (name === '$and' || name === '$or') return `[${this.#list(1, 3, () => this.filter(depth - 1))}]`;
      return this.#below(4) === 0 ? this.#equal() : this.#operators(depth);
    };
    return `{${names.map((name) => `${JSON.stringify(name)}:${clause(name)}`).join()}}`;
  }

  #operators(depth: number): string {
    const simple = '$eq $ne $gt $gte $lt $lte $in $nin $all $size $exists $regex'.split(' ');
    const names = this.#distinct(depth > 0 ? [...simple, '$not', '$elemMatch', '$elemMatch'] : simple);
    return `{${names.map((name) => `"${name}":${this.#operand(name, depth)}`).join()}}`;
  }

  #operand(operator: string, depth: number): string {
    if (operator === '$eq' || operator === '$ne') return this.#equal();
    if (operator === '$in' || operator === '$nin') return `[${this.#list(0, 8, () => this.#equal())}]`;
    if (operator === '$all') return `[${this.#list(0, 2, () => this.#equal())}]`;
    if (operator === '$size') return String(this.#below(3));
    if (operator === '$exists') return this.pick(['true', 'false']);
    if (operator === '$regex') return JSON.stringify(this.pick(PATTERNS));
    if (operator === '$elemMatch' && this.#below(2) === 0) return this.filter(depth - 1);
    return operator === '$not' || operator === '$elemMatch' ? this.#operators(depth - 1) : this.#rangeEnd();
  }

  #equal(): string {
    return this.#below(4) === 0 ? this.pick(CONTAINERS) : this.scalar();
  }

  #rangeEnd(): string {
    return this.pick(this.pick([NUMBERS, STRINGS]));
  }

  /** One of the names, and sometimes a second. */
  #distinct(names: readonly string[]): string[] {
    return [...new Set(Array.from({ length: this.pick([1, 1, 1, 2]) }, () => this.pick(names)))];
  }

  #list(least: number, most: number, item: () => string): string {
    return Array.from({ length: least + this.#below(most - least + 1) }, item).join();
  }

  #below(bound: number): number {
    return this.#random.below(bound);
  }
}

/** Each number and string that the values can have, and one value of each other type. */
export const ALL_VALUES = ['null', 'false', 'true', ...NUMBERS, ...STRINGS, '[1]', '{}'];
