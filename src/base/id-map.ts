/** A power of two. */
const SLOTS = 64;

/**
 * Holds requests that wait for their answers, by id. A `Map` allocates a new table again and again
 * while entries come and go, and its old tables keep dead entries alive through young collections.
 * Ids mostly count up, so their low bits choose a slot, and only those that collide need a `Map`.
 */
export class IdMap<T extends { readonly id: number }> {
  readonly #slots = Array.from<T | undefined>({ length: SLOTS });
  readonly #displaced = new Map<number, T>();

  /** Replaces an item with the same id. */
  add(item: T): void {
    const slot = item.id & (SLOTS - 1);
    const held = this.#slots[slot];
    if (held !== undefined) this.#displaced.set(held.id, held);
    if (this.#displaced.size > 0) this.#displaced.delete(item.id);
    this.#slots[slot] = item;
  }

  /** Removes the item and returns it. */
  take(id: number): T | undefined {
    const slot = id & (SLOTS - 1);
    const held = this.#slots[slot];
    if (held?.id === id) {
      this.#slots[slot] = undefined;
      return held;
    }
    const displaced = this.#displaced.get(id);
    this.#displaced.delete(id);
    return displaced;
  }

  takeAll(): T[] {
    const items = [...this.#displaced.values(), ...this.#slots.filter((item) => item !== undefined)];
    this.#displaced.clear();
    this.#slots.fill(undefined);
    return items;
  }
}
