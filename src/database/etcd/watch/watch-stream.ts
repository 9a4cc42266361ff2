// One call of etcd's service Watch: it creates and cancels watchers, and reports their progress.
//
// etcd's Go client matches `created` responses to its requests by their order. It joins fragments in one buffer for the
// whole stream, so no other response may come between them. After a reconnect, it resumes each watcher from the last
// event or progress response. So progress must be below no event that was sent, and below every event still to come.

import { compareBytes } from '../../../base/bytes.ts';
import { CairnError, errorOrThrow } from '../../../base/errors.ts';
import { immediateSuccessor, type KeyRange } from '../../../base/key-ranges.ts';
import { Semaphore } from '../../../base/semaphore.ts';
import type { Revision } from '../../../base/times.ts';
import type {
  KeySpan,
  WatchCreateRequest,
  WatchRequest,
  WatchResponse,
} from '../../../encoding/codec/etcd-messages.ts';
import { decodeEtcd, type Fields } from '../../../encoding/codec/etcd-protocol.ts';
import type { Timer } from '../../../ports/clock.ts';
import { Slice } from '../../../ports/slice.ts';
import type { Engine } from '../../../storage/engine/engine.ts';
import { isOneKey, isOpenEnded, STATE_KEY, userRangeOf } from '../../commands/etcd/layout.ts';
import type { Service } from '../../service/service.ts';
import type { Change } from '../../watch/change.ts';
import type { Watch } from '../../watch/watch.ts';
import type { Watches } from '../../watch/watches.ts';
import type { EtcdKeyspace, Position } from '../keyspace.ts';
import type { RequestHandler, ResponseStream } from '../streams.ts';
import { EventSender, pauseOrThrow } from './events.ts';
import { Passes } from './passes.ts';
import { MAX_PERIODS_AT_ONCE, type QuietPeriods } from './quiet-periods.ts';
import type { QuietPeriod } from './quiet-rows.ts';
import { Watcher } from './watcher.ts';

export interface WatchStreamOptions {
  readonly watches: Watches;
  readonly quietPeriods: QuietPeriods;
  readonly keyspace: EtcdKeyspace;
  readonly engine: Pick<Engine, 'history'>;
  /** Checks the user's rights. */
  readonly service: Pick<Service, 'openWatch'>;
}

const PROGRESS_NOTIFY_MS = 5000;
/** The id in the response to a rejected create request, and in progress for all watchers. */
const NO_WATCH_ID = -1;
/** In etcd, the first write has this revision. A start revision up to here means "from the beginning". */
const FIRST_ETCD_WRITE = 2;
const SMALLEST_KEY = Uint8Array.of(0);

// Clients compare these texts.
const EMPTY_RANGE = 'mvcc: watcher range is empty';
const DUPLICATE_ID = 'mvcc: duplicate watch ID provided on the WatchStream';
export const PERMISSION_DENIED = 'rpc error: code = PermissionDenied desc = etcdserver: permission denied';

export class EtcdWatchStream implements RequestHandler<WatchRequest> {
  readonly #options: WatchStreamOptions;
  readonly #stream: ResponseStream<WatchResponse>;
  readonly #events: EventSender;
  readonly #passes: Passes;
  /** Requests and periodic progress are handled one at a time. */
  readonly #handling = new Semaphore(1);
  /** Only the holder sends responses. */
  readonly #sending = new Semaphore(1);
  #timer: Timer;
  #nextId = 0;
  #positionRevision: Revision = 0;
  /** No import had the keyspace closed at this revision. */
  #openRevision: Revision = 0;
  #owesProgress = false;
  #isClosed = false;

