// A long-lived `Set` whose items change with each request is expensive. V8 replaces the table of such a set again and
// again, and the discarded tables keep finished requests alive until the next full collection. This list has no table.

/** The position of an item. Only the list changes these fields. */
export interface ListEntry<T> {
  readonly item: T;
  previous: ListEntry<T> | null;
  next: ListEntry<T> | null;
}

/** Items in order of arrival. Any item can be removed in constant time. */
export class LinkedList<T> {
  #first: ListEntry<T> | null = null;
  #last: ListEntry<T> | null = null;
  #length = 0;

  get length(): number {
    return this.#length;
  }

  get first(): ListEntry<T> | null {
    return this.#first;
  }

  get last(): ListEntry<T> | null {
    return this.#last;
  }

  push(item: T): ListEntry<T> {
    const entry: ListEntry<T> = { item, previous: this.#last, next: null };
    if (this.#last === null) this.#first = entry;
    else this.#last.next = entry;
    this.#last = entry;
    this.#length++;
    return entry;
  }

  /** Does nothing if the entry was removed before. */
  remove(entry: ListEntry<T>): void {
    const { previous, next } = entry;
    if (previous === null && this.#first !== entry) return;
    if (previous === null) this.#first = next;
    else previous.next = next;
    if (next === null) this.#last = previous;
    else next.previous = previous;
    entry.previous = entry.next = null;
    this.#length--;
  }

  /** Returns a copy, so the list may change during a loop over the items. */
  toArray(): T[] {
    const items: T[] = [];
    for (let entry = this.#first; entry !== null; entry = entry.next) items.push(entry.item);
    return items;
  }
}
