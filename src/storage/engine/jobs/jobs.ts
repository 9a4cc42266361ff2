import type { SyncDisk } from '../../../ports/disk.ts';
import type { Random } from '../../../ports/random.ts';
import { Memtable } from '../../lsm/memtable/memtable.ts';
import {
  snapshotTableSteps,
  type BuildSnapshotTableInput,
  type BuildSnapshotTableOutput,
} from './build-snapshot-table.ts';
import { compactionSliceSteps, type CompactionSliceInput, type CompactionSliceOutput } from './compaction-slice.ts';
import { flushSteps, type FlushInput, type FlushOutput } from './flush.ts';
import { sampleGarbage, type SampleGarbageInput } from './sample-garbage.ts';
import { runSteps } from './steps.ts';
import { verifyTableSteps, type VerifyTableInput, type VerifyTableOutput } from './verify-table.ts';

/**
 * The jobs that worker threads do for the engine. Inputs and outputs are structured-cloned; arenas
 * are shared.
 */
export type EngineJobs = {
  flush: { input: FlushInput; output: FlushOutput };
  compactionSlice: { input: CompactionSliceInput; output: CompactionSliceOutput };
  buildSnapshotTable: { input: BuildSnapshotTableInput; output: BuildSnapshotTableOutput };
  verifyTable: { input: VerifyTableInput; output: VerifyTableOutput };
  sampleGarbage: { input: SampleGarbageInput; output: number };
  prepareArena: { input: PrepareArenaInput; output: null };
};

export type EngineJobFunctions = {
  readonly [Name in keyof EngineJobs]: (input: EngineJobs[Name]['input']) => EngineJobs[Name]['output'];
};

/**
 * The long jobs, in steps. A worker lets its event loop turn after each step, because Node frees
 * the memory of LZ4's blocks only there.
 */
export const engineJobSteps = {
  flush: flushSteps,
  compactionSlice: compactionSliceSteps,
  buildSnapshotTable: snapshotTableSteps,
  verifyTable: verifyTableSteps,
};

/** All jobs as functions over a disk. `random` gives the nonces of encrypted tables. The simulator calls them inline. */
export function createEngineJobs(disk: SyncDisk, random: Random): EngineJobFunctions {
  return {
    flush: (input) => runSteps(flushSteps(disk, random, input)),
    compactionSlice: (input) => runSteps(compactionSliceSteps(disk, random, input)),
    buildSnapshotTable: (input) => runSteps(snapshotTableSteps(disk, random, input)),
    verifyTable: (input) => runSteps(verifyTableSteps(disk, random, input)),
    sampleGarbage: (input) => sampleGarbage(disk, input),
    prepareArena: (input) => prepareArena(input),
  };
}

interface PrepareArenaInput {
  readonly buffer: SharedArrayBuffer;
  /** True when the arena held a memtable, which nobody reads any more; false for a new arena. */
  readonly recycled: boolean;
}

/**
 * Makes an arena ready for a memtable: page faults and zeroing cost the main thread up to 75 ms per
 * 100 MB otherwise.
 */
function prepareArena(input: PrepareArenaInput): null {
  if (input.recycled) Memtable.zero(input.buffer);
  else Memtable.prefault(input.buffer);
  return null;
}
