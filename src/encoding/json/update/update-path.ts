// The path of an update is that of a filter, with one more kind of step: `$[]` selects all elements of an array, and
// `$[name]` those that match an array filter. Only a dotted path has such steps, so a JSON pointer can name any member.

import { invalidRequest } from '../../../base/errors.ts';
import { jsonProblem } from '../../codec/json-scan.ts';
import type { FilterNode } from '../filter/filter.ts';
import { parsePath, type PathStep } from '../filter/path.ts';
import { JsonText } from '../json-text.ts';
import { spend } from '../work-budget.ts';

/** The paths of an update share one object for each name. */
export class Selector {
  readonly name: string;
  /** Its paths begin at an element. Null selects all elements. */
  readonly filter: FilterNode | null;

  constructor(name: string, filter: FilterNode | null) {
    this.name = name;
    this.filter = filter;
  }

  toString(): string {
    return `$[${this.name}]`;
  }
}

export const ALL_ELEMENTS: Selector = new Selector('', null);

export type UpdateStep = PathStep | Selector;

export interface UpdatePath {
  readonly text: string;
  readonly steps: readonly UpdateStep[];
}

/** The steps of several paths. Null marks the end of a path. */
export type PathTree = Map<string | Selector, PathTree | null>;

const POINTER_OR_JSON_PATH = /^(?:\/|\$\.|\$\[["\d])/;
const SELECTOR = /(?<=^|\.)\$(?:\[[^.[\]]*\])?(?=\.|$)/g;

function hasSelector(path: string): boolean {
  return path.includes('$') && !POINTER_OR_JSON_PATH.test(path) && path.search(SELECTOR) !== -1;
}

export function parseUpdatePath(text: string, where: string, selectorOf: (name: string) => Selector): UpdatePath {
  if (!hasSelector(text)) return parsePath(text, where);
  // With positions in place of the selectors, the path must be valid in a filter.
  parsePath(text.replaceAll(SELECTOR, '0'), where);
  spend(text.length);
  const steps = text.split('.').map((step) => {
    if (step !== '$') return step.search(SELECTOR) === 0 ? selectorOf(step.slice(2, -1)) : step;
    const remedy = 'Write $[name], as in "items.$[line].count" with the array filter {"line.sku":"tea"}';
    throw invalidRequest(`${where}: "$" alone selects no element, because an update has no query. ${remedy}`);
  });
  return { text, steps };
}

/** Whether a path of an update has a selector. The update need not be valid. */
export function selectsElements(update: Uint8Array): boolean {
  const bytes = Buffer.from(update.buffer, update.byteOffset, update.length);
  if (!bytes.includes('$[') || jsonProblem(update, 0, update.length) !== null) return false;
  const text = new JsonText(update, 2);
  const namesOf = (value: number): Uint32Array | number[] => (text.isObject(value) ? text.children(value) : []);
  return namesOf(0).some((operator) => namesOf(operator + 1).some((path) => hasSelector(text.string(path))));
}

/**
 * Returns false if the path equals an earlier path, or if one of the two leads into the other. As in MongoDB, a selector
 * also conflicts with a position in the same array.
 */
export function addPath(paths: PathTree, steps: readonly UpdateStep[]): boolean {
  spend(24 * (steps.length - 1));
  let tree = paths;
  for (const [i, step] of steps.entries()) {
    const name = step instanceof Selector ? step : String(step);
    if (tree.size > 0 && typeof tree.keys().next().value !== typeof name) return false;
    const child = tree.get(name);
    const isLast = i === steps.length - 1;
    if (child === null || (isLast && child !== undefined)) return false;
    const next: PathTree | null = isLast ? null : (child ?? new Map());
    tree.set(name, next);
    if (next !== null) tree = next;
  }
  return true;
}