  constructor(options: WatchStreamOptions, stream: ResponseStream<WatchResponse>) {
    this.#options = options;
    this.#stream = stream;
    this.#events = new EventSender(options.watches, stream);
    this.#passes = new Passes(options.watches, {
      deliver: (watcher, changes) => this.#sending.run(() => this.#deliver(watcher, changes)),
      cancel: (watcher, error) => this.#sending.run(() => this.#cancel(watcher, error)),
      skipQuiet: (watchers, floor) => this.#skipQuiet(watchers, floor),
      fail: this.#fail,
    });
    options.quietPeriods.add(this.#passes.watchers);
    this.#timer = this.#scheduleNotify();
  }

  /** As in etcd, an unknown request and the cancellation of an unknown id have no response. */
  receive({ createRequest, cancelRequest, progressRequest }: WatchRequest): Promise<void> | null {
    if (createRequest) return this.#handle(() => this.#create(createRequest));
    if (progressRequest) return this.#handle(() => this.#reportProgress());
    const watcher = cancelRequest && this.#passes.watchers.get(cancelRequest.watchId);
    return watcher ? this.#cancelInTurn(watcher, null) : null;
  }

  requestsEnded(): void {
    // The watchers continue until the client ends the call.
  }

  close(): void {
    this.#isClosed = true;
    this.#timer.cancel();
    this.#passes.close();
    this.#options.quietPeriods.remove(this.#passes.watchers);
  }

  #handle(task: () => Promise<void>): Promise<void> {
    return this.#handling.run(task).catch(this.#fail);
  }

  readonly #fail = (error: unknown): void => {
    const failure = errorOrThrow(error);
    if (this.#isClosed) return;
    this.close();
    this.#stream.end(failure);
  };

  /** The highest revision of the keyspace that this stream has seen. */
  get #revision(): Revision {
    return Math.max(this.#positionRevision, this.#events.revision);
  }

  async #send(response: Fields<WatchResponse>): Promise<void> {
    if (this.#isClosed) return;
    this.#stream.send({ header: { revision: this.#revision }, ...response });
    await this.#stream.whenWritable();
  }

  #position(kind: 'latest' | 'stale' | 'heartbeat'): Promise<Position> {
    const { keyspace } = this.#options;
    return this.#retried(() =>
      kind === 'heartbeat' ? keyspace.heartbeat() : keyspace.position(kind === 'stale' && keyspace.group.isCurrent),
    );
  }

  /** Waits for a leader. The protocol ends the stream earlier if the client requires a leader. */
  async #retried<T>(attempt: () => Promise<T>): Promise<T> {
    const { watches } = this.#options;
    for (;;) {
      try {
        return await attempt();
      } catch (error) {
        const failure = errorOrThrow(error);
        if (failure.code !== 'unavailable' || this.#isClosed) throw failure;
        await pauseOrThrow(failure, watches.clock);
      }
    }
  }

  #observe({ revision }: Position): void {
    this.#positionRevision = Math.max(this.#positionRevision, revision);
  }

  /** Rejects if an import that began at or before `revision` is unfinished (rule etcd-imports-are-exclusive). */
  async #requireOpen(revision: Revision): Promise<void> {
    const { keyspace } = this.#options;
    const { appliedRevision } = keyspace.group;
    const isOpenHere = revision <= appliedRevision && (await keyspace.readablePosition()) !== null;
    this.#openRevision = isOpenHere ? appliedRevision : (await this.#position('latest')).revision;
  }

  // --- Creating and cancelling watchers.

  async #create(request: WatchCreateRequest): Promise<void> {
    const { keyspace, engine } = this.#options;
    await keyspace.whenUsable();
    await keyspace.requirePromotedReplica();
    // The watch opens first, so that a local replica keeps all changes after the position in memory.
    const opened = await this.#open(request);
    try {
      let position = await this.#position('latest');
      const startsNow = typeof opened !== 'string' && request.startRevision === 0;
      if (startsNow && position.revision < engine.history.floor) position = await this.#position('heartbeat');
      this.#observe(position);
      let { startRevision } = request;
      const wantsAll = typeof opened !== 'string' && startRevision > 0 && startRevision <= FIRST_ETCD_WRITE;
      if (wantsAll && (await this.#wasEnabledAt(position.compactRevision, opened)))
        startRevision = position.compactRevision + 1;
      await this.#sending.run(() =>
        typeof opened === 'string'
          ? this.#send({ watchId: NO_WATCH_ID, created: true, canceled: true, cancelReason: opened })
          : this.#start(opened, request, startRevision, position),
      );
    } catch (error) {
      if (typeof opened !== 'string') opened.close();
      throw error;
    }
  }

  /** Whether this revision has created the keyspace, and is still in the history. A Compact or an import comes later. */
  async #wasEnabledAt(revision: Revision, watch: Watch): Promise<boolean> {
    const { watches } = this.#options;
    while (watches.etcd.resolve() < revision) {
      if (watch.isClosed || this.#isClosed) return false;
      await watches.whenResolved(watch.topic, revision);
    }
    const ranges = [{ startKey: STATE_KEY.bytes, endKey: immediateSuccessor(STATE_KEY.bytes) }];
    const keys = { ranges, partitions: watches.etcd.partitions, withPrevious: true };
    try {
      const list = await this.#retried(() => watches.etcd.read(keys, revision - 1, revision, () => this.#isClosed));
      return list.changes[0]?.previous === null;
    } catch (error) {
      if (errorOrThrow(error).code === 'history_gone') return false;
      throw error;
    }
  }

  /** Resolves with a cancel reason if the request is rejected. */
  async #open({ key, rangeEnd, watchId, prevKv }: WatchCreateRequest): Promise<Watch | string> {
    const span = { key: key.length === 0 ? SMALLEST_KEY : key, rangeEnd };
    if (!isOneKey(span) && !isOpenEnded(span) && compareBytes(span.key, rangeEnd) >= 0) return EMPTY_RANGE;
    if (watchId !== 0 && this.#passes.watchers.has(watchId)) return DUPLICATE_ID;
    if (watchId === NO_WATCH_ID || Math.abs(watchId) >= Number.MAX_SAFE_INTEGER) {
      return `invalid watch ID: it must not be -1, and its absolute value must be below ${Number.MAX_SAFE_INTEGER}`;
    }
    const options = { ranges: [watchedRangeOf(span)], since: 0, withState: false, withPrevious: prevKv, isEtcd: true };
    return this.#options.service.openWatch(options).catch((error: unknown) => this.#cancelReasonOf(error));
  }

  /** Throws an error that concerns the whole stream. */
  #cancelReasonOf(error: unknown): string {
    const { code, message } = errorOrThrow(error);
    if (code === 'forbidden') return PERMISSION_DENIED;
    if (code !== 'overloaded') throw error;
    this.#stream.reportFailure?.(error);
    return message;
  }

  async #start(
    watch: Watch,
    request: WatchCreateRequest,
    startRevision: Revision,
    { compactRevision }: Position,
  ): Promise<void> {
    if (this.#isClosed) return watch.close();
    const watchId = request.watchId === 0 ? this.#unusedId() : request.watchId;
    if (startRevision !== 0 && startRevision < compactRevision) {
      watch.close();
      await this.#send({ watchId, created: true });
      return this.#send({ watchId, canceled: true, compactRevision });
    }
    const watcher = new Watcher(watchId, watch, startRevision === 0 ? this.#revision : startRevision - 1, request);
    this.#passes.add(watcher, watcher.since < this.#revision);
    watch.onRefused = (refusal) => void this.#cancelInTurn(watcher, refusal);
    await this.#send({ watchId, created: true });
    if (watch.refusal !== null) await this.#cancel(watcher, watch.refusal);
  }

  #unusedId(): number {
    while (this.#passes.watchers.has(this.#nextId)) this.#nextId++;
    return this.#nextId++;
  }

  async #deliver(watcher: Watcher, changes: readonly Change[]): Promise<void> {
    this.#options.keyspace.requireUsable();
    const newest = changes.reduce((highest, { revision }) => Math.max(highest, revision), 0);
    if (newest > this.#openRevision) await this.#requireOpen(newest);
    const error = (await this.#events.send(watcher, changes).catch(errorOrThrow)) ?? watcher.watch.refusal;
    // The cancellation must be the next response, because it makes the client discard incomplete fragments.
    if (error instanceof CairnError) await this.#cancel(watcher, error);
  }

  async #skipQuiet(watchers: readonly Watcher[], floor: Revision): Promise<void> {
    for (let first = 0; first < watchers.length; first += MAX_PERIODS_AT_ONCE) {
      const batch = watchers.slice(first, first + MAX_PERIODS_AT_ONCE);
      const periods = await this.#retried(() => this.#options.quietPeriods.find(batch, floor));
      for (const [i, watcher] of batch.entries()) {
        const period = periods[i];
        if (!period) continue;
        if (watcher.after < period.after) await this.#sending.run(() => this.#sendOpening(watcher, period));
        watcher.after = floor;
      }
    }
  }

  async #sendOpening(watcher: Watcher, { after: revision, opening }: QuietPeriod): Promise<void> {
    if (!opening || watcher.watch.isClosed) return;
    const { events } = decodeEtcd('WatchResponse', Buffer.from(opening, 'base64'));
    this.#events.revision = Math.max(this.#events.revision, revision);
    watcher.sentEvents(revision);
    await this.#send({ header: { revision }, watchId: watcher.id, events });
  }

  #cancelInTurn(watcher: Watcher, error: CairnError | null): Promise<void> {
    return this.#sending.run(() => this.#cancel(watcher, error)).catch(this.#fail);
  }

  /** Never rejects: a failure ends the stream before a progress response can pass the watcher's missing events. */
  async #cancel(watcher: Watcher, error: CairnError | null): Promise<void> {
    if (!this.#passes.remove(watcher)) return;
    try {
      await this.#send({ watchId: watcher.id, canceled: true, ...(error && (await this.#explain(error))) });
    } catch (failure) {
      this.#fail(failure);
    }
  }

  /** A Range and a new watcher can both use the `compact_revision` that this reports. */
  async #explain(error: CairnError): Promise<Fields<WatchResponse>> {
    if (error.code !== 'history_gone') return { cancelReason: this.#cancelReasonOf(error) };
    const first = Number(error.extra?.['minRevision'] ?? this.#revision) + 1;
    let position = await this.#position('stale');
    if (position.revision < first) position = await this.#position('heartbeat');
    const { revision } = position;
    const compactRevision = Math.max(Math.min(first, revision), position.compactRevision);
    return { header: { revision }, compactRevision, cancelReason: error.extra?.['isSkipped'] ? error.message : '' };
  }

  // --- Progress.

  /** Runs `report` when all events up to `#revision` have been sent. */
  async #whileLevel(kind: 'latest' | 'stale', report: () => Promise<void>): Promise<void> {
    this.#observe(await this.#position(kind));
    await this.#passes.whileLevel(this.#revision, () => this.#sending.run(report));
  }

  /** The response is postponed while a watcher starts in the future, because that watcher would resume too early. */
  #reportProgress(): Promise<void> {
    return this.#whileLevel('latest', async () => {
      this.#owesProgress = [...this.#passes.watchers.values()].some(({ since }) => since > this.#revision);
      if (!this.#owesProgress) await this.#send({ watchId: NO_WATCH_ID });
    });
  }

  #scheduleNotify(): Timer {
    return this.#options.watches.clock.setTimer(PROGRESS_NOTIFY_MS, () => void this.#handle(() => this.#notify()));
  }

  async #notify(): Promise<void> {
    if (this.#isClosed) return;
    this.#timer = this.#scheduleNotify();
    const { keyspace } = this.#options;
    await keyspace.whenUsable();
    if (keyspace.group.isCurrent && this.#passes.watchers.size > 0) await this.#requireOpen(this.#openRevision);
    if (this.#owesProgress) await this.#reportProgress();
    const watchers = [...this.#passes.watchers.values()].filter(({ wantsProgress }) => wantsProgress);
    if (watchers.length === 0) return;
    await this.#whileLevel('stale', async () => {
      const slice = new Slice(this.#options.watches.clock);
      for (const watcher of watchers) {
        const { id, hasSentEvents, since, watch } = watcher;
        watcher.hasSentEvents = false;
        if (!hasSentEvents && since <= this.#revision && !watch.isClosed) await this.#send({ watchId: id });
        if (slice.step()) await slice.turn();
      }
    });
  }
}

/** A span of overlong keys has no user keys. It becomes one key that cannot exist, because a watch needs a range. */
function watchedRangeOf(span: KeySpan): KeyRange {
  const { startKey, endKey } = userRangeOf(span);
  return { startKey, endKey: compareBytes(startKey, endKey!) < 0 ? endKey : immediateSuccessor(startKey) };
}
