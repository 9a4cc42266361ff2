import { CairnError } from '../../base/errors.ts';
import { Fifo } from '../../base/fifo.ts';
import type { Revision } from '../../base/times.ts';
import type { Clock } from '../../ports/clock.ts';
import { nextTurn, SLICE_MS } from '../../ports/slice.ts';
import { bytesOfChange, LIST_BYTES, type Change, type ChangeList, type IsAbandoned } from './change.ts';
import type { ChangesRequest, IndexOf } from './change-reader.ts';
import { RangeIndex } from './range-index.ts';
import type { Topic } from './topic.ts';

export type ReadKeys = Pick<Topic, 'ranges' | 'partitions' | 'withPrevious'> & { readonly name?: string };

export interface SharedReadsOptions {
  readonly clock: Clock;
  readonly indexOf: IndexOf;
  readonly read: (request: ChangesRequest, indexOf: IndexOf) => Promise<ChangeList>;
}

/** Limits the ranges of a pass, because they are sorted synchronously and may be sent to another node. */
export const MAX_PASS_RANGES = 4096;
export const MAX_PASS_RANGE_BYTES = 256 << 10;
/** A pass ends when it has found this many bytes of changes for all its topics together. */
const PASS_BYTES = 8 << 20;
/** Beyond this size, the topics of a pass read separately. A large revision can be in each of their lists. */
const MAX_PASS_BYTES = 4 * PASS_BYTES;
/** The approximate overhead of one change in the list of a topic. */
const LISTED_BYTES = 16;
/** The units of work per loop turn. One unit is the delivery of a non-empty list to a connection. */
const TURN_WORK = 256;
const EMPTY_RESULT_WORK = 1 / 8;
const LIST_WORK = 8;

interface Reader {
  readonly keys: ReadKeys;
  readonly after: Revision;
  readonly within: Uint8Array | null;
  readonly upTo: Revision;
  readonly isAbandoned: IsAbandoned | undefined;
  readonly resolve: (list: ChangeList) => void;
  readonly reject: (error: unknown) => void;
}

/** The readers that continue from the same position. */
interface Pass {
  readonly name: string;
  readonly readers: Reader[];
  readonly topics: Set<ReadKeys>;
  ranges: number;
  rangeBytes: number;
  /** The log indexes at the start of this pass, or of the pass that it was split from. Null before the start. */
  indexes: ReadonlyMap<number, number> | null;
}

/**
 * Changes are kept by revision, not by key. A reader of a few keys has to examine all changes, so N topics
 * that each read for themselves after N changes would take N * N steps. Here all readers that continue from
 * the same revision share one pass over the changes, which hands each change to its topics.
 *
 * Passes and results get a slice of each loop turn. The busier the node, the more readers share a pass.
 */
export class SharedReads {
  readonly #options: SharedReadsOptions;
  readonly #passes = new Fifo<Pass>();
  /** The passes that still accept readers, by name. */
  readonly #open = new Map<string, Pass>();
  readonly #results = new Fifo<{ readonly reader: Reader; readonly list: ChangeList }>();
  #isDue = false;
  /** The work that was done in this loop turn. */
  #work = 0;
  #beganMs = 0;

  constructor(options: SharedReadsOptions) {
    this.#options = options;
  }

  /** Reads one list of changes. The list may end before `upTo`, even if it is empty. */
  read(
    keys: ReadKeys,
    after: Revision,
    within: Uint8Array | null,
    upTo: Revision,
    isAbandoned?: IsAbandoned,
  ): Promise<ChangeList> {
    return new Promise((resolve, reject) => {
      const name = `${keys.withPrevious} ${after} ${within?.join() ?? ''}`;
      const pass = this.#open.get(name) ?? this.#newPass(name);
      join(pass, { keys, after, within, upTo, isAbandoned, resolve, reject });
      if (pass.ranges < MAX_PASS_RANGES && pass.rangeBytes < MAX_PASS_RANGE_BYTES) this.#open.set(name, pass);
      else this.#open.delete(name);
    });
  }

