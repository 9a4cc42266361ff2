import { GroupedKeys, type KeyGroups } from '../base/key-groups.ts';
import { immediateSuccessor, withinPrefix, type KeyRange } from '../base/key-ranges.ts';
import { type ResponseFields, encodeRequestFrame } from '../encoding/codec/client-protocol.ts';
import { closedError, type Calls } from './calls.ts';
import { CALL_OPTIONS, checkMembers } from './check-options.ts';
import type { Channel } from './connection/channel.ts';
import type { ConsistencyFields, GivenConsistency } from './consistency.ts';
import {
  DeadlineError,
  HistoryGoneError,
  UnavailableError,
  isWorthFailover,
  retryAfterMs,
  atCaller,
} from './errors.ts';
import { NO_BYTES, bytesOf, rangeItem, type WireItem } from './fields.ts';
import { iterate } from './iteration.ts';
import { keyedResult } from './keyed-result.ts';
import type { CountOptions, ListOptions, RangeOptions } from './options.ts';
import { checkNodeProjects, wireFieldsOf, type WireFields } from './projected-fields.ts';
import type { ListEntry, RawRangeItem } from './results.ts';
import { PageLimit, PageStream, type PagedRequest } from './stream.ts';
import type { CallLimits } from './unary-call.ts';

export interface RangeRequest extends ConsistencyFields, WireFields {
  readonly startKey: Uint8Array;
  readonly endKey: Uint8Array | null;
  readonly reverse: boolean;
  readonly keysOnly: boolean;
  /** The node counts the keys and sends none (Range in proto/client.proto). */
  readonly countOnly?: boolean;
  /** The node sends JSON lines instead of items, unless it is of a release without them. */
  readonly lines?: boolean;
  readonly groups?: KeyGroups;
  readonly at: number;
  /** The read timestamp must hold for all partitions (MultiGet in proto/client.proto). */
  readonly everywhere: boolean;
  /** 0: all. */
  readonly limit: number;
  readonly pageItems: number;
}

type Page = NonNullable<ResponseFields['rangePage']>;

/** Pages that the server may send ahead of the reader. */
const PAGES_AHEAD = 2;
/** An export reads all its lines, and as fast as the server sends them, so more pages may be in flight. */
const LINE_PAGES_AHEAD = 8;

export interface RangePart {
  /** The read timestamp that the range shows. */
  readonly revision: number;
  readonly items: readonly WireItem[];
  readonly lines: Uint8Array;
  readonly lineCount: number;
  readonly stalenessMs: number;
}

/** Checks the options that a program has given, and yields the items of their range. */
export function rangeItems(
  calls: Calls,
  options: RangeOptions,
  keysOnly: boolean,
): AsyncGenerator<RawRangeItem, void, undefined> {
  return iterate(() => {
    checkMembers(options, CALL_OPTIONS.range, 'options');
    return uncheckedRangeItems(calls, options, { keysOnly }, null);
  });
}

/** Reads a range whose bounds the client has computed. Such bounds may cross, and then select nothing. */
export function uncheckedRangeItems(
  calls: Calls,
  options: RangeOptions,
  fields: Partial<Pick<RangeRequest, 'keysOnly' | 'everywhere'>>,
  onTimestamp: ((revision: number) => void) | null,
): AsyncGenerator<RawRangeItem, void, undefined> {
  return itemsOf(options.limit === 0 ? [] : pagesOf(calls, options, fields), onTimestamp);
}

async function* itemsOf(
  pages: AsyncIterable<RangePart> | readonly RangePart[],
  onTimestamp: ((revision: number) => void) | null,
): AsyncGenerator<RawRangeItem, void, undefined> {
  for await (const { revision, items, stalenessMs } of pages) {
    onTimestamp?.(revision);
    for (const item of items) yield stalenessMs === 0 ? rangeItem(item) : { stalenessMs, ...rangeItem(item) };
  }
}

