import { copyBytes } from '../../base/bytes.ts';
import { CairnError } from '../../base/errors.ts';
import type { ItemView, VersionView } from '../../encoding/codec/versions.ts';
import { Matcher, errorAtKey } from '../../encoding/json/filter/matcher.ts';
import { parseFilterText } from '../../encoding/json/filter/parse-filter.ts';
import type { Path } from '../../encoding/json/filter/path.ts';
import { Projection } from '../../encoding/json/query/projection.ts';
import type { SchedulerClock } from '../../ports/slice-scheduler.ts';
import { recordContentType, recordPayloadStart } from '../../storage/lsm/record.ts';
import { RecordView } from '../reads/record-view.ts';
import { keyOf, type Change, type ChangeKind } from './change.ts';
import { FilterJobs } from './filter-jobs.ts';

/**
 * Limits the total size of a node's distinct filters and fields, counted in characters and pattern instructions. Each
 * unit takes up to 200 bytes after compilation.
 */
const MAX_FILTERS_SIZE = 2 << 20;

/** The filters of a node's watches. Watches with the same filter text and fields share one filter and its results. */
export class WatchFilters {
  readonly #filters = new Map<string, WatchFilter>();
  readonly #filterJobs: FilterJobs;
  #size = 0;

  constructor(clock: SchedulerClock) {
    this.#filterJobs = new FilterJobs(clock);
  }

  /**
   * Throws `invalid_query`, `too_large` or `overloaded`. The caller calls `leave` on the result. `isAccepted` is that of
   * `parseFilterText`. `text` is null for a watch that has only fields.
   */
  join(text: string | null, withPrevious: boolean, isAccepted = false, fields?: readonly Path[]): WatchFilter {
    // The order and the spelling of the paths do not change the result.
    const paths = fields?.map(({ canonical }) => canonical).sort();
    const name = JSON.stringify([withPrevious, isAccepted, text, paths]);
    const filter = this.#filters.get(name) ?? this.#add(name, text, withPrevious, isAccepted, fields);
    filter.watches++;
    return filter;
  }

  #add(
    name: string,
    text: string | null,
    withPrevious: boolean,
    isAccepted: boolean,
    fields?: readonly Path[],
  ): WatchFilter {
    const matcher = text === null ? null : new Matcher(parseFilterText(text, isAccepted));
    const fieldsSize = fields?.reduce((sum, { canonical }) => sum + canonical.length, 0) ?? 0;
    const size = (text?.length ?? 0) + (matcher?.instructions ?? 0) + fieldsSize;
    if (this.#size + size > MAX_FILTERS_SIZE) {
      const problem = `the filters and fields of all watches on this node are limited to ${MAX_FILTERS_SIZE} characters`;
      throw new CairnError(
        'overloaded',
        `${problem}, and this watch would bring them to ${this.#size + size}; use another node, or retry later`,
      );
    }
    const projection = fields === undefined ? null : new Projection(fields);
    const filter = new WatchFilter(matcher, projection, withPrevious, this.#filterJobs, () => {
      this.#filters.delete(name);
      this.#size -= size;
    });
    this.#filters.set(name, filter);
    this.#size += size;
    return filter;
  }
}

/** Selects what a watch delivers: first the values that match, and then their fields. Its calls reject with `query_too_slow`. */
export class WatchFilter {
  watches = 0;
  /** The number of consecutive time quanta that this filter has used up (filter-jobs.ts). */
  fullQuanta = 0;
  readonly #matcher: Matcher | null;
  readonly #projection: Projection | null;
  /** Whether the clients want the previous values, which the matcher needs in any case. */
  readonly #withPrevious: boolean;
  readonly #filterJobs: FilterJobs;
  readonly #onUnused: () => void;
  readonly #events = new WeakMap<readonly Change[], Promise<readonly Change[]>>();

  constructor(
    matcher: Matcher | null,
    projection: Projection | null,
    withPrevious: boolean,
    filterJobs: FilterJobs,
    onUnused: () => void,
  ) {
    this.#matcher = matcher;
    this.#projection = projection;
    this.#withPrevious = withPrevious;
    this.#filterJobs = filterJobs;
    this.#onUnused = onUnused;
  }

  leave(): void {
    if (--this.watches === 0) this.#onUnused();
  }

