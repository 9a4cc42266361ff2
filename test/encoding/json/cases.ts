import assert from 'node:assert/strict';
import fs from 'node:fs';
import path from 'node:path';
import { findPointer } from './find-pointer.ts';
import { lacksPublicData, PUBLIC_DATA } from './public-data.ts';

// The data of others, each case as the text that stands in the file: some give a member twice,
// which JSON.parse would hide. Cases marked "disabled" there are for libraries that differ; all run
// here.

export const LACKS_PATCH_CASES = lacksPublicData('json-patch-tests');
/** .ci/conformance does not download these cases, so scripts/test-missing.mjs allows their tests to be skipped. */
export const LACKS_MERGE_CASES = lacksPublicData('json-merge-patch');

export interface PatchCase {
  readonly name: string;
  readonly format: 'merge' | 'json';
  readonly document: Buffer;
  readonly patch: Buffer;
  /** What the patch makes of the document; `undefined`: the case does not say. */
  readonly expected: unknown;
  readonly mustFail: boolean;
}

/** The public cases for JSON patch. */
export function patchCases(): PatchCase[] {
  return [...jsonPatchCases('tests.json', 95), ...jsonPatchCases('spec_tests.json', 17)];
}

export function mergePatchCases(): PatchCase[] {
  return read('json-merge-patch/rfc7396-appendix-a.json', 15, (file, each, i) => ({
    name: `RFC 7396 appendix A, example ${i + 1}`,
    format: 'merge' as const,
    document: part(file, `/${i}/original`),
    patch: part(file, `/${i}/patch`),
    expected: each['result'],
    mustFail: false,
  }));
}

function jsonPatchCases(name: string, count: number): PatchCase[] {
  return read(`json-patch-tests/${name}`, count, (file, { comment, error, expected }, i) => ({
    name: `json-patch-tests/${name} ${i}: ${textOf(comment ?? error)}`,
    format: 'json' as const,
    document: part(file, `/${i}/doc`),
    patch: part(file, `/${i}/patch`),
    expected,
    mustFail: error !== undefined,
  }));
}

function textOf(value: unknown): string {
  return typeof value === 'string' ? value : '';
}

function read(
  name: string,
  count: number,
  caseOf: (file: Buffer, each: Record<string, unknown>, position: number) => PatchCase,
): PatchCase[] {
  const file = fs.readFileSync(path.join(PUBLIC_DATA, name));
  const cases = JSON.parse(file.toString()) as Record<string, unknown>[];
  assert.equal(cases.length, count, `${name} has all its cases`);
  return cases.map((each, i) => caseOf(file, each, i));
}

function part(file: Buffer, pointer: string): Buffer {
  const span = findPointer(file, pointer);
  assert.ok(span !== null, `expected ${pointer} in the file`);
  return file.subarray(span.start, span.end);
}
