import type { Host } from '../../../../sim/cluster/host.ts';
import { Prng } from '../../../../sim/prng.ts';
import { ClientHistory } from '../../../../sim/cluster/client-history.ts';
import { ClientOracle } from '../../../../sim/cluster/features/client-oracle.ts';
import { StagedCluster } from '../../../../sim/cluster/staged-cluster.ts';
import type { CallKind } from '../../../../sim/cluster/swarm.ts';
import { Workload } from '../../../../sim/cluster/workload.ts';
import { FeedWorld } from '../../../../sim/cluster/feeds/feed-world.ts';
import type { FeedShape, OperatedFeed } from '../../../../sim/cluster/feeds/operated-feed.ts';

const SEED = 1;
const CALLS = new Map<CallKind, number>([
  ['put', 3],
  ['delete', 1],
  ['transaction', 3],
]);
const ONE_CLIENT = { clients: 1, keys: 8, calls: CALLS, hotShare: 0, longestPauseMs: 0, lulls: false };
const SHAPE = { ...ONE_CLIENT, longestBatch: 1, longestValueBytes: 0, ttlShare: 0 };

/** A staged cluster whose client, receivers and checkers are those of a run with feeds. */
export class StagedFeeds extends StagedCluster {
  readonly world: FeedWorld;
  readonly #history = new ClientHistory(() => this.scheduler.nowMs);
  readonly #workload: Workload;

  constructor(nodes: number) {
    super(SEED, { nodes, groups: 2, replicationFactor: nodes });
    const { cluster, scheduler } = this;
    const [prng, history] = [new Prng(SEED), this.#history];
    const oracle = new ClientOracle(cluster, scheduler, history);
    this.world = new FeedWorld({ cluster, scheduler, prng, oracle, slowness: 1 });
    this.world.receivers.trouble = 'none';
    const time = { sleep: (ms: number) => scheduler.sleep(ms), nowMs: () => scheduler.nowMs };
    this.#workload = new Workload({ prng, shape: SHAPE, history, reached: cluster.reached, ...time });
  }

  /** The revision of the last write that was answered. */
  get newest(): number {
    return Math.max(
      0,
      ...this.#history.operations.map(({ outcome }) => (outcome.kind === 'written' ? outcome.revision : 0)),
    );
  }

  /** The node that runs the feeds. */
  get owner(): Host {
    return this.cluster.hosts.find(({ running }) => running?.node.feeds?.job.assignment)!;
  }

  /** A webhook of all keys unless told, in which each revision is a batch. */
  async create(shape: Partial<FeedShape> = {}, initial = false): Promise<OperatedFeed> {
    const feed = this.world.add({ name: 'feed', prefix: '', maxBytes: 1, ...shape });
    await this.run(feed.create(initial));
    return feed;
  }

  write(calls = 12): Promise<void> {
    return this.run(this.#workload.run(0, this.cluster.client(), calls));
  }

  /** Waits until a node says that the feed has delivered all that was written. */
  async catchUp(feed: OperatedFeed): Promise<void> {
    const { newest } = this;
    await this.until('the feed catches up', () => feed.reach >= newest, 10_000);
  }
}
