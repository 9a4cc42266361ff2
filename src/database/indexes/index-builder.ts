import { AssertionFailure } from '../../base/assert.ts';
import { CairnError } from '../../base/errors.ts';
import type { Group } from '../../replication/groups/group.ts';
import type { SchemaCache } from '../schemas/schema-cache.ts';
import { MAX_RUNNING, Pacer } from './pacer.ts';
import { PartitionWork, type PartitionWorkOptions, type WorkCounts } from './partition-work.ts';

export interface IndexBuilderOptions extends Omit<PartitionWorkOptions, 'pacer' | 'counts' | 'known' | 'stepKeys'> {
  readonly known: SchemaCache;
  /** The most keys or rows that one step of a build or removal takes. The size of a build's morsels follows from it. */
  readonly stepKeys?: number;
  /** Returns how many reads and writes the node has served. */
  readonly requestCount: () => number;
}

export interface BuilderStats extends WorkCounts {
  /** How many builds and removals the partitions that this node leads have yet to finish. */
  readonly building: number;
  readonly removing: number;
}

const STEP_KEYS = 256;
/**
 * A partition prepares one step at a time. So the only partition reads as many keys at once as the concurrent steps
 * of several partitions, which saves cursors and commits without making a loop turn longer.
 */
const ONLY_PARTITION_STEP_KEYS = MAX_RUNNING * STEP_KEYS;
const FIRST_PAUSE_MS = 20;
const LAST_PAUSE_MS = 2000;
/** This many failures in a row take some seconds, which a change of leaders does not explain. */
const LOGGED_FAILURE = 8;

/**
 * Builds and removes indexes in the partitions that this node leads. It looks for work when the set
 * of indexes changes and when a partition gets a new leader. Before the cluster's first index it
 * does nothing at all.
 */
export class IndexBuilder {
  readonly #options: IndexBuilderOptions;
  readonly #pacer: Pacer;
  readonly #counts: WorkCounts = { stepsAppended: 0, waitsForOlderIntents: 0, buildsResumed: 0 };
  /** The work that is in progress, by partition. */
  readonly #running = new Map<number, PartitionWork>();
  #isWatching = false;
  #isClosed = false;

  constructor(options: IndexBuilderOptions) {
    this.#options = options;
    this.#pacer = new Pacer(options.clock, options.requestCount);
  }

  get stats(): BuilderStats {
    const stats = { ...this.#counts, building: 0, removing: 0 };
    for (const work of this.#running.values()) {
      stats.building += work.buildCount;
      stats.removing += work.removalCount;
    }
    return stats;
  }

  close(): void {
    this.#isClosed = true;
    for (const work of this.#running.values()) work.stop();
    this.#pacer.close();
  }

  /** Call this at the start, and whenever the schema set changes. */
  wake(): void {
    const { known, host } = this.#options;
    if (!known.hasHadIndexes) return;
    if (!this.#isWatching) for (const group of host.groups) this.#watch(group);
    this.#isWatching = true;
    for (const group of host.groups) void this.#run(group);
  }

  /** A leader serves when it has applied the first entry of its term. */
  #watch(group: Group): void {
    let term = group.appliedTerm;
    group.onApplied({
      entry: (entry) => {
        if (entry.term === term) return;
        term = entry.term;
        void this.#run(group);
      },
      gap: () => undefined,
    });
  }

  /** Outdated work ends by itself. This method then starts the work of the new term or set of indexes. */
  async #run(group: Group): Promise<void> {
    if (this.#running.has(group.partition)) return;
    const isOnlyPartition = this.#options.host.groups.length === 1;
    const { stepKeys = isOnlyPartition ? ONLY_PARTITION_STEP_KEYS : STEP_KEYS } = this.#options;
    while (group.isServing && !this.#isClosed) {
      const work = new PartitionWork({ ...this.#options, stepKeys, pacer: this.#pacer, counts: this.#counts }, group);
      this.#running.set(group.partition, work);
      await this.#finish(group, work);
      if (work.isCurrent) break;
    }
    this.#running.delete(group.partition);
  }

  /** Retries without limit, because a full disk or a damaged table may last long. */
  async #finish({ partition }: Group, work: PartitionWork): Promise<void> {
    for (let failures = 1; work.isCurrent; failures++) {
      try {
        return await work.run();
      } catch (error) {
        if (error instanceof AssertionFailure) throw error;
        if (!work.isCurrent) return;
        if (failures === (error instanceof CairnError ? LOGGED_FAILURE : 1)) {
          const text = 'cannot build or remove an index in a partition; trying again';
          this.#options.logger.warn({ partition, error: (error as Error).message }, text);
        }
        await this.#pacer.sleep(Math.min(LAST_PAUSE_MS, FIRST_PAUSE_MS * 2 ** (failures - 1)));
      }
    }
  }
}
