import { invalidRequest, CairnError } from '../../base/errors.ts';
import { validateJson } from '../codec/json-scan.ts';
import { TextValue } from './draft.ts';
import { JsonText } from './json-text.ts';
import { ABSENT_MEMBER, MemberFinder, REPEATED } from './member-finder.ts';
import { parsePointer, shortened, type Pointer } from './pointer.ts';
import { spend } from './work-budget.ts';

/** One operation of a JSON patch (RFC 6902 section 4). */
export type Operation =
  | { readonly op: 'add' | 'replace' | 'test'; readonly path: Pointer; readonly value: TextValue }
  | { readonly op: 'remove'; readonly path: Pointer }
  | { readonly op: 'move' | 'copy'; readonly path: Pointer; readonly from: Pointer };

export const MAX_PATCH_OPERATIONS = 1000;

/** Throws `invalid_json`, or `invalid_request`, which names the `operation` by its index. */
export function parseOperations(patch: Uint8Array): Operation[] {
  validateJson(patch, 0, patch.length);
  const text = new JsonText(patch);
  if (!text.isArray(0)) throw refusal('the JSON patch', `an array of operations, found ${kindOf(text, 0)}`);
  const entries = text.children(0);
  if (entries.length > MAX_PATCH_OPERATIONS) {
    throw refusal('the JSON patch', `at most ${MAX_PATCH_OPERATIONS} operations, found ${entries.length}`);
  }
  return Array.from(entries, (entry, index) => {
    try {
      return parseOperation(text, entry);
    } catch (error) {
      if (!(error instanceof CairnError)) throw error;
      throw new CairnError(error.code, `operation ${index}: ${error.message}`, { extra: { operation: index } });
    }
  });
}

function parseOperation(text: JsonText, entry: number): Operation {
  spend(16);
  if (!text.isObject(entry)) throw refusal('', `an object, found ${kindOf(text, entry)}`);
  const names = text.children(entry);
  const finder = new MemberFinder(text, names);
  // Unknown members are ignored (RFC 6902 section 4).
  const member = (name: string): number => {
    const position = finder.find(name);
    if (position === ABSENT_MEMBER) throw refusal('', `a member "${name}", found none`);
    if (position === REPEATED) throw refusal('', `one member "${name}", found several`);
    return names[position]! + 1;
  };
  const string = (name: string): string => {
    const value = member(name);
    if (!text.isString(value)) throw refusal(`"${name}"`, `a string, found ${kindOf(text, value)}`);
    return text.string(value);
  };

  const op = string('op');
  switch (op) {
    case 'add':
    case 'replace':
    case 'test':
      return { op, path: parsePointer(string('path')), value: new TextValue(text, member('value')) };
    case 'remove': {
      const path = parsePointer(string('path'));
      if (path.steps.length > 0) return { op, path };
      throw refusal('"path"', 'the path of a part of the value, found the whole value; DELETE removes a key');
    }
    case 'move':
    case 'copy': {
      const path = parsePointer(string('path'));
      const from = parsePointer(string('from'));
      if (op === 'copy' || !path.text.startsWith(`${from.text}/`)) return { op, path, from };
      throw refusal('"path"', 'a destination outside of the moved value, found one inside it');
    }
    default: {
      const found = JSON.stringify(shortened(op));
      throw refusal('"op"', `add, remove, replace, move, copy or test, found ${found}`);
    }
  }
}

function refusal(where: string, expected: string): CairnError {
  return invalidRequest(`${where === '' ? '' : `${where}: `}expected ${expected}`);
}

/** Describes a value in an error. It names only the kind, because errors may be logged. */
export function kindOf(text: JsonText, value: number): string {
  if (text.isObject(value)) return 'an object';
  if (text.isArray(value)) return 'an array';
  if (text.isString(value)) return 'a string';
  return text.isNumber(value) ? 'a number' : text.source(value);
}
