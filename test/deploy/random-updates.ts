// Random values and updates in the part of the language that Cairn shares with MongoDB. Most paths
// follow the value for some steps, so that updates meet members, arrays and scalars alike.

import type { Prng } from '../../sim/prng.ts';
import type { JsonObject } from './random-questions.ts';

type Json = JsonObject[string];

const NAMES = ['a', 'b', 'c'];
const POSITIONS = ['0', '1', '4'];
const NUMBERS = [-2, -0.5, 0, 0.1, 0.2, 1, 2, 2.5, 2 ** 31 - 1];
/** UTF-16 would order the last two the other way round. */
const STRINGS = ['', '1', 'a', 'a"b', 'b', '\u{ff5e}', '\u{1f600}'];
export const UPDATE_OPERATORS = '$set $unset $inc $min $max $push $addToSet $pull $setOnInsert'.split(' ');
const ARRAY_OPERATORS = ['$push', '$addToSet', '$pull'];

export class RandomUpdates {
  readonly #random: Prng;

  constructor(random: Prng) {
    this.#random = random;
  }

  /** The members of all objects have the same order, because only MongoDB's equality depends on it. */
  value(depth = 3): JsonObject {
    return Object.fromEntries(NAMES.filter(() => this.#random.chance(0.7)).map((name) => [name, this.#any(depth)]));
  }

  update(value: JsonObject | null): JsonObject {
    const update: Record<string, JsonObject> = {};
    for (let left = this.#random.pick([1, 1, 2, 3]); left > 0; left--) {
      const operator = this.#random.pick(UPDATE_OPERATORS);
      const { path, target } = this.#fittingPath(operator, value);
      // The stores order booleans, arrays and objects differently.
      if ((operator === '$min' || operator === '$max') && !isOrderedAlike(target)) left++;
      else update[operator] = { ...update[operator], [path]: this.#operand(operator, target) };
    }
    return update;
  }

  /** An update whose paths select elements. Few names and filters make paths meet in the same element. */
  selectingUpdate(value: JsonObject | null): JsonObject {
    const random = this.#random;
    const update: Record<string, JsonObject> = {};
    const filters = new Map<string, JsonObject>();
    for (let left = random.pick([1, 1, 2, 3]); left > 0; left--) {
      const operator = random.pick(UPDATE_OPERATORS);
      let found = this.#fittingPath(operator, value);
      for (let tries = 0; tries < 20 && !/\d/.test(found.path); tries++) found = this.#fittingPath(operator, value);
      let parent: Json | undefined = value;
      const steps = found.path.split('.').map((step) => {
        const elements = Array.isArray(parent) ? parent : [];
        parent = typeof parent === 'object' ? (parent as JsonObject | null)?.[step] : undefined;
        if (!POSITIONS.includes(step) || random.chance(0.1)) return step;
        const name = random.pick(['', 'i', 'j']);
        if (name !== '' && random.chance(0.98)) filters.set(name, this.#arrayFilter(name, elements));
        return `$[${name}]`;
      });
      // Null is the lowest value in both stores, whatever the other selected elements are.
      const operand = operator === '$min' || operator === '$max' ? null : this.#operand(operator, found.target);
      update[operator] = { ...update[operator], [steps.join('.')]: operand };
    }
    if (random.chance(0.02)) filters.set('unused', this.#arrayFilter(random.pick(['i', 'k']), []));
    return { ...update, $arrayFilters: [...filters.values()] };
  }

  #arrayFilter(name: string, elements: readonly Json[]): JsonObject {
    const random = this.#random;
    const clause = (): JsonObject => {
      const element = elements.length > 0 ? random.pick(elements) : this.#any(1);
      const member = random.chance(isObject(element) ? 0.8 : 0.2) ? random.pick(NAMES) : null;
      const operand = (): Json => (member === null ? element : isObject(element) ? element[member] : null) ?? null;
      return {
        [member === null ? name : `${name}.${member}`]: random.chance(0.5) ? operand() : this.#condition(operand),
      };
    };
    return random.pick([clause(), clause(), { ...clause(), ...clause() }, { $or: [clause(), clause()] }]);
  }

  /** Prefers a path whose target has the type that the operator needs. */
  #fittingPath(operator: string, value: Json): { path: string; target: Json | undefined } {
    for (;;) {
      const found = this.#path(value);
      const needsArray = ARRAY_OPERATORS.includes(operator);
      const fits = needsArray ? Array.isArray(found.target) : operator !== '$inc' || typeof found.target === 'number';
      if (fits || this.#random.chance(0.1)) return found;
    }
  }

  #path(value: Json): { path: string; target: Json | undefined } {
    const steps: string[] = [];
    let target: Json | undefined = value;
    do {
      const isPosition = this.#random.chance(Array.isArray(target) ? 0.9 : 0.05);
      const step = this.#random.pick(isPosition ? POSITIONS : NAMES);
      steps.push(step);
      target = typeof target === 'object' ? (target as JsonObject | null)?.[step] : undefined;
    } while (this.#random.chance(typeof target === 'object' && target !== null ? 0.55 : 0.15));
    return { path: steps.join('.'), target };
  }

  #operand(operator: string, target: Json | undefined): Json {
    const random = this.#random;
    const element = (): Json =>
      Array.isArray(target) && target.length > 0 && random.chance(0.5) ? random.pick(target) : this.#any(1);
    const $each = random.chance(0.05) ? this.#scalar() : this.#list(element);
    switch (operator) {
      case '$inc':
        return random.chance(0.05) ? this.#any(1) : random.pick(NUMBERS);
      case '$min':
      case '$max':
        return random.pick([null, ...NUMBERS, ...STRINGS]);
      case '$push':
        return random.pick([element(), { $each }, { $each, $slice: random.pick([-9, -2, -1, 0, 1, 2, 9, 0.5, '1']) }]);
      case '$addToSet':
        return random.pick([element(), { $each }]);
      case '$pull':
        return this.#pulled(element);
      default:
        return this.#any(2);
    }
  }

  /** An object is a filter. Its paths are names, because the stores differ on some numbers in the paths of a filter. */
  #pulled(element: () => Json): Json {
    const random = this.#random;
    const member = (): Json => {
      const [object, name] = [element(), random.pick(NAMES)];
      const operand = (): Json => (isObject(object) ? object[name] : undefined) ?? this.#any(1);
      return { [name]: random.chance(0.5) ? operand() : this.#condition(operand) };
    };
    return random.pick([element(), element(), this.#condition(element), member(), { $or: [member(), member()] }]);
  }

  #condition(element: () => Json): JsonObject {
    const random = this.#random;
    const operand = (): Json => (random.chance(0.3) ? this.#scalar() : element());
    return random.pick<JsonObject>([
      { [random.pick(['$gt', '$lte'])]: random.pick([...NUMBERS, ...STRINGS]) },
      { [random.pick(['$eq', '$ne'])]: operand() },
      { [random.pick(['$in', '$nin'])]: this.#list(operand) },
      { $all: [operand()] },
      { $elemMatch: { $eq: this.#any(1) } },
      { $gte: 0, $lt: 2 },
      { $regex: '^a' },
      { $size: random.below(3) },
      { $exists: random.chance(0.5) },
      { $elemMatch: { $gt: 0 } },
    ]);
  }

  #any(depth: number): Json {
    const kind = depth === 0 ? 0 : this.#random.below(3);
    if (kind === 0) return this.#scalar();
    return kind === 1 ? this.value(depth - 1) : this.#list(() => this.#any(depth - 1));
  }

  #scalar(): Json {
    return this.#random.pick(this.#random.pick<Json[]>([[null, false, true], NUMBERS, NUMBERS, STRINGS]));
  }

  #list(make: () => Json): Json[] {
    return Array.from({ length: this.#random.below(5) }, make);
  }
}

function isObject(value: Json): value is JsonObject {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

function isOrderedAlike(target: Json | undefined): boolean {
  return target === undefined || target === null || typeof target === 'number' || typeof target === 'string';
}
