// An update changes a JSON value with MongoDB's operators, such as {"$inc":{"stats.joins":1}}. Like a JSON patch, it
// edits a draft, so all other text stays as it is. The paths of an update never overlap, so each operator meets the
// stored value at its path, and their order does not matter. Array filters see the stored elements too.

import { errorOrThrow } from '../../../base/errors.ts';
import { validateJson } from '../../codec/json-scan.ts';
import { Container, Item, TextValue } from '../draft.ts';
import { Matcher } from '../filter/matcher.ts';
import type { PathStep } from '../filter/path.ts';
import { JsonText } from '../json-text.ts';
import { REPEATED } from '../member-finder.ts';
import { withinSizeLimit } from '../patched-value.ts';
import { arrayIndex, shortened } from '../pointer.ts';
import { spend } from '../work-budget.ts';
import { writeDraft } from '../write.ts';
import { kindText, modified, textValueOf, updateFailed, type Modifier } from './operators.ts';
import { parseUpdate } from './parse-update.ts';
import { addPath, Selector, type PathTree, type UpdateStep } from './update-path.ts';

/** A position may lie at most this far beyond the end of its array, in all paths of an update together. */
export const MAX_PADDING = 10_000;

/** Stands for a value that does not exist yet. An element that keeps it is written as null, as in MongoDB. */
const MISSING = textValueOf('null');
const NULL = textValueOf('null');
const EMPTY_OBJECT = textValueOf('{}');
const EMPTY_LIST = textValueOf('[]');

/** An update that has been checked. */
export class Update {
  readonly #modifiers: readonly Modifier[];
  /** How deep the operators look into a value. */
  readonly #levels: number = 0;
  /** Two selectors may select the same element, so that paths overlap only in some values. */
  readonly #hasSeveralSelectors: boolean;
  #names: ReadonlySet<string> | undefined;

  /** Keeps a view of `update`. Throws `invalid_json` or `invalid_request`. */
  constructor(update: Uint8Array) {
    validateJson(update, 0, update.length);
    this.#modifiers = parseUpdate(new JsonText(update));
    let first: Selector | undefined;
    let hasSeveralSelectors = false;
    for (const modifier of this.#modifiers) {
      this.#levels = Math.max(this.#levels, modifier.path.steps.length + levelsBelowPath(modifier));
      for (const step of modifier.path.steps) hasSeveralSelectors ||= isSelector(step) && step !== (first ??= step);
    }
    this.#hasSeveralSelectors = hasSeveralSelectors;
  }

  /** True if no operator has a path, as in {"$set":{}}. */
  get isEmpty(): boolean {
    return this.#modifiers.length === 0;
  }

  /** False if this member of an object certainly keeps its text, or stays absent. */
  mayChange(name: string): boolean {
    this.#names ??= new Set(this.#modifiers.map(({ path }) => String(path.steps[0])));
    return this.#names.has(name);
  }

