import { FeedWorld } from './feed-world.ts';
import type { FeedShape, OperatedFeed, FeedWorldOptions } from './operated-feed.ts';

/** With the smallest limit, each revision is a batch of its own. */
const MAX_BYTES = [1, 400, 4000, 65_536];
const FILES_SHARE = 0.25;
const LATEST_BEGIN_MS = 1500;
const LONGEST_PAUSES_MS = [400, 1500, 3000];
/** A replay starts after one of this many most recent writes. */
const REMEMBERED_WRITES = 50;
const MEND_MS = 200;

/** Operators who create, pause, resume, replay, change and delete feeds, each one feed at a time. */
export class Feeding {
  readonly #options: FeedWorldOptions;
  readonly #world: FeedWorld;
  /** By name: the feed that an operator works on, or null before the first one. */
  readonly #current = new Map<string, OperatedFeed | null>();
  #operators = 0;
  #goal = Infinity;
  #isHealed = false;

  constructor(options: FeedWorldOptions) {
    this.#options = options;
    this.#world = new FeedWorld(options);
  }

  start(): void {
    const { prng, scheduler } = this.#options;
    const operators = Array.from({ length: prng.pick([1, 2, 3]) }, () => this.#operate(`feed${++this.#operators}`));
    Promise.all(operators).catch((error: unknown) => scheduler.fail(error));
  }

  /**
   * Definitions and checkpoints go back with the data, and a receiver may then have changes of both branches.
   * So the feeds so far are checked now. They keep running unchecked, and new operators create further ones.
   */
  rewinding(): void {
    this.check();
    this.#world.abandonAll();
    this.#current.clear();
    this.start();
  }

  /** From now on the receivers work, and the operators only resume what has stopped. */
  heal(): void {
    this.#isHealed = true;
    this.#world.receivers.trouble = 'none';
  }

  /** Each feed is deleted when it has delivered everything up to this revision. */
  finishAt(revision: number): void {
    this.#goal = revision;
  }

  get isFinished(): boolean {
    return this.#current.size === 0;
  }

  /** Describes the progress of the unfinished feeds. */
  get unfinished(): string {
    return Array.from(this.#current, ([name, feed]) => `${name} is at @${feed?.reach ?? 0}`).join(', ');
  }

  check(): void {
    this.#world.check();
  }

  get #isMirror(): boolean {
    return this.#options.cluster.hosts.some(({ running }) => running?.node.mirror.role.isMirror === true);
  }

  async #operate(name: string): Promise<void> {
    const { scheduler, prng, slowness } = this.#options;
    const longestPauseMs = prng.pick(LONGEST_PAUSES_MS) * slowness;
    this.#current.set(name, null);
    await scheduler.sleep(prng.unit() * LATEST_BEGIN_MS);
    let feed = await this.#create(name);
    while (feed.reach < this.#goal) {
      await scheduler.sleep(this.#isHealed ? MEND_MS : prng.unit() * longestPauseMs);
      // The feeds of a mirror show as paused, and have to continue by themselves after a promotion.
      if (this.#isMirror) continue;
      const { state } = await feed.status();
      if (state === 'paused' || state === 'lost') feed = await this.#mend(feed);
      else if (!this.#isHealed) feed = await this.#disturb(feed);
    }
    await feed.delete();
    this.#current.delete(name);
  }

  async #create(name: string): Promise<OperatedFeed> {
    const { prng, oracle } = this.#options;
    const common = { name, prefix: prng.pick(oracle.prefixes), maxBytes: prng.pick(MAX_BYTES) };
    const shape: FeedShape = prng.chance(FILES_SHARE)
      ? { ...common, hasFiles: true }
      : { ...common, prev: prng.chance(0.3), ...(prng.chance(0.3) && { filter: prng.pick(oracle.filters) }) };
    const feed = this.#world.add(shape);
    this.#current.set(name, feed);
    await feed.create(shape.hasFiles !== true && prng.chance(0.5));
    return feed;
  }

  async #replace(feed: OperatedFeed): Promise<OperatedFeed> {
    await feed.delete();
    this.#options.cluster.reached.count('feeds replaced');
    return this.#create(feed.shape.name);
  }

  /** Resolves with the feed that has this name afterwards. */
  async #mend(feed: OperatedFeed): Promise<OperatedFeed> {
    const isResumed = await feed.resume();
    this.#options.cluster.reached.count(isResumed ? 'feeds resumed' : 'feeds that lost their history');
    if (isResumed) return feed;
    if (feed.shape.hasFiles === true) return this.#replace(feed);
    await feed.replay('initial');
    return feed;
  }

  /** Resolves as `#mend`. Files do not tell the runs of a feed apart, so such a feed is not replayed. */
  async #disturb(feed: OperatedFeed): Promise<OperatedFeed> {
    const { prng, oracle, cluster } = this.#options;
    const dice = prng.unit();
    if (dice < 0.1) return this.#replace(feed);
    if (dice < 0.35) await feed.pause();
    else if (dice < 0.5) await feed.resize(prng.pick(MAX_BYTES));
    else if (dice < 0.8 && feed.shape.hasFiles !== true) {
      const revisions = oracle.writtenRevisions().slice(-REMEMBERED_WRITES);
      const since = revisions.length === 0 || prng.chance(0.4) ? 'initial' : prng.pick(revisions);
      if (await feed.replay(since)) cluster.reached.count('feeds replayed');
    }
    return feed;
  }
}
