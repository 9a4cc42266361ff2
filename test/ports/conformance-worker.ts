import { jobAnswerOf, type JobAnswer } from '../../src/platform/threads/job-errors.ts';
import { jobRunner } from '../../src/platform/threads/job-runner.ts';
import { conformanceFunctions } from './executor-jobs.ts';

/** The worker of the real executor under test. */
function echo({ input }: { input: unknown }): JobAnswer {
  return jobAnswerOf(() => conformanceFunctions.echo(input));
}

function increment({ input }: { input: { shared: SharedArrayBuffer } }): JobAnswer {
  return jobAnswerOf(() => conformanceFunctions.increment(input));
}

function fail({ input }: { input: { message: string } }): JobAnswer {
  return jobAnswerOf(() => conformanceFunctions.fail(input));
}

function die(): never {
  process.exit(1);
}

export const runJob = jobRunner({ echo, increment, fail, die });
