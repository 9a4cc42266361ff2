import type { DirectoryKeys } from '../../../encoding/codec/keyring.ts';
import type { SyncDisk } from '../../../ports/disk.ts';
import type { Random } from '../../../ports/random.ts';
import type { Hole } from '../damage/holes.ts';
import { asCorruption, damageOf, type Damage } from '../damage/read-errors.ts';
import { EngineClosing } from '../retry.ts';
import { STEP_BYTES } from './steps.ts';
import { SyncBlockSource, type SharedTable } from './sync-block-source.ts';

export interface VerifyTableInput {
  readonly table: SharedTable;
  readonly keys: DirectoryKeys;
  /** An Int32: above 0 when the engine closes. */
  readonly closing: SharedArrayBuffer;
}

export interface VerifyTableOutput {
  /** The first damage that was found. Null if the file is intact. */
  readonly damage: Damage | null;
  /** In ascending order. Empty if the damage is outside of the data blocks. */
  readonly holes: readonly Hole[];
}

/**
 * Opens a table by its name and checks every byte. The data blocks are located with the index in memory, so they are
 * checked even if the index in the file is damaged.
 */
export function* verifyTableSteps(
  disk: SyncDisk,
  _random: Random,
  { table, keys, closing }: VerifyTableInput,
): Generator<void, VerifyTableOutput> {
  const closingFlag = new Int32Array(closing);
  using source = new SyncBlockSource(disk, keys);
  const reader = source.attach(table);
  let damage = findDamage(table.path, () => source.checkMeta(table));
  if (damage?.cause === 'missing') return { damage, holes: [{ start: 0, end: reader.blockCount }] };
  const blocksPerStep = Math.ceil((STEP_BYTES * reader.blockCount) / table.properties.rawBytes);
  const holes: Hole[] = [];
  for (let block = 0; block < reader.blockCount; block++) {
    if (Atomics.load(closingFlag, 0) > 0) throw new EngineClosing();
    if ((block + 1) % blocksPerStep === 0) yield;
    const found = findDamage(table.path, () => source.getCached(reader, block));
    if (found === null) continue;
    damage ??= found;
    const start = holes.at(-1)?.end === block ? holes.pop()!.start : block;
    holes.push({ start, end: block + 1 });
  }
  return { damage, holes };
}

function findDamage(path: string, read: () => unknown): Damage | null {
  try {
    read();
    return null;
  } catch (error) {
    const corruption = asCorruption(error, path);
    if (corruption === null) throw error;
    return damageOf(corruption);
  }
}
