/** Up to this many keys are searched linearly. */
const MAX_COMPARED = 12;

/** How keys that are objects are told apart. */
export interface KeyIdentity<K> {
  isSame(a: K, b: K): boolean;
  /** Equal for the same keys, and different for all others. */
  nameOf(key: K): string;
}

/**
 * A map whose keys are objects that are compared by their contents. It is made for maps that mostly
 * have a few keys: making and hashing a string for a `Map` costs more than comparing them all. With
 * more keys it uses such strings.
 *
 * Values are in the order in which their keys were added, until one is deleted.
 */
export class SmallMap<K, V> {
  readonly #identity: KeyIdentity<K>;
  readonly #keys: K[] = [];
  readonly #values: V[] = [];
  /** Maps the name of each key to its position. It is null while there are few keys. */
  #positions: Map<string, number> | null = null;

  constructor(identity: KeyIdentity<K>) {
    this.#identity = identity;
  }

  get size(): number {
    return this.#keys.length;
  }

  /** Not a copy: it changes with the map. */
  get values(): readonly V[] {
    return this.#values;
  }

  has(key: K): boolean {
    return this.#positionOf(key) >= 0;
  }

  get(key: K): V | undefined {
    const position = this.#positionOf(key);
    return position < 0 ? undefined : this.#values[position];
  }

  /** The contents of `key` must not change while it is in the map. */
  set(key: K, value: V): void {
    const position = this.#positionOf(key);
    if (position >= 0) {
      this.#values[position] = value;
      return;
    }
    const keys = this.#keys;
    this.#positions?.set(this.#identity.nameOf(key), keys.length);
    keys.push(key);
    this.#values.push(value);
    if (this.#positions === null && keys.length > MAX_COMPARED) {
      this.#positions = new Map(keys.map((each, i) => [this.#identity.nameOf(each), i]));
    }
  }

  /** Returns the value that the key had. The last value takes its place. */
  delete(key: K): V | undefined {
    const position = this.#positionOf(key);
    if (position < 0) return undefined;
    const value = this.#values[position];
    const lastKey = this.#keys.pop()!;
    const lastValue = this.#values.pop()!;
    if (this.#keys.length <= MAX_COMPARED / 2) this.#positions = null;
    this.#positions?.delete(this.#identity.nameOf(key));
    if (position < this.#keys.length) {
      this.#keys[position] = lastKey;
      this.#values[position] = lastValue;
      this.#positions?.set(this.#identity.nameOf(lastKey), position);
    }
    return value;
  }

  clear(): void {
    this.#keys.length = 0;
    this.#values.length = 0;
    this.#positions = null;
  }

  #positionOf(key: K): number {
    const identity = this.#identity;
    if (this.#positions !== null) return this.#positions.get(identity.nameOf(key)) ?? -1;
    const keys = this.#keys;
    for (let i = 0; i < keys.length; i++) if (identity.isSame(keys[i]!, key)) return i;
    return -1;
  }
}
