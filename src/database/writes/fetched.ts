import { bugPlanted } from '../../base/mutations.js';
import { keyName, type Key } from '../commands/key.js';
import type { FoundRecord } from '../../storage/engine/point-read.js';
import type { TrackedRead, TrackedReads } from '../../replication/groups/tracked-reads.js';
import type { FetchedRows } from './fetched-rows.js';

/** What a write has waited for between its evaluations. Must be closed. */
export class Fetched {
  /** What `ValueValidator.checkInWorker` has found. */
  checked: unknown = null;
  /** The index rows of the values that the write replaces. */
  indexRows: FetchedRows | null = null;
  /** The results of reads from disk. Null means that the row is absent. */
  readonly versions = new WeakMap<TrackedRead, FoundRecord | null>();
  readonly #ofGroup: TrackedReads;
  /** By name, because a step may decode its keys anew for each evaluation. */
  readonly #reads = new Map<string, TrackedRead>();

  constructor(ofGroup: TrackedReads) {
    this.#ofGroup = ofGroup;
  }

  /** How many distinct rows the write has asked the disk for. */
  get rowCount(): number {
    return this.#reads.size;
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

  close(): void {
    for (const read of this.#reads.values()) this.#ofGroup.end(read);
  }
}

function nameOf(namespace: number, { bytes }: Key): string {
  return `${namespace} ${keyName(bytes)}`;
}
