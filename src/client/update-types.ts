type ByPath<Operand> = Readonly<Record<string, Operand>>;

/**
 * An update with MongoDB's operators. Each operator has its operands by path, such as `'stats.joins'`.
 *
 * @example
 * const join: UpdateOperators = { $addToSet: { members: 'ann' }, $inc: { 'stats.joins': 1 } };
 */
export interface UpdateOperators {
  /** Sets members, and creates missing parents. */
  readonly $set?: object;
  /** Works like `$set`, but only if `upsert` creates the key. */
  readonly $setOnInsert?: object;
  /** Removes members. The operands do not matter. */
  readonly $unset?: object;
  /** Adds to numbers. A missing member starts at 0. */
  readonly $inc?: Partial<ByPath<number | bigint>>;
  /** Sets a member if it is missing, or if the operand is lower. */
  readonly $min?: object;
  /** Sets a member if it is missing, or if the operand is higher. */
  readonly $max?: object;
  /** Adds a value to the end of an array. `{ $each: [a, b], $slice: -10 }` adds several, and keeps the last 10. */
  readonly $push?: object;
  /** Adds a value, or those of `{ $each: [a, b] }`, unless the array has an equal element. */
  readonly $addToSet?: object;
  /** Removes the elements that equal a value, or match a condition such as `{ $lt: 5 }`. */
  readonly $pull?: object;
}

/** A merge patch or a JSON patch, or its JSON text. It has no operators, but a null removes a member of any name. */
export type Patch = (object | ByPath<unknown>) & { readonly [Operator in keyof UpdateOperators]?: null };
