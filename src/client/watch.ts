import { isUint8Array } from 'node:util/types';
import { immediateSuccessor, disjoint, successorOfPrefix, type KeyRange } from '../base/key-ranges.ts';
import type { Semaphore } from '../base/semaphore.ts';
import { wire, encodeRequestFrame, type ResponseFields } from '../encoding/codec/client-protocol.ts';
import { onAbort } from './abort-listeners.ts';
import { closedError, type Calls } from './calls.ts';
import type { Channel } from './connection/channel.ts';
import { CALL_OPTIONS, checkMembers } from './check-options.ts';
import type { ConsistencyFields } from './consistency.ts';
import { atCaller, DeadlineError, isWorthFailover, retryAfterMs, UnavailableError, invalid } from './errors.ts';
import { NO_BYTES, parsed, rangeItem, rawEntry, bytesOf } from './fields.ts';
import { filterText } from './filter-text.ts';
import { interruptible } from './iteration.ts';
import { keyedResult } from './keyed-result.ts';
import type { WatchOptions } from './options.ts';
import { checkNodeProjects, wireFieldsOf, type WireFields } from './projected-fields.ts';
import type { FilteredWatchOptions } from './query-types.ts';
import { rangePages } from './range.ts';
import type { RawFilteredWatchEvent, FilteredWatchEvent } from './results.ts';
import { PageLimit, PageStream, type PagedRequest } from './stream.ts';
import type { CallLimits } from './unary-call.ts';
import { WatchOutage } from './watch-outage.ts';

type Part = NonNullable<ResponseFields['watch']>;
type EventFields = NonNullable<Part['events']>[number];

interface WatchRequest extends WireFields {
  readonly ranges: readonly KeyRange[];
  /** 0: now. */
  readonly since: number;
  /** Begins with the current values of the keys. */
  readonly initial: boolean;
  /** JSON text. */
  readonly filter: string | null;
  readonly previous: boolean;
  readonly keysOnly: boolean;
  /** Also yields `progress` events. */
  readonly progress: boolean;
  readonly progressSeconds: number;
  /** The consistency of the initial state. A mirror that can't reach its source has only a stale state. */
  readonly consistency: ConsistencyFields;
  readonly onOutage: WatchOptions['onOutage'];
}

/** What a watch has received so far. A node uses this to check that it can resume the watch. */
interface Received {
  /** Aborts when the client leaves the cluster that sent the events. Null before the first page or part. */
  left: AbortSignal | null;
  /** See `Watch` in proto/client.proto. */
  timeline: string;
  lastChange: number;
}

/** Parts that the server may send ahead of the reader. */
const PARTS_AHEAD = 8;
/** By default, a node sends something every second. */
const SILENCE_MS = 5000;
const TYPES: readonly RawFilteredWatchEvent['type'][] = ['put', 'delete', 'expire', 'leave', 'state'];

/** Reads the options at once, and may throw. */
export function watchOf<Event>(
  calls: Calls,
  options: Partial<FilteredWatchOptions>,
  consistency: ConsistencyFields,
  map: (event: RawFilteredWatchEvent) => Event,
): AsyncGenerator<Event, void, undefined> {
  checkMembers(options, CALL_OPTIONS.watch, 'options');
  const { since = 0, initial = false, previous = false, keysOnly = false, progress = false } = options;
  if (since > 0 && initial)
    throw new TypeError(
      'options: since and initial cannot be combined; ' +
        'a watch begins either after a revision or with the current values',
    );
  if (previous && keysOnly)
    throw new TypeError('options: previous and keysOnly cannot be combined, because keysOnly omits all values');
  const filter = options.filter === undefined ? null : filterText(options.filter);
  const request = {
    ranges: watchedRanges(options),
    since,
    initial,
    filter,
    previous,
    keysOnly,
    progress,
    progressSeconds: options.progressSeconds ?? 1,
    consistency,
    onOutage: options.onOutage,
    ...wireFieldsOf(options),
  };
  const limits = calls.limitsOf(options);
  return interruptible(limits.signal, (signal) => requestEvents(request, { ...limits, signal }, calls), map);
}

