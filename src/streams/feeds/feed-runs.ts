// The job that delivers all feeds. It keeps one `FeedRun` for each feed, and stores their checkpoints.
//
// All feeds share one singleton job, whose plan never changes. So editing a feed restarts only that feed's run, and one
// log entry per second stores all checkpoints.
import { CairnError } from '../../base/errors.ts';
import { everyWhenIdle, type JobRun } from '../../replication/cluster/jobs.ts';
import type { Timer } from '../../ports/clock.ts';
import { checkpointOf, isAhead, lagMs, positionOf, withReports, type FeedCheckpoints } from './checkpoints.ts';
import { feedNamed, withFeed, type Feed, type Halt } from './definition.ts';
import { FeedRun, lostAt, type FeedRunOptions } from './feed-run.ts';
import type { FeedReport, SkipRequest } from './requests.ts';
import { isDenial } from './rights.ts';

export class FeedRuns implements JobRun {
  readonly #ended = Promise.withResolvers<void>();
  readonly done = this.#ended.promise;
  readonly #options: FeedRunOptions;
  /** The runs by feed id. The run of a paused feed is kept, because it has the latest position. */
  readonly #runs = new Map<string, FeedRun>();
  readonly #timer: Timer;
  #isStopped = false;

  constructor(options: FeedRunOptions) {
    this.#options = options;
    this.#timer = everyWhenIdle(options, options.tuning.checkpointMs, () => this.#store());
    this.reconcile();
  }

  get reports(): FeedReport[] {
    return Array.from(this.#runs.values(), ({ checkpoint, isIdle, halt, failedBatch }) => ({
      ...checkpoint,
      error: halt?.error ?? checkpoint.error,
      isIdle,
      failedBatch,
    }));
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer.cancel();
    for (const run of this.#runs.values()) run.stop();
    this.#ended.resolve();
  }

  /** Starts and stops runs as the definitions say. */
  reconcile(): void {
    if (this.#isStopped) return;
    const { definitions, tuning } = this.#options;
    const feeds = definitions.current?.feeds ?? [];
    for (const [id, run] of this.#runs) {
      const feed = feeds.find((each) => each.id === id);
      if (feed === undefined) {
        run.stop();
        this.#runs.delete(id);
      } else if (feed.halt !== null || feed.version !== run.feed.version) run.stop(tuning.graceMs);
    }
    for (const feed of feeds) {
      if (feed.halt === null && feed.version !== this.#runs.get(feed.id)?.feed.version) this.#start(feed);
    }
  }

  /** Resolves when the checkpoint after the batch is stored, so that the next owner does not repeat the batch. */
  async skip({ feedId, batchId }: SkipRequest): Promise<void> {
    const run = this.#runs.get(feedId);
    if (run?.skip(batchId) === true) return this.#storeCheckpoints();
    const found = run?.failedBatch ? `is retrying the batch ${run.failedBatch.id}` : 'has no failed batch';
    const problem = `cannot skip the batch ${JSON.stringify(batchId)}`;
    throw new CairnError(
      'feed_refused',
      `${problem}, because the feed ${found}; \`cairn feed show\` has its current state`,
    );
  }

  #start(feed: Feed): void {
    const stored = this.#options.checkpoints.current?.feeds;
    this.#runs.set(feed.id, new FeedRun(this.#options, feed, stored, this.#runs.get(feed.id)));
  }

  async #storeCheckpoints(): Promise<void> {
    const { definitions, checkpoints } = this.#options;
    const next = (stored: FeedCheckpoints | null): ReturnType<typeof withReports> =>
      withReports(stored, definitions.current!, this.reports);
    if (next(checkpoints.current) !== null) await checkpoints.update(next);
  }

  async #store(): Promise<void> {
    const { definitions, checkpoints } = this.#options;
    for (const run of this.#runs.values()) run.checkRights();
    await this.#storeCheckpoints();
    for (const feed of definitions.current!.feeds) {
      const run = this.#runs.get(feed.id);
      if (feed.halt?.state !== 'lost' && this.#hasLostHistory(feed)) {
        await this.#halt(feed, lostAt(feed, positionOf(feed, checkpoints.current?.feeds).revision));
      } else if (feed.halt === null && run?.fatal) await this.#haltOrRestart(run);
      else if (run?.failedBatch) this.#restartIfPassed(run);
    }
  }

  /** A new owner may start a run before it has read the checkpoint after a batch that was skipped. */
  #restartIfPassed(run: FeedRun): void {
    if (!isAhead(positionOf(run.feed, this.#options.checkpoints.current?.feeds), run.checkpoint.position)) return;
    run.stop();
    this.#start(run.feed);
  }

  /**
   * Halts the feed of a failed run. Restarts the run instead if stale rights or a stale checkpoint caused the failure.
   */
  async #haltOrRestart(run: FeedRun): Promise<void> {
    const { definitions, checkpoints, access } = this.#options;
    const { feed, fatal, checkpoint } = run;
    const [stored] = await Promise.all([checkpoints.latest(), access.latest()]);
    // Another owner has advanced the checkpoint, and the retention holds have moved with the checkpoint.
    const isOvertaken = isAhead(positionOf(feed, stored?.feeds), checkpoint.position);
    const isObsolete = isDenial(fatal) ? !isDenial(run.refusal()) : isOvertaken;
    if (!isObsolete) return this.#halt(feed, run.halt!);
    const current = feedNamed(definitions.current, feed.name);
    if (!this.#isStopped && current?.version === feed.version && current.halt === null) this.#start(current);
  }

  /**
   * A paused or retrying feed reads nothing, so it would not notice that its history is gone. While the retention hold
   * is within its age limit, another node may still have the history that this node lacks.
   */
  #hasLostHistory(feed: Feed): boolean {
    const { checkpoints, host, engine, others, tuning } = this.#options;
    const { reports } = this;
    if (feed.halt === null && !checkpointOf(feed, reports)?.error) return false;
    const position = positionOf(feed, checkpoints.current?.feeds, reports);
    if (position.revision >= engine.history.floor) return false;
    return lagMs(position, host.now()) > tuning.historyMs || (feed.halt !== null && others().length === 0);
  }

  /** A user may have resumed or replaced the feed meanwhile (rule feeds-are-fenced). */
  async #halt({ name, version }: Feed, halt: Halt): Promise<void> {
    const { definitions, logger } = this.#options;
    await definitions.update((current) => {
      const feed = feedNamed(current, name);
      if (feed === null || feed.version !== version) return null;
      if (feed.halt?.state === 'lost' || feed.halt?.state === halt.state) return null;
      return withFeed(current, name, { ...feed, halt });
    });
    if (feedNamed(definitions.current, name)?.halt?.error !== halt.error) return;
    logger.error({ feed: name, reason: halt.error }, `the feed is ${halt.state}`);
  }
}
