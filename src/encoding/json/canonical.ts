import { canonicalNumber } from './decimal.js';
import type { JsonText } from './json-text.js';

/**
 * A text that two values share exactly when they are equal: numbers by value, strings by
 * characters, objects in any order of members.
 */
export function canonicalText(text: JsonText, value: number): string {
  if (text.isArray(value)) {
    const items: string[] = [];
    for (let item = value + 1; item < text.next(value); item = text.next(item)) items.push(canonicalText(text, item));
    return `[${items.join()}]`;
  }
  if (text.isObject(value)) {
    const members: string[] = [];
    for (let name = value + 1; name < text.next(value); name = text.next(name + 1)) {
      members.push(`${canonicalText(text, name)}:${canonicalText(text, name + 1)}`);
    }
    return `{${members.sort((a, b) => (a < b ? -1 : 1)).join()}}`;
  }
  if (text.isNumber(value)) return canonicalNumber(text.source(value));
  return text.isString(value) && text.hasEscapes(value) ? JSON.stringify(text.string(value)) : text.source(value);
}
