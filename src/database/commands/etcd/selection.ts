import { compareBytes } from '../../../base/bytes.ts';
import { SORT_ORDER, SORT_TARGET, type KeyValue, type RangeRequest } from '../../../encoding/codec/etcd-messages.ts';

type Order = (a: KeyValue, b: KeyValue) => number;

const ORDERS: Readonly<Record<number, Order>> = {
  [SORT_TARGET.key]: (a, b) => compareBytes(a.key, b.key),
  [SORT_TARGET.version]: (a, b) => a.version - b.version,
  [SORT_TARGET.create]: (a, b) => a.createRevision - b.createRevision,
  [SORT_TARGET.mod]: (a, b) => a.modRevision - b.modRevision,
  [SORT_TARGET.value]: (a, b) => compareBytes(a.value, b.value),
};

/** A KeyValue takes at most this much in a response, beside its key and value. */
const OVERHEAD_BYTES = 48;

export function keyValueBytes({ key, value }: KeyValue): number {
  return OVERHEAD_BYTES + key.length + value.length;
}

export function isValidSort({ sortOrder, sortTarget }: RangeRequest): boolean {
  return sortOrder >= SORT_ORDER.none && sortOrder <= SORT_ORDER.descend && sortTarget in ORDERS;
}

/** Whether the Range asks for the owner of a lock or an election, or for the predecessor of a waiter. */
export function isQueueRead(request: RangeRequest): boolean {
  if (request.sortTarget !== SORT_TARGET.create || request.rangeEnd.length === 0) return false;
  const { limit, revision, minCreateRevision, minModRevision, maxModRevision } = request;
  const hasOtherFilter = [revision, minCreateRevision, minModRevision, maxModRevision].some((each) => each !== 0);
  return (limit === 1 || limit === 2) && !hasOtherFilter;
}

export function needsValues({ countOnly, keysOnly, sortTarget }: RangeRequest): boolean {
  return !countOnly && (!keysOnly || sortTarget === SORT_TARGET.value);
}

/**
 * Applies the filters, the order and the limit of a Range to its keys, which arrive in ascending order. A selection
 * copies nothing, and holds at most twice the limit.
 */
export class Selection<Item extends KeyValue = KeyValue> {
  /** The number of keys that have arrived. As in etcd, this includes keys that the filters remove. */
  count = 0;
  /** The held keys, also after `takeSorted`. */
  heldCount = 0;
  heldBytes = 0;
  readonly #request: RangeRequest;
  #limit: number;
  /** Null if the keys arrive in the requested order. */
  readonly #order: Order | null;
  readonly #held: Item[] = [];
  /** A key that does not sort before this key is beyond the limit. */
  #last: Item | undefined;
  #matches = 0;

  constructor(request: RangeRequest) {
    const { limit, sortOrder, sortTarget } = request;
    const ascending = ORDERS[sortTarget]!;
    this.#request = request;
    this.#limit = limit > 0 ? limit : Infinity;
    if (sortOrder === SORT_ORDER.descend) this.#order = (a, b) => ascending(b, a);
    else this.#order = sortTarget === SORT_TARGET.key ? null : ascending;
  }

  get isInKeyOrder(): boolean {
    return this.#order === null;
  }

  /** How many further matching keys can change the result, apart from its count. One key beyond the limit sets `more`. */
  get wanted(): number {
    if (this.#request.countOnly) return 0;
    return this.#order === null ? Math.max(0, this.#limit + 1 - this.#matches) : Infinity;
  }

  /** How many keys the filters have removed, while `wanted` is above 0. */
  get removed(): number {
    return this.count - this.#matches;
  }

  get more(): boolean {
    return this.#matches > this.#limit;
  }

  /** Whether the next key belongs to the result so far. In key order, no later key can displace that key. */
  selects(found: KeyValue): boolean {
    if (this.wanted <= 1 || !passesFilters(found, this.#request)) return false;
    return this.#last === undefined || this.#order!(found, this.#last) < 0;
  }

  /** Counts the next key without holding the key. */
  pass(found: KeyValue): void {
    this.count++;
    if (this.wanted > 0 && passesFilters(found, this.#request)) this.#matches++;
  }

  /** Counts the next key, and holds the key if it is selected. */
  add(found: Item): void {
    const isSelected = this.selects(found);
    this.pass(found);
    if (!isSelected) return;
    this.heldBytes += keyValueBytes(found);
    this.heldCount = this.#held.push(found);
    if (this.heldCount >= 2 * this.#limit) this.#keepFirst();
  }

  /** Selects no further key. */
  endPage(): void {
    this.#limit = Math.min(this.#limit, this.#matches);
  }

  takeSorted(): readonly Item[] {
    this.#keepFirst();
    return this.#held.splice(0);
  }

  #keepFirst(): void {
    if (this.#order === null) return;
    for (const dropped of this.#held.sort(this.#order).splice(this.#limit)) this.heldBytes -= keyValueBytes(dropped);
    this.heldCount = this.#held.length;
    this.#last = this.#held.at(-1);
  }
}

export function passesFilters({ modRevision, createRevision }: KeyValue, request: RangeRequest): boolean {
  return (
    isBetween(modRevision, request.minModRevision, request.maxModRevision) &&
    isBetween(createRevision, request.minCreateRevision, request.maxCreateRevision)
  );
}

function isBetween(revision: number, min: number, max: number): boolean {
  return revision >= min && (max === 0 || revision <= max);
}