async function* requestEvents(
  request: WatchRequest,
  limits: CallLimits,
  calls: Calls,
): AsyncGenerator<RawFilteredWatchEvent, void, undefined> {
  if (calls.isClosed) throw closedError();
  try {
    yield* watchEvents(request, limits, calls);
  } catch (error) {
    throw atCaller(error);
  }
}

/** Yields each change of the watched keys once and in order, across lost connections and failed nodes. */
async function* watchEvents(
  request: WatchRequest,
  limits: CallLimits,
  calls: Calls,
): AsyncGenerator<RawFilteredWatchEvent, void, undefined> {
  let { since } = request;
  const received: Received = { left: null, timeline: '', lastChange: 0 };
  // A range has no filter, so with one the watch itself brings the state.
  let isLive = !request.initial || request.filter === null;
  if (request.initial && isLive) {
    since = yield* state(request, received, limits, calls);
    yield markerEvent('live', since);
  }
  // The delivered keys of an incomplete revision. After a lost connection the node sends these keys again.
  const partly = new Map<string, number>();
  const parts = watchParts({ ...request, since, initial: !isLive }, received, limits, calls);
  for await (const { events, revision, live } of parts) {
    const resolved = revision ?? 0;
    if (!isLive) {
      for (const event of events ?? []) yield eventOf(event, request.keysOnly);
      isLive = live === true;
      if (isLive) yield markerEvent('live', resolved);
      continue;
    }
    for (const event of events ?? []) {
      const name = Buffer.from(event.key ?? NO_BYTES).toString('latin1');
      if (partly.get(name) === event.revision) continue;
      if ((event.revision ?? 0) > resolved) partly.set(name, event.revision ?? 0);
      yield eventOf(event, request.keysOnly);
    }
    for (const [name, at] of partly) if (at <= resolved) partly.delete(name);
    if (request.progress) yield markerEvent('progress', resolved);
  }
}

/** The entries of all ranges at one read timestamp, which it returns. */
async function* state(
  { ranges, keysOnly, consistency, fields }: WatchRequest,
  received: Received,
  limits: CallLimits,
  calls: Calls,
): AsyncGenerator<RawFilteredWatchEvent, number, undefined> {
  let at = 0;
  for (const range of ranges) {
    const rest = { reverse: false, ...consistency, everywhere: at === 0 && ranges.length > 1, limit: 0, pageItems: 0 };
    const request = { ...range, ...rest, keysOnly, at, ...(fields && { fields }) };
    for await (const { revision, items } of rangePages(request, limits, calls)) {
      received.left ??= calls.pool.cluster.left;
      received.left.throwIfAborted();
      at = revision;
      for (const item of items) {
        const { keyBytes, ...entry } = rangeItem(item);
        yield { type: 'state', keyBytes, revision: entry.revision, ...(!keysOnly && { entry }) };
      }
    }
  }
  return at;
}

/**
 * Yields the parts that nodes send. After a failure, resumes on another node: after the last complete revision, or
 * after the last key of the initial state.
 */