export function listEntries(calls: Calls, options: ListOptions): AsyncGenerator<ListEntry, void, undefined> {
  const { delimiter = '/', limit = Number.POSITIVE_INFINITY, ...range } = options;
  const from = bytesOf(options.prefix ?? '', 'options.prefix').length;
  const groups = { from, delimiter: bytesOf(delimiter, 'options.delimiter') };
  return entriesOf(pagesOf(calls, range, { keysOnly: true, groups }), new GroupedKeys(groups), limit);
}

async function* entriesOf(
  pages: AsyncIterable<RangePart>,
  grouped: GroupedKeys,
  limit: number,
): AsyncGenerator<ListEntry, void, undefined> {
  let left = limit;
  for await (const { items, stalenessMs } of pages) {
    const age = stalenessMs > 0 && { stalenessMs };
    for (const item of items) {
      const { keyBytes, revision } = rangeItem(item);
      const group = grouped.next(keyBytes);
      if (group === 'again') continue;
      const bytes = group ?? keyBytes;
      const key = Buffer.from(bytes).toString('utf8');
      yield keyedResult({ key, keyBytes: bytes, isGroup: group !== null, ...(group === null && { revision }), ...age });
      if (--left === 0) return;
    }
  }
}

/** The keys that the options select. */
export function boundsOf(options: CountOptions): KeyRange {
  const given: [Uint8Array, Uint8Array | null] = [
    options.startKey === undefined ? NO_BYTES : bytesOf(options.startKey, 'options.startKey'),
    options.endKey === undefined ? null : bytesOf(options.endKey, 'options.endKey'),
  ];
  const [startKey, endKey] =
    options.prefix === undefined ? given : withinPrefix(bytesOf(options.prefix, 'options.prefix'), ...given);
  return { startKey, endKey };
}

/** Reads the options at once, and may throw. */
export function pagesOf(
  calls: Calls,
  options: RangeOptions,
  fields: Partial<Pick<RangeRequest, 'keysOnly' | 'countOnly' | 'lines' | 'groups' | 'everywhere'>>,
): AsyncGenerator<RangePart, void, undefined> {
  const { startKey, endKey } = boundsOf(options);
  const request = {
    startKey,
    endKey,
    reverse: options.reverse ?? false,
    keysOnly: false,
    everywhere: false,
    at: options.at ?? 0,
    limit: options.limit ?? 0,
    pageItems: options.pageItems ?? 0,
    ...wireFieldsOf(options),
    ...fields,
  };
  const { consistency, minRevision } = options;
  return requestPages(calls, request, { consistency, minRevision }, calls.limitsOf(options));
}

/** A stale range includes the client's own writes up to the start of its loop. */
async function* requestPages(
  calls: Calls,
  request: Omit<RangeRequest, keyof ConsistencyFields>,
  consistency: GivenConsistency,
  limits: CallLimits,
): AsyncGenerator<RangePart, void, undefined> {
  if (calls.isClosed) throw closedError();
  try {
    yield* rangePages(Object.assign(request, calls.consistency.fieldsOf(consistency)), limits, calls);
  } catch (error) {
    throw atCaller(error);
  }
}

/**
 * Yields the pages of a range, all at the read timestamp of the first one. After a lost connection
 * it asks for the rest at that revision, from the last key on. If that revision has left the history
 * of the other nodes, the range waits for the stalled node that it has left.
 */
