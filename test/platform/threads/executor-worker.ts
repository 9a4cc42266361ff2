import { threadId } from 'node:worker_threads';
import { CairnError, CorruptionError } from '../../../src/base/errors.ts';
import { jobAnswerOf, type JobAnswer } from '../../../src/platform/threads/job-errors.ts';
import { jobRunner } from '../../../src/platform/threads/job-runner.ts';
import { DiskError } from '../../../src/ports/disk.ts';

/** The worker of piscina-executor.system.test.ts. */
export type TestJobs = {
  echo: { input: string; output: string };
  /** Waits until the first word is not 0, then appends its own number to the list behind it. */
  append: { input: { readonly shared: SharedArrayBuffer; readonly number: number }; output: null };
  fail: { input: 'disk' | 'corruption' | 'cairn' | 'type'; output: null };
  thread: { input: null; output: number };
  die: { input: null; output: null };
};

type Task<Name extends keyof TestJobs> = { readonly input: TestJobs[Name]['input'] };

function echo({ input }: Task<'echo'>): JobAnswer {
  return jobAnswerOf(() => input);
}

function append({ input }: Task<'append'>): JobAnswer {
  return jobAnswerOf(() => {
    const words = new Int32Array(input.shared);
    Atomics.wait(words, 0, 0);
    words[1 + Atomics.add(words, 1, 1) + 1] = input.number;
    return null;
  });
}

function fail({ input }: Task<'fail'>): JobAnswer {
  return jobAnswerOf(() => {
    if (input === 'disk') throw new DiskError('ENOSPC', 'write', '/data/a: b.sst');
    if (input === 'corruption') throw new CorruptionError('table 7', 'a checksum', 'another');
    if (input === 'cairn') throw new CairnError('too_large', 'a message');
    throw new TypeError('a mistake');
  });
}

function thread(_task: Task<'thread'>): JobAnswer {
  return jobAnswerOf(() => threadId);
}

function die(_task: Task<'die'>): JobAnswer {
  process.exit(7);
}

export const runJob = jobRunner({ echo, append, fail, thread, die });