async function* watchParts(
  request: WatchRequest,
  received: Received,
  limits: CallLimits,
  calls: Calls,
): AsyncGenerator<Part, void, undefined> {
  const { pool, ports, resumingWatches } = calls;
  const outage = new WatchOutage(calls, limits.deadlineMs, request.onOutage);
  let { since } = request;
  /** Null when no state is left to read. */
  let stateFrom: Uint8Array | null = request.initial ? NO_BYTES : null;
  let failures = 0;
  // The first part must come within the deadline. After that the watch goes on until it is left.
  let limit = new PageLimit(limits, ports.clock);
  let hasBegun = false;
  for (;;) {
    const stream = new PageStream(pagedWatch({ ...request, since }, stateFrom, received));
    stream.isWatch = true;
    let channel: Channel | null = null;
    let hasPermit = false;
    try {
      // A new watch without `since` is sent at once, because it would miss the changes during its wait.
      if (since > 0 || failures > 0) {
        await acquire(resumingWatches, hasBegun ? null : limit, limits.signal);
        hasPermit = true;
        if (pool.isClosed) throw closedError();
      }
      if (hasBegun) limit.startAgain();
      channel = pool.ready ?? (await limit.waitFor(pool.connect()));
      received.left?.throwIfAborted();
      const { left } = pool.cluster;
      // Waking the reader for every heartbeat would be most of the cost of thousands of idle watches.
      const absorbHeartbeat = (part: Part): boolean => {
        if (part.events?.length || typeof part.timeline === 'string' || left.aborted) return false;
        if (part.stalled?.length || outage.isOngoing) return false;
        calls.refreshMap();
        since = Math.max(since, part.revision ?? 0);
        stream.consumed(PARTS_AHEAD / 2);
        limit.startAgain();
        return true;
      };
      stream.start(channel);
      for (let timeline = ''; ;) {
        limits.signal?.throwIfAborted();
        const part = await stream.next(limit);
        if (hasPermit) resumingWatches.release();
        hasPermit = false;
        left.throwIfAborted();
        calls.refreshMap();
        outage.received(part);
        if (outage.isOngoing) channel.reportStall();
        timeline = part.timeline ?? timeline;
        received.left = left;
        received.timeline = timeline;
        received.lastChange = Math.max(received.lastChange, lastChangeIn(part));
        if (!hasBegun) limit = new PageLimit({ ...limits, deadlineMs: SILENCE_MS }, ports.clock);
        hasBegun = true;
        failures = 0;
        since = Math.max(since, part.revision ?? 0);
        if (stateFrom !== null) stateFrom = stateBehind(part, stateFrom);
        stream.isRepeatable = stateFrom === null;
        if (stateFrom === null && !request.progress) stream.absorb = absorbHeartbeat;
        // A node that serves other watches is busy, not silent. Resuming this watch would only add to its load.
        limit.sharedChannel = channel;
        if (stateFrom === null) limit.quietMs = 1000 * (request.progressSeconds - 1);
        if (limit.quietMs > 0) stream.expectSilence();
        yield part;
        stream.consumed(PARTS_AHEAD / 2);
        limit.startAgain();
      }
    } catch (error) {
      if (hasPermit) resumingWatches.release();
      if (outage.hasThrown) throw error;
      if (channel?.isOutdated(error, limit.startedMs) === true) continue;
      const isLost = error instanceof UnavailableError || error instanceof DeadlineError;
      if (!isLost || pool.isClosed || (!hasBegun && limit.hasPassed)) throw error;
      if (error instanceof DeadlineError) channel?.suspect();
      if (channel !== null && isWorthFailover(error)) pool.leave(channel);
      limit.lastError = error;
      if (hasBegun) outage.failed(error);
      await unlessAborted(pool.pause(++failures, retryAfterMs(error)), limits.signal);
    } finally {
      limit.sharedChannel = null;
      limit.quietMs = 0;
      stream.stop();
    }
  }
}

/** An expiry is no write: it has a revision at which the store may have been idle, or down. */
function lastChangeIn({ events, lastChange }: Part): number {
  const write = events?.findLast(({ kind }) => kind !== wire.WatchKind.EXPIRE);
  return Math.max(lastChange ?? 0, write?.revision ?? 0);
}

function stateBehind({ events, live }: Part, from: Uint8Array): Uint8Array | null {
  const last = events?.at(-1)?.key;
  return live === true ? null : last ? immediateSuccessor(last) : from;
}

/** Waits for a permit. If the limit passes or the signal aborts, rejects and passes the permit on. */
async function acquire(permits: Semaphore, limit: PageLimit | null, signal: AbortSignal | undefined): Promise<void> {
  const acquired = permits.acquire();
  if (acquired === null) return;
  try {
    await (limit?.waitFor(acquired) ?? unlessAborted(acquired, signal));
  } catch (error) {
    void acquired.then(() => permits.release());
    throw error;
  }
}

/** Waits for `work`, but rejects as soon as the signal aborts. */
async function unlessAborted(work: Promise<void>, signal: AbortSignal | undefined): Promise<void> {
  if (signal === undefined) return work;
  signal.throwIfAborted();
  let stopListening = (): void => undefined;
  const aborted = new Promise<void>((resolve) => (stopListening = onAbort(signal, resolve)));
  await Promise.race([work, aborted]);
  stopListening();
  signal.throwIfAborted();
}

