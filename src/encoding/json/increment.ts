import { CairnError } from '../../base/errors.ts';
import { safeIntegerOf } from './decimal.ts';
import { findValue } from './find.ts';
import { JsonPatch } from './json-patch.ts';
import { JsonText } from './json-text.ts';
import { parsePointer, pointerTo, type Pointer } from './pointer.ts';

interface Counter {
  readonly path: string;
  readonly by: number;
  readonly createParents?: boolean;
}

interface Addition {
  readonly op: 'add' | 'replace';
  readonly path: string;
  readonly value: unknown;
}

const NO_MEMBERS = Buffer.from('{}');

/**
 * Adds to the integer at a JSON pointer. `found` is null for an absent key. Returns the new text and the new number.
 * Throws `invalid_request`, `patch_failed` or `too_large`.
 */
export function incrementedValue(
  { path, by, createParents = false }: Counter,
  found: { readonly value: Uint8Array; readonly contentType: string } | null,
  maxBytes: number,
): { readonly value: Uint8Array; readonly sum: number } {
  if (found !== null && found.contentType !== '') {
    throw failed(path, `a JSON value, found one of the type ${found.contentType}`);
  }
  const pointer = parsePointer(path);
  if (found === null && path === '') return { value: digitsOf(by), sum: by };
  const text = new JsonText(found?.value ?? NO_MEMBERS, pointer.steps.length);
  const node = findValue(text, pointer);
  const sum = node === null ? by : numberAt(path, text, node) + by;
  if (!Number.isSafeInteger(sum)) throw failed(path, `a sum with a magnitude below 2^53, found ${sum}`);
  if (path === '') return { value: digitsOf(sum), sum };
  const addition: Addition = node === null ? creationOf(text, pointer, sum) : { op: 'replace', path, value: sum };
  if (addition.path !== path && !createParents) {
    const parent = JSON.stringify(addition.path.slice(0, 200));
    throw failed(path, `a value at ${parent}, found none; pass "createParents": true to create it`);
  }
  try {
    return { value: new JsonPatch(Buffer.from(JSON.stringify([addition]))).apply(text.bytes, maxBytes), sum };
  } catch (error) {
    if (!(error instanceof CairnError) || error.code !== 'patch_failed') throw error;
    // The client has sent no patch, so the error must not mention a patch operation.
    throw failed(path, error.message.replace(/^operation 0, "(?:[^"\\]|\\.)*": expected /, ''));
  }
}

/** The JSON text of an integer. Such a small array stays on V8's heap, unlike a Buffer. */
export function digitsOf(integer: number): Uint8Array {
  const text = String(integer);
  const digits = new Uint8Array(text.length);
  for (let i = 0; i < text.length; i++) digits[i] = text.charCodeAt(i);
  return digits;
}

/** Adds the number with its missing parents, as objects. A missing element of an array is not created as a parent. */
function creationOf(text: JsonText, { text: path, steps }: Pointer, number: number): Addition {
  let parent = 0;
  for (let depth = 1; depth < steps.length && (text.isObject(parent) || text.isArray(parent)); depth++) {
    const child = findValue(text, { text: path, steps: [steps[depth - 1]!] }, parent);
    if (child === null && text.isObject(parent)) {
      const value = steps.slice(depth).reduceRight<unknown>((inner, name) => ({ [name]: inner }), number);
      return { op: 'add', path: pointerTo(steps.slice(0, depth)), value };
    }
    if (child === null) break;
    parent = child;
  }
  return { op: 'add', path, value: number };
}

function numberAt(path: string, text: JsonText, node: number): number {
  const source = text.source(node);
  const number = text.isNumber(node) ? safeIntegerOf(source) : null;
  if (number !== null) return number;
  throw failed(path, `a whole number with a magnitude below 2^53, found ${source.slice(0, 40)}`);
}

function failed(path: string, expected: string): CairnError {
  const where = path === '' ? 'the value' : path.slice(0, 200);
  return new CairnError('patch_failed', `cannot increment ${where}: expected ${expected}`, {
    extra: { path: path.slice(0, 200) },
  });
}
