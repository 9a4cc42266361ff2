import type { BackupJobs } from '../../streams/backup/write/copy-job.js';
import type { EngineJobs } from '../../storage/engine/jobs/jobs.js';
import type { SchemaJobs } from '../../encoding/json/schema/jobs.js';
import type { IndexJobs } from '../../database/indexes/index-job.js';
import type { QueryJobs } from '../../database/queries/morsel-job.js';
import type { SplitJobs } from '../../database/splits/split-job.js';
import type { ScanJobs } from '../../database/reads/pool/scan-job.js';

/** All jobs that the workers of a node do. */
export type NodeJobs = EngineJobs & SchemaJobs & BackupJobs & ScanJobs & QueryJobs & IndexJobs & SplitJobs;
