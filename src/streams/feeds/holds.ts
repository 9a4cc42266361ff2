import type { Revision } from '../../base/times.js';
import type { ClusterContext } from '../../replication/cluster/context.js';
import type { Setting } from '../../replication/cluster/settings.js';
import type { Consumers } from '../../database/watch/consumer.js';
import { lagMs, positionOf, type FeedCheckpoints, type Position } from './checkpoints.js';
import type { Feed } from './definition.js';
import type { FeedTuning } from './tuning.js';

export interface HoldsOptions extends Pick<ClusterContext, 'host' | 'clock' | 'logger'> {
  readonly consumers: Consumers;
  readonly checkpoints: Setting<FeedCheckpoints>;
  readonly tuning: FeedTuning;
}

/**
 * After a start, a node holds the history of any age for this share of the limit: about 15 minutes. A
 * cluster that was shut down for days has missed no change, but its first compaction would lose all feeds.
 */
const START_SHARE = 0.01;

interface Hold {
  feed: Feed;
  warnedMs: number;
}

/**
 * The retention holds of all feeds on this node (rule consumers-keep-their-history). A hold follows
 * the stored checkpoint, as that is where the next owner begins. The node has it in its replica of
 * the meta group, so it asks nobody.
 */
export class Holds {
  readonly #options: HoldsOptions;
  /** By the name of the feed. */
  readonly #holds = new Map<string, Hold>();
  readonly #limitedFromMs: number;

  constructor(options: HoldsOptions) {
    this.#options = options;
    this.#limitedFromMs = options.clock.monotonicMs() + START_SHARE * options.tuning.historyMs;
  }

  /** A new run gets a new hold. That keeps everything until it has looked up where the run begins. */
  follow(feeds: readonly Feed[]): void {
    for (const [name, hold] of this.#holds) {
      const feed = feeds.find(({ id, run }) => id === hold.feed.id && run === hold.feed.run);
      if (feed !== undefined) hold.feed = feed;
      else {
        this.#options.consumers.drop(`feed ${name}`);
        this.#holds.delete(name);
      }
    }
    for (const feed of feeds) if (!this.#holds.has(feed.name)) this.#add({ feed, warnedMs: -Infinity });
  }

  #add(hold: Hold): void {
    const { consumers, tuning } = this.#options;
    this.#holds.set(hold.feed.name, hold);
    consumers.add({
      name: `feed ${hold.feed.name}`,
      isOn: () => this.#isOn(hold.feed),
      fetchCheckpoint: () => Promise.resolve(this.#poll(hold)),
      pollIntervalMs: tuning.historyPollMs,
      // `isOn` has the limit.
      maxHistoryMs: Infinity,
      minFreeBytes: tuning.minFreeBytes,
    });
  }

  /** A feed beyond the limit holds nothing: the history of the last day could not save it. */
  #isOn(feed: Feed): boolean {
    const { host, clock, tuning } = this.#options;
    if (feed.halt?.state === 'lost') return false;
    return lagMs(this.#positionOf(feed), host.now()) <= tuning.historyMs || clock.monotonicMs() < this.#limitedFromMs;
  }

  #poll(hold: Hold): Revision {
    const { host, clock, logger, tuning } = this.#options;
    const position = this.#positionOf(hold.feed);
    const behindMs = lagMs(position, host.now());
    if (behindMs >= tuning.warnMs && clock.monotonicMs() - hold.warnedMs >= tuning.warnMs) {
      hold.warnedMs = clock.monotonicMs();
      const leftMs = Math.max(tuning.historyMs - behindMs, this.#limitedFromMs - hold.warnedMs);
      const [lagSeconds, lostInSeconds] = [behindMs, leftMs].map((ms) => Math.round(ms / 1000));
      const text = 'a feed is far behind, and keeps the old versions of all keys: mend its sink, resume or delete it';
      logger.warn({ feed: hold.feed.name, lagSeconds, lostInSeconds }, text);
    }
    return position.revision;
  }

  #positionOf(feed: Feed): Position {
    return positionOf(feed, this.#options.checkpoints.current?.feeds);
  }
}
