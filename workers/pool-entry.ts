// The file that Piscina loads in each thread. npm may have replaced it since the node started, so it only runs the code
// that the node has read at its start. A node of an earlier release may load this file: keep its name and its protocol.

import { createRequire } from 'node:module';
import { compileFunction } from 'node:vm';
import { workerData } from 'node:worker_threads';
import type { JobRunner } from '../src/platform/threads/job-runner.ts';
import type { PoolWorkerData } from '../src/platform/threads/piscina-executor.ts';

const { code } = workerData as PoolWorkerData;
const jobs = {} as { exports: { runJob: JobRunner } };
compileFunction(code!, ['module', 'require'])(jobs, createRequire(import.meta.url));

export const runJob: JobRunner = jobs.exports.runJob;
