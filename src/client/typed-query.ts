// A node treats a misspelled path as a missing member, so the query finds nothing and reports no error. These types
// let the compiler check paths and operands against the type of the values. A program opts in by annotating its filter
// or options, because programs with unchecked filters must keep compiling.

import type { FilterOperand, FilterOperators } from '../base/query-json.js';
import type { Filter, QueryOptions } from './query-types.js';

type Operand = FilterOperand | bigint | Date;
type Scalar = Operand | undefined;
type ElementOf<Value> = Value extends readonly (infer Element)[] ? Element : Value;

/** A path, and the type of the member that the path selects. */
type Member = readonly [path: string, value: unknown];
type AnyMember = readonly [string, unknown];

/** A recursive type has infinitely many paths, so only this many names of a path are checked. */
type MaxCheckedDepth = 4;

/** All members at any depth. A path passes through an array to the members of its elements. */
type MembersOf<Value, Parents extends unknown[] = []> = unknown extends Value
  ? AnyMember
  : Value extends Scalar | readonly unknown[]
    ? never
    : string extends keyof Value
      ? readonly [string, Value[keyof Value] extends Scalar ? Value[keyof Value] : unknown]
      : Parents['length'] extends MaxCheckedDepth
        ? AnyMember
        : MembersNamed<Value, keyof Value, Parents>;

type MembersNamed<Value, Name extends keyof Value, Parents extends unknown[]> = Name extends string | number
  ? readonly [`${Name}`, Value[Name]] | Nested<`${Name}`, MembersOf<ElementOf<Value[Name]>, [...Parents, Name]>>
  : never;

type Nested<Name extends string, Inner> = Inner extends Member ? readonly [`${Name}.${Inner[0]}`, Inner[1]] : never;

/** The paths that do not consist of dotted names. */
type UncheckedPath = `/${string}` | `$.${string}` | `$[${string}`;

/** The paths of a value of type `T`, such as `'address.city'`. */
export type PathOf<T> = MembersOf<ElementOf<T>>[0] | UncheckedPath | '';

/** A path to sort by. A leading `-` means descending. */
export type SortOf<T> = PathOf<T> | `-${PathOf<T>}`;

/** What `$gt` and its siblings accept. A bound need not be one of the member's literal values. */
type BoundOf<Value> = Value extends number | bigint
  ? number | bigint
  : Value extends string | Date
    ? string | Date
    : never;

/** A union of literals accepts only these literals. Null also matches a missing member. */
type OperandOf<Value> =
  | null
  | Extract<Value, Operand>
  | (number extends Value ? bigint : never)
  | (string extends Value ? Date : never)
  | (Value extends Date ? string : never);

interface OperatorsOf<Value, Element = ElementOf<Value>> {
  readonly $eq?: OperandOf<Element>;
  readonly $ne?: OperandOf<Element>;
  readonly $gt?: BoundOf<Element>;
  readonly $gte?: BoundOf<Element>;
  readonly $lt?: BoundOf<Element>;
  readonly $lte?: BoundOf<Element>;
  readonly $in?: readonly OperandOf<Element>[];
  readonly $nin?: readonly OperandOf<Element>[];
  readonly $all?: readonly OperandOf<Element>[];
  readonly $size?: Value extends readonly unknown[] ? number : never;
  readonly $exists?: boolean;
  readonly $regex?: Element extends string | Date ? string : never;
  readonly $not?: OperatorsOf<Value>;
  readonly $elemMatch?: Value extends readonly unknown[] ? ElementMatchOf<Element> : never;
}

type ElementMatchOf<Element> = [Element] extends [Scalar | readonly unknown[]]
  ? OperatorsOf<Element>
  : FilterOf<Element>;

type ConditionOf<Value> =
  unknown extends ElementOf<Value>
    ? Operand | FilterOperators<bigint | Date>
    : OperandOf<ElementOf<Value>> | OperatorsOf<Value>;

type ConditionsOf<Members extends Member> = { readonly [Each in Members as Each[0]]?: ConditionOf<Each[1]> };

/**
 * A filter whose paths and operands must fit values of type `T`. Every call that takes a `Filter` accepts it.
 *
 * @example
 * const paid: FilterOf<Order> = { status: 'paid', 'address.city': { $in: ['Oslo', 'Rome'] } };
 */
export type FilterOf<T> =
  string extends PathOf<T>
    ? Filter
    : ConditionsOf<MembersOf<ElementOf<T>> | readonly ['', T] | readonly [UncheckedPath, unknown]> & {
        readonly $and?: readonly FilterOf<T>[];
        readonly $or?: readonly FilterOf<T>[];
      };

/**
 * The options of a query whose filter, sort and fields must fit values of type `T`.
 *
 * @example
 * const newest: QueryOf<Order> = { prefix: 'order:', filter: { status: 'paid' }, sort: ['-createdAt'] };
 * for await (const { value } of cairn.query<Order>(newest)) console.log(value.total);
 */
export type QueryOf<T> = FilterAndSortOf<T> & FieldsOf<T>;

interface FilterAndSortOf<T> extends Omit<QueryOptions, 'filter' | 'sort' | 'fields'> {
  readonly filter?: FilterOf<T>;
  readonly sort?: readonly SortOf<T>[];
}

/** The compiler narrows a union on assignment, so `query` can tell whether an annotated variable has `fields`. */
type FieldsOf<T> = { readonly fields?: never } | { readonly fields: readonly PathOf<T>[] };

/** A value of type `T` from a read with `fields`. Any member may be missing, at any depth. */
export type Projected<T> = unknown extends T
  ? T
  : T extends Scalar
    ? T
    : T extends readonly unknown[]
      ? Projected<T[number]>[]
      : { [Name in keyof T]?: Projected<T[Name]> };
