import assert from 'node:assert/strict';
import test from 'node:test';
import { CairnError } from '../../../src/base/errors.ts';
import { JsonPatch } from '../../../src/encoding/json/json-patch.ts';
import { MergePatch } from '../../../src/encoding/json/merge-patch.ts';
import { LACKS_MERGE_CASES, LACKS_PATCH_CASES, mergePatchCases, patchCases, type PatchCase } from './cases.ts';
import { OWN_PATCH_CASES } from './own-cases.ts';

const MAX_BYTES = 1 << 20;

for (const each of OWN_PATCH_CASES) test(each.name, () => check(each));

test('the public cases for patches pass', { skip: LACKS_PATCH_CASES }, async (t) => {
  for (const each of patchCases()) await t.test(each.name, () => check(each));
});

test('the examples of RFC 7396 pass', { skip: LACKS_MERGE_CASES }, async (t) => {
  for (const each of mergePatchCases()) await t.test(each.name, () => check(each));
});

function check({ format, document, patch, expected, mustFail }: PatchCase): void {
  const apply = (): Uint8Array =>
    (format === 'json' ? new JsonPatch(patch) : new MergePatch(patch)).apply(document, MAX_BYTES);
  if (mustFail) {
    assert.throws(
      apply,
      (error) => error instanceof CairnError && ['patch_failed', 'invalid_request'].includes(error.code),
    );
    return;
  }
  const result: unknown = JSON.parse(Buffer.from(apply()).toString());
  if (expected !== undefined) assert.deepEqual(result, expected);
}
