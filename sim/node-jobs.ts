import { createBackupJobs } from '../src/streams/backup/write/copy-job.ts';
import { createEngineJobs } from '../src/storage/engine/jobs/jobs.ts';
import type { SyncDisk } from '../src/ports/disk.ts';
import { schemaJobs } from '../src/encoding/json/schema/jobs.ts';
import type { Random } from '../src/ports/random.ts';
import { indexMorsel } from '../src/database/indexes/index-job.ts';
import { queryMorsel } from '../src/database/queries/morsel-job.ts';
import { reduceScan } from '../src/database/reads/pool/scan-job.ts';
import { splitJobSteps } from '../src/database/splits/split-job.ts';
import { runSteps } from '../src/storage/engine/jobs/steps.ts';
import type { NodeJobs } from '../src/server/node/node-jobs.ts';

/** All jobs as functions over a disk. The simulator calls them inline. */
export function createNodeJobs(
  disk: SyncDisk,
  gzip: (bytes: Uint8Array) => Uint8Array,
  random: Random,
): {
  readonly [Name in keyof NodeJobs]: (input: NodeJobs[Name]['input']) => NodeJobs[Name]['output'];
} {
  return {
    ...createEngineJobs(disk, random),
    ...schemaJobs,
    ...createBackupJobs(disk, gzip),
    splitSlice: (input) => runSteps(splitJobSteps(disk, random, input)),
    reduceScan: (input) => reduceScan(disk, input),
    indexMorsel: (input) => indexMorsel(disk, input),
    queryMorsel: (input) => queryMorsel(disk, input),
  };
}
