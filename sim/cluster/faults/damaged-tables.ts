import { CorruptionError } from '../../../src/base/errors.ts';
import type { Prng } from '../../prng.ts';
import type { SimDisk } from '../../ports/sim-disk.ts';
import type { Node } from '../../../src/server/node/node.ts';
import type { SimMachine } from '../../sim-machine.ts';

interface FlippedBit {
  readonly path: string;
  readonly offset: number;
  readonly bit: number;
}

/** About as long as a block. */
const BLOCK_BYTES = 4096;

/** Reads all tables of a node, as its scrub does. Resolves with whether all are intact. */
export async function verifyTables({
  machine,
  node,
}: {
  readonly machine: SimMachine;
  readonly node: Node;
}): Promise<boolean> {
  const { damage } = node.engine;
  const results = await machine.events.run(() =>
    Promise.all(damage.liveTables().map(({ fileNumber }) => damage.verify(fileNumber).catch(() => 'failed'))),
  );
  return results.every((result) => result === 'intact' || result === 'gone') && damage.tables.length === 0;
}

/** Flipped bits in the tables of a disk. */
export class DamagedTables {
  /** Other nodes have intact copies, so the node counts as working in the checks of availability. */
  isRepairable = false;
  readonly #flipped: FlippedBit[] = [];

  /**
   * Usually flips several bits in the data blocks of each table. Recent keys are read from memory, so a single flip
   * would rarely be noticed. Sometimes the bits are anywhere in the file.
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