export async function* rangePages(
  request: RangeRequest,
  limits: CallLimits,
  calls: Calls,
): AsyncGenerator<RangePart, void, undefined> {
  const { pool, ports } = calls;
  const scan = calls.routeOfScan(request, request);
  let rest = request;
  let failures = 0;
  const limit = new PageLimit(limits, ports.clock);
  /** Aborts when the client leaves the cluster that the first page came from. */
  let left: AbortSignal | undefined;
  /** The stream that the range has left open at a stalled node, until another stream has a page. */
  let silent: PageStream<Page> | null = null;
  let isOnlyAtSilentNode = false;
  try {
    for (;;) {
      const stream: PageStream<Page> = isOnlyAtSilentNode ? silent! : new PageStream(pagedRange(rest));
      let channel: Channel | null = null;
      try {
        if (isOnlyAtSilentNode) {
          stream.stay();
          // The stream has not failed, so the search elsewhere uses up no attempt. The deadline limits the wait.
          failures = 0;
          silent = null;
          isOnlyAtSilentNode = false;
        } else {
          stream.isRepeatable = limits.maxAttempts > failures + 1;
          stream.prefersWaiting = ({ openedMs }) => failures + 1 >= limits.maxAttempts || openedMs > limit.startedMs;
          channel = scan.route.ready ?? (await limit.waitFor(pool.connect()));
          left?.throwIfAborted();
          stream.start(channel);
        }
        const leftNow = pool.cluster.left;
        for (;;) {
          limits.signal?.throwIfAborted();
          const page = await scan.waitFor(stream.next(limit));
          calls.refreshMap();
          left = leftNow;
          failures = 0;
          silent?.stop();
          silent = null;
          rest = remaining(rest, page);
          yield partOf(page);
          if (page.done) return;
          stream.consumed();
          limit.startAgain();
        }
      } catch (error) {
        isOnlyAtSilentNode = error instanceof HistoryGoneError && silent?.isOpen === true && left?.aborted !== true;
        if (isOnlyAtSilentNode) continue;
        if (channel?.isOutdated(error, limit.startedMs) === true && ++failures < limits.maxAttempts) continue;
        if (error instanceof DeadlineError && limit.hasPassed) channel?.suspect();
        // The node ends a range whose reader has not asked for more in a minute.
        const wasAbandoned = error instanceof DeadlineError;
        const wasRefused = error instanceof UnavailableError && error.outcome === 'not_executed';
        const mayRetry = (wasAbandoned || wasRefused) && !pool.isClosed && !limit.hasPassed;
        if (!mayRetry || ++failures >= limits.maxAttempts) throw error;
        if (stream.isOpen) silent ??= stream;
        if (wasRefused && channel !== null && isWorthFailover(error)) scan.route.leave(channel);
        limit.lastError = error;
        await limit.waitFor(pool.pause(failures, retryAfterMs(error)));
      } finally {
        if (stream !== silent) stream.stop(limit.hasPassed);
      }
    }
  } finally {
    silent?.stop();
  }
}

function partOf({ items, revision, lines, lineCount, stalenessMs }: Page): RangePart {
  return {
    items: items ?? [],
    revision: revision ?? 0,
    lines: lines ?? NO_BYTES,
    lineCount: lineCount ?? 0,
    stalenessMs: stalenessMs ?? 0,
  };
}

function pagedRange(request: RangeRequest): PagedRequest<Page> {
  const { startKey, endKey, groups, ...fields } = request;
  const grouping = groups && { delimiter: groups.delimiter, groupFrom: groups.from };
  const credits = request.lines === true ? LINE_PAGES_AHEAD : PAGES_AHEAD;
  const range = { ...fields, ...grouping, startKey, credits };
  return {
    check: (channel) => checkNodeProjects(range, channel),
    encode: (id) => encodeRequestFrame({ id, range: endKey === null ? range : { ...range, endKey } }),
    pageOf: ({ rangePage }) => rangePage,
    isLast: ({ done }) => done === true,
  };
}

function remaining(request: RangeRequest, page: Page): RangeRequest {
  const revision = page.revision ?? 0;
  const last = page.lineCount ? page.lastKey : page.items?.at(-1)?.key;
  if (!last) return { ...request, at: revision };
  const limit = request.limit === 0 ? 0 : request.limit - (page.lineCount || page.items!.length);
  if (request.reverse) return { ...request, at: revision, limit, endKey: last.slice() };
  return { ...request, at: revision, limit, startKey: immediateSuccessor(last) };
}
