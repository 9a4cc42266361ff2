import { invalidRequest, CairnError } from '../../base/errors.js';
import { wholeNumber } from '../../encoding/json/decimal.js';
import { JsonPatch } from '../../encoding/json/json-patch.js';
import { findValue } from '../../encoding/json/find.js';
import { JsonText } from '../../encoding/json/json-text.js';
import { parsePointer } from '../../encoding/json/pointer.js';
import { needsReadAndWrite, type OperationFields, type OperationSpec } from './command-spec.js';
import type { Increment } from './command.js';
import type { Content } from './content.js';
import { copyKey } from './key.js';
import { keyProblem, pathProblem } from './write-limits.js';

export const INCREMENT: OperationSpec<Increment, OperationFields> = {
  rights: needsReadAndWrite,
  bytes: ({ key }) => key.bytes.length,
  own: (increment) => ({ ...increment, key: copyKey(increment.key) }),
  validate: ({ key, path, by }) => keyProblem(key) ?? amountProblem(by) ?? pathProblem(path),
  readsValue: () => true,
  encode: ({ key, path, by }) => ({ increment: { key: key.bytes, path, by } }),
};

function amountProblem(by: number): CairnError | null {
  if (Number.isSafeInteger(by)) return null;
  return invalidRequest(`the amount to add: expected a whole number with a magnitude below 2^53, found ${by}`);
}

const NO_MEMBERS = Buffer.from('{}');

/**
 * Returns the content after an increment, and the new number. Throws `patch_failed` or `too_large`.
 */
export function incremented(
  { path, by }: Increment,
  found: Content | null,
  maxBytes: number,
): { readonly content: Content; readonly sum: number } {
  if (found !== null && found.contentType !== '') {
    throw failed(path, `a JSON value, found one of the type ${found.contentType}`);
  }
  const pointer = parsePointer(path);
  const before = found?.value ?? (path === '' ? null : NO_MEMBERS);
  const text = before === null ? null : new JsonText(before);
  const node = text === null ? null : findValue(text, pointer);
  const sum = numberAt(path, text, node) + by;
  if (!Number.isSafeInteger(sum)) throw failed(path, `a sum with a magnitude below 2^53, found ${sum}`);
  const op = node === null ? 'add' : 'replace';
  const value = before === null ? Buffer.from(String(sum)) : withNumber(before, { op, path, value: sum }, maxBytes);
  return { content: { value, contentType: '', expiry: null, expiresAt: found?.expiresAt ?? 0 }, sum };
}

function withNumber(
  before: Uint8Array,
  operation: { readonly op: 'add' | 'replace'; readonly path: string; readonly value: number },
  maxBytes: number,
): Uint8Array {
  try {
    return new JsonPatch(Buffer.from(JSON.stringify([operation]))).apply(before, maxBytes);
  } catch (error) {
    if (!(error instanceof CairnError) || error.code !== 'patch_failed') throw error;
    // The client has sent no patch, so the error must not mention a patch operation.
    throw failed(operation.path, error.message.replace(/^operation 0, "(?:[^"\\]|\\.)*": expected /, ''));
  }
}

/** What is absent counts as 0. */
function numberAt(path: string, text: JsonText | null, node: number | null): number {
  if (text === null || node === null) return 0;
  const source = text.source(node);
  const number = text.isNumber(node) ? wholeNumber(source) : null;
  if (number !== null) return number;
  throw failed(path, `a whole number with a magnitude below 2^53, found ${source.slice(0, 40)}`);
}

function failed(path: string, expected: string): CairnError {
  const where = path === '' ? 'the value' : path.slice(0, 200);
  return new CairnError('patch_failed', `cannot increment ${where}: expected ${expected}`, {
    extra: { path: path.slice(0, 200) },
  });
}
