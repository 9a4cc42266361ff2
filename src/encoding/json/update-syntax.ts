// A merge patch takes names literally. MongoDB's {"$set":{...}} would add a member with that name, {"n":{"$inc":1}}
// would overwrite `n` with an object, and a list of operations would replace the whole value. This file finds such
// mistakes, so that they are rejected. A JSON patch can still write any name and any value.

import type { JsonText } from './json-text.ts';
import { pointerTo } from './pointer.ts';

export interface UpdateSyntax {
  /** A JSON pointer into the patch. */
  readonly where: string;
  readonly found: string;
  readonly remedy: string;
}

/** MongoDB's update operators, and their usual misspellings. Other names with a `$`, such as `$date` and `$ref`, occur in ordinary data. */
const UPDATE_OPERATOR =
  /^\$(?:set|setOnInsert|unset|incr?|mul|min|max|bit|rename|currentDate|push|pushAll|pop|pull|pullAll|addToSet)$/i;
const OPERATOR = {
  found: 'an update operator',
  remedy:
    'A patch runs no operators. Send them at the top of an update, as in {"$inc":{"n":1}}: use `update` in place of ' +
    '`patch`, or a PATCH with the type application/json. ' +
    'To write a member of this name, use a JSON patch',
};
const OPERATIONS = {
  where: '',
  found: 'a list of operations',
  remedy: 'Send a JSON patch as application/json-patch+json. To store the list as the value, use a put',
};
const DOLLAR = 0x24;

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
