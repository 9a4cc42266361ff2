import type { FeedStatus } from '../../../src/streams/feeds/status.ts';
import type { FeedTuning } from '../../../src/streams/feeds/tuning.ts';
import type { Node } from '../../../src/server/node/node.ts';
import { InvariantViolation } from '../../checkers/invariant-violation.ts';
import { JobOwners } from '../../checkers/job-owners.ts';
import { checkRetention } from '../../checkers/retention.ts';
import { stretched } from '../features/stretched.ts';
import { OperatedFeed, type FeedShape, type FeedWorldOptions } from './operated-feed.ts';
import { Receivers } from './receivers.ts';

const LISTEN_MS = 20;

/** These times are so short that a run has many retries and checkpoints, and that some feeds lose their history. */
export const FEED_TUNING = {
  checkpointMs: 150,
  firstRetryMs: 20,
  lastRetryMs: 400,
  graceMs: 50,
  fileMs: 300,
  historyMs: 6000,
  minReserves: 0,
  historyPollMs: 100,
  probeMs: 300,
} satisfies Partial<FeedTuning>;

/** The feeds of a simulated cluster, their receivers, and the checks of both. Create it before the nodes start. */
export class FeedWorld {
  readonly receivers: Receivers;
  readonly #options: FeedWorldOptions;
  /** All feeds, including deleted feeds, by the address of their sink. */
  readonly #feeds = new Map<string, OperatedFeed>();
  #owners = new JobOwners();

  constructor(options: FeedWorldOptions) {
    this.#options = options;
    const { cluster, scheduler, prng, slowness } = options;
    this.receivers = new Receivers({ scheduler, prng: prng.fork(), reached: cluster.reached });
    cluster.feeds = (machine) => ({ sinks: this.receivers.sinksOf(machine), tuning: stretched(FEED_TUNING, slowness) });
    scheduler.schedule(LISTEN_MS, () => this.#listen());
  }

  /**
   * Prepares a feed without creating it in the cluster. It gets a new receiver, even if an earlier feed had the same
   * name.
   */
  add(shape: FeedShape): OperatedFeed {
    const name = `${shape.name}-${this.#feeds.size + 1}`;
    // A status hides the path of a URL, so the host identifies the feed.
    const address = shape.hasFiles ? `/${name}` : `https://${name}.invalid`;
    const feed = new OperatedFeed({ ...this.#options, shape, address, receiver: this.receivers.at(address) });
    this.#feeds.set(address, feed);
    return feed;
  }

  /** Throws a `HistoryViolation` if a receiver has not got what the clients have written. */
  check(): void {
    const feeds = [...this.#feeds.values()].filter(({ isAbandoned }) => !isAbandoned);
    const [runs, folders] = [feeds.flatMap((feed) => feed.runs), feeds.flatMap((feed) => feed.folder ?? [])];
    this.#options.oracle.checkFeeds(runs, folders);
  }

  /** Excludes the existing feeds, and the owners of their job, from all later checks. */
  abandonAll(): void {
    for (const feed of this.#feeds.values()) feed.isAbandoned = true;
    this.#owners = new JobOwners();
  }

  /** Records each node's status of the feeds, and checks their job owner and the retained history. */
  #listen(): void {
    const { cluster, scheduler, slowness } = this.#options;
    for (const { name, running } of cluster.hosts) {
      const feeds = running?.node.feeds;
      if (!feeds) continue;
      this.#owners.see(name, feeds.job.assignment);
      for (const status of feeds.known) {
        this.#feeds.get('url' in status.sink ? status.sink.url : status.sink.address)!.hear(status);
        const problem = findDroppedHistory(running.node, status);
        if (problem !== null) throw new InvariantViolation('retention', `${name} ${problem}: feed ${status.name}`);
      }
    }
    scheduler.schedule(LISTEN_MS * slowness, () => this.#listen());
  }
}

/** History is retained from the stored checkpoint, which all nodes except the job owner report in their status. */
function findDroppedHistory(node: Node, { state, revision, lagSeconds, node: owner }: FeedStatus): string | null {
  const mustHold =
    owner === null && state !== 'lost' && revision > 0 && lagSeconds * 1000 < FEED_TUNING.historyMs - 100;
  return mustHold ? checkRetention(node, revision) : null;
}
