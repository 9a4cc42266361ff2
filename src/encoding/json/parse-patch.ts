import { JsonPatch } from './json-patch.ts';
import { MergePatch } from './merge-patch.ts';
import { Update } from './update/update.ts';
import { spend } from './work-budget.ts';

export type PatchFormat = 'merge' | 'json' | 'update';
export type ParsedPatch = MergePatch | JsonPatch | Update;

/** Keeps a view of `patch`. Throws `invalid_json` or `invalid_request`. */
export function parsePatch(format: PatchFormat, patch: Uint8Array): ParsedPatch {
  spend(32 + patch.length / 8);
  if (format === 'update') return new Update(patch);
  return format === 'merge' ? new MergePatch(patch) : new JsonPatch(patch);
}
