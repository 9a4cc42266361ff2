import { AssertionFailure } from '../../../base/assert.ts';
import { LinkedList } from '../../../base/linked-list.ts';
import { bugPlanted } from '../../../base/mutations.ts';
import { REVISIONS_PER_MS, type Revision } from '../../../base/times.ts';
import type { EngineOptions } from '../engine-options.ts';
import type { Clock } from '../../../ports/clock.ts';
import type { VersionSet } from './version-set.ts';

type HistoryOptions = Pick<EngineOptions, 'historyWindowMs' | 'keepFrom' | 'nowRevision' | 'clock'>;

/** How long the installation of a snapshot waits for readers of the history that it replaces. */
const READER_TIMEOUT_MS = 3_000;

/**
 * Keeps the versions that are visible at `revision` until it is released. The installation of a
 * snapshot releases it when the reader takes too long: see `History.keptFrom`.
 */
export interface RevisionPin {
  readonly revision: Revision;
  /** Idempotent. */
  readonly release: () => void;
}

/**
 * The history floor: a read at a revision at or above it sees everything that was visible then. The
 * floor is durable before any compaction uses it (rule old-versions-stay-covered). It is announced
 * before it is durable, so that no reader starts below it meanwhile.
 */
export class History {
  readonly #versions: VersionSet;
  readonly #windowUnits: number;
  readonly #nowRevision: () => Revision;
  readonly #clock: Clock;
  readonly #pins = new LinkedList<RevisionPin>();
  /** Called when a pin is released. */
  #waiters: (() => void)[] = [];
  #announced: Revision;
  /** The floor stays at or below the revision that this returns, unless a snapshot raises it. */
  keepFrom: () => Revision;

  constructor(versions: VersionSet, { historyWindowMs, keepFrom = Infinity, nowRevision, clock }: HistoryOptions) {
    this.#clock = clock;
    this.#versions = versions;
    this.#windowUnits = historyWindowMs * REVISIONS_PER_MS;
    this.keepFrom = () => keepFrom;
    this.#nowRevision = nowRevision;
    this.#announced = versions.current.version.historyFloor;
  }

  /** Reads below it are refused. */
  get floor(): Revision {
    return this.#announced;
  }

  /**
   * Everything that is visible at this revision or above is still there. A reader that works in
   * several steps must check it in each step.
   */
  get keptFrom(): Revision {
    return this.#versions.current.version.historyFloor;
  }

  pin(revision: Revision): RevisionPin {
    if (!(revision >= this.#announced))
      throw new AssertionFailure(`pinning ${revision}, below the history floor ${this.#announced}`);
    const pin: RevisionPin = {
      revision,
      release: () => {
        this.#pins.remove(entry);
        if (this.#waiters.length > 0) this.#wakeWaiters();
      },
    };
    const entry = this.#pins.push(pin);
    return pin;
  }

  /** Where `advance` would move the floor to. */
  get attainable(): Revision {
    return this.attainableAt(this.#nowRevision());
  }

  /** The same, if the revision clock showed `now`. */
  attainableAt(now: Revision): Revision {
    let target = Math.min(Math.max(this.#announced, now - this.#windowUnits), this.keepFrom());
    for (const pin of this.#pins.toArray()) target = Math.min(target, pin.revision);
    return Math.max(this.#versions.current.version.historyFloor, Math.floor(target));
  }

  /**
   * Rejects new readers below `floor`. Resolves when the existing readers below it have finished or timed out. The
   * caller can then persist the floor. A received snapshot needs this, because it lacks older history.
   */
  async raise(floor: Revision): Promise<void> {
    this.#announced = Math.max(this.#announced, floor);
    const below = (): RevisionPin[] => this.#pins.toArray().filter(({ revision }) => revision < floor);
    if (below().length === 0) return;
    let mayWait = true;
    const timeout = this.#clock.setTimer(READER_TIMEOUT_MS, () => {
      mayWait = bugPlanted('engine-slow-reader-waited-for');
      this.#wakeWaiters();
    });
    while (mayWait && below().length > 0) {
      await new Promise<void>((resolve) => void this.#waiters.push(resolve));
    }
    timeout.cancel();
    for (const pin of below()) pin.release();
  }

  #wakeWaiters(): void {
    for (const wake of this.#waiters.splice(0)) wake();
  }

  /**
   * Moves the floor up to the start of the history window, but not above the oldest pin. The floor
   * is durable when this resolves.
   */
  async advance(): Promise<Revision> {
    const floor = this.attainable;
    this.#announced = Math.max(this.#announced, floor);
    if (floor > this.#versions.current.version.historyFloor) {
      await this.#versions.commit((version) => ({ historyFloor: Math.max(version.historyFloor, floor) }));
    }
    return this.#versions.current.version.historyFloor;
  }
}
