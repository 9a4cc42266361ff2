// A feed is a stored watch that the cluster itself delivers to another system, and that continues when any one node
// fails. So the definitions and the checkpoints are cluster settings, the delivery is a singleton job, and every node
// retains the history after each checkpoint. This file joins them. Until the first feed exists, nothing here runs or
// has a timer.
//
// A mirror runs no feed. The feeds of a fenced source keep their checkpoints, and continue after its promotion.
import type { Identity } from '../../database/access/identity.ts';
import { CairnError, errorOrThrow } from '../../base/errors.ts';
import { singletonJob, type SingletonJob } from '../../replication/cluster/jobs.ts';
import { RpcEndpoint } from '../../replication/cluster/leader-rpc.ts';
import type { Versioned } from '../../replication/cluster/settings.ts';
import { StoredHolds, type StoredConsumer } from '../../database/watch/consumer.ts';
import { FEED_CHECKPOINTS, lagMs, positionOf } from './checkpoints.ts';
import { FEED_DEFINITIONS, feedNamed, type Feed, type FeedRequest, type FeedStart, type Halt } from './definition.ts';
import { controlled, FeedEdits, noFeed, type Stored } from './feed-edits.ts';
import { FeedRuns } from './feed-runs.ts';
import { FEEDS_RPC, type FeedsRequest, type FeedsResponse } from './requests.ts';
import { feedStatusOf, type FeedCounters, type FeedStatus } from './status.ts';
import type { FeedsContext, FeedsOptions } from './context.ts';
import { DEFAULT_FEED_TUNING } from './tuning.ts';

export interface PutFeed extends Omit<Stored, 'feed'> {
  readonly status: FeedStatus;
}

/** The job's plan is constant, so that editing a feed does not restart the job. */
const PLAN: Versioned = { epoch: 1 };
/** A status request waits this long for the job owner, and then falls back to the stored checkpoints. */
const CALL_TIMEOUT_MS = 1000;
/**
 * After a start, a node retains history of any age for this share of the age limit: about 15 minutes. A cluster that
 * was shut down for days has missed no change, but its first compaction would otherwise lose all feeds.
 */
const START_SHARE = 0.01;
const SUSPENDED: Halt = {
  state: 'paused',
  error: 'this cluster is a mirror, so its feeds wait for a promotion; create the feed on the source',
};

/**
 * The feeds of the cluster, as one node sees them. In all methods, `by` is the calling user, or null for an anonymous
 * caller.
 */
export class Feeds {
  job!: SingletonJob<Versioned, FeedRuns, FeedsResponse>;
  readonly #context: FeedsContext;
  readonly #edits: FeedEdits;
  readonly #holds: StoredHolds;
  /** The monotonic time from which the age limit of the retention holds applies. */
  readonly #limitedFromMs: number;
  readonly #rpc: RpcEndpoint<FeedsRequest, FeedsResponse>;
  /** By the id of the feed. */
  readonly #counters = new Map<string, FeedCounters>();
  #phase: 'opened' | 'without feeds' | 'with job' | 'closed' = 'opened';

  private constructor(context: FeedsContext) {
    this.#context = context;
    this.#edits = new FeedEdits(context);
    this.#holds = new StoredHolds(context, context.tuning);
    this.#limitedFromMs = context.clock.monotonicMs() + START_SHARE * context.tuning.historyMs;
    this.#rpc = new RpcEndpoint(context, FEEDS_RPC, CALL_TIMEOUT_MS, (request) => this.#handle(request));
  }

