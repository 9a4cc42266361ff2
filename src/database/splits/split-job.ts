import type { PartitionLayout } from '../../base/placement.js';
import type { SyncDisk } from '../../ports/disk.js';
import type { Random } from '../../ports/random.js';
import { splitSliceSteps, type SplitSliceInput, type SplitSliceOutput } from '../../storage/engine/jobs/split-slice.js';
import { ChildRouter } from './row-routing.js';

export interface SplitJobInput extends SplitSliceInput {
  readonly layout: PartitionLayout;
}

export type SplitJobs = {
  splitSlice: { input: SplitJobInput; output: SplitSliceOutput };
};

/** Runs in a worker. */
export function splitJobSteps(disk: SyncDisk, random: Random, input: SplitJobInput): Generator<void, SplitSliceOutput> {
  return splitSliceSteps(disk, random, input, new ChildRouter(input.layout));
}
