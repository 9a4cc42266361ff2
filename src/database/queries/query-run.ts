import { startsWith } from '../../base/bytes.ts';
import { prefixRange, type KeyRange } from '../../base/key-ranges.ts';
import { CairnError } from '../../base/errors.ts';
import { partitionOfRange } from '../../base/placement.ts';
import type { Principal } from '../../base/principal.ts';
import type { ExplanationJson, IndexDefinitionJson, PlanJson } from '../../base/query-json.ts';
import type { Revision } from '../../base/times.ts';
import { requireFeature, type Features } from '../../base/versions.ts';
import { timeBoundsOf } from '../../encoding/json/filter/filter.ts';
import { partsOfSpelling } from '../../encoding/json/filter/time.ts';
import type { Group } from '../../replication/groups/group.ts';
import type { AnyRequest, QueryRequest } from '../../encoding/json/query/request.ts';
import { succeedsWithin } from '../../ports/backoff.ts';
import { DiskError } from '../../ports/disk.ts';
import type { TimeSlice } from '../../ports/slice.ts';
import { spaceOf, USER_DATA } from '../../storage/lsm/row-key.ts';
import type { Indexes } from '../indexes/indexes.ts';
import { readAt, type TimestampPins } from '../reads/timestamp-pins.ts';
import type { PinnedTimestamp } from '../reads/timestamps/read-timestamps.ts';
import { AdaptiveRead } from './adaptive-read.ts';
import type { BestItems } from './best-items.ts';
import { GroupCollector, type PageCollector, type Task } from './collector.ts';
import { PointQuery, type PointQueryOptions } from './index-reads/point-query.ts';
import { PageRead, type RunningQuery, type PageReadOptions } from './page-read.ts';
import { planJsonOf, type Plan, type Planning } from './plan.ts';
import { pointPlanOf } from './planner/point-plan.ts';
import {
  decodeQueryCursor,
  encodeQueryCursor,
  rankAmongInstants,
  wrapQueryCursor,
  type QueryCursor,
} from './query-cursor.ts';
import type { QueryOptions } from './query-options.ts';
import { CancellableSlice, type QuerySlices } from './query-slices.ts';
import type { Order, Rank } from './rank.ts';
import { SizeCollector } from './size-collector.ts';

export interface QueryRunOptions extends Omit<PageReadOptions, 'gate'>, Pick<PointQueryOptions, 'gate'> {
  readonly indexes: Pick<Indexes, 'known' | 'isWhole' | 'ordersTimesFrom'>;
  readonly features: Features;
  readonly timestamps: TimestampPins;
  readonly slices: QuerySlices;
  readonly allPartitions: readonly number[];
}

/** A query that has timed out waits this long for a suggested index. */
const SUGGESTION_MS = 500;
/** `explain` runs a query for at most this long. */
const MAX_TRIAL_MS = 1000;

/** One request of a client: it pins a read timestamp, has the page planned and read, and answers. */
export class QueryRun implements RunningQuery {
  readonly user: Principal | undefined;
  readonly slice: TimeSlice;
  readonly #options: QueryRunOptions;
  /** It gets `ordersTimes` when the read timestamp is known. */
  #request: AnyRequest;
  readonly #client: QueryOptions;
  readonly #cursor: QueryCursor | null;
  readonly #range: KeyRange;
  readonly #partitions: readonly number[];
  #pointQuery: PointQuery | null = null;
  #planning: Planning | null = null;
  #page: AdaptiveRead | null = null;
  #ending: CairnError | null = null;
  #isAnswered = false;
  #reject: ((error: CairnError) => void) | null = null;

  /** Throws `invalid_cursor`. */
  constructor(options: QueryRunOptions, request: AnyRequest, client: QueryOptions) {
    this.user = client.user;
    this.slice = options.slices.slice();
    this.#options = options;
    this.#request = request;
    this.#client = client;
    this.#cursor =
      request.kind === 'query' && request.cursor !== null ? decodeQueryCursor(request.cursor, request) : null;
    this.#range = prefixRange(request.prefix);
    const { startKey, endKey } = this.#range;
    const only = partitionOfRange(startKey, endKey, options.allPartitions.length);
    this.#partitions = only < 0 ? options.allPartitions : [only];
  }

