// A worker computes index rows from the values that a morsel had when it was shared. Clients go on writing meanwhile, and a
// write stores only the index rows that differ from those of the old value. So the page follows the entries that are
// applied, and a step computes the rows of each changed key again (rule rows-with-their-value).

import { compareBytes, readUint53 } from '../../base/bytes.ts';
import { xxHash32 } from '../../base/hash.ts';
import { contains, type KeyRange } from '../../base/key-ranges.ts';
import type { Revision } from '../../base/times.ts';
import type { Executor } from '../../ports/executor.ts';
import type { ClusterContext } from '../../replication/cluster/context.ts';
import type { Group } from '../../replication/groups/group.ts';
import { ROW_OVERHEAD_BYTES, type RowReader } from '../../replication/groups/rows.ts';
import type { TrackedRange } from '../../replication/groups/tracked-reads.ts';
import { LATEST, spaceOf, USER_DATA } from '../../storage/lsm/row-key.ts';
import { indexRowPayload, type Index } from '../commands/index-rows.ts';
import { hashKey, type Key } from '../commands/key.ts';
import type { Evaluation } from '../writes/step.ts';
import { hasExpired } from '../writes/stored-rows.ts';
import { EXPIRY_BYTES, type IndexJobs, type IndexMorselOutput } from './index-job.ts';

export interface IndexPageOptions extends Pick<ClusterContext, 'engine' | 'host'> {
  readonly executor: Executor<IndexJobs>;
  /** True: the build shares the thread of compactions, because the scan pool would start a further thread. */
  readonly hasLittleMemory: boolean;
  /** The most keys or rows of one step. */
  readonly stepKeys: number;
}

/** A value that a worker has read. Its rows are `bytes[start .. end)` of the page. */
export interface PageValue {
  readonly key: Key;
  readonly expiresAt: Revision;
  readonly rowCount: number;
  readonly start: number;
  readonly end: number;
}

/** For each key of a step. A page then lasts for several steps. */
const MORSEL_BYTES = 4096;
const OUTPUT_BYTES = 512;
/** A page that has waited through more changes stops tracking them, and treats all its keys as changed. */
const MAX_CHANGED_KEYS = 10_000;
const LENGTH_BYTES = 2;

/** The next values of a build, with their index rows. Must be closed. */
export class IndexPage implements TrackedRange {
  isCurrent = true;
  /** The first key after the page. Null if the page ends the build. */
  next: Uint8Array | null = null;
  readonly #group: Group;
  readonly #index: Index;
  /** The hashes of the changed keys. A collision only makes a step compute the rows of one more key. */
  readonly #changed = new Set<number>();
  readonly #partitionCount: number;
  #range: KeyRange;
  #bytes: Uint8Array = new Uint8Array(0);
  /** The values that were decoded, and that no step has taken. */
  #values: PageValue[] = [];
  #decodedBytes = 0;

  private constructor(group: Group, index: Index, range: KeyRange, partitionCount: number) {
    this.#group = group;
    this.#index = index;
    this.#range = range;
    this.#partitionCount = partitionCount;
  }

  /** Reads the first morsel of the range. A value that has expired by now is absent for all later entries. */
  static async read(options: IndexPageOptions, group: Group, index: Index, range: KeyRange): Promise<IndexPage> {
    const { engine, host, executor, hasLittleMemory, stepKeys } = options;
    const spaces = [spaceOf(group.replicaId, USER_DATA)];
    const wanted = { ...range, spaces, at: LATEST, expiryAt: group.appliedRevision };
    const { scan, release } = engine.shareMorsel(wanted, stepKeys * MORSEL_BYTES);
    const page = new IndexPage(group, index, scan.range, host.groups.length);
    group.trackedReads.ranges.add(page);
    try {
      // Most indexes are created before their first value, and need not wait for a thread to start.
      const isEmpty = scan.memtables.length === 0 && scan.tables.every((level) => level.length === 0);
      const maxBytes = stepKeys * OUTPUT_BYTES;
      const input = { scan, definition: index.definition, maxBytes, readsAhead: !hasLittleMemory };
      const empty = { bytes: page.#bytes, next: scan.range.endKey };
      const priority = hasLittleMemory ? 'background' : 'scan';
      page.#fill(isEmpty ? empty : await executor.run('indexMorsel', input, priority), range);
      return page;
    } catch (error) {
      page.close();
      throw error;
    } finally {
      release();
    }
  }

  #fill({ bytes, next }: IndexMorselOutput, { startKey, endKey }: KeyRange): void {
    this.#bytes = bytes;
    this.#range = { startKey, endKey: next };
    this.next = next === null || (endKey !== null && compareBytes(next, endKey) >= 0) ? null : next;
  }

