// A watch reads its changes in lists that never split a revision, and one revision can have 100,000 changes. If
// hundreds of watches each kept such a list for a slow client, the node would run out of memory (rule
// memory-is-budgeted).
//
// So watches that read the same large list share one copy, which counts once against the memory budget. A list's size
// is known only after the read. If the budget has no room, the watch drops the list, waits, and reads it again.

import { errorOrThrow, type CairnError } from '../../base/errors.ts';
import { Semaphore } from '../../base/semaphore.ts';
import { sleep } from '../../ports/backoff.ts';
import type { Clock } from '../../ports/clock.ts';
import { SMALL_MESSAGE_BYTES, type MemoryBudget, type MemoryShare } from '../../ports/memory-budget.ts';
import { Slice } from '../../ports/slice.ts';
import { memoryOf, type Change, type ChangeList, type IsAbandoned } from './change.ts';
import type { ReadKeys } from './shared-reads.ts';
import { nameOfRanges } from './topic.ts';

const MAX_WAIT_MS = 60_000;
const FULL_QUEUE_PAUSE_MS = 500;

interface HeldList {
  readonly name: string;
  readonly changes: readonly Change[];
  readonly share: MemoryShare;
  readers: number;
}

/** The large lists and the time slice that all watches of a node share. */
export class WatchMemory {
  readonly budget: MemoryBudget;
  readonly lists = new Map<string, HeldList>();
  readonly #clock: Clock;
  readonly #slice: Slice;
  readonly #pacing = new Semaphore(1);

  constructor(budget: MemoryBudget, clock: Clock) {
    this.budget = budget;
    this.#clock = clock;
    this.#slice = new Slice(clock);
  }

  /** Call this before each step of work on a large list. All such steps share one time slice of each loop turn. */
  pace(): Promise<void> {
    return this.#pacing.run(() => (this.#slice.isOver ? this.#slice.turn() : Promise.resolve()));
  }

  /** A watch has no deadline, so this waits until the share has grown, or until nobody needs the share. */
  async grow(share: MemoryShare, bytes: number, isAbandoned: IsAbandoned): Promise<void> {
    while (!isAbandoned() && !share.tryGrow(bytes)) {
      const refusal = await share.grow(bytes, { maxWaitMs: MAX_WAIT_MS })?.catch(errorOrThrow);
      if (refusal !== undefined && !isAbandoned()) await sleep(this.#clock, FULL_QUEUE_PAUSE_MS);
    }
  }
}

/** The memory of one watch, or of one stream of the etcd API: a list, and the part that is being delivered. */
export class ReaderMemory {
  readonly #node: WatchMemory;
  readonly #part: MemoryShare;
  /** The share that is reserved for the next list. */
  #room: MemoryShare;
  #list: HeldList | null = null;
  #missingBytes = 0;
  #evict: ((reason: CairnError) => void) | null = null;
  #isClosed = false;

  constructor(node: WatchMemory) {
    this.#node = node;
    this.#room = node.budget.share('changes');
    this.#part = node.budget.share('events');
  }

  get holdsLargeList(): boolean {
    return this.#list !== null;
  }

  /** Returns the shared copy of `list`, which is valid until `releaseList`, or null if the budget has no room. */
  hold(keys: ReadKeys, list: ChangeList): ChangeList | null {
    const { changes } = list;
    const { lists, budget } = this.#node;
    if (!isLargeList(changes) || this.#isClosed) {
      this.releaseList();
      return list;
    }
    // An encoded copy of the changes lives as long as the list.
    const bytes = memoryOf(changes, 2);
    const name = nameOfList(keys, changes);
    if (!lists.has(name) && this.#room.tryGrow(bytes)) {
      lists.set(name, { name, changes, share: this.#room, readers: 0 });
      this.#room = budget.share('changes');
    }
    this.#room.release();
    this.#list = lists.get(name) ?? null;
    this.#missingBytes = this.#list === null ? bytes : 0;
    if (this.#list === null) return null;
    this.#list.readers++;
    this.awaitClient(this.#evict);
    return { ...list, changes: this.#list.changes };
  }

  /** Waits for memory after `hold` has returned null. Call `hold` or `releaseList` after the next read. */
  whenRoom(): Promise<void> | null {
    return this.#missingBytes === 0 ? null : this.#node.grow(this.#room, this.#missingBytes, () => this.#isClosed);
  }

  releaseList(): void {
    const list = this.#list;
    if (this.#missingBytes > 0) this.#room.release();
    this.#missingBytes = 0;
    this.#list = null;
    if (list === null || --list.readers > 0) return;
    this.#node.lists.delete(list.name);
    list.share.release();
  }

  /** Waits for memory that this reader shares with no other reader, such as previous values. */
  async reservePart(bytes: number): Promise<void> {
    await this.#node.grow(this.#part, bytes, () => this.#isClosed);
    this.awaitClient(this.#evict);
  }

  resizePart(bytes: number): void {
    if (this.#part.bytes > 0) this.#part.resize(bytes);
  }

  releasePart(): void {
    if (this.#part.bytes > 0) this.#part.release();
  }

  /** Like `MemoryShare.awaitClient`. Readers of a list are evicted separately, through the shares of their parts. */
  awaitClient(evict: ((reason: CairnError) => void) | null): void {
    this.#evict = evict;
    if (evict !== null && this.#list !== null && this.#part.bytes === 0) this.#part.resize(1);
    if (this.#part.bytes > 0) this.#part.awaitClient(evict);
  }

  /** Reports that the client is reading, which restarts the time until its eviction. */
  progressed(): void {
    this.#part.progressed(Infinity);
  }

  close(): void {
    this.#isClosed = true;
    this.releaseList();
    this.#part.release();
  }
}

export function isLargeList(changes: readonly Change[]): boolean {
  return memoryOf(changes) > SMALL_MESSAGE_BYTES;
}

/** A list has no gaps, so its keys and its first and last change identify it. */
function nameOfList({ ranges, withPrevious, name }: ReadKeys, changes: readonly Change[]): string {
  const ends = [changes[0]!, changes.at(-1)!].map(({ revision, position }) => `${revision} ${position?.join()}`);
  return `${changes.length} ${ends.join()} ${name ?? `${withPrevious} ${nameOfRanges(ranges)}`}`;
}
