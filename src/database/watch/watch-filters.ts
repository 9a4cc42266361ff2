import { CairnError } from '../../base/errors.js';
import type { ItemView, VersionView } from '../../encoding/codec/versions.js';
import { Matcher, errorAtKey } from '../../encoding/json/filter/matcher.js';
import { parseFilterText } from '../../encoding/json/filter/parse-filter.js';
import type { SchedulerClock } from '../../ports/slice-scheduler.js';
import { RecordView } from '../reads/record-view.js';
import { keyOf, type Change, type ChangeKind } from './change.js';
import { FilterJobs } from './filter-jobs.js';

/**
 * Limits the total size of a node's distinct filters, counted in characters and pattern instructions. Each unit takes
 * up to 200 bytes after compilation.
 */
const MAX_FILTERS_SIZE = 2 << 20;

/** The filters of a node's watches. Watches with the same filter text share one filter and its results. */
export class WatchFilters {
  readonly #filters = new Map<string, WatchFilter>();
  readonly #filterJobs: FilterJobs;
  #size = 0;

  constructor(clock: SchedulerClock) {
    this.#filterJobs = new FilterJobs(clock);
  }

  /**
   * Throws `invalid_query`, `too_large` or `overloaded`. The caller calls `leave` on the result. `isAccepted` is that of
   * `parseFilterText`.
   */
  join(text: string, withPrevious: boolean, isAccepted = false): WatchFilter {
    const name = `${withPrevious} ${isAccepted} ${text}`;
    const filter = this.#filters.get(name) ?? this.#add(name, text, withPrevious, isAccepted);
    filter.watches++;
    return filter;
  }

  #add(name: string, text: string, withPrevious: boolean, isAccepted: boolean): WatchFilter {
    const matcher = new Matcher(parseFilterText(text, isAccepted));
    const size = text.length + matcher.instructions;
    if (this.#size + size > MAX_FILTERS_SIZE) {
      const problem = `the filters of all watches on this node are limited to ${MAX_FILTERS_SIZE} characters`;
      throw new CairnError(
        'overloaded',
        `${problem}, and this watch would bring them to ${this.#size + size}; use another node, or retry later`,
      );
    }
    const filter = new WatchFilter(matcher, withPrevious, this.#filterJobs, () => {
      this.#filters.delete(name);
      this.#size -= size;
    });
    this.#filters.set(name, filter);
    this.#size += size;
    return filter;
  }
}

/** Selects what a watch delivers. Its calls reject with `query_too_slow`. */
export class WatchFilter {
  watches = 0;
  /** The number of consecutive time quanta that this filter has used up (filter-jobs.ts). */
  fullQuanta = 0;
  readonly #matcher: Matcher;
  /** Whether the clients want the previous values, which the filter needs in any case. */
  readonly #withPrevious: boolean;
  readonly #filterJobs: FilterJobs;
  readonly #onUnused: () => void;
  readonly #events = new WeakMap<readonly Change[], Promise<readonly Change[]>>();

  constructor(matcher: Matcher, withPrevious: boolean, filterJobs: FilterJobs, onUnused: () => void) {
    this.#matcher = matcher;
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
      (item) => (isMatch(this.#matcher, item) ? item : null),
      ({ key, keyStart, keyLength }) => key.subarray(keyStart, keyStart + keyLength),
    );
  }

  #eventOf(change: Change): Change | null {
    const kind = filteredKind(this.#matcher, change);
    if (kind === null) return null;
    if (this.#withPrevious) return { ...change, kind };
    const { previous: _, ...event } = change;
    return { ...event, kind };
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
        this.#matcher.release();
        return false;
      };
      this.#filterJobs.add({ filter: this, step });
    });
  }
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
