import { JsonText } from '../../../src/encoding/json/json-text.ts';
import { MemberFinder } from '../../../src/encoding/json/member-finder.ts';
import { arrayIndex, parsePointer } from '../../../src/encoding/json/pointer.ts';

/**
 * The span of the value at a JSON pointer, or null when there is none or a name on the way is
 * repeated. `text` is valid JSON. Throws `invalid_request` for a bad pointer.
 */
export function findPointer(text: Uint8Array, pointer: string): { start: number; end: number } | null {
  const { steps } = parsePointer(pointer);
  const json = new JsonText(text);
  let value = 0;
  for (const step of steps) {
    if (!json.isObject(value) && !json.isArray(value)) return null;
    const children = json.children(value);
    const place = json.isObject(value) ? new MemberFinder(json, children).find(step) : arrayIndex(step);
    const child = place === null ? undefined : children[place];
    if (child === undefined) return null;
    value = json.isObject(value) ? child + 1 : child;
  }
  return { start: json.start(value), end: json.end(value) };
}
