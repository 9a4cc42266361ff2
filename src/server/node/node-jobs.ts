import { createBackupJobs, type BackupJobs } from '../../streams/backup/write/copy-job.js';
import { createEngineJobs, type EngineJobs } from '../../storage/engine/jobs/jobs.js';
import type { SyncDisk } from '../../ports/disk.js';
import { schemaJobs, type SchemaJobs } from '../../encoding/json/schema/jobs.js';
import type { Random } from '../../ports/random.js';
import { queryPiece, type QueryJobs } from '../../database/queries/piece-job.js';
import { reduceScan, type ScanJobs } from '../../database/reads/pool/scan-job.js';

/** All jobs that the workers of a node do. */
export type NodeJobs = EngineJobs & SchemaJobs & BackupJobs & ScanJobs & QueryJobs;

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
    reduceScan: (input) => reduceScan(disk, input),
    queryPiece: (input) => queryPiece(disk, input),
  };
}
