// Random values, filters and sorts in the part of the language that Cairn shares with MongoDB. There
// are few names and few scalars, so that most conditions match some values and not others.

import type { Prng } from '../../sim/prng.ts';

type Json = null | boolean | number | string | Json[] | { [name: string]: Json };
export type JsonObject = Record<string, Json>;

const NAMES = ['a', 'b', 'c'];
const NUMBERS = [-1e21, -2, -0.5, 0, 1e-7, 1, 2, 2.5, 10, 2 ** 53];
/** UTF-16 would order the last two the other way round. */
const STRINGS = ['', '1', '10', 'A', 'a', 'a"b', 'ab', 'b', 'é', '\u{ff5e}', '\u{1f600}'];
const PATTERNS = ['a', '^a', 'b$', '^$', '^[0-9]+$', '(?i)^a', '^.$', 'a|1'];
/** The values of these members have no arrays, and only kinds that both stores order alike. */
const SORT_PATHS = ['n', 's', 'mixed', 'flag', 'inner.n'];
const OPERATORS = '$eq $ne $gt $gte $lt $lte $in $nin $all $size $exists $regex $not $elemMatch'.split(' ');

export class RandomQuestions {
  readonly #random: Prng;

  constructor(random: Prng) {
    this.#random = random;
  }

  value(): JsonObject {
    const sortable = {
      n: this.#random.pick([null, ...NUMBERS]),
      s: this.#random.pick(STRINGS),
      mixed: this.#random.pick([null, ...NUMBERS, ...STRINGS]),
      flag: this.#random.pick([null, false, true]),
      inner: this.#random.pick<Json>([7, {}, ...NUMBERS.map((n) => ({ n }))]),
      pair: this.#list(2, 3, () => this.#random.pick([null, ...NUMBERS, ...STRINGS])),
      lines: this.#list(0, 3, () => ({ n: this.#random.pick(NUMBERS), at: this.#list(0, 2, () => this.#scalar()) })),
      cents: this.#random.below(2000) - 500,
    };
    const present = Object.entries(sortable).filter(() => this.#random.below(8) > 0);
    return { ...this.#object(3), ...Object.fromEntries(present) };
  }

  filter(depth = 2): JsonObject {
    const members = this.#list(1, this.#random.pick([1, 1, 2]), (): [string, Json] => {
      if (depth > 0 && this.#random.below(6) === 0)
        return [this.#random.pick(['$and', '$or']), this.#list(1, 3, () => this.filter(depth - 1))];
      return [this.#path(), this.#random.below(4) === 0 ? this.#scalar() : this.#operators(depth)];
    });
    return Object.fromEntries(members);
  }

  /** An `$or` in which each branch compares one of the paths. */
  union(paths: readonly string[]): JsonObject {
    const outside = this.#random.below(3) === 0 ? this.filter(0) : {};
    return { ...outside, $or: this.#list(2, 4, () => ({ [this.#random.pick(paths)]: this.#comparison() })) };
  }

  /** Only `pair` is compared with null, because the stores differ on short arrays and on arrays of objects. */
  positionFilter(): JsonObject {
    return this.#random.pick<JsonObject>([
      { '$.pair[0]': this.#operators(1) },
      { s: this.#random.pick(STRINGS), '$.pair[1]': this.#comparison() },
      { [this.#random.pick(['$.pair[2]', '$.lines[1].n', '$.lines.at[0]', '$.lines[0].at[1]'])]: this.#comparison() },
    ]);
  }

  sort(): string[] {
    const paths = new Set(this.#list(1, 3, () => this.#random.pick(SORT_PATHS)));
    return [...paths].map((path) => this.#random.pick(['', '-']) + path);
  }

  /** No path continues another path, because MongoDB rejects such a projection. */
  fields(): string[] {
    const paths = [...new Set(this.#list(1, 4, () => this.#path()))];
    return paths.filter((path) => !paths.some((other) => other.startsWith(`${path}.`)));
  }

  #comparison(): JsonObject {
    return { [this.#random.pick(['$eq', '$gt', '$lte'])]: this.#random.pick([...NUMBERS, ...STRINGS]) };
  }

  #operators(depth: number): JsonObject {
    const names = this.#list(1, this.#random.pick([1, 1, 2]), () =>
      this.#random.pick(depth > 0 ? OPERATORS : OPERATORS.slice(0, -2)),
    );
    return Object.fromEntries(names.map((name) => [name, this.#operand(name, depth)]));
  }

  #operand(operator: string, depth: number): Json {
    switch (operator) {
      case '$eq':
      case '$ne':
        return this.#scalar();
      case '$in':
      case '$nin':
        return this.#list(0, 5, () => this.#scalar());
      case '$all':
        return this.#list(0, 2, () => this.#scalar());
      case '$size':
        return this.#random.below(4);
      case '$exists':
        return this.#random.pick([false, true]);
      case '$regex':
        return this.#random.pick(PATTERNS);
      case '$not':
        return this.#operators(depth - 1);
      case '$elemMatch':
        return this.#random.below(2) === 0 ? this.#operators(depth - 1) : this.filter(depth - 1);
      default:
        return this.#random.pick([...NUMBERS, ...STRINGS]);
    }
  }

  #path(): string {
    if (this.#random.below(4) === 0) return this.#random.pick(SORT_PATHS);
    return this.#list(1, this.#random.pick([1, 2, 3]), () => this.#random.pick(NAMES)).join('.');
  }

  #any(depth: number): Json {
    const kind = depth === 0 ? 0 : this.#random.below(3);
    if (kind === 0) return this.#scalar();
    return kind === 1 ? this.#object(depth - 1) : this.#list(0, 3, () => this.#any(depth - 1));
  }

  #object(depth: number): JsonObject {
    return Object.fromEntries(NAMES.filter(() => this.#random.below(4) > 0).map((name) => [name, this.#any(depth)]));
  }

  #scalar(): Json {
    return this.#random.pick(this.#random.pick<Json[]>([[null, null, false, true], NUMBERS, NUMBERS, STRINGS]));
  }

  #list<T>(least: number, most: number, make: () => T): T[] {
    return Array.from({ length: least + this.#random.below(most - least + 1) }, make);
  }
}
