import type { PartitionLayout } from '../../base/placement.ts';
import type { SyncDisk } from '../../ports/disk.ts';
import type { Random } from '../../ports/random.ts';
import { splitSliceSteps, type SplitSliceInput, type SplitSliceOutput } from '../../storage/engine/jobs/split-slice.ts';
import { ChildRouter } from './row-routing.ts';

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
