// A data directory can be put back to an older copy. The copy has all the ids of the original, and
// because revisions are times, it soon has higher revisions too. A reader that resumes there would
// keep changes that the store has lost (rule readers-notice-a-rewind).
//
// So each start of a node stores a *timeline* with a random id in the meta group, as PostgreSQL does
// after a recovery. Readers get a *token*, which names the last write to this setting, and present it
// when they resume. A copy from before that write does not know the token.
//
// A snapshot of a running node does know the token of its time. Two things close that gap:
// - A node renews its timeline every two seconds while it delivers changes, so that readers soon hold
//   a later token.
// - A single node also stores where its log ended at the start. All earlier timelines end there. In a
//   cluster, the log of one node says nothing about the others.

import { errorOrThrow } from '../../base/errors.ts';
import type { Revision } from '../../base/times.ts';
import type { Timer } from '../../ports/clock.ts';
import { randomHex } from '../../ports/random.ts';
import type { ClusterContext } from './context.ts';
import { every } from './jobs.ts';
import { defineSetting, type Setting, type SettingDefinition, type Settings, type Versioned } from './settings.ts';

/** The point that a cluster had reached when it stopped, or the point up to which a reader has read. */
export interface Position {
  /** The revision of the last write. */
  readonly lastChange: Revision;
  /** The highest revision up to which the changes were declared complete. */
  readonly revision: Revision;
}

/** What a single node has found on its disk when it started. */
interface Start extends Position {
  /** The epoch with which the start was stored. Tokens of lower epochs come from earlier processes. */
  readonly epoch: number;
  /** The node was down from `revision` until this revision. */
  readonly downUntil: Revision;
}

interface Timeline {
  readonly id: string;
  /** The epoch of the last write that this timeline's process has made to the setting. */
  readonly epoch: number;
  readonly start?: Start | undefined;
}

interface StoredTimelines extends Versioned {
  /** In the order of their epochs. */
  readonly timelines: readonly Timeline[];
}

const TIMELINES: SettingDefinition<StoredTimelines> = defineSetting({
  name: 'timelines',
  expected: 'the starts of the nodes',
  isValid: ({ timelines }) => timelines.length > 0 && timelines.every(({ epoch }) => Number.isSafeInteger(epoch)),
  backup: false,
});

/** A token that is older than all stored timelines can't be checked, and is accepted. */
export const MAX_TIMELINES = 200;
const RENEWAL_MS = 2000;
/** The end of a timeline that this cluster never had. Every reader is beyond this position. */
const NEVER_BEGUN: Position = { lastChange: 0, revision: 0 };

export interface TimelinesOptions extends ClusterContext {
  readonly clusterId: string;
  readonly settings: Settings;
  /** What the disk had at the start. Null after a reopening, and unless the node was the only member of its cluster. */
  readonly recovered: Position | null;
  /** Counts the changes that this node has delivered to readers. */
  readonly deliveredChanges: () => number;
}

/** Whether a reader has read more than the store has kept. */
export function isBeyond(reader: Position, end: Position): boolean {
  return reader.lastChange > end.lastChange || reader.revision > end.revision;
}

export class Timelines {
  readonly #options: TimelinesOptions;
  readonly #id: string;
  #setting!: Setting<StoredTimelines>;
  /** The start of this process, until it is stored. */
  #unstoredStart: Omit<Start, 'epoch'> | null;
  #token = '';
  #renewal: Promise<void> | null = null;
  #deliveredAtRenewal = 0;
  #timer: Timer | null = null;

  private constructor(options: TimelinesOptions) {
    const { random, recovered, settings, host } = options;
    this.#options = options;
    this.#id = randomHex(random, 8);
    // A new store has never been down, and the source of a mirror went on writing meanwhile.
    const wasDown = recovered !== null && recovered.revision > 0 && !settings.role.isMirror;
    this.#unstoredStart = recovered && { ...recovered, downUntil: wasDown ? host.now() : 0 };
  }

  static async open(options: TimelinesOptions): Promise<Timelines> {
    const timelines = new Timelines(options);
    timelines.#setting = await options.settings.open(TIMELINES, (stored) => timelines.#take(stored));
    return timelines;
  }

