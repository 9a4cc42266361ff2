import { CairnError } from '../../base/errors.ts';

/** Throws `too_large` if `text` is null. */
export function withinSizeLimit(text: Uint8Array | null, maxValueBytes: number): Uint8Array {
  if (text === null) {
    throw new CairnError('too_large', `the patched value would exceed the limit of ${maxValueBytes} bytes`, {
      extra: { limitBytes: maxValueBytes },
    });
  }
  return text;
}
