import { errorOrThrow } from '../../../base/errors.js';
import { MAX_JSON_DEPTH } from '../../codec/json-scan.js';
import { parsePointer, pointerTo, shortened } from '../pointer.js';
import { invalidQuery } from './refusal.js';

/** Names of members, from the whole value inwards. A step of digits is a name, not a position. */
export interface Path {
  /** The path as written in the request. */
  readonly text: string;
  readonly steps: readonly string[];
  /** The JSON pointer, which `a.b` and `/a/b` have in common. */
  readonly canonical: string;
}

/** Takes `address.city`, `/address/city`, or `''` for the whole value. Throws `invalid_query`. */
export function parsePath(text: string, where: string): Path {
  const steps = text === '' || text.startsWith('/') ? pointerSteps(text, where) : dottedSteps(text, where);
  return { text, steps, canonical: pointerTo(steps) };
}

function pointerSteps(text: string, where: string): readonly string[] {
  try {
    return parsePointer(text).steps;
  } catch (error) {
    throw invalidQuery(where, errorOrThrow(error).message);
  }
}

function dottedSteps(text: string, where: string): readonly string[] {
  const steps = text.split('.', MAX_JSON_DEPTH + 1);
  const found = (): string => `found ${JSON.stringify(shortened(text))}`;
  if (steps.length > MAX_JSON_DEPTH)
    throw invalidQuery(where, `expected a path of at most ${MAX_JSON_DEPTH} steps, ${found()}`);
  if (steps.includes('')) {
    const remedy = 'For a name that is empty or has a dot, write the path as a JSON pointer, such as "/a.b"';
    throw invalidQuery(where, `expected a name before and after each dot, ${found()}. ${remedy}`);
  }
  if (text.startsWith('$')) {
    const remedy = 'Leave out the "$", or write a JSON pointer such as "/$ref" if the name has it';
    throw invalidQuery(where, `expected a path that does not begin with "$", ${found()}. ${remedy}`);
  }
  return steps;
}
