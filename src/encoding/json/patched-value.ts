import { CairnError } from '../../base/errors.js';
import { jsonProblem } from '../codec/json-scan.js';

/** Throws `too_large` if `text` is null. */
export function withinSizeLimit(text: Uint8Array | null, maxValueBytes: number): Uint8Array {
  if (text === null) {
    throw new CairnError('too_large', `the patched value would exceed the limit of ${maxValueBytes} bytes`, {
      extra: { limitBytes: maxValueBytes },
    });
  }
  return text;
}

/** Throws `patch_failed` if a patched value is nested too deeply. */
export function checkPatchedDepth(text: Uint8Array): void {
  const problem = jsonProblem(text, 0, text.length);
  if (problem !== null) {
    throw new CairnError('patch_failed', `the patched value: ${problem.message}`, { cause: problem });
  }
}
