import { compareBytes } from '../../../base/bytes.js';
import { SORT_ORDER, SORT_TARGET, type KeyValue, type RangeRequest } from '../../../encoding/codec/etcd-messages.js';
import { copyKeyValue } from './layout.js';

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

/** A page in key order ends after this size, and reports `more`. Kubernetes asks for 10,000 objects of any size. */
export const MAX_PAGE_BYTES = 64 << 20;

export function keyValueBytes({ key, value }: KeyValue): number {
  return OVERHEAD_BYTES + key.length + value.length;
}

export function isValidSort({ sortOrder, sortTarget }: RangeRequest): boolean {
  return sortOrder >= SORT_ORDER.none && sortOrder <= SORT_ORDER.descend && sortTarget in ORDERS;
}

export function needsValues({ countOnly, keysOnly, sortTarget }: RangeRequest): boolean {
  return !countOnly && (!keysOnly || sortTarget === SORT_TARGET.value);
}

/** Applies the filters, the order and the limit of a Range to its keys. It holds at most twice the limit. */
export class Selection {
  /** The number of keys that were added. As in etcd, this includes keys that the filters remove. */
  count = 0;
  /** The size of the keys and values that it holds. */
  bytes = 0;
  readonly #request: RangeRequest;
  #limit: number;
  /** Null if the keys are added in the requested order. */
  readonly #order: Order | null;
  readonly #kvs: KeyValue[] = [];
  #matches = 0;

  constructor(request: RangeRequest) {
    const { limit, sortOrder, sortTarget } = request;
    const ascending = ORDERS[sortTarget]!;
    this.#request = request;
    this.#limit = limit > 0 ? limit : Infinity;
    if (sortOrder === SORT_ORDER.descend) this.#order = (a, b) => ascending(b, a);
    else this.#order = sortTarget === SORT_TARGET.key ? null : ascending;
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

  /** Call it in ascending order of keys. It copies what it keeps. */
  add(found: KeyValue): void {
    this.count++;
    if (this.wanted === 0 || !passesFilters(found, this.#request)) return;
    this.#matches++;
    const isPage = this.#order === null && this.#request.limit > 0;
    if (isPage && this.bytes >= MAX_PAGE_BYTES) this.#limit = this.#kvs.length;
    const copy = copyKeyValue(found, needsValues(this.#request));
    this.bytes += keyValueBytes(copy);
    if (this.#kvs.push(copy) >= 2 * this.#limit) this.#keepFirst();
  }

  finish(): { readonly kvs: readonly KeyValue[]; readonly more: boolean } {
    const first = this.#sorted().slice(0, this.#limit);
    const dropsValues = this.#request.keysOnly && needsValues(this.#request);
    const kvs = dropsValues ? first.map((each) => copyKeyValue(each, false)) : first;
    return { kvs, more: this.#matches > this.#limit };
  }

  #sorted(): KeyValue[] {
    return this.#order === null ? this.#kvs : this.#kvs.sort(this.#order);
  }

  #keepFirst(): void {
    for (const dropped of this.#sorted().splice(this.#limit)) this.bytes -= keyValueBytes(dropped);
  }
}

function passesFilters({ modRevision, createRevision }: KeyValue, request: RangeRequest): boolean {
  return (
    isBetween(modRevision, request.minModRevision, request.maxModRevision) &&
    isBetween(createRevision, request.minCreateRevision, request.maxCreateRevision)
  );
}

function isBetween(revision: number, min: number, max: number): boolean {
  return revision >= min && (max === 0 || revision <= max);
}