  get isEmpty(): boolean {
    return this.#values.length === 0 && this.#decodedBytes === this.#bytes.length;
  }

  /** Whether the build ends with the next `count` values. */
  endsWith(count: number): boolean {
    return this.next === null && count === this.#values.length && this.#decodedBytes === this.#bytes.length;
  }

  /** The next values, at most `count`. */
  peek(count: number): readonly PageValue[] {
    while (this.#values.length < count && this.#decodedBytes < this.#bytes.length)
      this.#values.push(this.#decodeNext());
    return this.#values.slice(0, count);
  }

  drop(count: number): void {
    this.#values = this.#values.slice(count);
  }

  /** Writes the rows of a value. If they would grow an entry that has rows beyond `maxBytes`, it returns false instead. */
  write({ key, expiresAt, rowCount, start, end }: PageValue, evaluation: Evaluation, maxBytes: number): boolean {
    const { state, rows, revision } = evaluation;
    if (this.#hasChanged(key)) return state.indexes.build(rows, this.#index, key, revision, maxBytes);
    if (hasExpired(expiresAt, revision)) return true;
    const rowBytes = end - start + rowCount * (ROW_OVERHEAD_BYTES + indexRowPayload(key.bytes).length);
    if (rows.count > 0 && rows.length + rowBytes > maxBytes) return false;
    for (let at = start; at < end;) {
      const row = sizedAt(this.#bytes, at);
      state.indexes.buildRow(rows, row, key.bytes, expiresAt, 0);
      at += LENGTH_BYTES + row.length;
    }
    return true;
  }

  rowApplied({ namespace, bytes, keyStart, recordStart }: RowReader): void {
    if (namespace !== USER_DATA) return;
    const key = bytes.subarray(keyStart, recordStart);
    if (!contains(this.#range, key)) return;
    if (this.#changed.add(xxHash32(key, 0, key.length) | 0).size > MAX_CHANGED_KEYS) this.close();
  }

  close(): void {
    this.isCurrent = false;
    this.#changed.clear();
    this.#group.trackedReads.ranges.delete(this);
  }

  #hasChanged(key: Key): boolean {
    return !this.isCurrent || this.#changed.has(key.hash | 0) || this.#group.findUnapplied(USER_DATA, key);
  }

  #decodeNext(): PageValue {
    const bytes = this.#bytes;
    const key = hashKey(sizedAt(bytes, this.#decodedBytes), this.#partitionCount);
    const expiryAt = this.#decodedBytes + LENGTH_BYTES + key.bytes.length;
    const rowCount = bytes[expiryAt + EXPIRY_BYTES]!;
    const start = expiryAt + EXPIRY_BYTES + 1;
    let end = start;
    for (let i = 0; i < rowCount; i++) end += LENGTH_BYTES + lengthAt(bytes, end);
    this.#decodedBytes = end;
    return { key, expiresAt: readUint53(bytes, expiryAt), rowCount, start, end };
  }
}

function lengthAt(bytes: Uint8Array, at: number): number {
  return bytes[at]! | (bytes[at + 1]! << 8);
}

function sizedAt(bytes: Uint8Array, at: number): Uint8Array {
  return bytes.subarray(at + LENGTH_BYTES, at + LENGTH_BYTES + lengthAt(bytes, at));
}