  static async open(options: FeedsOptions): Promise<Feeds> {
    const { settings } = options;
    let opened: Feeds | null = null;
    const onChanged = (): void => {
      if (opened !== null) opened.#reconcile();
    };
    const definitions = await settings.open(FEED_DEFINITIONS, onChanged);
    const checkpoints = await settings.open(FEED_CHECKPOINTS);
    const tuning = { ...DEFAULT_FEED_TUNING, ...options.tuning?.feeds };
    const feeds = new Feeds({ ...options, definitions, checkpoints, tuning });
    feeds.job = await singletonJob<Versioned, FeedRuns, FeedsResponse>(options, settings, {
      name: 'feeds',
      wanted: () => (feeds.#all.length > 0 && !settings.role.isMirror ? PLAN : null),
      run: () => new FeedRuns({ ...feeds.#context, countersOf: (feed) => feeds.#countersOf(feed) }),
      canRunHere: () => feeds.#mustBeAllowed(),
      status: (runs) => feeds.#report(runs),
      isFailing: (response) => response.feeds.some(({ error }) => error !== null),
      call: (nodeId, request, timeoutMs) => feeds.#rpc.call(nodeId, request, timeoutMs),
      probeIntervalMs: tuning.probeMs,
    });
    opened = feeds;
    return feeds;
  }

  /** Adds the retention holds, so it must be called before `Consumers.start`. */
  start(): void {
    this.#phase = 'without feeds';
    this.#reconcile();
  }

  close(): void {
    this.#phase = 'closed';
    this.job.close();
  }

  /** The entries of this node's `--feed-allow`. */
  get allowed(): readonly string[] {
    return this.#context.sinks.allowed;
  }

  /** Creates a feed, or changes its sink and `maxBytes`. */
  async put(by: Identity | null, name: string, request: FeedRequest): Promise<PutFeed> {
    this.#context.settings.refuseOnMirror('a feed');
    const { feed, isNew, secret } = await this.#edits.put(by, name, request);
    return { isNew, secret, status: await this.#status(feed) };
  }

  async pause(by: Identity | null, name: string): Promise<FeedStatus> {
    return this.#status(await this.#edits.pause(by, name));
  }

  pauseOfDeletedUser(user: string): Promise<void> {
    return this.#edits.pauseOfDeletedUser(user);
  }

  /** Continues from the checkpoint. With `since` or `initial` it begins a new run instead. */
  async resume(by: Identity | null, name: string, start: FeedStart = {}): Promise<FeedStatus> {
    this.#context.settings.refuseOnMirror('a feed');
    return this.#status(await this.#edits.resume(by, name, start));
  }

  /** Skips the batch that the feed is retrying, if the batch has this id. Only the job owner has the batch. */
  async skip(by: Identity | null, name: string, batchId: string): Promise<FeedStatus> {
    const { settings, requestTimeoutMs } = this.#context;
    settings.refuseOnMirror('a feed');
    const feed = controlled(by, name, feedNamed(await this.#context.definitions.read(), name));
    if (this.#owner === null) throw noOwner();
    const request = { kind: 'skip', feedId: feed.id, batchId } as const;
    return this.#statusOf(feed, await this.#rpc.call(this.#owner, request, requestTimeoutMs));
  }

  delete(by: Identity | null, name: string): Promise<void> {
    return this.#edits.delete(by, name);
  }

  /** All feeds, in the order of their names. */
  async list(): Promise<FeedStatus[]> {
    const feeds = (await this.#context.definitions.read())?.feeds ?? [];
    const owner = feeds.length > 0 ? await this.#askOwner() : null;
    return feeds.map((feed) => this.#statusOf(feed, owner));
  }

  async get(name: string): Promise<FeedStatus> {
    const feed = feedNamed(await this.#context.definitions.read(), name);
    if (feed === null) throw noFeed(name);
    return this.#status(feed);
  }

  /** The status of all feeds from local state, without a request to the job owner. */
  get known(): FeedStatus[] {
    const runs = this.job.assignment?.run;
    const owner = runs ? this.#report(runs) : null;
    return this.#all.map((feed) => this.#statusOf(feed, owner));
  }

  get counters(): readonly Readonly<FeedCounters>[] {
    return this.#all.map((feed) => this.#countersOf(feed));
  }

  get #all(): readonly Feed[] {
    return this.#context.definitions.current?.feeds ?? [];
  }

  get #owner(): string | null {
    const { host } = this.#context;
    return this.job.namedOwner ?? host.leaderOf(host.meta);
  }

  async #handle(request: FeedsRequest): Promise<FeedsResponse> {
    if (request.kind !== 'skip') return (await this.job.handle(request)) ?? this.#report(null);
    const runs = this.job.assignment?.run;
    if (!runs) throw noOwner();
    await runs.skip(request);
    return this.#report(runs);
  }

  /** Brings the holds and the job in line with the definitions. */
  #reconcile(): void {
    if (this.#phase === 'opened' || this.#phase === 'closed') return;
    const feeds = this.#all;
    this.#holds.update(feeds.map((feed) => this.#consumerOf(feed)));
    for (const id of this.#counters.keys()) if (!feeds.some((feed) => feed.id === id)) this.#counters.delete(id);
    if (this.#phase === 'with job') this.job.reconcile();
    else if (feeds.length > 0) {
      this.#phase = 'with job';
      this.job.start();
    }
    this.job.assignment?.run?.reconcile();
  }

  /** The retention hold follows the stored checkpoint, because the next owner resumes there. */
  #consumerOf(feed: Feed): StoredConsumer {
    const { host, clock, logger, checkpoints } = this.#context;
    const { historyMs } = this.#context.tuning;
    const graceMs = (): number => this.#limitedFromMs - clock.monotonicMs();
    return {
      name: `feed ${feed.name}`,
      runId: `${feed.id}/${feed.run}`,
      checkpoint: () => (feed.halt?.state === 'lost' ? null : positionOf(feed, checkpoints.current?.feeds).revision),
      isWithinLimit: (revision) => lagMs({ revision }, host.now()) <= historyMs || graceMs() > 0,
      warnOfLag(behindMs) {
        const lostInSeconds = Math.round(Math.max(historyMs - behindMs, graceMs()) / 1000);
        const text =
          "a feed is far behind, so the nodes keep the old versions of all keys: repair the feed's sink, " +
          'or resume or delete the feed';
        logger.warn({ feed: feed.name, lagSeconds: Math.round(behindMs / 1000), lostInSeconds }, text);
      },
    };
  }

  /** Rejects unless this node may use all sinks. Each node has its own allow list and mounts. */
  async #mustBeAllowed(): Promise<void> {
    for (const { halt, sink } of this.#all) if (halt === null) await this.#context.sinks.check(sink);
  }

  #countersOf({ id, name }: Feed): FeedCounters {
    const counters = this.#counters.getOrInsert(id, {
      name,
      batches: 0,
      changes: 0,
      bytes: 0,
      failures: 0,
      skipped: 0,
    });
    return counters;
  }

  #report(runs: FeedRuns | null): FeedsResponse {
    return { node: this.#context.nodeId, feeds: runs?.reports ?? [] };
  }

  async #status(feed: Feed): Promise<FeedStatus> {
    return this.#statusOf(feed, await this.#askOwner());
  }

  #statusOf(feed: Feed, owner: FeedsResponse | null): FeedStatus {
    const { host, settings, checkpoints } = this.#context;
    const shown = settings.role.isMirror ? { ...feed, halt: feed.halt ?? SUSPENDED } : feed;
    return feedStatusOf(shown, checkpoints.current?.feeds, owner, host.now());
  }

  /** Null if the owner does not respond. */
  async #askOwner(): Promise<FeedsResponse | null> {
    const owner = this.#owner;
    if (owner === null) return null;
    return this.#rpc.call(owner, { kind: 'progress' }).catch((error: unknown) => {
      errorOrThrow(error);
      return null;
    });
  }
}

function noOwner(): CairnError {
  return new CairnError('unavailable', 'no node is in charge of delivering the feeds at this moment; retry');
}
