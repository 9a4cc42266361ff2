import { copyBytes } from '../../base/bytes.ts';
import { bugPlanted } from '../../base/mutations.ts';
import type { FoundRecord } from '../../storage/engine/point-read.ts';
import { recordPayloadStart } from '../../storage/lsm/record.ts';
import { USER_DATA } from '../../storage/lsm/row-key.ts';
import { keyName, type Key } from '../commands/key.ts';
import type { TrackedRead, TrackedReads } from '../../replication/groups/tracked-reads.ts';
import type { FetchedRanges } from './fetched-ranges.ts';
import type { FetchedRows } from './fetched-rows.ts';
import type { MemoryWait } from '../../ports/memory-budget.ts';
import { ResponseMemory } from '../../ports/response-memory.ts';
import type { RangeCheck } from './range-check.ts';
import { workSpecOf, type Work } from './step.ts';

/** What a write has waited for between its evaluations. Must be closed. */
export class Fetched {
  /** What `ValueValidator.checkInWorker` has found. */
  checked: unknown = null;
  /** The index rows of the values that the write replaces. */
  indexRows: FetchedRows | null = null;
  ranges: FetchedRanges | null = null;
  rangeCheck: RangeCheck | null = null;
  /** Counts the values that a writing transaction has read. */
  memory: ResponseMemory | null = null;
  /** The results of reads from disk. Null means that the row is absent. */
  readonly versions = new WeakMap<TrackedRead, FoundRecord | null>();
  readonly #ofGroup: TrackedReads;
  /** By name, because a step may decode its keys anew for each evaluation. */
  readonly #reads = new Map<string, TrackedRead>();

  constructor(ofGroup: TrackedReads) {
    this.#ofGroup = ofGroup;
  }

  /** How many distinct rows and ranges the write has asked the disk for. */
  get rowCount(): number {
    return this.#reads.size + (this.ranges?.count ?? 0);
  }

  /** Call it before the row is read. */
  track(namespace: number, key: Key): TrackedRead {
    const name = nameOf(namespace, key);
    let read = this.#reads.get(name);
    if (read?.isCurrent !== true) this.#reads.set(name, (read = this.#ofGroup.begin(namespace, key)));
    return read;
  }

  /** Returns undefined if the row was not read, or has changed since (rule fetched-rows-are-current). */
  version(namespace: number, key: Key): FoundRecord | null | undefined {
    const read = this.#reads.size === 0 ? undefined : this.#reads.get(nameOf(namespace, key));
    if (read === undefined) return undefined;
    return read.isCurrent || bugPlanted('store-fetched-outlives-write') ? this.versions.get(read) : undefined;
  }

  /** Drops the values that were read, and waits until the budget has room for them and for `moreBytes`. */
  async waitForMemory(moreBytes: number, wait: MemoryWait): Promise<void> {
    const { share, bytes } = this.memory!;
    for (const read of this.#reads.values()) this.versions.delete(read);
    share.release();
    this.memory = new ResponseMemory(share);
    await share.grow(bytes + moreBytes, wait);
  }

  close(): void {
    for (const read of this.#reads.values()) this.#ofGroup.end(read);
    this.ranges?.close();
    this.rangeCheck?.close();
    if (this.memory === null) return;
    this.memory.isRefused = true;
    this.memory.share.release();
  }
}

function nameOf(namespace: number, { bytes }: Key): string {
  return `${namespace} ${keyName(bytes)}`;
}

/** A record up to this size is kept whole, which saves the search through a transaction. */
const SMALL_RECORD_BYTES = 1024;

/**
 * Returns what the evaluation of `work` needs of a record that was read from disk. A delete or a
 * condition needs only the revision and the header. Without this, a batch that deletes 10,000
 * values of 1 MiB would hold all of them in memory at once.
 */
export function neededRecord(work: Work, key: Key, namespace: number, found: FoundRecord | null): FoundRecord | null {
  if (found === null || namespace !== USER_DATA) return found;
  const { record, revision } = found;
  if (record.length <= SMALL_RECORD_BYTES) return found;
  const spec = workSpecOf(work);
  const valueBytes = spec.readsValue(work, key) ? (spec.usedValueBytes?.(work, key) ?? Infinity) : 0;
  const end = recordPayloadStart(record, 0, record.length) + valueBytes;
  return end >= record.length ? found : { record: copyBytes(record, 0, end), revision };
}
