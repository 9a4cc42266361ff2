import { AssertionFailure } from '../../base/assert.ts';
import type { Revision } from '../../base/times.ts';
import type { Timer } from '../../ports/clock.ts';
import type { ClusterContext } from '../../replication/cluster/context.ts';
import type { Setting } from '../../replication/cluster/settings.ts';
import type { SchemaSet } from '../schemas/schema-set.ts';
import { converted, hasConversionLeft, isTextIndex } from '../index-catalog/conversion.ts';

export interface IndexConverterOptions extends Pick<ClusterContext, 'host' | 'clock' | 'logger' | 'features'> {
  readonly setting: Setting<SchemaSet>;
  readonly historyWindowMs: number;
}

/** Returns the revision from which each of these indexes is whole, if it is ready in all partitions. */
type WholeFrom = (ids: readonly number[]) => Promise<ReadonlyMap<number, Revision>>;

const INTERVAL_MS = 1_000;
/** The interval after a step that adds further successors. Otherwise a new index each second would prevent the switch. */
const SHORT_INTERVAL_MS = 50;

/**
 * Takes the steps of a conversion while this node leads the meta group. All progress is in the schema set, so any later
 * leader continues. A mirror converts its own indexes. Without a text index, no timer runs.
 */
export class IndexConverter {
  readonly #options: IndexConverterOptions;
  readonly #wholeFrom: WholeFrom;
  /** Not null until the step that the timer begins has ended. */
  #timer: Timer | null = null;
  #isClosed = false;

  constructor(options: IndexConverterOptions, wholeFrom: WholeFrom) {
    this.#options = options;
    this.#wholeFrom = wholeFrom;
  }

  /** Call this at the start, and whenever the schema set changes. */
  wake(afterMs = INTERVAL_MS): void {
    const { clock, setting } = this.#options;
    if (this.#timer !== null || this.#isClosed || !hasConversionLeft(setting.current)) return;
    this.#timer = clock.setTimer(afterMs, () => void this.#run());
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
  }

  /** A step fails if the leader changes or the disk is full. The next interval repeats it. */
  async #run(): Promise<void> {
    const { host, features, logger } = this.#options;
    let intervalMs = INTERVAL_MS;
    try {
      if (host.meta.isServing && features.has('ordered-times')) intervalMs = await this.#step();
    } catch (error) {
      if (error instanceof AssertionFailure) throw error;
      logger.debug({ error: (error as Error).message }, 'cannot continue the conversion of the indexes; trying again');
    }
    this.#timer = null;
    this.wake(intervalMs);
  }

  /** Resolves with the interval until the next step. */
  async #step(): Promise<number> {
    const { setting, host, logger, historyWindowMs } = this.#options;
    const before = setting.current;
    const successors = before?.switched ? [] : (before?.indexes ?? []).filter((each) => !isTextIndex(each));
    const wholeFrom = await this.#wholeFrom(successors.map(({ id }) => id));
    const next = (set: SchemaSet | null): SchemaSet | null => converted(set, wholeFrom, host.now(), historyWindowMs);
    if (this.#isClosed || next(setting.current) === null) return INTERVAL_MS;
    const after = await setting.copy(next);
    if (after?.switched && !before?.switched)
      logger.info({}, 'the indexes are converted, and queries order times by their instants');
    return successors.length > 0 && !after?.switched ? SHORT_INTERVAL_MS : INTERVAL_MS;
  }
}
