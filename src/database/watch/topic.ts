import type { CairnError } from '../../base/errors.ts';
import type { KeyRange } from '../../base/key-ranges.ts';
import type { Revision } from '../../base/times.ts';
import type { Clock } from '../../ports/clock.ts';
import type { ChangeList } from './change.ts';
import type { RoundDemand } from './round-demand.ts';

/** This many watches are woken in one loop turn. Each then writes to its connection. */
const WOKEN_AT_ONCE = 256;

/** A watch that waits for the next list. */
export interface Waiting {
  readonly deliveredRevision: Revision;
  wake(): void;
  end(refusal: CairnError): void;
  /** Delivers a progress event. Returns false if the watch has stopped waiting. */
  tick(): boolean;
}

export interface TopicListener {
  /**
   * Called once, when a key may have changed. No key has changed between the listener's registration and `revision`.
   */
  changedAfter(revision: Revision): void;
}

type TopicKeys = Pick<Topic, 'ranges' | 'partitions' | 'withPrevious' | 'isConsumer'>;

/**
 * A set of key ranges that several watches share, so that its changes are read only once. `published` counts the lists
 * of changes, from which each watch can tell whether it has missed a list.
 */
export class Topic {
  readonly name: string;
  readonly ranges: readonly KeyRange[];
  readonly partitions: readonly number[];
  readonly withPrevious: boolean;
  /** The topic belongs to a named consumer, and no client shares it. */
  readonly isConsumer: boolean;
  /** How many changes of a consumer's topic wait for a round. */
  gathered = 0;
  /** A consumer has read all changes up to this revision. */
  consumedUpTo: Revision = 0;
  /** Null unless the topic belongs to a prompt consumer. */
  demand: RoundDemand | null = null;
  /** Only a topic of the etcd API has listeners. It publishes no lists, and notifies each listener once instead. */
  listeners: Set<TopicListener> | null = null;
  /** The buffer for packed lists. Null unless the topic's only watch has requested packed changes. */
  room: Uint8Array | null = null;
  /** Above this revision, `RecentChanges` has skipped no change of these keys. */
  recordedFrom: Revision = 0;
  watches = 0;
  /** True while the topic may have unpublished changes. Their revisions are in (after, newest]. */
  isMarked = false;
  newest: Revision = 0;
  after: Revision = 0;
  isReading = false;
  published = 0;
  /** Which of the sweeps in each cycle gives this topic its tick. */
  sweep = 0;
  ticks = 0;
  /** The list that was published last. If it is null, each watch reads those changes itself. */
  last: ChangeList | null = null;
  readonly #clock: Pick<Clock, 'defer'>;
  #waiting: Waiting[] = [];

  constructor(clock: Pick<Clock, 'defer'>, name: string, { ranges, partitions, withPrevious, isConsumer }: TopicKeys) {
    this.#clock = clock;
    this.name = name;
    this.ranges = ranges;
    this.partitions = partitions;
    this.withPrevious = withPrevious;
    this.isConsumer = isConsumer;
  }

  publish(list: ChangeList): void {
    this.after = list.to;
    if (list.changes.length === 0) return;
    this.last = list;
    this.published++;
    this.wake();
  }

  /** Publishes no list up to this revision. Each watch reads those changes itself. */
  skipTo(revision: Revision): void {
    this.after = revision;
    this.last = null;
    this.published += 2;
    this.wake();
  }

  /** Registers a watch that has read all lists, and waits for the next list. */
  wait(watch: Waiting): void {
    this.#waiting.push(watch);
    if (this.demand === null) return;
    // Reads also update this revision, but an idle consumer does not read.
    this.consumedUpTo = watch.deliveredRevision;
    this.demand.waits(watch.deliveredRevision);
  }

  wake(): void {
    const waiting = this.#waiting;
    if (waiting.length === 0) return;
    this.#waiting = [];
    this.#visitInTurns(waiting, 0, (watch) => watch.wake());
  }

  endWaiting(refusal: CairnError): void {
    for (const watch of this.#waiting.splice(0)) watch.end(refusal);
  }

  /** Gives a tick to all waiting watches. Called about once a second. */
  tick(): void {
    this.ticks++;
    // The list may hold much memory, so it is dropped. A watch that has not taken it yet reads it again.
    this.last = null;
    const waiting = this.#waiting;
    if (waiting.length > WOKEN_AT_ONCE) {
      this.#waiting = [];
      this.#visitInTurns(waiting, 0, (watch) => {
        if (watch.tick()) this.#waiting.push(watch);
      });
      return;
    }
    // The array is filtered in place. Otherwise these arrays would be most of the garbage of idle watches.
    let kept = 0;
    for (const watch of waiting) if (watch.tick()) waiting[kept++] = watch;
    waiting.length = kept;
  }

  #visitInTurns(waiting: readonly Waiting[], from: number, visit: (watch: Waiting) => void): void {
    const end = Math.min(waiting.length, from + WOKEN_AT_ONCE);
    for (let i = from; i < end; i++) visit(waiting[i]!);
    if (end < waiting.length) this.#clock.defer(() => this.#visitInTurns(waiting, end, visit));
  }
}

export function nameOfRanges(ranges: readonly KeyRange[]): string {
  const text = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex');
  return ranges.map(({ startKey, endKey }) => `${text(startKey)}-${endKey === null ? '' : text(endKey)}`).join(' ');
}
