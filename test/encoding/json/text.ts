import assert from 'node:assert/strict';
import { CairnError } from '../../../src/base/errors.ts';
import { JsonPatch } from '../../../src/encoding/json/json-patch.ts';
import { MergePatch } from '../../../src/encoding/json/merge-patch.ts';

/** The patched text. */
export function merged(target: string | null, patch: string, maxValueBytes = 1 << 20): string {
  const old = target === null ? null : Buffer.from(target);
  return Buffer.from(new MergePatch(Buffer.from(patch)).apply(old, maxValueBytes)).toString();
}

/** The patched text. `operations`: the patch as text or as data. */
export function patched(target: string, operations: string | readonly object[], maxValueBytes = 1 << 20): string {
  const patch = typeof operations === 'string' ? operations : JSON.stringify(operations);
  return Buffer.from(new JsonPatch(Buffer.from(patch)).apply(Buffer.from(target), maxValueBytes)).toString();
}

/** The error that a patch ends with. */
export function refusal(patch: () => unknown): CairnError {
  try {
    patch();
  } catch (error) {
    if (error instanceof CairnError) return error;
    throw error;
  }
  return assert.fail('expected a refusal, found none');
}
