import { errorOrThrow } from '../../../base/errors.ts';
import { MAX_JSON_DEPTH } from '../../codec/json-scan.ts';
import { arrayIndex, parsePointer, pointerTo, shortened } from '../pointer.ts';
import { spellingRemedyOf } from '../../text/path-spelling.ts';
import { invalidQuery } from './refusal.ts';
import { spend } from '../work-budget.ts';

/** A number is a position in an array. A string names a member, and its digits are also a position where it meets an array. */
export type PathStep = string | number;

/** One step of a JSONPath: `.name`, `[0]` or `["any name"]`. */
const JSON_PATH_STEP = /\.([^.[\]*]+)|\[(0|[1-9]\d{0,8})\]|\[("(?:[^"\\]|\\.)*")\]/gy;
const PLAIN_NAME = /^[\p{L}_][\p{L}\d_]*$/u;

/** The steps lead from the whole value inwards. */
export interface Path {
  /** The path as written in the request. */
  readonly text: string;
  readonly steps: readonly PathStep[];
  /** The JSON pointer, which `a.b` and `/a/b` have in common. A position is `/~[0]`, which no name can be. */
  readonly canonical: string;
}

/** Takes `address.city`, `/address/city`, `$.loc[0]`, or `''` for the whole value. Throws `invalid_query`. */
export function parsePath(text: string, where: string): Path {
  spend(56 + text.length);
  const path = parseStoredPath(text, where);
  const remedy = spellingRemedyOf(text);
  if (remedy === null) return path;
  const [found, literal] = [text, literalSpelling(path)].map((each) => JSON.stringify(shortened(each)));
  throw invalidQuery(where, `${found} is not a valid path. ${remedy}. If a member has that name, write ${literal}`);
}

/** Does not check the spelling, because a stored feed, index, model or cursor keeps the meaning that it was accepted with. */
export function parseStoredPath(text: string, where: string): Path {
  if (isJsonPath(text)) return parseJsonPath(text, where);
  const steps = text === '' || text.startsWith('/') ? pointerSteps(text, where) : dottedSteps(text, where);
  return { text, steps, canonical: pointerTo(steps) };
}

/** Returns a spelling of the same path that is valid whatever its names are. */
export function literalSpelling({ steps, canonical }: Path): string {
  return steps.some((step) => typeof step === 'number') ? jsonPathTo(steps) : canonical;
}

/** The path that continues `outer` with the steps of `inner`. */
export function joinedPath(outer: Path, inner: Path): Path {
  const steps = [...outer.steps, ...inner.steps];
  const path = { text: steps.join('.'), steps, canonical: outer.canonical + inner.canonical };
  const isDotted = [outer, inner].every(({ text }) => !text.startsWith('/') && !isJsonPath(text));
  return isDotted ? path : { ...path, text: literalSpelling(path) };
}

/** The element that a step selects where it meets an array. */
export function positionOfStep(step: PathStep): number | null {
  return typeof step === 'number' ? step : arrayIndex(step);
}

export function isJsonPath(text: string): boolean {
  return text.startsWith('$.') || text.startsWith('$[');
}

export function jsonPathTo(steps: readonly PathStep[]): string {
  const isPlain = (step: PathStep): boolean => typeof step === 'string' && PLAIN_NAME.test(step);
  return `$${steps.map((step) => (isPlain(step) ? `.${step}` : `[${JSON.stringify(step)}]`)).join('')}`;
}

function parseJsonPath(text: string, where: string): Path {
  const steps: PathStep[] = [];
  let end = 1;
  for (const [whole, name, position, quoted] of text.slice(1).matchAll(JSON_PATH_STEP)) {
    if (steps.length === MAX_JSON_DEPTH) throw tooManySteps(text, where);
    steps.push(name ?? (quoted === undefined ? Number(position) : quotedName(quoted, where)));
    end += whole.length;
  }
  if (end < text.length) {
    const found = `found ${JSON.stringify(shortened(text.slice(end)))}`;
    const remedy = 'Positions count from 0, as in "$.items[0].sku". For all elements, write "items.sku"';
    throw invalidQuery(where, `expected .name, ["name"] or [position] in a path, ${found}. ${remedy}`);
  }
  const canonical = steps.map((step) => (typeof step === 'number' ? `/~[${step}]` : pointerTo([step]))).join('');
  return { text, steps, canonical };
}

function quotedName(quoted: string, where: string): string {
  try {
    return JSON.parse(quoted) as string;
  } catch {
    throw invalidQuery(where, `expected a JSON string between the brackets of a path, found ${shortened(quoted)}`);
  }
}

function tooManySteps(text: string, where: string): Error {
  const found = `found ${JSON.stringify(shortened(text))}`;
  return invalidQuery(where, `expected a path of at most ${MAX_JSON_DEPTH} steps, ${found}`);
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
  if (steps.length > MAX_JSON_DEPTH) throw tooManySteps(text, where);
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

export function hasPosition({ steps }: Path): boolean {
  return steps.some((step) => positionOfStep(step) !== null);
}