function pagedWatch(
  { ranges, since, filter, previous, keysOnly, progressSeconds, fields }: WatchRequest,
  stateFrom: Uint8Array | null,
  { timeline, lastChange }: Received,
): PagedRequest<Part> {
  const watch = {
    ranges: ranges.map(({ startKey, endKey }) => (endKey === null ? { startKey } : { startKey, endKey })),
    since,
    previous,
    keysOnly,
    credits: PARTS_AHEAD,
    ...(progressSeconds > 1 && { progressSeconds }),
    ...(timeline !== '' && { timeline, lastChange }),
    ...(filter !== null && { filter }),
    ...(fields && { fields }),
    ...(stateFrom !== null && { state: true, stateFrom }),
  };
  return {
    check: (channel) => checkNodeProjects(watch, channel),
    encode: (id) => encodeRequestFrame({ id, watch }),
    pageOf: (response) => response.watch,
    isLast: () => false,
  };
}

function markerEvent(type: 'live' | 'progress', revision: number): RawFilteredWatchEvent {
  return { type, keyBytes: NO_BYTES, revision };
}

function eventOf(fields: EventFields, keysOnly: boolean): RawFilteredWatchEvent {
  const revision = fields.revision ?? 0;
  const type = TYPES[fields.kind ?? 0] ?? 'put';
  const { previous } = fields;
  const hasValue = [wire.WatchKind.PUT, wire.WatchKind.STATE].includes(fields.kind ?? 0) && !keysOnly;
  return {
    type,
    keyBytes: Uint8Array.from(fields.key ?? NO_BYTES),
    revision,
    ...(hasValue && { entry: rawEntry({ ...fields, revision })! }),
    ...(previous && { previous: rawEntry(previous) }),
  };
}

export function parsedEvent<T>({
  type,
  keyBytes,
  revision,
  entry,
  previous,
}: RawFilteredWatchEvent): FilteredWatchEvent<T> {
  const key = Buffer.from(keyBytes.buffer, keyBytes.byteOffset, keyBytes.length).toString('utf8');
  const event: FilteredWatchEvent<T> = { type, key, keyBytes, revision };
  if (entry !== undefined) {
    const { value, expiresAt } = parsed<T>(entry);
    Object.assign(event, { value }, expiresAt && { expiresAt });
  }
  if (previous !== undefined) Object.assign(event, { previous: previous && parsed<T>(previous).value });
  return keyedResult(event);
}

const MAX_KEY_BYTES = 4096;

/** The keys that the options name. Throws a TypeError unless they name them in one way. */
function watchedRanges({ key, prefix, startKey, endKey }: WatchOptions): KeyRange[] {
  const hasRange = startKey !== undefined || endKey !== undefined;
  const ways = [key !== undefined, prefix !== undefined, hasRange].filter(Boolean).length;
  if (ways !== 1) {
    const found = ways === 0 ? 'none' : 'several';
    throw new TypeError(`options: expected one of key, prefix, or startKey and endKey; found ${found}`);
  }
  if (key !== undefined) {
    const bytes = bytesOf(key, 'options.key');
    if (bytes.length === 0 || bytes.length > MAX_KEY_BYTES) {
      const problem = `options.key: expected a key of 1 to ${MAX_KEY_BYTES} bytes, found ${bytes.length}`;
      throw invalid('invalid_key', problem);
    }
    return [{ startKey: bytes, endKey: immediateSuccessor(bytes) }];
  }
  if (prefix !== undefined) {
    const isOne = typeof prefix === 'string' || isUint8Array(prefix);
    const ranges = (isOne ? [prefix] : prefix).map((each) => {
      const bytes = bytesOf(each, 'options.prefix');
      return { startKey: bytes, endKey: successorOfPrefix(bytes) };
    });
    // One prefix may begin with another one, and `initial` reads range by range.
    return disjoint(ranges);
  }
  return [
    {
      startKey: startKey === undefined ? new Uint8Array(0) : bytesOf(startKey, 'options.startKey'),
      endKey: endKey === undefined ? null : bytesOf(endKey, 'options.endKey'),
    },
  ];
}
