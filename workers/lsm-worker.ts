import { getPriority, setPriority } from 'node:os';
import { setImmediate } from 'node:timers/promises';
import { workerData } from 'node:worker_threads';
import { createBackupJobs, type BackupJobs } from '../src/streams/backup/write/copy-job.ts';
import { createEngineJobs, engineJobSteps, type EngineJobs } from '../src/storage/engine/jobs/jobs.ts';
import { largeBlocks } from '../src/storage/engine/jobs/sync-block-source.ts';
import { garbageCollector } from '../src/platform/process/garbage-collector.ts';
import { machineLimits } from '../src/platform/process/machine-limits.ts';
import { isAtLimit, isNearLimit, isSmallLimit, workerCollector } from '../src/platform/process/pressure-collection.ts';
import { gzipNow } from '../src/platform/backup/compressor.ts';
import { jobAnswerOf, type JobAnswer } from '../src/platform/threads/job-errors.ts';
import { jobRunner, type JobRunner } from '../src/platform/threads/job-runner.ts';
import { NodeSyncDisk } from '../src/platform/disk/node-disk.ts';
import { schemaJobs, type SchemaJobs } from '../src/encoding/json/schema/jobs.ts';
import { NodeRandom } from '../src/platform/node-random.ts';
import type { PoolWorkerData } from '../src/platform/threads/piscina-executor.ts';
import { indexMorsel as computeIndexRows, type IndexMorselInput } from '../src/database/indexes/index-job.ts';
import { queryMorsel as collect, type QueryMorselInput } from '../src/database/queries/morsel-job.ts';
import { splitJobSteps, type SplitJobInput } from '../src/database/splits/split-job.ts';
import { reduceScan as reduce, type ReduceScanInput } from '../src/database/reads/pool/scan-job.ts';

/** The module of the pool's workers. It has one function for each job of NodeJobs. */
const disk = new NodeSyncDisk();
const random = new NodeRandom();
const jobs = createEngineJobs(disk, random);

const { niceness } = workerData as PoolWorkerData;
// On Linux the niceness belongs to the calling thread, elsewhere to the whole process. A process
// that was started with a higher niceness keeps it: only root may lower it, and the error would end
// the node.
if (process.platform === 'linux' && niceness > getPriority()) setPriority(niceness);

const collectGarbage = garbageCollector();
const { memoryBytes } = machineLimits();
const collectBuffers = workerCollector(memoryBytes, collectGarbage);

/** A worker that has written no table and no part of a backup for this long is idle. */
const IDLE_MS = 10_000;
const STEPS_PER_CHECK = 2;
let stepCount = 0;
let hasGarbageOfJob = false;
let idleTimer: NodeJS.Timeout | undefined;

/** One job may read dozens of large blocks, so a small node also collects within a job, after this many bytes. */
const BLOCK_BYTES_PER_COLLECTION = memoryBytes / 256;
let uncollectedBlockBytes = 0;
if (isSmallLimit(memoryBytes)) {
  largeBlocks.onRead = (bytes) => {
    uncollectedBlockBytes += bytes;
    if (uncollectedBlockBytes < BLOCK_BYTES_PER_COLLECTION) return;
    uncollectedBlockBytes = 0;
    collectBuffers();
  };
}

/**
 * Near the memory limit, a worker collects the garbage of each job, which also keeps flushed memtables in memory. A
 * forced collection between two jobs finds no cursor or builder alive. It frees their hidden classes, and V8 discards all
 * code that it has optimized for them. So the collection waits for a step of the next job.
 */
function isCollectionDue(): boolean {
  return hasGarbageOfJob && isNearLimit(memoryBytes);
}

/** A short job has no step. The collection then follows its answer, because the pool holds the job's input until then. */
function collected(answer: JobAnswer): JobAnswer {
  if (isCollectionDue()) void setImmediate().then(collectAll);
  hasGarbageOfJob = true;
  collectWhenIdle();
  return answer;
}

function collectWhenIdle(): void {
  clearTimeout(idleTimer);
  idleTimer = setTimeout(collectAll, IDLE_MS).unref();
}

function collectAll(): void {
  hasGarbageOfJob = false;
  collectGarbage();
}

/**
 * Lets the event loop turn between steps, because Node frees the memory of collected LZ4 blocks
 * only there.
 */
