// A node treats a misspelled path as a missing member, so the query finds nothing and reports no error. These types
// let the compiler check paths and operands against the type of the values. A program opts in by annotating its filter
// or options, because programs with unchecked filters must keep compiling.

import type { FilterCondition, FilterOperand } from '../base/query-json.ts';
import type { Textual } from './options.ts';
import type { Filter, QueryOptions } from './query-types.ts';

type Scalar = FilterOperand | bigint | Textual | undefined;
type ElementOf<Value> = Value extends readonly (infer Element)[] ? Element : Value;

/** A path, and the type of the member that the path selects. */
export type Member = readonly [path: string, value: unknown];
type AnyMember = readonly [string, unknown];

/** A recursive type has infinitely many paths, so only this many names of a path are checked. */
type MaxCheckedDepth = 4;

/** The position of an element. `${number}` would also match two positions, as in `0.1`. */
type Position = `${bigint}`;

/**
 * All members at any depth. A number selects an element of an array. With `Passes`, a path also passes through an
 * array to the members of all its elements. Without, it is the path of an update, and may have `$[]` or `$[name]`.
 */
export type MembersOf<Value, Passes = true, Parents extends unknown[] = []> = unknown extends Value
  ? AnyMember
  : Parents['length'] extends MaxCheckedDepth
    ? Value extends Scalar
      ? never
      : AnyMember
    : MembersBelow<
        ChildrenOf<Value> | (Passes extends true ? PassedChildren<Value> : SelectedChildren<Value>),
        Passes,
        Parents
      >;

/** The members that one step selects. */
type ChildrenOf<Value> = unknown extends Value
  ? AnyMember
  : Value extends Scalar
    ? never
    : Value extends readonly (infer Element)[]
      ? readonly [Position, Element]
      : string extends keyof Value
        ? readonly [string, Value[keyof Value] extends Scalar ? Value[keyof Value] : unknown]
        : ChildNamed<Value, keyof Value>;

type ChildNamed<Value, Name extends keyof Value> = Name extends string | number
  ? readonly [`${Name}`, Value[Name]]
  : never;

type PassedChildren<Value> = ChildrenOf<Exclude<ElementOf<Value>, readonly unknown[]>>;

type SelectedChildren<Value> = Value extends readonly (infer Element)[] ? readonly [`$[${string}]`, Element] : never;

/** A child with its own members. The child of a record has any path. */
type MembersBelow<Child, Passes, Parents extends unknown[]> = Child extends Member
  ? string extends Child[0]
    ? Child
    : Child | Nested<Child[0], MembersOf<Child[1], Passes, [...Parents, unknown]>>
  : never;

type Nested<Name extends string, Inner> = Inner extends Member ? readonly [`${Name}.${Inner[0]}`, Inner[1]] : never;

/** The paths that do not consist of dotted names. */
export type UncheckedPath = `/${string}` | `$.${string}` | `$[${string}`;

/** The paths of a value of type `T`, such as `'address.city'`. */
export type PathOf<T> = MembersOf<T>[0] | UncheckedPath | '';

/** A path to sort by. A leading `-` means descending. */
export type SortOf<T> = PathOf<T> | `-${PathOf<T>}`;

/** What `$gt` and its siblings accept. A bound need not be one of the member's literal values. */
export type BoundOf<Value> = Value extends number | bigint
  ? number | bigint
  : Value extends string | Textual
    ? string | Textual
    : never;

/** What is stored as a value of this type would be. A union of literals accepts only these literals. */
export type Written<Value> = unknown extends Value
  ? unknown
  : Value extends Textual
    ? Value | string
    : Value extends readonly (infer Element)[]
      ? readonly Written<Element>[]
      : Value extends object
        ? { readonly [Name in keyof Value]: Written<Value[Name]> }
        : Value | (number extends Value ? bigint : never) | (string extends Value ? Textual : never);

/** An array equals a whole array, or any of its elements. Null also matches a missing member. */
type OperandOf<Value> = Written<NonNullable<Value | ElementOf<Value>>> | null;

interface OperatorsOf<Value, Element = ElementOf<Value>> {
  readonly $eq?: OperandOf<Value>;
  readonly $ne?: OperandOf<Value>;
  readonly $gt?: BoundOf<Element>;
  readonly $gte?: BoundOf<Element>;
  readonly $lt?: BoundOf<Element>;
  readonly $lte?: BoundOf<Element>;
  readonly $in?: readonly OperandOf<Value>[];
  readonly $nin?: readonly OperandOf<Value>[];
  readonly $all?: readonly OperandOf<Value>[];
  readonly $size?: Value extends readonly unknown[] ? number : never;
  readonly $exists?: boolean;
  readonly $regex?: Element extends string | Textual ? string : never;
  readonly $not?: OperatorsOf<Value>;
  readonly $elemMatch?: Value extends readonly unknown[] ? ElementMatchOf<Element> : never;
}

export type ElementMatchOf<Element> = [Element] extends [Scalar | readonly unknown[]]
  ? OperatorsOf<Element>
  : FilterOf<Element>;

type ConditionOf<Value> =
  unknown extends ElementOf<Value> ? FilterCondition<bigint | Textual> : OperandOf<Value> | OperatorsOf<Value>;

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
    : ConditionsOf<MembersOf<T> | readonly ['', T] | readonly [UncheckedPath, unknown]> & {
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