  /** Returns the new text of a JSON value, or of a key that an upsert creates (null). Throws `patch_failed` or `too_large`. */
  apply(target: Uint8Array | null, maxValueBytes: number): Uint8Array {
    const value = target === null ? EMPTY_OBJECT : new TextValue(new JsonText(target, this.#levels), 0);
    const edit = new Edit(value, target === null, this.#hasSeveralSelectors);
    for (const modifier of this.#modifiers) edit.run(modifier, edit.root, 0);
    return withinSizeLimit(writeDraft(edit.root.draft, maxValueBytes), maxValueBytes);
  }
}

/** An operator that compares whole elements needs all their levels. */
function levelsBelowPath({ op }: Modifier): number {
  if (op === '$addToSet' || op === '$pull') return Infinity;
  return op === '$push' ? 1 : 0;
}

function isSelector(step: UpdateStep): step is Selector {
  return step instanceof Selector;
}

class Edit {
  readonly root: Item;
  readonly #isInsert: boolean;
  /** The paths that continue in each selected element. Null if they cannot overlap. */
  readonly #pathsIn: Map<Item, PathTree> | null;
  #matchers: Map<Selector, Matcher> | undefined;
  #paddingLeft = MAX_PADDING;

  constructor(value: TextValue, isInsert: boolean, mayOverlap: boolean) {
    this.root = new Item(value);
    this.#isInsert = isInsert;
    this.#pathsIn = mayOverlap ? new Map() : null;
  }

  /** Follows the path from the step `first` on. The earlier steps have led to `item`, which is in `parent`. */
  run(modifier: Modifier, item: Item, first: number, parent: Container | null = null): void {
    const { op, path } = modifier;
    // A selector needs its array whatever the operator is, and no operator creates one for it.
    const needsArray = path.steps.findLastIndex(isSelector) >= first;
    if (op === '$setOnInsert' && !this.#isInsert && !needsArray) return;
    const creates = op !== '$unset' && op !== '$pull';
    for (let at = first; at < path.steps.length; at++) {
      const step = path.steps[at]!;
      if (isSelector(step)) return this.#runInElements(modifier, item, at);
      if (item.draft === MISSING && !needsArray) {
        if (!creates) return;
        item.draft = typeof step === 'number' ? EMPTY_LIST : EMPTY_OBJECT;
      }
      parent = opened(item, step);
      if (parent === null) {
        if (op === '$unset' && !needsArray) return;
        throw updateFailed(modifier, `${kindText(item.draft)} has no ${stepText(step)}`);
      }
      const child = reach(modifier, parent, String(step));
      if (child === null && needsArray)
        throw updateFailed(modifier, `expected an array, but the ${stepText(step)} is missing`);
      if (child === null && !creates) return;
      item = child ?? this.#add(modifier, parent, String(step));
    }
    // No other path leads to this value or through it, so the value is still text.
    const old = item.draft === MISSING ? null : (item.draft as TextValue);
    if (old === null && !creates) return;
    if (op !== '$unset') {
      const result = modified(modifier, old);
      if (typeof result === 'string') item.digits = result;
      else item.draft = result;
    } else if (parent!.isArray) item.draft = NULL;
    else parent!.remove(item);
  }

  #runInElements(modifier: Modifier, item: Item, at: number): void {
    const { steps } = modifier.path;
    const selector = steps[at] as Selector;
    const array = opened(item, 0);
    if (array === null)
      throw updateFailed(modifier, `${String(selector)} needs an array, found ${kindText(item.draft)}`);
    // The paths meet at the element, whichever selector has led to it.
    const rest = ['', ...steps.slice(at + 1)];
    for (const [index, stored] of array.children.entries()) {
      if (!this.#selects(modifier, selector, array.text, stored)) continue;
      spend(8 + steps.length / 4);
      const element = reach(modifier, array, String(index))!;
      if (this.#pathsIn !== null && !addPath(this.#pathsIn.getOrInsert(element, new Map()), rest)) {
        throw updateFailed(modifier, `another path selects element ${index} too, and changes the same part of it`);
      }
      this.run(modifier, element, at + 1, array);
    }
  }

  /** All elements share the limits that a filter has for one value. */
  #selects(modifier: Modifier, selector: Selector, text: JsonText, element: number): boolean {
    if (selector.filter === null) return true;
    let matcher = this.#matchers?.get(selector);
    if (matcher === undefined) {
      (this.#matchers ??= new Map()).set(selector, (matcher = new Matcher(selector.filter)));
      matcher.resetLimits(text.bytes.length);
    }
    try {
      return matcher.matchesPart(text.bytes, text.start(element), text.end(element));
    } catch (error) {
      throw updateFailed(modifier, errorOrThrow(error).message);
    }
  }

  /** Adds a missing member or element. */
  #add(modifier: Modifier, parent: Container, step: string): Item {
    if (!parent.isArray) return parent.append(MISSING, step);
    const padding = Number(step) - parent.length;
    this.#paddingLeft -= padding;
    if (this.#paddingLeft < 0) {
      throw updateFailed(modifier, `the update would fill the gaps in arrays with more than ${MAX_PADDING} nulls`);
    }
    for (let i = 0; i < padding; i++) parent.append(MISSING);
    return parent.append(MISSING);
  }
}

/** Returns null if the item's value cannot have this step. A name of digits selects an element where it meets an array. */
function opened(item: Item, step: PathStep): Container | null {
  const { text, value } = item.draft;
  const fits = text.isArray(value)
    ? arrayIndex(String(step)) !== null
    : text.isObject(value) && typeof step === 'string';
  if (!fits) return null;
  if (item.draft instanceof TextValue) item.draft = new Container(item.draft);
  return item.draft;
}

function reach(modifier: Modifier, parent: Container, step: string): Item | null {
  const item = parent.reach(step);
  if (item === REPEATED) {
    throw updateFailed(modifier, `the stored object repeats the ${stepText(step)}; replace the whole object`);
  }
  return item;
}

function stepText(step: PathStep): string {
  return typeof step === 'number' ? `position ${step}` : `member ${JSON.stringify(shortened(step))}`;
}
