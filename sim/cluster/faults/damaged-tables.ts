import { CorruptionError } from '../../../src/base/errors.js';
import type { Prng } from '../../../src/base/prng.js';
import type { SimDisk } from '../../ports/sim-disk.js';
import { joinAnew, restart, type Inflict } from './inflict.js';

interface FlippedBit {
  readonly path: string;
  readonly offset: number;
  readonly bit: number;
}

/** About as long as a block. */
const BLOCK_BYTES = 4096;
/** Many faults end sooner than a node starts again, and no client would have read there. */
const MIN_DAMAGED_MS = 1_000;

/** Flipped bits in the tables of a disk. */
export class DamagedTables {
  readonly #flipped: FlippedBit[] = [];

  /**
   * Mostly flips several bits in the rows of each table. Keys that were written lately are read
   * from memory, so hardly anybody would notice a single one. Sometimes the bits are anywhere.
   */
  constructor(disk: SimDisk, prng: Prng) {
    const isAnywhere = prng.chance(0.2);
    for (const path of disk.paths().filter((name) => name.endsWith('.sst'))) {
      const file = disk.blocking.open(path, 'read');
      const sizeBytes = file.size();
      file.close();
      const reachBytes = isAnywhere ? sizeBytes : sizeBytes >> 1;
      for (let left = Math.ceil(reachBytes / BLOCK_BYTES); left > 0; left--) {
        this.#flipped.push({ path, offset: prng.below(reachBytes), bit: prng.below(8) });
      }
    }
    for (const { path, offset, bit } of this.#flipped) disk.flipBit(path, offset, bit);
  }

  get count(): number {
    return this.#flipped.length;
  }

  /** Whether the error names a damaged file. */
  explain(error: unknown): boolean {
    return error instanceof CorruptionError && this.#flipped.some(({ path }) => error.message.includes(path));
  }

  /** Restores the files, as from a good copy. Some may be gone, compacted from blocks in memory. */
  repair(disk: SimDisk): void {
    const paths = new Set(disk.paths());
    for (const { path, offset, bit } of this.#flipped) if (paths.has(path)) disk.flipBit(path, offset, bit);
  }
}

/**
 * Flips bits in one node's tables, while it runs or while it is down. docs/operate/repair.md promises that
 * reads of a damaged block fail and never show wrong data, and that a node refuses to start if it
 * can't open a table. Later the files are copied from a good disk, or the node is replaced.
 */
export const damageTables: Inflict = (cluster, prng) => {
  const isAllowed = (): boolean => !cluster.hasLostDisk && cluster.hasAllVoters;
  if (!isAllowed()) return null;
  const host = (cluster.damaged ??= prng.pick([...cluster.hosts]));
  const { running } = host;
  if (running === null || host.damagedTables !== null) return null;
  const { scheduler } = host.machine;
  let isOver = false;
  let damage: DamagedTables | null = null;
  const flip = (): void => {
    if (isOver || host.running !== running || host.damagedTables !== null || !isAllowed()) return;
    damage = new DamagedTables(host.machine.disk, prng);
    if (damage.count === 0) return;
    host.damagedTables = damage;
    // After a restart no block is in memory.
    if (!prng.chance(0.7)) return;
    cluster.kill(host, 'exit');
    void restart(cluster, host);
  };
  // Otherwise the keys that clients read are in the memtable, and hardly a read meets the damage.
  running.node.engine.flush().then(
    () => scheduler.schedule(0, flip),
    () => undefined,
  );
  return async () => {
    await new Promise<void>((resolve) => scheduler.schedule(MIN_DAMAGED_MS, resolve));
    isOver = true;
    // Its start was refused, and then the tables were repaired.
    if (damage === null || host.damagedTables !== damage || host.isGone) return;
    if (cluster.changesNodes && prng.chance(0.5) && cluster.isSafeWithout(host)) {
      cluster.hasLostDisk = true;
      cluster.loseDisk(host);
      cluster.reached.count('nodes with a damaged table replaced');
      return joinAnew(cluster, host);
    }
    if (!host.isDown) cluster.kill(host, 'exit');
    cluster.repairTables(host);
    return restart(cluster, host);
  };
};
