import type { JobAnswer } from './job-errors.ts';

export type JobRunner = (task: { readonly name: string; readonly input: unknown }) => JobAnswer | Promise<JobAnswer>;

type JobHandler = (task: { readonly input: never }) => JobAnswer | Promise<JobAnswer>;

/** The `runJob` that a module of pool threads exports. A handler returns its errors in its answer. */
export function jobRunner(handlers: Readonly<Record<string, JobHandler>>): JobRunner {
  return ({ name, input }) => handlers[name]!({ input: input as never });
}
