// The workers of a queue all ask for the first match at once. With a query each, all would select the same key, and all
// but one would lose it and ask again.
//
// So the calls that wait at the same time share one query, which gives each call another key and passes over the keys
// that earlier calls are still updating. Workers' filters differ in a bound such as the current time. A query therefore
// takes the widest filter, and each call gets the first result that matches its own filter.
//
// A call whose matches are all being updated waits for the end of one of those updates, which may change the order.
// A query begins after all its calls have arrived, so a call gets no key only if no key has matched at that time.

import { CairnError, errorOrThrow } from '../../base/errors.ts';
import { MAX_LIMIT } from '../../encoding/json/query/request.ts';
import { includes, filterShapeOf } from '../../encoding/json/filter/inclusion.ts';
import type { Revision } from '../../base/times.ts';
import type { Caller } from '../../ports/admission-queue.ts';
import type { Clock } from '../../ports/clock.ts';
import type { UpdateOne } from '../commands/command.ts';
import { keyName } from '../commands/key.ts';
import { isAbandoned } from '../commands/parts.ts';
import type { QueryOptions } from '../queries/query-options.ts';
import { parseMatchPage, type Match } from './match-page.ts';
import type { Service } from './service.ts';

/** Bounds the time for which the main thread hands out the results of one query. */
const MAX_CALLS_OF_QUERY = 256;
/** A query that times out before it has examined this many keys has been waiting, for example for a leader. */
const MIN_KEYS_OF_SLOW_QUERY = 1000;

/** Other calls pass over the key until the selection is disposed. */
export interface Selected extends Disposable {
  readonly key: Uint8Array | null;
  readonly readTimestamp: Revision;
}

interface Waiter extends PromiseWithResolvers<Selected> {
  readonly call: UpdateOne;
  /** The call does not search again after this time. */
  readonly endMs: number;
}

interface Taken {
  /** The names of the selected keys. */
  readonly names: Set<string>;
  /** The calls that search again when one of these keys is released. */
  readonly blocked: Waiter[];
}

export class FirstMatches {
  readonly #service: Pick<Service, 'query'>;
  readonly #clock: Clock;
  readonly #timeoutMs: number;
  /** The calls that wait for the next query of each kind. A kind is listed for as long as its queries run. */
  readonly #waiting = new Map<string, Waiter[]>();
  /** By the prefix of the calls. */
  readonly #taken = new Map<string, Taken>();

  constructor(service: Pick<Service, 'query'>, clock: Clock, timeoutMs: number) {
    this.#service = service;
    this.#clock = clock;
    this.#timeoutMs = Math.ceil(timeoutMs);
  }

  select(call: UpdateOne, endMs: number): Promise<Selected> {
    const waiter = { call, endMs, ...Promise.withResolvers<Selected>() };
    this.#enqueue(waiter, filterShapeOf(call.request.query.filter));
    return waiter.promise;
  }

