/** Powers of two. */
const MIN_SLOTS = 64;
const MAX_SLOTS = 2048;
/** A few old requests always collide. More collisions show that there are too few slots. */
const MAX_DISPLACED = 16;

/**
 * Holds requests that wait for their answers, by id. A `Map` allocates a new table again and again
 * while entries come and go, and its old tables keep dead entries alive through young collections.
 * Ids mostly count up, so their low bits choose a slot, and only those that collide need a `Map`.
 */
export class IdMap<T extends { readonly id: number }> {
  #slots = Array.from<T | undefined>({ length: MIN_SLOTS });
  readonly #displaced = new Map<number, T>();
  #heldCount = 0;

  get size(): number {
    return this.#heldCount + this.#displaced.size;
  }

  /** Replaces an item with the same id. */
  add(item: T): void {
    if (this.#displaced.size > MAX_DISPLACED && this.#slots.length < MAX_SLOTS) this.#grow();
    const slot = item.id & (this.#slots.length - 1);
    const held = this.#slots[slot];
    if (held === undefined) this.#heldCount++;
    else this.#displaced.set(held.id, held);
    if (this.#displaced.size > 0) this.#displaced.delete(item.id);
    this.#slots[slot] = item;
  }

  #grow(): void {
    const items = this.takeAll();
    this.#slots = Array.from({ length: 2 * this.#slots.length });
    for (const item of items) this.add(item);
  }

  get(id: number): T | undefined {
    const held = this.#slots[id & (this.#slots.length - 1)];
    return held?.id === id ? held : this.#displaced.get(id);
  }

  /** A copy, in no particular order. */
  values(): T[] {
    return this.size === 0 ? [] : [...this.#displaced.values(), ...this.#slots.filter((item) => item !== undefined)];
  }

  /** Removes the item and returns it. */
  take(id: number): T | undefined {
    const slot = id & (this.#slots.length - 1);
    const held = this.#slots[slot];
    if (held?.id === id) {
      this.#slots[slot] = undefined;
      this.#heldCount--;
      return held;
    }
    const displaced = this.#displaced.get(id);
    if (displaced !== undefined) this.#displaced.delete(id);
    return displaced;
  }

  takeAll(): T[] {
    const items = this.values();
    this.#heldCount = 0;
    this.#displaced.clear();
    this.#slots.fill(undefined);
    return items;
  }
}
