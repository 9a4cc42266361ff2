// A feed is a stored watch that the cluster itself delivers to another system, and that continues when any one node
// fails. So the definitions and the checkpoints are cluster settings, the delivery is a singleton job, and every node
// retains the history after each checkpoint. This file joins them. Until the first feed exists, nothing here runs or
// has a timer.
//
// A mirror runs no feed. The feeds of a fenced source keep their checkpoints, and continue after its promotion.
import type { Access } from '../../database/access/access.js';
import type { Identity } from '../../database/access/identity.js';
import { CairnError, errorOrThrow } from '../../base/errors.js';
import { requireFeature } from '../../base/versions.js';
import { singletonJob, type SingletonJob } from '../../replication/cluster/jobs.js';
import { RpcEndpoint } from '../../replication/cluster/leader-rpc.js';
import type { Setting, Settings, Versioned } from '../../replication/cluster/settings.js';
import type { Service } from '../../database/service/service.js';
import { type Consumers, StoredHolds, type StoredConsumer } from '../../database/watch/consumer.js';
import type { Watch } from '../../database/watch/watch.js';
import type { Watches, WatchOptions } from '../../database/watch/watches.js';
import { FEED_CHECKPOINTS, type FeedCheckpoints, lagMs, positionOf } from './checkpoints.js';
import {
  FEED_DEFINITIONS,
  feedNamed,
  type Feed,
  type FeedDefinitions,
  type FeedRequest,
  type FeedStart,
  type Halt,
} from './definition.js';
import { controlled, FeedEdits, noFeed, type FeedEditsOptions } from './feed-edits.js';
import type { Sender } from './feed-run.js';
import { FeedRuns } from './feed-runs.js';
import { FEEDS, type FeedsRequest, type FeedsResponse } from './requests.js';
import { readRefusal } from './rights.js';
import { FileSender } from './sinks/file-sender.js';
import { statusOf, type FeedCounters, type FeedStatus } from './status.js';
import { DEFAULT_FEED_TUNING, type FeedTuning } from './tuning.js';

export interface FeedsOptions extends Omit<FeedEditsOptions, 'definitions' | 'checkpoints' | 'known'> {
  readonly settings: Settings;
  readonly consumers: Consumers;
  readonly access: Pick<Access, 'known' | 'latest'>;
  readonly service: Service;
  readonly watches: Pick<Watches, 'open'>;
  readonly tuning?: { readonly feeds?: Partial<FeedTuning> };
}

export interface PutFeed {
  readonly isNew: boolean;
  /** The secret of a webhook, if Cairn has just made it. Nothing shows it again. */
  readonly secret: string | null;
  readonly status: FeedStatus;
}

type Job = SingletonJob<Versioned, FeedRuns, FeedsResponse>;

/** The job's plan is constant, so that editing a feed does not restart the job. */
const PLAN: Versioned = { epoch: 1 };
/** A status waits this long for the owner, and then shows what is stored. */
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

/** The feeds of the cluster, as one node sees them. `by` is the caller; null if it has no user. */
export class Feeds {
  job!: Job;
  readonly #options: FeedsOptions;
  readonly #tuning: FeedTuning;
  readonly #definitions: Setting<FeedDefinitions>;
  readonly #checkpoints: Setting<FeedCheckpoints>;
  readonly #edits: FeedEdits;
  readonly #holds: StoredHolds;
  /** The monotonic time from which the age limit of the retention holds applies. */
  readonly #limitedFromMs: number;
  readonly #rpc: RpcEndpoint<FeedsRequest, FeedsResponse>;
  /** By the id of the feed. */
  readonly #counters = new Map<string, FeedCounters>();
  #phase: 'opened' | 'without feeds' | 'with job' | 'closed' = 'opened';

