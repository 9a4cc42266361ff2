import { keepJson, readKeptJson, replaceKeptJson, rewriteKeptJson } from '../../../encoding/codec/kept-json.ts';
import type { Disk, SyncDisk } from '../../../ports/disk.ts';
import { NOTHING_LOST, type RaftStart, type RepairBound } from '../../raft/options.ts';

const FILE = 'repairs.json';

/**
 * Remembers which replicas lost entries to damage of the log, with the `RepairBound` of each. The
 * file is `<data-dir>/repairs.json`: one line of JSON, then its CRC32C in hex. A bound holds until
 * other members have sent all that the replica may have acknowledged (rule damaged-is-not-absent).
 * So it outlives restarts, and the damaged part of the log.
 */
export class Repairs {
  readonly #disk: Disk;
  readonly #directory: string;
  /** The bounds by group. */
  #bounds: ReadonlyMap<number, RepairBound>;
  #writing: Promise<void> | null = null;

  private constructor(disk: Disk, directory: string, bounds: ReadonlyMap<number, RepairBound>) {
    this.#disk = disk;
    this.#directory = directory;
    this.#bounds = bounds;
  }

  /** Durably adds the bounds that this start has found. Throws a CorruptionError or a disk error. */
  static open(disk: Disk, directory: string, found: readonly RaftStart[]): Repairs {
    const path = `${directory}/${FILE}`;
    const before = read(disk.blocking, path);
    const bounds = new Map(before);
    for (const { group, ...start } of found) {
      if (start.repairIndex > 0) bounds.set(group, highestBound(start, before.get(group) ?? NOTHING_LOST));
    }
    const hasChanged = [...bounds].some(([group, bound]) => !isSame(bound, before.get(group)));
    if (hasChanged) replaceKeptJson(disk.blocking, path, stored(bounds));
    return new Repairs(disk, directory, bounds);
  }

  boundOf(group: number): RepairBound {
    return this.#bounds.get(group) ?? NOTHING_LOST;
  }

  /** After the loss of the log's end, the bound may be the only record of the term to which the replica has skipped. */
  bounded(start: RaftStart): RaftStart {
    const bound = this.boundOf(start.group);
    const { hardState } = start;
    const skipped = { ...hardState, term: bound.repairTerm, vote: 0 };
    return { ...start, ...bound, hardState: hardState.term < bound.repairTerm ? skipped : hardState };
  }

  get count(): number {
    return this.#bounds.size;
  }

  /**
   * Removes the bounds of repaired groups. The log file is still damaged, so `flush` first writes the applied entries
   * to tables. Otherwise the next start would lose them again. After an error, the next call retries.
   */
  finished(isWhole: (group: number) => boolean, flush: () => Promise<void>): void {
    const left = new Map([...this.#bounds].filter(([group]) => !isWhole(group)));
    if (this.#writing !== null || left.size === this.#bounds.size) return;
    this.#writing = flush()
      .then(() => this.#replace(left))
      .catch(() => undefined)
      .finally(() => {
        this.#writing = null;
      });
  }

  /** Resolves when nothing is written any more. */
  async close(): Promise<void> {
    await this.#writing;
  }

  async #replace(left: ReadonlyMap<number, RepairBound>): Promise<void> {
    const path = `${this.#directory}/${FILE}`;
    keepJson(this.#disk.blocking, path, stored(left));
    await rewriteKeptJson(this.#disk, path);
    this.#bounds = left;
  }
}

/** The bound of an earlier start still applies, because later entries may not have replaced all lost entries. */
export function highestBound(a: RepairBound, b: RepairBound): RepairBound {
  return {
    repairIndex: Math.max(a.repairIndex, b.repairIndex),
    repairTerm: Math.max(a.repairTerm, b.repairTerm),
  };
}

function isSame(a: RepairBound, b: RepairBound | undefined): boolean {
  return a.repairIndex === b?.repairIndex && a.repairTerm === b.repairTerm;
}

/** Group, index, term. */
type Row = readonly [number, number, number];

interface Stored {
  readonly groups: readonly Row[];
}

const NO_REPAIRS: Stored = { groups: [] };

function read(disk: SyncDisk, path: string): Map<number, RepairBound> {
  const { groups } = (readKeptJson(disk, path) ?? NO_REPAIRS) as Stored;
  return new Map(groups.map(([group, repairIndex, repairTerm]) => [group, { repairIndex, repairTerm }]));
}

function stored(bounds: ReadonlyMap<number, RepairBound>): Stored {
  return { groups: [...bounds].map(([group, { repairIndex, repairTerm }]) => [group, repairIndex, repairTerm]) };
}

/** Durably removes the bounds of all other groups. */
export function keepRepairBoundOf(disk: SyncDisk, directory: string, group: number): void {
  const bounds = readRepairBounds(disk, directory);
  const kept = new Map([...bounds].filter(([each]) => each === group));
  if (kept.size < bounds.size) replaceKeptJson(disk, `${directory}/${FILE}`, stored(kept));
}

/** Returns the bounds of a data directory by group, and changes no file. */
export function readRepairBounds(disk: SyncDisk, directory: string): ReadonlyMap<number, RepairBound> {
  return read(disk, `${directory}/${FILE}`);
}
