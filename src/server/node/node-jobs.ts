import type { BackupJobs } from '../../streams/backup/write/copy-job.ts';
import type { EngineJobs } from '../../storage/engine/jobs/jobs.ts';
import type { SchemaJobs } from '../../encoding/json/schema/jobs.ts';
import type { IndexJobs } from '../../database/indexes/index-job.ts';
import type { QueryJobs } from '../../database/queries/morsel-job.ts';
import type { SplitJobs } from '../../database/splits/split-job.ts';
import type { ScanJobs } from '../../database/reads/pool/scan-job.ts';

/** All jobs that the workers of a node do. */
export type NodeJobs = EngineJobs & SchemaJobs & BackupJobs & ScanJobs & QueryJobs & IndexJobs & SplitJobs;
