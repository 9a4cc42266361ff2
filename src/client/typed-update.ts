// An update with a misspelled path adds a member, and reports no error. These types let the compiler check the paths
// and operands of an update against the type of the values, as typed-query.ts does for filters.
//
// The interfaces declare their variance with `in out`. Without that, the compiler runs out of memory when it derives the
// variance for a generic function that passes an update on.

import type { CallOptions, UpdateOptions } from './options.ts';
import type { ChangeManyOptions } from './query-types.ts';
import type {
  BoundOf,
  ElementMatchOf,
  FilterOf,
  Member,
  MembersOf,
  SortOf,
  UncheckedPath,
  Written,
} from './typed-query.ts';
import type { UpdateOperators } from './update-types.ts';

type ElementIn<Value> = unknown extends Value ? unknown : Value extends readonly (infer Element)[] ? Element : never;

/** One element, or several in `$each`. Never, if the member is not an array. */
type AdditionOf<Element, Modifiers = object> = [Element] extends [never]
  ? never
  : Written<Element> | ({ readonly $each: readonly Written<Element>[] } & Modifiers);

/** What each operator accepts for a member of this type. */
interface OperandsOf<in out Value, in out Element = ElementIn<Value>> {
  readonly $set: Written<Value> | undefined;
  readonly $unset: unknown;
  readonly $inc: unknown extends Value ? number | bigint : BoundOf<Extract<Value, number | bigint>>;
  readonly $min: unknown extends Value ? unknown : BoundOf<Value>;
  readonly $push: AdditionOf<Element, { readonly $slice?: number }>;
  readonly $addToSet: AdditionOf<Element>;
  readonly $pull: [Element] extends [never] ? never : Written<Element> | ElementMatchOf<Element>;
}

type ByPath<Members extends Member, Operator extends keyof OperandsOf<unknown>> = {
  readonly [Each in Members as Each[0]]?: OperandsOf<ValueAt<Members, Each>>[Operator];
};

/** The pattern of `a.$[name]` also matches `a.$[x].$[y]`, so it must admit the values of such longer paths. */
type ValueAt<Members extends Member, Each extends Member> = Each[0] extends `${string}$[${string}]${string}`
  ? Extract<Members, readonly [Each[0], unknown]>[1]
  : Each[1];

/** A path of an update passes through an array only with a position, `$[]` or `$[name]`. */
interface OperatorsOf<
  in out T,
  in out Members extends Member = MembersOf<T, false> | readonly [UncheckedPath, unknown],
> {
  readonly $set?: ByPath<Members, '$set'> | Partial<T & object>;
  readonly $setOnInsert?: ByPath<Members, '$set'> | Partial<T & object>;
  readonly $unset?: ByPath<Members, '$unset'>;
  readonly $inc?: ByPath<Members, '$inc'>;
  readonly $min?: ByPath<Members, '$min'>;
  readonly $max?: ByPath<Members, '$min'>;
  readonly $push?: ByPath<Members, '$push'>;
  readonly $addToSet?: ByPath<Members, '$addToSet'>;
  readonly $pull?: ByPath<Members, '$pull'>;
}

/**
 * An update whose paths and operands must fit values of type `T`. `update<T>` takes it, and so does `txn`.
 *
 * @example
 * const pay: UpdateOf<Order> = { $set: { status: 'paid' }, $inc: { 'items.0.count': 1 } };
 */
export type UpdateOf<T> = unknown extends T ? UpdateOperators : OperatorsOf<T>;

export interface UpdateOneOptions<in out T = unknown>
  extends CallOptions, Pick<UpdateManyOptions<T>, 'prefix' | 'filter' | 'update' | 'arrayFilters' | 'ttlSeconds'> {
  /** Up to 4 paths, which decide the first match. A leading `-` means descending. Default: any match may be first. */
  readonly sort?: readonly SortOf<T>[];
}

export interface UpdateManyOptions<in out T = unknown>
  extends Omit<ChangeManyOptions, 'filter'>, Pick<UpdateOptions, 'arrayFilters'> {
  /** `{}` selects all JSON values. */
  readonly filter: FilterOf<T> | Uint8Array;
  /** The operators or their JSON text, as in `update`. They never create a key. */
  readonly update: UpdateOf<T> | Uint8Array;
}