  /** Calls with the same `filterName` may share a query. */
  #enqueue(waiter: Waiter, filterName = waiter.call.request.filterText): void {
    const { user, request } = waiter.call;
    const { prefix, sort } = request.query;
    const paths = sort.map(({ path, isDescending }) => (isDescending ? '-' : '+') + path.canonical);
    const kind = JSON.stringify([user, prefix, paths, filterName]);
    const waiting = this.#waiting.getOrInsertComputed(kind, () => {
      void this.#queryUntilIdle(kind);
      return [];
    });
    waiting.push(waiter);
  }

  async #queryUntilIdle(kind: string): Promise<void> {
    for (;;) {
      // The calls that arrive in this turn of the event loop join the query.
      await new Promise<void>((resolve) => this.#clock.defer(resolve));
      const waiters = this.#waiting.get(kind)!.splice(0, MAX_CALLS_OF_QUERY);
      if (waiters.length === 0) return void this.#waiting.delete(kind);
      const widest = waiters.reduce((best, each) => (isWider(each, best) ? each : best));
      const { served = [], others = [] } = Object.groupBy(waiters, (each) =>
        isWider(widest, each) ? 'served' : 'others',
      );
      for (const each of others) this.#enqueue(each);
      await this.#query(widest.call, served).catch((error: unknown) => served.forEach(({ reject }) => reject(error)));
    }
  }

  async #query({ request: { query, filterText }, user }: UpdateOne, waiters: readonly Waiter[]): Promise<void> {
    const { prefix } = query;
    // The page may still show a key whose update ends during the query.
    const takenBefore = new Set(this.#taken.get(prefix)?.names);
    const limit = Math.min(takenBefore.size + waiters.length, MAX_LIMIT);
    const progress: QueryOptions['progress'] = { read: null };
    const options = {
      caller: new SharedCaller(waiters),
      progress,
      isAdmin: () => false,
      ...(user !== undefined && { user }),
    };
    const json = await this.#service
      .query({ ...query, limit, timeoutMs: this.#timeoutMs }, options)
      .catch((error: unknown) => {
        throw searchError(errorOrThrow(error), progress.read?.json.examined ?? 0);
      });
    const { matches, hasMore, readTimestamp } = parseMatchPage(json, 0, (text, value) => ({
      value: text.bytes.subarray(text.start(value), text.end(value)),
    }));
    const taken = takenBefore.union(this.#taken.get(prefix)?.names ?? takenBefore);
    const free = new Set(matches.filter(({ key }) => !taken.has(keyName(key))));
    for (const waiter of waiters) {
      const { request } = waiter.call;
      const matcher = request.filterText === filterText ? null : request.matcher;
      const isMatch = ({ value }: Match): boolean => matcher?.matches(value!, 0, value!.length) ?? true;
      const match = free.values().find(isMatch);
      if (match !== undefined) {
        free.delete(match);
        waiter.resolve(this.#take(prefix, match.key, readTimestamp));
      } else if (hasMore && (matcher !== null || waiter !== waiters[0])) this.#enqueue(waiter);
      else if (matches.some(isMatch)) this.#block(waiter, matches.values().filter(isMatch));
      else waiter.resolve({ key: null, readTimestamp, [Symbol.dispose]: () => {} });
    }
  }

  /** The call cannot take any of its `matches`. Their updates may fail or leave them matching, so it may not end either. */
  #block(waiter: Waiter, matches: IteratorObject<Match>): void {
    const taken = this.#taken.get(waiter.call.request.query.prefix);
    if (taken !== undefined && matches.every(({ key }) => taken.names.has(keyName(key)))) taken.blocked.push(waiter);
    else this.#searchAgain(waiter);
  }

  #searchAgain(waiter: Waiter): void {
    if (this.#clock.monotonicMs() >= waiter.endMs) waiter.reject(matchesKeptTaken());
    else this.#enqueue(waiter, filterShapeOf(waiter.call.request.query.filter));
  }

  #take(prefix: string, key: Uint8Array, readTimestamp: Revision): Selected {
    const name = keyName(key);
    const { names, blocked } = this.#taken.getOrInsertComputed(prefix, () => ({ names: new Set(), blocked: [] }));
    names.add(name);
    const release = (): void => {
      names.delete(name);
      if (names.size === 0) this.#taken.delete(prefix);
      for (const waiter of blocked.splice(0)) this.#searchAgain(waiter);
    };
    return { key, readTimestamp, [Symbol.dispose]: release };
  }
}

export function matchesKeptTaken(): CairnError {
  return new CairnError('overloaded', 'nothing was updated, because other writes kept taking the first match; retry');
}

/** It is a class, because V8 keeps the getter of an object literal, and with it all calls, until a full collection. */
class SharedCaller implements Caller {
  readonly #waiters: readonly Waiter[];

  constructor(waiters: readonly Waiter[]) {
    this.#waiters = waiters;
  }

  get isOpen(): boolean {
    return this.#waiters.some(({ call }) => !isAbandoned(call));
  }
}

/** Clients retry `unavailable`, but not `query_too_slow`, whose usual remedy is a member that the call does not have. */
function searchError(error: CairnError, examined: number): CairnError {
  const { code, extra = {} } = error;
  if (code !== 'query_too_slow' || typeof extra['timeoutMs'] !== 'number') return error;
  const problem = `nothing was updated, because the search did not end within ${extra['timeoutMs']} ms`;
  return examined < MIN_KEYS_OF_SLOW_QUERY
    ? new CairnError('unavailable', `${problem}; retry`)
    : new CairnError(code, `${problem}; create an index, or choose a longer prefix`, { extra });
}

function isWider(a: Waiter, b: Waiter): boolean {
  return includes(a.call.request.query.filter, b.call.request.query.filter);
}
