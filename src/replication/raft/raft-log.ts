import { AssertionFailure } from '../../base/assert.ts';
import { Fifo } from '../../base/fifo.ts';
import { entryBytes, type Entry } from './entry.ts';
import { PackedEntries } from './packed-entries.ts';
import { TermRuns } from './term-runs.ts';

/** A run of entries with one term. It begins after the previous run, or after the base. */
export interface TermRun {
  readonly lastIndex: number;
  readonly term: number;
}

export interface LogStart {
  /** The last compacted index and its term. 0 for a new log. */
  readonly baseIndex: number;
  readonly baseTerm: number;
  /** The terms of the entries between the base and `entries`: on disk, not in memory. */
  readonly runs: readonly TermRun[];
  /** The revision of the last entry before `entries`. */
  readonly revision: number;
  /**
   * All entries above the applied index, without a gap. Some applied ones may stand before them.
   */
  readonly entries: readonly Entry[];
}

/**
 * A group's log as Raft sees it: the terms of all entries since the last compaction, and the newest
 * entries themselves. Applied entries may leave memory. The host reads them from disk again when a
 * slow follower needs them.
 */
export class RaftLog {
  #runs: TermRuns;
  /** The entries in memory: first applied ones, then the others. */
  #packed = new PackedEntries();
  #entries = new Fifo<Entry>();
  /** The revision of the entry before `#entries`. */
  #boundaryRevision: number;
  /** Cached, because every write needs it and the last entry is often no longer in the CPU cache. */
  #lastRevision: number;
  #bytesInMemory = 0;
  #appendedBytes = 0;

  constructor(start: LogStart) {
    this.#runs = new TermRuns(start.baseIndex, start.baseTerm);
    for (const { lastIndex, term } of start.runs) this.#runs.extend(lastIndex, term);
    this.#boundaryRevision = start.revision;
    this.#lastRevision = start.revision;
    for (const entry of start.entries) this.append(entry);
  }

  /** The last compacted index. Its term is known. */
  get baseIndex(): number {
    return this.#runs.baseIndex;
  }

  get lastIndex(): number {
    return this.#runs.lastIndex;
  }

  get lastTerm(): number {
    return this.#runs.lastTerm;
  }

  get lastRevision(): number {
    return this.#lastRevision;
  }

  /** The first index whose entry is in memory; `lastIndex + 1` when none is. */
  get memoryFirst(): number {
    return this.#firstUnpacked() - this.#packed.length;
  }

  #firstUnpacked(): number {
    return this.#runs.lastIndex - this.#entries.length + 1;
  }

  get bytesInMemory(): number {
    return this.#bytesInMemory;
  }

  /** The bytes of all entries that were ever appended. */
  get appendedBytes(): number {
    return this.#appendedBytes;
  }

  /** UNKNOWN_TERM outside of the log. */
  term(index: number): number {
    return this.#runs.at(index);
  }

  /** An entry that is in memory. */
  entry(index: number): Entry {
    return this.#entries.at(index - this.#firstUnpacked()) ?? this.#unpack(index);
  }

  #unpack(index: number): Entry {
    const position = index - this.memoryFirst;
    if (!(position >= 0 && position < this.#packed.length)) throw new AssertionFailure(`entry ${index} is in memory`);
    return this.#packed.at(position, this.term(index), index);
  }

  /** Entries from `from` on: at least one, then as many as fit. All must be in memory. */
  slice(from: number, maxBytes: number): Entry[] {
    const first = this.entry(from);
    const entries = [first];
    let bytes = entryBytes(first);
    for (let index = from + 1; index <= this.lastIndex; index++) {
      const entry = this.entry(index);
      bytes += entryBytes(entry);
      if (bytes > maxBytes) break;
      entries.push(entry);
    }
    return entries;
  }

  append(entry: Entry): void {
    if (entry.index !== this.lastIndex + 1)
      throw new AssertionFailure(`entry ${entry.index} comes behind ${this.lastIndex}`);
    if (!(entry.revision > this.lastRevision))
      throw new AssertionFailure(`revisions of a group ascend: ${entry.revision}, ${this.lastRevision}`);
    this.#runs.extend(entry.index, entry.term);
    this.#entries.push(entry);
    this.#lastRevision = entry.revision;
    const bytes = entryBytes(entry);
    this.#bytesInMemory += bytes;
    this.#appendedBytes += bytes;
  }

  /** Drops the entries from `index` on. They are in memory, as only applied ones are released. */
  truncateFrom(index: number): void {
    if (!(index >= this.#firstUnpacked()))
      throw new AssertionFailure(`truncation at ${index} hits entries that were applied`);
    for (let i = index; i <= this.lastIndex; i++) this.#bytesInMemory -= entryBytes(this.entry(i));
    this.#runs.truncateFrom(index);
    this.#entries.removeWhere((entry) => entry.index >= index);
    this.#lastRevision = this.#entries.at(this.#entries.length - 1)?.revision ?? this.#boundaryRevision;
  }

  /** Where a follower's log may match one whose entry at `index` has `term`: see TermRuns. */
  highestAtOrBelow(index: number, term: number): number {
    return this.#runs.highestAtOrBelow(index, term);
  }

  /** Frees the memory of the entries up to `index`. They stay part of the log. */
  releaseTo(index: number): void {
    if (!(index <= this.lastIndex)) throw new AssertionFailure(`entry ${index} is in the log`);
    while (this.memoryFirst <= index) this.#releaseFirst();
  }

  /**
   * The entries up to `index` are applied. Frees their memory until the rest fits into
   * `budgetBytes`, and packs those that stay.
   */
  releaseToBudget(index: number, budgetBytes: number): void {
    while (this.#bytesInMemory > budgetBytes && this.memoryFirst <= index) this.#releaseFirst();
    while (this.#firstUnpacked() <= index) this.#packed.push(this.#shiftEntry());
  }

  /** Drops the log up to `index`. */
  compactTo(index: number): void {
    this.releaseTo(index);
    this.#runs.compactTo(index);
  }

  /** Replaces the whole log by a snapshot. */
  reset(index: number, term: number, revision: number): void {
    this.#runs = new TermRuns(index, term);
    this.#packed = new PackedEntries();
    this.#entries = new Fifo();
    this.#boundaryRevision = revision;
    this.#lastRevision = revision;
    this.#bytesInMemory = 0;
  }

  #releaseFirst(): void {
    this.#bytesInMemory -= this.#packed.length > 0 ? this.#packed.shift() : entryBytes(this.#shiftEntry());
  }

  #shiftEntry(): Entry {
    const entry = this.#entries.shift()!;
    this.#boundaryRevision = entry.revision;
    return entry;
  }
}
