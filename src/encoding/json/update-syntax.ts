// A merge patch takes names literally. MongoDB's {"$set":{...}} would add a member with that name, {"n":{"$inc":1}}
// would overwrite `n` with an object, and a list of operations would replace the whole value. This file finds such
// mistakes, so that they are rejected. A JSON patch can still write any name and any value.

import { nameKey } from '../../base/chosen-names.js';
import { JsonText } from './json-text.js';
import { pointerTo } from './pointer.js';

export interface UpdateSyntax {
  /** A JSON pointer into the patch. */
  readonly where: string;
  readonly found: string;
  readonly remedy: string;
}

/** MongoDB's update operators, and their usual misspellings. Other names with a `$`, such as `$date` and `$ref`, occur in ordinary data. */
export const UPDATE_OPERATOR =
  /^\$(?:set|setOnInsert|unset|incr?|mul|min|max|bit|rename|currentDate|push|pushAll|pop|pull|pullAll|addToSet)$/i;
const OPERATOR = {
  found: 'an update operator',
  remedy:
    'An update has its operators at the top, as in {"$inc":{"n":1}}, and over HTTP needs the type application/json. ' +
    'To write a member of this name, use a JSON patch',
};
const OPERATIONS = {
  where: '',
  found: 'a list of operations',
  remedy: 'Send a JSON patch as application/json-patch+json. To store the list as the value, use a put',
};
export const PATH_REMEDY =
  'Write {"address":{"city":"Rome"}} for a member of an object. For an element of an array or a name with a dot, use a JSON patch';

/** The first two steps of a path such as "address.city" or "tags[0]". A name such as "1.2" is a version. */
const PATH_STEPS = /^([^\d.[][^.[]*)[.[]([^.[\]]*)/;
const ELEMENT_STEP = /^(?:-?\d*|[*$])$/;
const DOLLAR = 0x24;
const DOT = 0x2e;
const OPEN_BRACKET = 0x5b;

export type PatchFormat = 'merge' | 'json' | 'update';

/** The format of a patch that names none. An object with an operator is an update, whatever its other members are. */
export function patchFormatOf(text: JsonText, patch: number): PatchFormat {
  if (text.isArray(patch)) return 'json';
  return text.isObject(patch) && text.children(patch).some((name) => isOperator(text, name)) ? 'update' : 'merge';
}

/** Returns the first part of a merge patch that is written in another syntax, or null. */
export function findUpdateSyntax(text: JsonText, patch = 0): UpdateSyntax | null {
  if (!text.isArray(patch)) return findOperator(text, patch);
  // The empty list is the JSON patch between two equal values. MongoDB takes a list of updates as a pipeline.
  const isOperation = (element: number): boolean =>
    (hasMember(text, element, 'op') && hasMember(text, element, 'path')) || findOperator(text, element) !== null;
  const elements = text.children(patch);
  return elements.length === 0 || elements.some(isOperation) ? OPERATIONS : null;
}

function hasMember(text: JsonText, value: number, wanted: string): boolean {
  return text.isObject(value) && text.children(value).some((name) => text.isAscii(name, wanted));
}

/** The arrays within a patch are data, in MongoDB too. */
function findOperator(text: JsonText, value: number): UpdateSyntax | null {
  if (!text.isObject(value)) return null;
  for (let name = value + 1; name < text.next(value); name = text.next(name + 1)) {
    const mistake = isOperator(text, name) ? { ...OPERATOR, where: '' } : findOperator(text, name + 1);
    if (mistake !== null) return { ...mistake, where: pointerTo([text.string(name)]) + mistake.where };
  }
  return null;
}

/** Every patch passes here, so only names with `$` are decoded. */
function isOperator(text: JsonText, name: number): boolean {
  const mayBeOperator = text.bytes[text.start(name) + 1] === DOLLAR || text.hasEscapes(name);
  // A null removes a stored member of that name.
  return mayBeOperator && !text.isNull(name + 1) && UPDATE_OPERATOR.test(text.string(name));
}

/** A cheap test that spares most names their decoding. */
export function mayBePath(text: JsonText, name: number): boolean {
  for (let at = text.start(name); at < text.end(name); at++) {
    if (text.bytes[at] === DOT || text.bytes[at] === OPEN_BRACKET) return true;
  }
  return false;
}

/**
 * Names such as "example.com" are ordinary data, so only the stored object can tell that a name was meant as a path.
 * Returns one of the new `names` that leads to a member of a member of that object, or into one of its arrays.
 */
export function findPathInto(target: JsonText, object: number, names: readonly string[]): string | undefined {
  const paths = new Map<string, { readonly name: string; readonly second: string }[]>();
  for (const name of names) {
    const [, first, second = ''] = PATH_STEPS.exec(name) ?? [];
    if (first === undefined) continue;
    const known = paths.get(nameKey(first)) ?? [];
    known.push({ name, second });
    paths.set(nameKey(first), known);
  }
  for (const member of target.children(object)) {
    const first = nameKey(target.string(member));
    const path = paths.get(first)?.find(stepTest(target, member + 1));
    if (path !== undefined) return path.name;
    // A stored object may repeat a name, which must not multiply the work.
    paths.delete(first);
  }
  return undefined;
}

function stepTest(target: JsonText, value: number): (path: { readonly second: string }) => boolean {
  if (!target.isObject(value)) return ({ second }) => target.isArray(value) && ELEMENT_STEP.test(second);
  // The outline of the target is only as deep as the patch.
  const inner = new JsonText(target.bytes.subarray(target.start(value), target.end(value)), 1);
  const names = new Set(Array.from(inner.children(0), (name) => nameKey(inner.string(name))));
  return ({ second }) => names.has(nameKey(second));
}
