/**
 * A job yields after reading this many uncompressed bytes. LZ4 allocates as much memory as its input, even
 * for a small output, and that memory is freed only when the job yields.
 */
export const STEP_BYTES = 2 * 1024 * 1024;

/** Runs all steps of a job and returns its result. */
export function runSteps<Output>(steps: Generator<void, Output>): Output {
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
  }
}