  /**
   * The JSON of the answer. A queued query reads nothing until it is `admitted`, but gets its read timestamp meanwhile.
   * A whole burst thus shares a few round trips to the leaders.
   */
  answer(admitted: Promise<unknown> | null): Promise<Uint8Array> {
    const at = this.#cursor?.revision || (this.#request.at ?? this.#client.readTimestamp ?? 0);
    return new Promise((resolve, reject) => {
      this.#reject = reject;
      readAt(this.#options, at, this.#partitions, async (timestamp) => {
        if (admitted !== null) await admitted;
        if (this.#ordersTimesAt(timestamp.revision)) this.#request = { ...this.#request, ordersTimes: true };
        if (this.#request.ordersTimes) this.#client.onOrdersTimes?.();
        const pointQuery = (this.#pointQuery = this.#pointQueryAt(timestamp));
        const page = pointQuery === null ? null : await pointQuery.read();
        const answer = page === null ? await this.#answerAt(timestamp) : this.#pointAnswer(page, timestamp.revision);
        timestamp.release();
        return answer;
      }).then(resolve, (error: Error) => {
        // If the query was ended from outside, the code that ended it sends the response.
        if (error !== this.#ending) reject(error);
      });
    });
  }

  /** Rejects the answer at once, whatever the query waits for. */
  end(reason: CairnError): void {
    this.#stop(reason);
    this.#isAnswered = true;
    this.#reject?.(reason);
  }

  /** Stops the query, and rejects it after the planner has briefly looked for an index to suggest. */
  async timeOut(): Promise<void> {
    const { timeoutMs } = this.#request;
    const { clock, stats } = this.#options;
    stats.timeouts++;
    const suggesting = this.#suggestion();
    const plain = tooSlow(timeoutMs, null);
    this.#stop(plain);
    const timer = clock.setTimer(SUGGESTION_MS, () => this.end(plain));
    this.end(tooSlow(timeoutMs, await suggesting));
    timer.cancel();
  }

  check(): void {
    if (this.#ending !== null) throw this.#ending;
    if (this.#client.caller?.isOpen === false)
      throw new CairnError('unavailable', 'the query was cancelled, because the client has disconnected');
    const refusal = this.#client.refusal?.() ?? null;
    if (refusal !== null) throw refusal;
    this.#client.memory?.growTo(this.#page?.bytes ?? 0);
  }

  #stop(reason: CairnError): void {
    this.#ending ??= reason;
    this.#page?.close();
  }

  /**
   * Pins its own timestamp, as the query's pin is released meanwhile. Many queries may time out at once, so
   * the cursors of its sample need a reservation.
   */
  async #suggestion(): Promise<IndexDefinitionJson | null> {
    const { engine, planner } = this.#options;
    const planning = this.#planning;
    if (planning === null || planning.revision < engine.history.floor) return null;
    const pin = engine.history.pin(planning.revision);
    const spaces = planning.groups.map(({ replicaId }) => spaceOf(replicaId, USER_DATA));
    const reservation = engine.seekMemory.reserve({ ...this.#range, spaces, reverse: false }, 'query', SUGGESTION_MS);
    try {
      await reservation?.granted;
      return await planner.suggest(planning);
    } catch (error) {
      if (error instanceof CairnError || error instanceof DiskError) return null;
      throw error;
    } finally {
      reservation?.release();
      pin.release();
    }
  }

  /** All pages of a snapshot have the order of its first page (rule one-order-of-times). Throws `not_implemented`. */
  #ordersTimesAt(revision: Revision): boolean {
    const { indexes, features } = this.#options;
    const cursor = this.#cursor;
    if (cursor?.ordersTimes === undefined) {
      if (cursor !== null && cursor.revision > 0) return false;
      if (revision >= indexes.ordersTimesFrom) return true;
      // Text would be hours off for a bound with an offset, so such a query does without the text indexes.
      if (timeBoundsOf(this.#request.filter).every(({ spelling }) => partsOfSpelling(spelling).offsetMinutes === 0))
        return false;
    }
    requireFeature(features, 'ordered-times', cursor?.ordersTimes ? 'this cursor' : 'a bound with an offset');
    return true;
  }

  /** Returns null if the request needs the planner. */
  #pointQueryAt(timestamp: PinnedTimestamp): PointQuery | null {
    const { indexes } = this.#options;
    const plan = this.#request.kind === 'query' ? pointPlanOf(this.#request, this.#range, indexes.known) : null;
    if (plan === null || this.#client.keyOrder !== undefined) return null;
    this.check();
    return new PointQuery(this.#options, plan, this, timestamp, this.#partitions);
  }

  #pointAnswer({ items, examined }: PageCollector, revision: Revision): Uint8Array {
    const { stats } = this.#options;
    this.check();
    stats.byIndex++;
    stats.examined += examined;
    const json = { index: this.#pointQuery!.indexName, sortsInMemory: false, examined };
    if (this.#client.progress) this.#client.progress.read = { json };
    return this.#pageJson(items, [], revision, json);
  }

  async #answerAt(timestamp: PinnedTimestamp): Promise<Uint8Array> {
    const { planner, stats } = this.#options;
    const request = this.#request;
    const unreadable = new Set<string>();
    const planning = (this.#planning = this.#planningAt(timestamp, unreadable));
    this.check();
    if (request.explain) return Buffer.from(JSON.stringify(await this.#explain(planning, timestamp)));
    for (;;) {
      const plan = await planner.choose(planning);
      try {
        return await this.#answerBy(plan, timestamp);
      } catch (error) {
        const isUnreadable = error instanceof CairnError && error.code === 'index_refused';
        if (!isUnreadable || plan.index === null || unreadable.has(plan.index.name)) throw error;
        for (const { name } of plan.index.union?.indexes ?? [plan.index]) unreadable.add(name);
        stats.replans++;
      }
    }
  }

  #planningAt({ revision, indexes }: PinnedTimestamp, unreadable: ReadonlySet<string>): Planning {
    const partitions = this.#partitions;
    const groups: Group[] = [];
    for (const partition of partitions) {
      const group = this.#options.host.groups[partition]!;
      if (group.isPresent && !group.awaitsRepair && group.appliedIndex >= indexes.get(partition)!) groups.push(group);
    }
    const { maySee } = this.#client;
    return {
      request: this.#request,
      order: this.#order(),
      revision,
      partitions,
      groups,
      maySee,
      unreadable,
      hasTooManyRows: this.#pointQuery?.hasTooManyRows ?? false,
      slice: new CancellableSlice(this.slice, () => (this.#isAnswered ? this.#ending : null)),
    };
  }

  /** Null if the plan may choose it. */
  #order(): Order | null {
    const request = this.#request;
    if (request.kind === 'aggregate' || this.#client.keyOrder !== undefined) return [];
    return this.#cursor?.order ?? (request.sort.length > 0 || request.usesAfter ? request.sort : null);
  }

  /** The rank after which the page begins. */
  #after(): Rank | null {
    const key = this.#client.keyOrder?.afterKey;
    if (key) return { fields: new Uint8Array(0), key };
    return this.#cursor && (this.#request.ordersTimes ? rankAmongInstants(this.#cursor) : this.#cursor.after);
  }

  async #answerBy(plan: Plan, timestamp: PinnedTimestamp): Promise<Uint8Array> {
    const { stats } = this.#options;
    const page = this.#pageBy(plan, timestamp);
    const collector = await page.read();
    this.check();
    if (page.plan.index === null) stats.byScan++;
    else stats.byIndex++;
    const { revision } = timestamp;
    if (collector instanceof SizeCollector) return Buffer.from(JSON.stringify(collector.report(revision)));
    // A change of plan depends on the keys of other prefixes, and so does the number of keys that each plan examines.
    const isHidden = plan.isTentative === true && this.#client.isAdmin?.() === false;
    const json = isHidden ? { ...planJsonOf(plan, this.#request), examined: collector.count } : page.json;
    if (collector instanceof GroupCollector) {
      return collector.json('{"groups":[', endOf(revision, null, json), this.slice);
    }
    return this.#pageJson(collector.items, plan.order, revision, json);
  }

  #pageBy(plan: Plan, timestamp: PinnedTimestamp): AdaptiveRead {
    const task = { request: this.#request, plan, after: this.#after() };
    const open = (attempt: Task): PageRead => new PageRead(this.#options, this, attempt, timestamp);
    this.#page = new AdaptiveRead(this.#options.clock, task, this.#partitions, open);
    if (this.#client.progress) this.#client.progress.read = this.#page;
    return this.#page;
  }

  /** Only a read shows what a shared index costs, so an administrator's `explain` runs such a query briefly. */
  async #explain(planning: Planning, timestamp: PinnedTimestamp): Promise<ExplanationJson> {
    const { planner, indexes, clock } = this.#options;
    const { plan, ...reasons } = await planner.explain(planning);
    const { startKey } = this.#range;
    const isShared = indexes.known.some(
      ({ prefix }) => prefix.length < startKey.length && startsWith(startKey, prefix),
    );
    if (!isShared || this.#client.isAdmin?.() === false) return { plan: planJsonOf(plan, this.#request), ...reasons };
    const page = this.#pageBy(plan, timestamp);
    const isComplete = await succeedsWithin(clock, page.read(), Math.min(MAX_TRIAL_MS, this.#request.timeoutMs / 4));
    page.close();
    return {
      plan: { ...page.json, indexRows: page.indexRows, ...(!isComplete && { isPartial: true }) },
      ...reasons,
    };
  }

  #pageJson(items: BestItems, order: Order, revision: Revision, plan: PlanJson): Uint8Array {
    return items.json('{"items":[', endOf(revision, this.#cursorBehind(items, order, revision), plan));
  }

  /** A full page always has a cursor, because finding out whether an item follows might mean reading all keys. */
  #cursorBehind(items: BestItems, order: Order, revision: Revision): string | null {
    if (items.bound === null) return null;
    const request = this.#request as QueryRequest;
    const cursor = encodeQueryCursor({ revision, order, after: items.lastRank }, request);
    return wrapQueryCursor(cursor, request);
  }
}

function tooSlow(timeoutMs: number, suggestedIndex: IndexDefinitionJson | null): CairnError {
  const remedy = suggestedIndex === null ? 'choose a longer prefix' : 'create the suggested index';
  const text = `the query took longer than its timeout of ${timeoutMs / 1000} s; ${remedy}, or raise "timeout"`;
  return new CairnError('query_too_slow', text, {
    extra: { timeoutMs, ...(suggestedIndex !== null && { suggestedIndex }) },
  });
}

/** The rest of an answer behind its last item or group. */
function endOf(revision: Revision, cursor: string | null, plan: PlanJson): string {
  const cursorMember = cursor === null ? '' : `,"cursor":"${cursor}"`;
  return `],"revision":${revision}${cursorMember},"plan":${JSON.stringify(plan)}}`;
}