async function answerOfSteps(steps: Generator<void, unknown>): Promise<JobAnswer> {
  clearTimeout(idleTimer);
  for (;;) {
    const step = jobAnswerOf(() => steps.next());
    if (!step.ok) return collected(step);
    const { done, value } = step.output as IteratorResult<void, unknown>;
    if (done === true) return collected({ ok: true, output: value });
    // A merge holds a block of each input for many steps, and only a full collection frees such blocks.
    if (isCollectionDue() || (++stepCount % STEPS_PER_CHECK === 0 && isAtLimit(memoryBytes))) collectAll();
    else collectBuffers();
    await setImmediate();
  }
}

type Task<Name extends keyof EngineJobs> = { readonly input: EngineJobs[Name]['input'] };

function flush({ input }: Task<'flush'>): Promise<JobAnswer> {
  return answerOfSteps(engineJobSteps.flush(disk, random, input));
}

function compactionSlice({ input }: Task<'compactionSlice'>): Promise<JobAnswer> {
  return answerOfSteps(engineJobSteps.compactionSlice(disk, random, input));
}

function buildSnapshotTable({ input }: Task<'buildSnapshotTable'>): Promise<JobAnswer> {
  return answerOfSteps(engineJobSteps.buildSnapshotTable(disk, random, input));
}

function splitSlice({ input }: { readonly input: SplitJobInput }): Promise<JobAnswer> {
  return answerOfSteps(splitJobSteps(disk, random, input));
}

function verifyTable({ input }: Task<'verifyTable'>): Promise<JobAnswer> {
  return answerOfSteps(engineJobSteps.verifyTable(disk, random, input));
}

function sampleGarbage({ input }: Task<'sampleGarbage'>): JobAnswer {
  return collected(jobAnswerOf(() => jobs.sampleGarbage(input)));
}

const backupJobs = createBackupJobs(disk, gzipNow);

/** A full collection after each part would discard the code that was just compiled, and double the time of a part. */
function answerOfPart(work: () => unknown): JobAnswer {
  const answer = jobAnswerOf(work);
  collectBuffers();
  return answer;
}

function answerOfBackupPart(work: () => unknown): JobAnswer {
  const answer = answerOfPart(work);
  collectWhenIdle();
  return answer;
}

type BackupTask<Name extends keyof BackupJobs> = { readonly input: BackupJobs[Name]['input'] };

function copyKeys({ input }: BackupTask<'copyKeys'>): JobAnswer {
  return answerOfBackupPart(() => backupJobs.copyKeys(input));
}

function readChunk({ input }: BackupTask<'readChunk'>): JobAnswer {
  return answerOfBackupPart(() => backupJobs.readChunk(input));
}

function joinChunks({ input }: BackupTask<'joinChunks'>): JobAnswer {
  return answerOfBackupPart(() => backupJobs.joinChunks(input));
}

function packPart({ input }: BackupTask<'packPart'>): JobAnswer {
  return answerOfBackupPart(() => backupJobs.packPart(input));
}

function reduceScan({ input }: { readonly input: ReduceScanInput }): JobAnswer {
  return answerOfPart(() => reduce(disk, input));
}

function queryMorsel({ input }: { readonly input: QueryMorselInput }): JobAnswer {
  return answerOfPart(() => collect(disk, input));
}

function indexMorsel({ input }: { readonly input: IndexMorselInput }): JobAnswer {
  return answerOfPart(() => computeIndexRows(disk, input));
}

function checkValues({ input }: { readonly input: SchemaJobs['checkValues']['input'] }): JobAnswer {
  return jobAnswerOf(() => schemaJobs.checkValues(input));
}

function convertSchema({ input }: { readonly input: SchemaJobs['convertSchema']['input'] }): JobAnswer {
  return jobAnswerOf(() => schemaJobs.convertSchema(input));
}

function compileSchema({ input }: { readonly input: SchemaJobs['compileSchema']['input'] }): JobAnswer {
  return jobAnswerOf(() => schemaJobs.compileSchema(input));
}

function prepareArena({ input }: Task<'prepareArena'>): JobAnswer {
  return jobAnswerOf(() => jobs.prepareArena(input));
}

export const runJob: JobRunner = jobRunner({
  flush,
  compactionSlice,
  buildSnapshotTable,
  splitSlice,
  verifyTable,
  sampleGarbage,
  copyKeys,
  readChunk,
  joinChunks,
  packPart,
  reduceScan,
  queryMorsel,
  indexMorsel,
  checkValues,
  convertSchema,
  compileSchema,
  prepareArena,
});