  private constructor(
    options: FeedsOptions,
    definitions: Setting<FeedDefinitions>,
    checkpoints: Setting<FeedCheckpoints>,
  ) {
    this.#options = options;
    this.#tuning = { ...DEFAULT_FEED_TUNING, ...options.tuning?.feeds };
    this.#definitions = definitions;
    this.#checkpoints = checkpoints;
    this.#edits = new FeedEdits({ ...options, definitions, checkpoints, known: options.access.known });
    this.#holds = new StoredHolds(options, this.#tuning);
    this.#limitedFromMs = options.clock.monotonicMs() + START_SHARE * this.#tuning.historyMs;
    this.#rpc = new RpcEndpoint(options, FEEDS, CALL_TIMEOUT_MS, (request) => this.#handle(request));
  }

  static async open(options: FeedsOptions): Promise<Feeds> {
    const { settings } = options;
    let opened: Feeds | null = null;
    const onChanged = (): void => {
      if (opened !== null) opened.#follow();
    };
    const definitions = await settings.open(FEED_DEFINITIONS, onChanged);
    const feeds = new Feeds(options, definitions, await settings.open(FEED_CHECKPOINTS));
    feeds.job = await singletonJob<Versioned, FeedRuns, FeedsResponse>(options, settings, {
      name: 'feeds',
      wanted: () => (feeds.#all.length > 0 && !settings.role.isMirror ? PLAN : null),
      run: () => feeds.#run(),
      canRunHere: () => feeds.#mustBeAllowed(),
      status: (runs) => feeds.#report(runs),
      isFailing: (response) => response.feeds.some(({ error }) => error !== null),
      call: (nodeId, request, timeoutMs) => feeds.#rpc.call(nodeId, request, timeoutMs),
      probeIntervalMs: feeds.#tuning.probeMs,
    });
    opened = feeds;
    return feeds;
  }

  /** Adds the holds, so it comes before `Consumers.start`. */
  start(): void {
    this.#phase = 'without feeds';
    this.#follow();
  }

  close(): void {
    this.#phase = 'closed';
    this.job.close();
  }

  /** Whether the cluster version has feeds. */
  get isAvailable(): boolean {
    return this.#options.features.has('feeds');
  }

  /** What this node may connect to. */
  get allowed(): readonly string[] {
    return this.#options.sinks.allowed;
  }

  /** Creates a feed, or changes its sink and `maxBytes`. */
  async put(by: Identity | null, name: string, request: FeedRequest): Promise<PutFeed> {
    this.#options.settings.refuseOnMirror('a feed');
    const { feed, isNew, secret } = await this.#edits.put(by, name, request);
    return { isNew, secret, status: await this.#status(feed) };
  }

  async pause(by: Identity | null, name: string): Promise<FeedStatus> {
    return this.#status(await this.#edits.pause(by, name));
  }

  async pauseOfDeletedUser(user: string): Promise<void> {
    if (this.isAvailable) await this.#edits.pauseOfDeletedUser(user);
  }

  /** Goes on from the checkpoint. With `since` or `initial` it begins a new run instead. */
  async resume(by: Identity | null, name: string, start: FeedStart = {}): Promise<FeedStatus> {
    this.#options.settings.refuseOnMirror('a feed');
    return this.#status(await this.#edits.resume(by, name, start));
  }

  /** Skips the batch that the feed is retrying, if the batch has this id. Only the job owner has the batch. */
  async skip(by: Identity | null, name: string, batchId: string): Promise<FeedStatus> {
    const { settings, features, requestTimeoutMs } = this.#options;
    settings.refuseOnMirror('a feed');
    requireFeature(features, 'feed-skip', 'skipping a batch');
    const feed = controlled(by, name, feedNamed(await this.#definitions.read(), name));
    if (this.#owner === null) throw noOwner();
    const request = { kind: 'skip', feedId: feed.id, batchId } as const;
    return this.#statusOf(feed, await this.#rpc.call(this.#owner, request, requestTimeoutMs));
  }

  delete(by: Identity | null, name: string): Promise<void> {
    return this.#edits.delete(by, name);
  }

  /** All feeds, in the order of their names. */
  async list(): Promise<FeedStatus[]> {
    const feeds = (this.isAvailable ? await this.#definitions.read() : null)?.feeds ?? [];
    const owner = feeds.length > 0 ? await this.#askOwner() : null;
    return feeds.map((feed) => this.#statusOf(feed, owner));
  }

  async get(name: string): Promise<FeedStatus> {
    requireFeature(this.#options.features, 'feeds', 'a feed');
    const feed = feedNamed(await this.#definitions.read(), name);
    if (feed === null) throw noFeed(name);
    return this.#status(feed);
  }

  /** All feeds, as far as this node knows without asking. */
  get known(): FeedStatus[] {
    const runs = this.job.assignment?.run;
    const owner = runs ? this.#report(runs) : null;
    return this.#all.map((feed) => this.#statusOf(feed, owner));
  }

  get counters(): readonly Readonly<FeedCounters>[] {
    return this.#all.map((feed) => this.#countersOf(feed));
  }

  get #all(): readonly Feed[] {
    return this.#definitions.current?.feeds ?? [];
  }

  get #owner(): string | null {
    const { host } = this.#options;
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
  #follow(): void {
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
    const { host, clock, logger } = this.#options;
    const { historyMs } = this.#tuning;
    const graceMs = (): number => this.#limitedFromMs - clock.monotonicMs();
    return {
      name: `feed ${feed.name}`,
      runId: `${feed.id}/${feed.run}`,
      checkpoint: () =>
        feed.halt?.state === 'lost' ? null : positionOf(feed, this.#checkpoints.current?.feeds).revision,
      isWithinLimit: (revision) => lagMs({ revision }, host.now()) <= historyMs || graceMs() > 0,
      warnOfLag(behindMs) {
        const lostInSeconds = Math.round(Math.max(historyMs - behindMs, graceMs()) / 1000);
        const text = 'a feed is far behind, and keeps the old versions of all keys: mend its sink, resume or delete it';
        logger.warn({ feed: feed.name, lagSeconds: Math.round(behindMs / 1000), lostInSeconds }, text);
      },
    };
  }

  #run(): FeedRuns {
    return new FeedRuns({
      ...this.#options,
      definitions: this.#definitions,
      checkpoints: this.#checkpoints,
      tuning: this.#tuning,
      openWatch: (feed, watch) => this.#openWatch(feed, watch),
      openSender: (feed) => this.#openSender(feed),
      // After a fence the job stops only at its next tick.
      refusal: (feed) =>
        this.#options.settings.role.changeRefusal('a feed') ?? readRefusal(this.#options.access.known, feed),
      jobHold: this.#options.settings.role.jobHold,
      countersOf: (feed) => this.#countersOf(feed),
    });
  }

  #openWatch({ user }: Feed, options: WatchOptions): Promise<Watch> {
    const { access, service, watches } = this.#options;
    if (user === null) return watches.open(options);
    return access.known.ofUser(user).over(service).openWatch(options);
  }

  #openSender(feed: Feed): Sender {
    const { name, sink } = feed;
    const { sinks, clusterId } = this.#options;
    return sink.type === 'files' ? new FileSender(sinks, sink, { clusterId, feed: name }, feed) : sinks.open(sink);
  }

  /** Each node has its own allow list and mounts. The job moves only to one that has all sinks. */
  async #mustBeAllowed(): Promise<void> {
    for (const { halt, sink } of this.#all) if (halt === null) await this.#options.sinks.check(sink);
  }

  #countersOf({ id, name }: Feed): FeedCounters {
    const counters = this.#counters.get(id) ?? { name, batches: 0, changes: 0, bytes: 0, failures: 0, skipped: 0 };
    this.#counters.set(id, counters);
    return counters;
  }

  #report(runs: FeedRuns | null): FeedsResponse {
    return { node: this.#options.nodeId, feeds: runs?.reports ?? [] };
  }

  async #status(feed: Feed): Promise<FeedStatus> {
    return this.#statusOf(feed, await this.#askOwner());
  }

  #statusOf(feed: Feed, owner: FeedsResponse | null): FeedStatus {
    const { host, settings } = this.#options;
    const shown = settings.role.isMirror ? { ...feed, halt: feed.halt ?? SUSPENDED } : feed;
    return statusOf(shown, this.#checkpoints.current?.feeds, owner, host.now());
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
  return new CairnError('unavailable', 'no node delivers the feeds at this moment; retry');
}
