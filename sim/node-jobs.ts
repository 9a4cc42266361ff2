import { createBackupJobs } from '../src/streams/backup/write/copy-job.js';
import { createEngineJobs } from '../src/storage/engine/jobs/jobs.js';
import type { SyncDisk } from '../src/ports/disk.js';
import { schemaJobs } from '../src/encoding/json/schema/jobs.js';
import type { Random } from '../src/ports/random.js';
import { indexMorsel } from '../src/database/indexes/index-job.js';
import { queryMorsel } from '../src/database/queries/morsel-job.js';
import { reduceScan } from '../src/database/reads/pool/scan-job.js';
import { splitJobSteps } from '../src/database/splits/split-job.js';
import { runSteps } from '../src/storage/engine/jobs/steps.js';
import type { NodeJobs } from '../src/server/node/node-jobs.js';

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
