// A load is one kind of documents, their indexes, and the calls that an application makes on them. A call is described
// once, and `callers.ts` translates it for each store.

import type { Filter } from '../../../src/base/query-json.ts';

export interface Find {
  readonly kind: 'find';
  readonly filter: Filter;
  /** The stores break ties differently, so these paths must decide the order. */
  readonly sort?: readonly string[];
  readonly limit?: number;
  readonly fields?: readonly string[];
}

export interface Count {
  readonly kind: 'count';
  readonly filter: Filter;
}

/** Counts the values of each group, and sums one of their members. */
export interface Group {
  readonly kind: 'group';
  readonly filter: Filter;
  readonly by: string | { readonly path: string; readonly chars: number };
  readonly sum: string;
}

export interface Update {
  readonly kind: 'update';
  readonly filter: Filter;
  readonly update: Readonly<Record<string, Readonly<Record<string, number | string>>>>;
}

export type Request = Find | Count | Group | Update;

export interface Call {
  readonly title: string;
  /** `turn` counts the calls of a caller, and `count` is the number of documents. */
  request(turn: number, count: number): Request;
}

export interface Load {
  /** It is also the prefix of the keys, and the name of MongoDB's collection. */
  readonly name: string;
  readonly count: number;
  /** The average size of a document as JSON. */
  readonly bytes: number;
  documentOf(number: number, count: number): object;
  readonly indexes: readonly (readonly string[])[];
  /** The stores execute different numbers of updates, and then differ. So the update comes last. */
  readonly calls: Readonly<Record<string, Call>>;
}

/** Pseudo-random choices that depend only on the seed. */
export class Choices {
  #state: number;

  constructor(seed: number) {
    this.#state = Math.imul(seed + 1, 0x2545_f491);
  }

  below(bound: number): number {
    let mixed = (this.#state = (this.#state + 0x9e37_79b9) | 0);
    mixed = Math.imul(mixed ^ (mixed >>> 16), 0x85eb_ca6b);
    mixed = Math.imul(mixed ^ (mixed >>> 13), 0xc2b2_ae35);
    return ((mixed ^ (mixed >>> 16)) >>> 0) % bound;
  }

  oneOf<T>(options: readonly T[]): T {
    return options[this.below(options.length)]!;
  }

  list<T>(least: number, most: number, element: () => T): T[] {
    return Array.from({ length: least + this.below(most - least + 1) }, element);
  }

  words(vocabulary: readonly string[], count: number): string {
    return this.list(count, count, () => this.oneOf(vocabulary)).join(' ');
  }
}

/** A number below `bound`. Consecutive turns give distant numbers, so that a call does not reread the previous result. */
export function scattered(turn: number, bound: number): number {
  return ((turn + 1) * 104_729) % Math.max(1, Math.floor(bound));
}

/** The documents of a load are created at a fixed interval. */
export class Timeline {
  readonly #intervalMs: number;

  constructor(intervalSeconds: number) {
    this.#intervalMs = intervalSeconds * 1000;
  }

  timeOf(number: number): string {
    return new Date(Date.UTC(2026, 2, 1) + number * this.#intervalMs).toISOString();
  }

  /** The condition for a period within the times of `count` documents. */
  period(hours: number, turn: number, count: number): { $gte: string; $lt: string } {
    const length = (hours * 3_600_000) / this.#intervalMs;
    const first = scattered(turn, count - length);
    return { $gte: this.timeOf(first), $lt: this.timeOf(first + length) };
  }
}
