import type { Violation } from '../../../base/errors.ts';
import type { JsonText } from '../json-text.ts';
import { pointerTo, shortened } from '../pointer.ts';

/**
 * Checks one keyword, or some that belong together. `mark` is the length of `CheckRun.evaluated`
 * before the keywords of this schema.
 */
export type Check = (run: CheckRun, value: number, mark: number) => boolean;

/** A schema, or a part of one that is a schema itself. */
export interface Subschema {
  readonly resource: Resource;
  readonly checks: Check[];
  /** These checks need to know what the other checks have evaluated, and run only if those pass. */
  readonly lastChecks: Check[];
  /** The schemas that apply to the same value. */
  readonly inPlace: Subschema[];
  /** True for the schema `false`. */
  readonly allowsNothing: boolean;
}

/** A schema resource: a schema with its own URI (`$id`), including the subschemas that have no other URI. */
export interface Resource {
  readonly uri: string;
  /** Where it begins in its document. */
  readonly root: number;
  /** The position of each anchor, by its name. */
  readonly anchors: Map<string, number>;
  /** The schema of each dynamic anchor, by its name. */
  readonly dynamicAnchors: Map<string, Subschema>;
}

/** Limits the size of the error, because a value can contain any number of violations. */
export const MAX_VIOLATIONS = 100;
const MAX_SHOWN_BYTES = 60;
/** A value has at most 128 levels, and each may pass several schemas that refer to each other. */
const MAX_LEVELS = 1000;

/** Thrown when a check exceeds its step limit. The object is reused, because capturing a stack trace is slow. */
export const TOO_MANY_STEPS = new Error('the schema check takes too many steps');

/** The kind of keyword that failed: `type`, `const` or any other. */
type Kind = 'type' | 'const' | 'other';

interface Noted extends Violation {
  readonly kind: Kind;
  readonly expected: string;
  readonly found: string;
}

function messageOf(expected: string, found: string): string {
  return `expected ${shortened(expected)}, found ${found}`;
}

/** One check of a value against a schema. */
export class CheckRun {
  readonly text: JsonText;
  readonly violations: Noted[] = [];
  /**
   * The elements, and the values of the members, that a keyword has applied a schema to. Only for
   * schemas that ask for it (`unevaluatedItems`, `unevaluatedProperties`).
   */
  readonly evaluated: number[] = [];
  readonly #tracks: boolean;
  /** The dynamic scope: the resources from the outermost to the one of the current schema. */
  readonly #scope: Resource[] = [];
  /**
   * The steps from the whole value to the current one: the index of an element, or the name
   * (`~name`).
   */
  readonly #path: number[] = [];
  #stepsLeft: number;
  #levels = 0;
  #isProbing = false;
  #isExplaining = false;

  constructor(text: JsonText, maxSteps: number, tracks: boolean) {
    this.text = text;
    this.#stepsLeft = maxSteps;
    this.#tracks = tracks;
  }

  get stepsLeft(): number {
    return this.#stepsLeft;
  }

  /** Whether further violations are of interest. Otherwise the first one ends the check. */
  get isListing(): boolean {
    return !this.#isProbing && this.violations.length < MAX_VIOLATIONS;
  }