  /**
   * A single node stores its timeline before it accepts writes. Otherwise, after another crash, those writes would hide
   * where the log had ended. A failure, such as a full disk, does not prevent startup.
   */
  async start(): Promise<void> {
    this.#timer = every(this.#options.clock, RENEWAL_MS, () => void this.#renewIfDue());
    const first = this.#renewIfDue();
    if (this.#options.recovered !== null) await first;
  }

  close(): void {
    this.#timer?.cancel();
  }

  /** Whether the meta group has stored this process's timeline. A full disk can delay that indefinitely. */
  get isStored(): boolean {
    return this.#token !== '';
  }

  /**
   * What a reader presents when it resumes. Until `isStored`, the token names the last
   * stored timeline and this process, so that a reader still notices a copy from before that timeline.
   */
  get token(): string {
    const last = this.#setting.current?.timelines.at(-1);
    if (this.isStored || last === undefined) return this.#token;
    return `${this.#options.clusterId}-${last.epoch}-${last.id}-${this.#id}`;
  }

  /** Stores the timeline, at a revision above all that this node has read. Rejects as a write does. */
  async renew(): Promise<void> {
    // Thousands of edges may call at once, so they share a write. A write in flight may have too low a revision.
    if (this.#renewal !== null) await this.#renewal.catch(errorOrThrow);
    await (this.#renewal ??= this.#store().finally(() => (this.#renewal = null)));
  }

  async #store(): Promise<void> {
    await this.#setting.update((stored) => {
      const epoch = (stored?.epoch ?? 0) + 1;
      const all = stored?.timelines ?? [];
      const start = all.find(({ id }) => id === this.#id)?.start ?? this.#pendingStart(epoch);
      const others = all.filter(({ id }) => id !== this.#id);
      return { timelines: [...others, { id: this.#id, epoch, start }].slice(-MAX_TIMELINES) };
    });
  }

  /**
   * Returns how much of the token's timeline this store has. Null means that no end is known, or that
   * the token is not from this cluster. Rejects with `unavailable` if this node can't tell.
   */
  async endOf(token: string): Promise<Position | null> {
    const [clusterId, epochText, id, issuer] = token.split('-');
    if (clusterId !== this.#options.clusterId) return null;
    const epoch = Number(epochText);
    if (epoch > (this.#setting.current?.epoch ?? 0)) await this.#setting.read();
    const timelines = this.#setting.current?.timelines ?? [];
    const isKnown = timelines.some((timeline) => timeline.id === id && timeline.epoch >= epoch);
    const isForgotten = timelines.length === MAX_TIMELINES && epoch < timelines[0]!.epoch;
    if (!isKnown && !isForgotten) return NEVER_BEGUN;
    // The start of the process that issued the token does not end that process's own timeline.
    const next = this.#starts(issuer).find((start) => start.epoch > epoch);
    return next === undefined ? null : { lastChange: next.lastChange, revision: next.revision };
  }

  /** Whether this store was a single node that did not run at this revision. */
  wasDownAt(revision: Revision): boolean {
    return this.#starts().some((start) => start.revision < revision && revision < start.downUntil);
  }

  #starts(exceptId?: string): readonly Start[] {
    const pending = { id: this.#id, start: this.#pendingStart(Infinity) };
    const all = [...(this.#setting.current?.timelines ?? []), pending];
    return all.flatMap(({ id, start }) => (id === exceptId || start === undefined ? [] : [start]));
  }

  /** A node that has joined meanwhile may have given out a token, which this start must not end. */
  #pendingStart(epoch: number): Start | undefined {
    if (this.#options.others().length > 0) this.#unstoredStart = null;
    return this.#unstoredStart === null ? undefined : { ...this.#unstoredStart, epoch };
  }

  #take({ timelines }: StoredTimelines): void {
    if (!this.isStored && !timelines.some(({ id }) => id === this.#id)) return;
    const { epoch, id } = timelines.at(-1)!;
    this.#token = `${this.#options.clusterId}-${epoch}-${id}`;
    this.#unstoredStart = null;
  }

  async #renewIfDue(): Promise<void> {
    const { deliveredChanges, logger } = this.#options;
    const delivered = deliveredChanges();
    const isDue = !this.isStored || delivered > this.#deliveredAtRenewal;
    if (!isDue || this.#renewal !== null) return;
    try {
      await this.renew();
      this.#deliveredAtRenewal = delivered;
    } catch (error) {
      logger.debug(
        { reason: errorOrThrow(error).message },
        "could not record this node's start, which the cluster uses to detect a restart from an older copy of its data",
      );
    }
  }
}