  #newPass(name: string, indexes: Pass['indexes'] = null): Pass {
    const pass: Pass = { name, readers: [], topics: new Set(), ranges: 0, rangeBytes: 0, indexes };
    this.#passes.push(pass);
    this.#schedule();
    return pass;
  }

  /** Runs the queues in a microtask, so that the current code can add more readers first. */
  #schedule(): void {
    if (this.#isDue) return;
    this.#isDue = true;
    void Promise.resolve().then(() => this.#runQueued());
  }

  #runQueued(): void {
    // Results come first. Many of their readers ask again, and can then share a pass.
    while (this.#results.length + this.#passes.length > 0) {
      if (this.#isTurnOver) {
        this.#options.clock.defer(() => this.#runQueued());
        return;
      }
      const result = this.#results.shift();
      if (result === undefined) void this.#run(this.#passes.shift()!);
      else {
        this.#spend(result.list.changes.length > 0 ? 1 : EMPTY_RESULT_WORK);
        result.reader.resolve(result.list);
      }
    }
    this.#isDue = false;
  }

  get #isTurnOver(): boolean {
    return this.#work >= TURN_WORK || (this.#work > 0 && this.#options.clock.monotonicMs() - this.#beganMs > SLICE_MS);
  }

  #spend(work: number): void {
    if (this.#work === 0) {
      this.#beganMs = this.#options.clock.monotonicMs();
      this.#options.clock.defer(() => (this.#work = 0));
    }
    this.#work += work;
  }

  async #run(pass: Pass): Promise<void> {
    if (this.#open.get(pass.name) === pass) this.#open.delete(pass.name);
    try {
      const lists = await this.#listsOf(pass);
      for (const reader of pass.readers) this.#results.push({ reader, list: lists.get(reader.keys)! });
      this.#schedule();
    } catch (error) {
      if (error instanceof CairnError && pass.topics.size > 1) this.#split(pass);
      else for (const { reject } of pass.readers) reject(error);
    }
  }

  /** Retries a failed pass for each topic separately, because the error may concern only one partition. */
  #split({ name, topics, readers, indexes }: Pass): void {
    const passes = new Map(Array.from(topics, (keys) => [keys, this.#newPass(name, indexes)]));
    for (const reader of readers) join(passes.get(reader.keys)!, reader);
  }

  async #listsOf(pass: Pass): Promise<ReadonlyMap<ReadKeys, ChangeList>> {
    const { read, clock } = this.#options;
    const { readers, topics } = pass;
    const { keys: first, after, within } = readers[0]!;
    const upTo = readers.reduce((end, reader) => Math.min(end, reader.upTo), readers[0]!.upTo);
    const isAbandoned = (): boolean => readers.every((reader) => reader.isAbandoned?.() === true);
    const request = { after, within, upTo, withPrevious: first.withPrevious, maxBytes: LIST_BYTES, isAbandoned };
    this.#spend(LIST_WORK);
    const partitions = topics.size === 1 ? first.partitions : partitionsOf(topics);
    // The indexes are copied, because the feed forgets a partition if its watches end during the pass.
    const indexes = (pass.indexes ??= new Map(partitions.map((each) => [each, this.#options.indexOf(each)])));
    const indexOf: IndexOf = (partition) => indexes.get(partition)!;
    if (topics.size === 1) {
      return new Map([[first, await read({ ...request, ranges: first.ranges, partitions }, indexOf)]]);
    }
    const found = new FoundChanges(topics);
    const shared = { ...request, ranges: found.index.union(), partitions };
    for (;;) {
      const list = await read(shared, indexOf);
      found.add(list.changes);
      if (found.isFull || (list.to >= upTo && list.within === null)) return found.lists(list);
      shared.after = list.to;
      shared.within = list.within;
      if (this.#isTurnOver) await nextTurn(clock);
      this.#spend(LIST_WORK);
    }
  }
}

function join(pass: Pass, reader: Reader): void {
  pass.readers.push(reader);
  if (pass.topics.has(reader.keys)) return;
  pass.topics.add(reader.keys);
  for (const { startKey, endKey } of reader.keys.ranges) {
    pass.ranges++;
    pass.rangeBytes += startKey.length + (endKey?.length ?? 0);
  }
}

function partitionsOf(topics: Iterable<ReadKeys>): number[] {
  const all = new Set<number>();
  // Topics of all partitions have the same array.
  for (const partitions of new Set(Array.from(topics, (keys) => keys.partitions))) {
    for (const partition of partitions) all.add(partition);
  }
  return [...all].sort((a, b) => a - b);
}

/** What a pass has found for each of its topics. */
class FoundChanges {
  readonly index: RangeIndex<{ readonly ranges: ReadKeys['ranges']; readonly changes: Change[]; bytes: number }>;
  /** True when the list of one topic, or the whole pass, has reached its size limit. */
  isFull = false;
  readonly #changes = new Map<ReadKeys, Change[]>();
  #bytes = 0;

  constructor(topics: Iterable<ReadKeys>) {
    for (const keys of topics) this.#changes.set(keys, []);
    this.index = new RangeIndex(Array.from(this.#changes, ([{ ranges }, changes]) => ({ ranges, changes, bytes: 0 })));
  }

  add(changes: readonly Change[]): void {
    for (const change of changes) {
      if (this.#bytes > MAX_PASS_BYTES)
        throw new CairnError(
          'too_large',
          'the changes for these watches need too much memory to be read in one shared pass',
        );
      const bytes = bytesOfChange(change);
      this.#bytes += bytes;
      this.index.find(change.bytes, change.keyStart, change.keyLength, (topic) => {
        topic.changes.push(change);
        topic.bytes += bytes;
        this.#bytes += LISTED_BYTES;
        if (topic.bytes >= LIST_BYTES || this.#bytes >= PASS_BYTES) this.isFull = true;
      });
    }
  }

  lists({ to, within }: ChangeList): ReadonlyMap<ReadKeys, ChangeList> {
    return new Map(Array.from(this.#changes, ([keys, changes]) => [keys, { changes, to, within }]));
  }
}