  /** A step takes some 50 ns. Throws TOO_MANY_STEPS. */
  spend(steps: number): void {
    this.#stepsLeft -= steps;
    if (this.#stepsLeft < 0) throw TOO_MANY_STEPS;
  }

  /** Whether the value is valid. Records violations, except within `probe`. */
  fits({ checks, lastChecks, resource }: Subschema, value: number): boolean {
    this.spend(1 + checks.length);
    if (++this.#levels > MAX_LEVELS) throw TOO_MANY_STEPS;
    const scope = this.#scope;
    const isOther = scope[scope.length - 1] !== resource;
    if (isOther) scope.push(resource);
    const mark = this.evaluated.length;
    let fits = true;
    for (const check of checks) {
      if (check(this, value, mark)) continue;
      fits = false;
      if (!this.isListing) break;
    }
    for (const check of lastChecks) if (fits && !check(this, value, mark)) fits = false;
    if (!fits && this.#tracks) this.evaluated.length = mark;
    if (isOther) scope.pop();
    this.#levels--;
    return fits;
  }

  /** Like `fits`, but records no violations. */
  probe(schema: Subschema, value: number): boolean {
    const before = this.#isProbing;
    this.#isProbing = true;
    const fits = this.fits(schema, value);
    this.#isProbing = before;
    return fits;
  }

  /** Works like `fits`, for an element, or the value of a member, of the current value. */
  childFits(schema: Subschema, child: number, step: number): boolean {
    const { length } = this.evaluated;
    this.#path.push(step);
    const fits = this.fits(schema, child);
    this.#path.pop();
    if (this.#tracks) this.#markEvaluated(child, length);
    return fits;
  }

  /**
   * Records why no alternative matches. The most useful violations are those of an alternative whose constants match,
   * then those of an alternative for the value's type. A list of the alternatives is the last resort.
   */
  failAlternatives(alternatives: readonly Subschema[], expected: string, value: number): false {
    const { length } = this.violations;
    if (!this.isListing || this.#isExplaining) return this.fail(expected, value);
    this.#isExplaining = true;
    const tried = alternatives.map((each) => {
      this.fits(each, value);
      return this.violations.splice(length);
    });
    this.#isExplaining = false;
    const path = this.#pathTo([]);
    const isTypeWrong = (own: readonly Noted[]): boolean =>
      own.some(({ kind, path: at }) => kind === 'type' && at === path);
    const meant = tried.filter((own) => own.length > 0 && !isTypeWrong(own));
    const fitting = meant.filter((own) => own.every(({ kind }) => kind !== 'const'));
    const [closest] = (fitting.length > 0 ? fitting : meant).sort((a, b) => a.length - b.length);
    if (closest === undefined) return this.fail(expected, value);
    const constants = meant.map((own) => own.find(({ kind }) => kind === 'const'));
    const [first] = constants;
    if (fitting.length > 0 || first === undefined || constants.some((each) => each?.path !== first.path)) {
      this.violations.push(...closest);
      return false;
    }
    const list = shortened([...new Set(constants.map((each) => each!.expected))].join(', '));
    this.violations.push({ ...first, message: messageOf(`one of ${list}`, first.found) });
    return false;
  }

  /** Like `probe`, for an element of the current value. An invalid element is not marked as evaluated. */
  childProbe(schema: Subschema, child: number): boolean {
    const { length } = this.evaluated;
    const fits = this.probe(schema, child);
    if (fits && this.#tracks) this.#markEvaluated(child, length);
    return fits;
  }

  /** Discards the entries after `length`, which belong to the child's own children. */
  #markEvaluated(child: number, length: number): void {
    this.evaluated.length = length;
    this.evaluated.push(child);
  }

  /** The schema with this dynamic anchor in the outermost resource that has one. */
  outermost(anchor: string): Subschema | undefined {
    for (const { dynamicAnchors } of this.#scope) {
      const found = dynamicAnchors.get(anchor);
      if (found !== undefined) return found;
    }
    return undefined;
  }

  /** Notes a violation of the current value. Returns false. */
  fail(expected: string, value: number, kind: Kind = 'other'): false {
    return this.#failAt([], expected, value, kind);
  }

  /** Notes a violation of an element or member. `value` is null if the member is missing. */
  failChild(step: string, expected: string, value: number | null): false {
    return this.#failAt([step], expected, value);
  }

  #failAt(steps: readonly string[], expected: string, value: number | null, kind: Kind = 'other'): false {
    if (this.isListing) {
      const found = value === null ? 'none' : this.#beginningOf(value);
      this.violations.push({ path: this.#pathTo(steps), message: messageOf(expected, found), kind, expected, found });
    }
    return false;
  }

  #pathTo(steps: readonly string[]): string {
    const current = this.#path.map((step) => (step < 0 ? this.text.string(~step) : String(step)));
    return shortened(pointerTo([...current, ...steps]));
  }

  /** The start of a value, shortened for an error message. */
  #beginningOf(value: number): string {
    const [start, end] = [this.text.start(value), this.text.end(value)];
    if (end - start <= MAX_SHOWN_BYTES) return this.text.source(value);
    // The cut may have left a part of a character.
    return `${this.text.bytes.toString('utf8', start, start + MAX_SHOWN_BYTES).replace(/\uFFFD$/, '')}...`;
  }
}
