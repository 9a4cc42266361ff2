import { CairnError, errorOrThrow } from '../../base/errors.ts';
import { bugPlanted } from '../../base/mutations.ts';
import type { Timer } from '../../ports/clock.ts';
import { DiskError, type Disk } from '../../ports/disk.ts';
import type { ClusterContext } from '../../replication/cluster/context.ts';
import { coversRanges } from './range-index.ts';
import { ScratchFile } from './scratch-file.ts';
import { coversScope, type VersionIndex, type VersionScope } from './version-index.ts';
import { VersionSpill } from './version-spill.ts';
import { MIN_RESERVES_FOR_HOLDS, type DiskSpace } from '../../storage/space/disk-space.ts';

/** The limits for all spills of a node. */
const MAX_SPILLS = 64;
const MAX_SPILLED_BYTES = 8 * 2 ** 30;
const MAX_SHARE_OF_FREE_SPACE = 1 / 4;
/** A spill is dropped when nobody has asked for its versions for this long. */
const IDLE_MS = 120_000;
/** After a failure no pass spills for this long. */
const PAUSE_MS = 600_000;

export interface SpillOptions extends Pick<ClusterContext, 'clock' | 'random' | 'logger'> {
  readonly engine: { readonly space: DiskSpace };
  readonly disk: Disk;
  readonly dataDir: string;
}

/**
 * The spills of a node. A spill only saves time, so its failure ends no watch: the index then covers
 * nothing, and its reader begins a pass without a spill.
 */
export class VersionSpills {
  readonly #options: SpillOptions;
  /** The spills of the passes that are in progress. */
  readonly #growing = new Map<VersionIndex, VersionSpill>();
  readonly #complete = new Map<VersionSpill, { readonly scope: VersionScope; readonly expiry: Timer }>();
  #pausedUntilMs = -Infinity;
  #idleMs = IDLE_MS;

  constructor(options: SpillOptions) {
    this.#options = options;
  }

  get bytes(): number {
    return [...this.#growing.values(), ...this.#complete.keys()].reduce((sum, { file }) => sum + file.bytes, 0);
  }

  isSpilling(index: VersionIndex): boolean {
    return this.#growing.has(index);
  }

  /** Moves the runs of an index to the spill of its pass. The caller ends the pass with `endPass`. */
  async spill(index: VersionIndex): Promise<void> {
    const { clock, engine, disk, dataDir, random } = this.#options;
    const mayBegin =
      clock.monotonicMs() >= this.#pausedUntilMs && this.#growing.size + this.#complete.size < MAX_SPILLS;
    if (!mayBegin && !this.isSpilling(index)) return;
    try {
      const freeBytes = await engine.space.freeBytes();
      // A spill must not take the room that keeps the retention holds of consumers active.
      const holdableBytes = engine.space.roomBeyond(MIN_RESERVES_FOR_HOLDS);
      const spareBytes = holdableBytes < 0 ? freeBytes : Math.min(freeBytes, holdableBytes);
      const maxBytes = Math.min(MAX_SPILLED_BYTES, Math.floor(MAX_SHARE_OF_FREE_SPACE * spareBytes));
      if (this.bytes + index.bytes > maxBytes)
        throw new CairnError(
          'too_large',
          `the temporary files that help watches catch up would exceed their limit of ${maxBytes} bytes`,
        );
      const spill = this.#growing.get(index) ?? new VersionSpill(await ScratchFile.create(disk, dataDir, random));
      this.#growing.set(index, spill);
      for (let run = index.takeRun(); run !== undefined; run = index.takeRun()) await spill.add(run);
    } catch (error) {
      this.endPass(index, false);
      this.#fail(index, error);
    }
  }

  /** Returns the spill of the pass, if there is one and the pass is complete. */
  endPass(index: VersionIndex, isComplete: boolean): VersionSpill | null {
    const spill = this.#growing.get(index);
    if (spill === undefined) return null;
    this.#growing.delete(index);
    if (isComplete) this.#keep(spill, { ...index.scope, upTo: index.to });
    else spill.file.close();
    return isComplete ? spill : null;
  }

  /**
   * Finds a spill of exactly these keys, and postpones its expiry. For a subset of the keys, a new pass may be far
   * cheaper.
   */
  find(wanted: VersionScope): VersionSpill | null {
    for (const [spill, { scope }] of this.#complete) {
      if (!coversScope(scope, scope.upTo, wanted) || !coversRanges(wanted.ranges, scope.ranges)) continue;
      this.#keep(spill, scope);
      return spill;
    }
    return null;
  }

  /** Calls `VersionSpill.fill`. After a failure, the spill is dropped and the index covers nothing. */
  async fill(spill: VersionSpill, index: VersionIndex, maxBytes: number, onGrown: () => void): Promise<void> {
    if (!bugPlanted('watch-spill-covers-later')) index.to = Math.min(index.to, this.#complete.get(spill)!.scope.upTo);
    try {
      await spill.fill(index, maxBytes, onGrown);
    } catch (error) {
      this.#drop(spill);
      this.#fail(index, error);
    }
  }

  close(): void {
    // A running pass may still complete a spill, which then expires at once.
    this.#idleMs = 0;
    for (const spill of this.#complete.keys()) this.#drop(spill);
  }

  #keep(spill: VersionSpill, scope: VersionScope): void {
    this.#complete.get(spill)?.expiry.cancel();
    this.#complete.set(spill, { scope, expiry: this.#options.clock.setTimer(this.#idleMs, () => this.#drop(spill)) });
  }

  #drop(spill: VersionSpill): void {
    this.#complete.get(spill)?.expiry.cancel();
    if (this.#complete.delete(spill)) spill.file.close();
  }

  #fail(index: VersionIndex, error: unknown): void {
    const { clock, logger } = this.#options;
    const { message } = error instanceof DiskError ? error : errorOrThrow(error);
    logger.warn(
      { error: message },
      'cannot use the temporary file that speeds up reading past changes, ' +
        'so watches that are behind catch up more slowly; check the disk and its free space',
    );
    this.#pausedUntilMs = clock.monotonicMs() + PAUSE_MS;
    index.to = index.scope.after;
  }
}