  /** Returns the events that remain after filtering. The result is cached by the identity of `changes`. */
  events(changes: readonly Change[]): Promise<readonly Change[]> {
    let events = this.#events.get(changes);
    if (events === undefined) {
      events = this.#select(changes, (change) => this.#eventOf(change), keyOf);
      this.#events.set(changes, events);
    }
    return events;
  }

  /** Resolves with the matching items. The items' bytes must stay valid until the promise settles. */
  items(items: readonly ItemView[]): Promise<readonly ItemView[]> {
    return this.#select(
      items,
      (item) => this.#itemOf(item),
      ({ key, keyStart, keyLength }) => key.subarray(keyStart, keyStart + keyLength),
    );
  }

  #itemOf(item: ItemView): ItemView | null {
    if (this.#matcher !== null && !isMatch(this.#matcher, item)) return null;
    if (this.#projection === null) return item;
    const projected = this.#projection.ofItem(item);
    // The next item overwrites the projection's output.
    return projected === item ? item : { ...projected, bytes: copyBytes(projected.bytes, 0, projected.length) };
  }

  #eventOf(change: Change): Change | null {
    const kind = this.#matcher === null ? change.kind : filteredKind(this.#matcher, change);
    if (kind === null) return null;
    const { previous: _, ...withoutPrevious } = change;
    const event = { ...(this.#withPrevious ? change : withoutPrevious), kind };
    return this.#projection === null ? event : projectedChange(event, this.#projection);
  }

  #select<T extends { readonly revision: number }>(
    all: readonly T[],
    pick: (each: T) => T | null,
    key: (each: T) => Uint8Array,
  ): Promise<readonly T[]> {
    return new Promise((resolve, reject) => {
      const picked: T[] = [];
      let next = 0;
      const step = (): boolean => {
        const each = this.watches > 0 ? all[next++] : undefined;
        try {
          const result = each && pick(each);
          if (result) picked.push(result);
          if (each !== undefined && next < all.length) return true;
          resolve(picked);
        } catch (error) {
          reject(errorAtKey(error, key(each!), each!.revision));
        }
        // An idle filter must not keep a large value in memory.
        this.#matcher?.release();
        this.#projection?.release();
        return false;
      };
      this.#filterJobs.add({ filter: this, step });
    });
  }
}

/** Returns a change with a new record, which has the original header. The result refers to no whole JSON value. */
function projectedChange(change: Change, projection: Projection): Change {
  const { kind, bytes, keyLength, recordStart, recordLength } = change;
  const previous = change.previous && { previous: projection.ofVersion(change.previous) };
  if (kind === 'put' && recordContentType(bytes, recordStart) !== '') return { ...change, ...previous };
  const parts = [keyOf(change)];
  if (kind === 'put') {
    const valueStart = recordPayloadStart(bytes, recordStart, recordLength);
    const json = projection.apply(bytes, valueStart, recordStart + recordLength);
    parts.push(bytes.subarray(recordStart, valueStart), json.view());
  }
  const copy = Buffer.concat(parts);
  const record = { recordStart: keyLength, recordLength: copy.length - keyLength };
  return { ...change, ...previous, bytes: copy, keyStart: 0, ...record };
}

const written = new RecordView();

/** Raw values never match, even if their bytes are JSON. Throws `query_too_slow`. */
function isMatch(matcher: Matcher, { bytes, start, length, contentType }: VersionView): boolean {
  return contentType === '' && matcher.matches(bytes, start, start + length);
}

/**
 * Returns the event that a filtered watch gets for a change, or null. The change must have its `previous`.
 * So the result does not depend on earlier deliveries, and any node can resume from any revision (rule
 * filtered-watches-match). Throws `query_too_slow`.
 */
function filteredKind(matcher: Matcher, change: Change): ChangeKind | null {
  const { kind, bytes, recordStart, recordLength, revision, previous } = change;
  if (kind === 'put') {
    written.set(bytes, recordStart, recordLength, revision);
    if (isMatch(matcher, written)) return 'put';
  }
  const hasMatched = previous?.contentType === '' && matcher.matches(previous.value, 0, previous.value.length);
  if (!hasMatched) return null;
  return kind === 'put' ? 'leave' : kind;
}
