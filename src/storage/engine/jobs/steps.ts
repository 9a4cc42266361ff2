/**
 * A job that writes a table yields each time that it has added this much to it, before compression.
 * LZ4 leaves as much memory behind as its input takes, even when the output is small.
 */
export const STEP_BYTES = 2 * 1024 * 1024;

/** Runs all steps of a job and returns its result. */
export function runSteps<Output>(steps: Generator<void, Output>): Output {
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
  }
}
