import { jobAnswerOf, type JobAnswer } from '../../src/platform/threads/job-errors.js';
import { conformanceFunctions } from './executor-jobs.js';

/** The worker of the real executor under test. */
export function echo({ input }: { input: unknown }): JobAnswer {
  return jobAnswerOf(() => conformanceFunctions.echo(input));
}

export function increment({ input }: { input: { shared: SharedArrayBuffer } }): JobAnswer {
  return jobAnswerOf(() => conformanceFunctions.increment(input));
}

export function fail({ input }: { input: { message: string } }): JobAnswer {
  return jobAnswerOf(() => conformanceFunctions.fail(input));
}

export function die(): never {
  process.exit(1);
}
