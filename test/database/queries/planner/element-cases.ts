import { SimRandom } from '../../../../sim/ports/sim-random.ts';
import type { IndexDefinitionJson } from '../../../../src/base/query-json.ts';

const LONG = 'a'.repeat(256);
/** The instants of these times lie up to a day beside their texts. */
const TIMES = [
  '2026-01-31T23:30:00Z',
  '2026-01-31T23:30:00.5+00:00',
  '2026-01-31T23:30:00-23:59',
  '2026-01-31 23:30:00-23:59',
  '2026-02-01T00:00:00+23:59',
  '2026-02-01t00:00:00+23:59',
  '2026-02-01 08:00:00+09:00',
];
const TEXTS = ['', 'a', 'ab', 'abc', 'abd', 'a.c', 'Ab', 'b', 'a😀', `${LONG}a`, `${LONG}b`, '2026-01', '20260'];
const SCALARS = [null, true, 1, 2, 3, 4, ...TEXTS, ...TIMES];
const BOUNDS = [
  [1, 2, 3, 4],
  [1.5, 2.5, 3.5],
  TEXTS,
  [
    ...TIMES,
    '2026-02',
    '2026-01-31T23:45',
    '2026-01-31T23:30:00.2',
    '2026-02-01U',
    '2026-01-31 ~',
    '2026-01-31T23:30Z',
  ],
];
const PATTERNS = [
  ...['^a', '^ab', '^ab$', '^ab.*', '^a.*c', '^ab[cd]', '^abc?', '^abc*', '^abc{0}', '^ab+', '^ab(c|d)', '^abc|b'],
  ...['^ab[(]|b', '^a\\.c', '^a.c', '^\\x61b', '^a\\w', '^a😀?', '(?i)^ab', 'b', `^${LONG}b`, '^2026-01', '^2026-02'],
  ...['^2026', '^20260', '^2026-02-01t', '^2026-01-31 ', '^2026-01-31T23:30:00Z', '^2026-01-31T23:30:00\\.5\\+'],
];
const INDEXES = [['s'], ['t[]'], ['c.d[]'], ['c.e.f[]'], ['n', 't[]'], ['c.d[]', 's'], ['s', 'c.d[]'], ['c.d', 's']];

/** Values, indexes and queries for conditions on elements, patterns and exclusions. Arrays lie at every step of a path. */
export class ElementCases {
  readonly #random: SimRandom;
  #indexes = 0;

  constructor(seed: number) {
    this.#random = new SimRandom(seed);
  }

  pick<T>(items: readonly T[]): T {
    return items[this.#random.below(items.length)]!;
  }

  key(i: number): string {
    return `${this.pick(['p:a:', 'p:a:', 'p:a:', 'p:b:'])}${i}`;
  }

  value(): string {
    const scalar = (): unknown => this.pick(this.pick([SCALARS, SCALARS, TIMES, [1, 4]]));
    const some = (make: () => unknown): unknown[] => Array.from({ length: this.pick([0, 1, 2, 2, 3]) }, make);
    const often = (make: () => unknown): unknown => this.pick([make, make, make, () => some(make), () => undefined])();
    const element = (): unknown => ({ d: often(scalar), e: often(() => ({ f: often(scalar) })) });
    const c = some(() => this.pick([element, element, element, element, scalar, () => some(element)])());
    const t = this.#random.below(8) === 0 ? scalar() : some(() => often(scalar));
    const s = this.#random.below(10) === 0 ? often(scalar) : scalar();
    return JSON.stringify({ b: this.pick([1, 2]), n: this.pick([1, 2]), s, t, c: this.pick([c, c, c, c, element()]) });
  }

  index(): IndexDefinitionJson {
    return { prefix: this.pick(['p:', 'p:a:']), fields: INDEXES[this.#indexes++ % INDEXES.length]! };
  }

  selection({ fields }: IndexDefinitionJson): string {
    const filtered = fields.filter((_, i) => i === 0 || this.#random.below(3) > 0);
    return `"prefix":"p:a:","filter":${JSON.stringify({ $and: filtered.map((field) => this.#filter(field)) })}`;
  }

  union(indexes: readonly IndexDefinitionJson[]): string {
    return `"prefix":"p:a:","filter":${JSON.stringify({ $or: indexes.map(({ fields }) => this.#filter(fields[0]!)) })}`;
  }

  sort(): string[] {
    return this.pick([[], [], ['s'], ['-s'], ['-n'], ['t']]);
  }

  #filter(field: string): object {
    const path = field.replace('[]', '');
    const own = this.#operators();
    if (path === 'n') return { n: this.pick([1, { $in: [1, 2] }, { $ne: 1 }]) };
    if (path === 's') return { s: own };
    const inOne = { $elemMatch: own };
    const filters = [{ [path]: own }, { [path]: inOne }, { [path]: this.pick([inOne, { $elemMatch: inOne }]) }];
    if (path === 't')
      return this.pick([...filters, { $and: [{ t: inOne }, { t: { $elemMatch: this.#operators() } }] }]);
    const inner = path.slice('c.'.length);
    const either = (): object => ({ [this.pick([inner, inner, inner, 'd'])]: this.pick(SCALARS) });
    const elements: object[] = [
      { [inner]: own },
      { [inner]: own },
      { [inner]: own },
      this.pick([{ [inner]: inOne }, { 0: own }, { $or: [either(), either()] }]),
    ];
    if (inner === 'e.f') elements.push({ e: { $elemMatch: { f: own } } });
    return this.pick([this.pick(filters), ...elements.map(($elemMatch) => ({ c: { $elemMatch } }))]);
  }

  #operators(): object {
    const bounds = this.pick<readonly unknown[]>(BOUNDS);
    const above = { [this.pick(['$gt', '$gte'])]: this.pick(bounds) };
    const below = { [this.pick(['$lt', '$lte'])]: this.pick(bounds) };
    const pattern = { $regex: this.pick(PATTERNS) };
    const operands = [this.pick([null, ...SCALARS.slice(0, 6)]), this.pick(SCALARS)];
    const both = { ...above, ...below };
    const equality = this.pick([{ $eq: operands[0] }, { $in: operands }, { $all: operands }]);
    const negation = this.pick([
      { $ne: operands[1] },
      { $nin: operands },
      { $exists: false },
      { $not: this.pick([above, below, both, pattern]) },
    ]);
    const mixed = { ...this.pick([pattern, negation, equality]), ...this.pick([above, below]) };
    return this.pick([above, below, both, both, both, pattern, pattern, pattern, equality, negation, negation, mixed]);
  }
}
