// A collector reduces the candidates of a plan to a page of items, or to groups. The node that received the
// query, other nodes and workers all run the same collectors. The receiving node merges their results.

import { ByteWriter } from '../../encoding/codec/items/byte-writer.ts';
import type { ItemView } from '../../encoding/codec/versions.ts';
import { Matcher, errorAtKey } from '../../encoding/json/filter/matcher.ts';
import {
  invert,
  isCut,
  MAX_ORDER_KEY_BYTES,
  MIN_CUT_KEY_BYTES,
  sortValueOf,
  uncutKey,
  writeSortKey,
} from '../../encoding/json/filter/order-key.ts';
import { PathReader } from '../../encoding/json/filter/path-reader.ts';
import type { PathValues } from '../../encoding/json/filter/path-values.ts';
import { Accumulator } from '../../encoding/json/query/accumulator.ts';
import { Projection } from '../../encoding/json/query/projection.ts';
import type { AggregateRequest, AnyRequest, QueryRequest } from '../../encoding/json/query/request.ts';
import type { TimeSlice } from '../../ports/slice.ts';
import { BestItems } from './best-items.ts';
import type { GroupSink, Plan, Sink } from './plan.ts';
import { keyDirectionOf, RankView, type Order, type Rank } from './rank.ts';
import { SizeCollector } from './size-collector.ts';

/** One page of a request by one plan, as plain data. */
export interface Task {
  readonly request: AnyRequest;
  readonly plan: Plan;
  /** The last rank of the previous page. */
  readonly after: Rank | null;
}

interface Collects extends Sink {
  /** The items of the page, or the values in all groups. */
  readonly count: number;
  /** About the size of the partial result. */
  readonly bytes: number;
  /** Returns the partial result, for `merge` of another collector of the task. Only groups can go on after this. */
  partial(): Uint8Array;
  /** Merges a small chunk of a partial result from offset `at`, and returns the offset of the rest. */
  merge(partial: Uint8Array, at: number): number;
}

/** Groups of this size take about 0.1 ms. */
const GROUPS_AT_ONCE_BYTES = 1024;

export type Collector = PageCollector | GroupCollector | SizeCollector;

/** `bound` is that of the collector into which this one will be merged. */
export function collectorOf({ request, plan, after }: Task, bound: Rank | null = null): Collector {
  if (request.kind === 'query') return new PageCollector(request, plan.order, after, bound);
  return request.sizes === undefined ? new GroupCollector(request) : new SizeCollector(request.prefix, request.sizes);
}

export async function mergePartial(collector: Collector, partial: Uint8Array, slice: TimeSlice): Promise<void> {
  for (let at = 0; at < partial.length;) {
    if (slice.step()) await slice.turn();
    at = collector.merge(partial, at);
  }
}

/** One pass over a value matches the filter, and finds the sort fields. */
interface Matching {
  readonly matcher: Matcher;
  readonly sortFields: readonly PathValues[];
}

function matchingOf(request: QueryRequest, order: Order): Matching {
  const reader = new PathReader();
  const sortFields = order.map(({ path }) => reader.add(path));
  return { matcher: new Matcher(request.filter, reader, request.ordersTimes === true), sortFields };
}

export class PageCollector implements Collects {
  examined = 0;
  readonly items: BestItems;
  readonly #request: QueryRequest;
  /** Null until a value must be matched. Index rows often prove all matches of a page. */
  #matching: Matching | null = null;
  readonly #projection: Projection | null;
  readonly #order: Order;
  readonly #keyDirection: 1 | -1;
  readonly #after: RankView | null;
  readonly #rank = new RankView();

