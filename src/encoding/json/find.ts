import type { JsonText } from './json-text.ts';
import { MemberFinder } from './member-finder.ts';
import { arrayIndex, type Pointer } from './pointer.ts';

/** The value at a pointer, relative to `from`. Null if it is missing, or if a duplicate name makes it ambiguous. */
export function findValue(text: JsonText, { steps }: Pointer, from = 0): number | null {
  let value = from;
  for (const step of steps) {
    const children = text.children(value);
    const position = text.isArray(value) ? arrayIndex(step) : new MemberFinder(text, children).find(step);
    // A negative position: the name is absent or repeated.
    if (position === null || position < 0 || position >= children.length) return null;
    value = text.isArray(value) ? children[position]! : children[position]! + 1;
  }
  return value;
}
