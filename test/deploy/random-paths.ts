// Random nested values, and questions whose paths have numbers and whose operands are objects and arrays. Paths and
// operands are taken from the values, because invented ones would hardly ever match.
//
// Cairn differs from MongoDB on purpose for some pairs of a path and a value. So each question says which values it can
// be compared on, by the rules of the guide's table.

import type { Prng } from '../../sim/prng.ts';
import type { JsonObject } from './random-questions.ts';

type Json = JsonObject[string];

const NAMES = ['a', 'b'];
const NUMERALS = ['0', '0', '1', '2'];
/** Booleans are missing, because the stores sort them differently. */
const SCALARS = [null, -1, 0, 1, 2, 2.5, 10, '', '1', 'a', 'b'];
export const PATH_INDEXES = [['a.0'], ['a.1.b', 'n'], ['n', 'b.0'], ['b.1[]'], ['a.0.a[]'], ['a.b[]'], ['a[]'], ['b']];
const INDEXED_PATHS = PATH_INDEXES.flat().map((field) => field.replace('[]', ''));

export interface PathQuestion {
  readonly filter: JsonObject;
  readonly sort?: string[];
  readonly isComparable: (value: JsonObject) => boolean;
}

/** The differences that a path can meet in a value, all at a number that is applied to an array. */
type Difference = 'missing element' | 'array at a position' | 'member of an object' | 'member of the element';

interface Followed {
  readonly ends: Json[];
  readonly differences: Set<Difference>;
}

export class RandomPaths {
  readonly values: readonly JsonObject[];
  readonly #random: Prng;

  constructor(random: Prng, count: number) {
    this.#random = random;
    this.values = Array.from({ length: count }, () => ({ a: this.#any(3), b: this.#any(3), n: random.below(3) }));
  }

  filter(): PathQuestion {
    const [first, second] = [this.#condition(), this.#condition()];
    if (this.#random.chance(0.7)) return first;
    return {
      filter: { [this.#random.pick(['$and', '$or'])]: [first.filter, second.filter] },
      isComparable: (value) => first.isComparable(value) && second.isComparable(value),
    };
  }

  /** Only one path of the sort meets arrays. MongoDB would reject two arrays, and pair the members of one array. */
  sort(): PathQuestion {
    const random = this.#random;
    const path = this.#path(random.pick(this.values));
    const paths = new Set(random.pick([[path], [path], [path, 'n'], ['n', path]]));
    const { filter, isComparable } = random.chance(0.4) ? this.filter() : { filter: {}, isComparable: () => true };
    return {
      filter,
      sort: [...paths].map((each) => random.pick(['', '-']) + each),
      isComparable: (value) => isComparable(value) && sortsAlike(follow(value, path)),
    };
  }

  #condition(): PathQuestion {
    const random = this.#random;
    const model = random.pick(this.values);
    const path = this.#path(model);
    const found = follow(model, path).ends.flatMap((end) => [end, ...(Array.isArray(end) ? end : [])]);
    const operand = (): Json => (found.length > 0 && random.chance(0.8) ? random.pick(found) : this.#any(1));
    const condition = this.#operators(operand, 2);
    const hasNull = JSON.stringify(condition).includes('null');
    return { filter: { [path]: condition }, isComparable: (value) => matchesAlike(follow(value, path), hasNull) };
  }

  #operators(operand: () => Json, depth: number): Json {
    const random = this.#random;
    const simple = (): JsonObject =>
      random.pick<() => JsonObject>([
        () => ({ [random.pick(['$eq', '$eq', '$ne'])]: operand() }),
        () => ({ [random.pick(['$in', '$nin', '$all'])]: this.#list(operand) }),
        () => ({ [random.pick(['$in', '$all'])]: [operand()] }),
        () => ({ [random.pick(['$gt', '$lte'])]: random.pick(SCALARS.slice(1)) }),
        () => random.pick<JsonObject>([{ $exists: random.chance(0.5) }, { $size: random.below(3) }]),
      ])();
    const members = (): JsonObject => {
      const element = operand();
      const name = random.pick(NAMES);
      const member = isObject(element) ? element[name] : undefined;
      return { [name]: this.#operators(() => member ?? this.#any(1), depth - 1) };
    };
    const choices = [operand, simple, simple, simple, () => ({ $not: simple() })];
    if (depth > 0)
      choices.push(
        () => ({ $elemMatch: simple() }),
        () => ({ $elemMatch: members() }),
      );
    return random.pick(choices)();
  }

  /** Follows the value for some steps, unless it is a field of an index. */
  #path(value: JsonObject): string {
    const random = this.#random;
    if (random.chance(0.3)) return random.pick(INDEXED_PATHS);
    let path = random.pick(NAMES);
    for (;;) {
      const { ends } = follow(value, path);
      if (!random.chance(ends.some(isContainer) ? 0.65 : 0.1)) return path;
      path += `.${random.pick(random.chance(ends.some(Array.isArray) ? 0.6 : 0.2) ? NUMERALS : NAMES)}`;
    }
  }

  /** The members of all objects have the same order, because only MongoDB's equality depends on it. */
  #any(depth: number): Json {
    const random = this.#random;
    if (depth === 0 || random.chance(0.3)) return random.pick(SCALARS);
    if (random.chance(0.55)) return this.#list(() => this.#any(depth - 1));
    const names = [...['0', '1'].filter(() => random.chance(0.12)), ...NAMES.filter(() => random.chance(0.7))];
    return Object.fromEntries(names.map((name) => [name, this.#any(depth - 1)]));
  }

  #list(make: () => Json): Json[] {
    return Array.from({ length: this.#random.below(4) }, make);
  }
}

function matchesAlike({ differences }: Followed, hasNull: boolean): boolean {
  if (differences.has('array at a position') || differences.has('member of the element')) return false;
  return !hasNull || !differences.has('missing element');
}

/** MongoDB rejects a sort by an ambiguous number. It also orders containers, and has an empty array below null. */
function sortsAlike({ ends, differences }: Followed): boolean {
  if (differences.has('array at a position') || differences.has('member of an object')) return false;
  return ends.every((end) => (Array.isArray(end) ? end.length > 0 && !end.some(isContainer) : !isObject(end)));
}

function follow(root: Json, path: string): Followed {
  const followed: Followed = { ends: [], differences: new Set() };
  const { ends, differences } = followed;
  const visit = (value: Json | undefined, steps: readonly string[]): void => {
    const [step, ...rest] = steps;
    if (value === undefined) return;
    if (step === undefined) return void ends.push(value);
    if (isObject(value)) return visit(value[step], rest);
    if (!Array.isArray(value)) return;
    const objects = value.filter(isObject);
    for (const object of objects) visit(object, steps);
    if (!NUMERALS.includes(step)) return;
    const element = value[Number(step)];
    if (objects.length > 0 || element === undefined || (rest.length > 0 && !isContainer(element)))
      differences.add('missing element');
    if (rest.length === 0 && Array.isArray(element)) differences.add('array at a position');
    if (objects.some((object) => step in object)) differences.add('member of an object');
    if (isObject(element) && step in element) differences.add('member of the element');
    visit(element, rest);
  };
  visit(root, path.split('.'));
  return followed;
}

function isContainer(value: Json | undefined): boolean {
  return typeof value === 'object' && value !== null;
}

function isObject(value: Json | undefined): value is JsonObject {
  return isContainer(value) && !Array.isArray(value);
}