  constructor(request: QueryRequest, order: Order, after: Rank | null, bound: Rank | null) {
    this.#request = request;
    this.#projection = request.fields === undefined ? null : new Projection(request.fields);
    this.#order = order;
    this.#keyDirection = keyDirectionOf(order);
    this.#after = after === null ? null : RankView.of(after);
    if (order.length > 0) this.#rank.fields = Buffer.allocUnsafe(order.length * MAX_ORDER_KEY_BYTES);
    this.items = new BestItems(request.limit, this.#keyDirection, bound);
  }

  get bound(): Rank | null {
    return this.items.bound;
  }

  get room(): number {
    return this.#request.limit - this.items.count;
  }

  get count(): number {
    return this.items.count;
  }

  get bytes(): number {
    return this.items.bytes;
  }

  offer(item: ItemView): boolean {
    const { items } = this;
    const rank = this.#rank;
    rank.key = item.key;
    rank.keyStart = item.keyStart;
    rank.keyLength = item.keyLength;
    // In the order of keys, the rank is known without a look at the value.
    if (this.#order.length === 0 && !items.admits(rank)) return false;
    this.examined++;
    const { matcher, sortFields } = (this.#matching ??= matchingOf(this.#request, this.#order));
    const isMatch = matches(matcher, item);
    return !isMatch || (this.#writeFields(sortFields) && this.#keep(item, rank));
  }

  offerMatch(item: ItemView, rank: RankView): boolean {
    if (this.#order.length === 0 && !this.items.admits(rank)) return false;
    this.examined++;
    return this.#keep(item, rank);
  }

  partial(): Uint8Array {
    return this.items.partial();
  }

  merge(partial: Uint8Array, at: number): number {
    return this.items.merge(partial, at);
  }

  /** Completes the rank of the value that was matched last. Returns false if the page certainly does not admit it. */
  #writeFields(sortFields: readonly PathValues[]): boolean {
    const rank = this.#rank;
    const ordersTimes = this.#request.ordersTimes === true;
    rank.fieldsLength = 0;
    for (let i = 0; i < sortFields.length; i++) {
      const { isDescending, isExact } = this.#order[i]!;
      const values = sortFields[i]!;
      const start = rank.fieldsLength;
      const value = values.hasArray ? sortValueOf(values, isDescending) : values.count - 1;
      const end = (rank.fieldsLength = writeSortKey(values, value, rank.fields, start, ordersTimes));
      const mayBeCut = isExact === true && end - start > MIN_CUT_KEY_BYTES;
      // The length identifies a cut string without a search for its end.
      const needsUncutKey = mayBeCut && (end - start === MAX_ORDER_KEY_BYTES || isCut(rank.fields, start));
      if (isDescending) invert(rank.fields, start, end);
      if (!needsUncutKey) continue;
      // The cut key excludes most values, which saves copying them.
      if (!this.items.admits(rank)) return false;
      const key = uncutKey(values.bytes, values.start(value), values.end(value));
      if (isDescending) invert(key, 0, key.length);
      rank.appendUncut(key, sortFields.length - i - 1);
    }
    return true;
  }

  #keep(item: ItemView, rank: RankView): boolean {
    const { items } = this;
    if (this.#after !== null && rank.compare(this.#after, this.#keyDirection) <= 0) return true;
    if (!items.admits(rank)) return false;
    // The rank comes from the whole value, so the sort paths need not be among the projected paths.
    items.add(rank, this.#projection === null ? item : this.#projection.ofItem(item), this.#request.keysOnly);
    return items.admits(rank);
  }
}

export class GroupCollector implements Collects {
  examined = 0;
  readonly bound = null;
  readonly room = Infinity;
  readonly groups: GroupSink;
  readonly #reader = new PathReader();
  readonly #groups: Accumulator;
  readonly #matcher: Matcher;

  constructor(request: AggregateRequest) {
    const reader = this.#reader;
    this.#groups = new Accumulator(request, reader);
    this.groups = {
      valuesOf: (path) => reader.add(path),
      addValues: () => {
        this.examined++;
        this.#groups.add();
      },
    };
    this.#matcher = new Matcher(request.filter, reader, request.ordersTimes === true);
  }

  get count(): number {
    return this.#groups.count;
  }

  get bytes(): number {
    return this.#groups.bytes;
  }

  offer(item: ItemView): boolean {
    this.examined++;
    if (matches(this.#matcher, item)) this.#groups.add();
    return true;
  }

  offerMatch({ bytes, start, length }: ItemView): boolean {
    this.examined++;
    this.#reader.read(bytes, start, start + length);
    this.#groups.add();
    return true;
  }

  partial(): Uint8Array {
    return this.#groups.takePartial();
  }

  merge(partial: Uint8Array, at: number): number {
    return this.#groups.merge(partial, at, GROUPS_AT_ONCE_BYTES);
  }

  /** As `partial`, for the main thread. */
  async slicedPartial(slice: TimeSlice): Promise<Uint8Array> {
    const writer = new ByteWriter(this.bytes);
    for (let next: number | null = 0; next !== null;) {
      if (slice.step()) await slice.turn();
      next = this.#groups.writePartial(writer, next, GROUPS_AT_ONCE_BYTES);
    }
    return writer.view();
  }

  /** The groups with commas between them, and text before and behind them. */
  async json(before: string, behind: string, slice: TimeSlice): Promise<Uint8Array> {
    const writer = new ByteWriter(before.length + this.bytes + behind.length);
    writer.utf8(before);
    let separator = '';
    for (const text of this.#groups.groupTexts()) {
      if (text !== null) {
        writer.utf8(separator + text);
        separator = ',';
      }
      if (slice.step()) await slice.turn();
    }
    writer.utf8(behind);
    return writer.view();
  }
}

/** Raw values never match. */
export function matches(matcher: Matcher, item: ItemView): boolean {
  try {
    return item.contentType === '' && matcher.matches(item.bytes, item.start, item.start + item.length);
  } catch (error) {
    throw errorAtKey(error, item.key.subarray(item.keyStart, item.keyStart + item.keyLength), item.revision);
  }
}
