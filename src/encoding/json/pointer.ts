import { invalidRequest, CairnError } from '../../base/errors.ts';
import { MAX_JSON_DEPTH } from '../codec/json-scan.ts';
import { spend } from './work-budget.ts';

/** A JSON pointer (RFC 6901). */
export interface Pointer {
  readonly text: string;
  /** Names and indexes without escapes; empty for the whole document. */
  readonly steps: readonly string[];
}

/** Throws `invalid_request`. */
export function parsePointer(text: string): Pointer {
  if (text === '') return { text, steps: [] };
  if (!text.startsWith('/')) throw refusal(text, 'a JSON pointer: empty, or with a "/" before each name');
  if (/~(?![01])/.test(text)) throw refusal(text, '"~0" for "~" and "~1" for "/" in a JSON pointer');
  let count = 0;
  for (let at = 0; at !== -1; at = text.indexOf('/', at + 1)) count++;
  // No value is nested deeper, and each operation pays for each step.
  if (count > MAX_JSON_DEPTH) throw refusal(text, `a JSON pointer of at most ${MAX_JSON_DEPTH} steps`);
  spend(8 + 4 * count + text.length / 2);
  const steps = text.slice(1).split('/');
  return { text, steps: steps.map((step) => step.replaceAll('~1', '/').replaceAll('~0', '~')) };
}

function refusal(text: string, expected: string): CairnError {
  return invalidRequest(`expected ${expected}, found ${JSON.stringify(shortened(text))}`);
}

export function pointerTo(steps: readonly string[]): string {
  let pointer = '';
  for (const step of steps)
    pointer += `/${/[~/]/.test(step) ? step.replaceAll('~', '~0').replaceAll('/', '~1') : step}`;
  return pointer;
}

/** Shortens a text for an error: a pointer may have a megabyte. */
export function shortened(text: string): string {
  return text.length <= 200 ? text : `${text.slice(0, 200)}...`;
}

/** The index that a step names, or null. Indexes have no leading zeros. */
export function arrayIndex(step: string): number | null {
  return /^(?:0|[1-9]\d{0,9})$/.test(step) ? Number(step) : null;
}
