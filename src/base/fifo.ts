const FIRST_SLOTS = 4;
/** A larger ring is given up when it is empty. */
const MAX_IDLE_SLOTS = 256;

/** A queue in a ring that doubles when it is full. Push and shift allocate nothing otherwise. */
export class Fifo<T> {
  /** Its length is a power of two. */
  #slots = emptySlots<T>(FIRST_SLOTS);
  #head = 0;
  #length = 0;

  get length(): number {
    return this.#length;
  }

  push(item: T): void {
    if (this.#length === this.#slots.length) this.#grow();
    this.#slots[(this.#head + this.#length++) & (this.#slots.length - 1)] = item;
  }

  peek(): T | undefined {
    return this.#length === 0 ? undefined : this.#slots[this.#head];
  }

  /** The item `distance` positions after the head. */
  at(distance: number): T | undefined {
    if (distance < 0 || distance >= this.#length) return undefined;
    return this.#slots[(this.#head + distance) & (this.#slots.length - 1)];
  }

  /** Keeps the order of the others. */
  removeWhere(matches: (item: T) => boolean): void {
    for (let left = this.#length; left > 0; left--) {
      const item = this.shift() as T;
      if (!matches(item)) this.push(item);
    }
  }

  shift(): T | undefined {
    if (this.#length === 0) return undefined;
    const slots = this.#slots;
    const item = slots[this.#head];
    slots[this.#head] = undefined;
    if (--this.#length > 0) this.#head = (this.#head + 1) & (slots.length - 1);
    else {
      this.#head = 0;
      if (slots.length > MAX_IDLE_SLOTS) this.#slots = emptySlots(MAX_IDLE_SLOTS);
    }
    return item;
  }

  #grow(): void {
    const slots = emptySlots<T>(2 * this.#length);
    for (let i = 0; i < this.#length; i++) slots[i] = this.at(i);
    this.#slots = slots;
    this.#head = 0;
  }
}

function emptySlots<T>(count: number): (T | undefined)[] {
  // oxlint-disable-next-line unicorn/no-new-array
  return new Array<T | undefined>(count).fill(undefined);
}
