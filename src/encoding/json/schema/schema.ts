import type { Violation } from '../../../base/errors.ts';
import type { JsonText } from '../json-text.ts';
import { CheckRun, TOO_MANY_STEPS, type Subschema } from './check-run.ts';

export interface Checked {
  /** Null: the check needs more steps than it may take. */
  readonly violations: readonly Violation[] | null;
  readonly steps: number;
}

/**
 * A compiled JSON Schema 2020-12 (`compileSchema`). It checks the text of values, so numbers keep all their digits.
 * Every check has a step limit.
 */
export class Schema {
  /** JSON pointers to what is not validated: unknown keywords, and `format`, which is only an annotation. */
  readonly unchecked: readonly string[];
  readonly #root: Subschema;
  readonly #tracks: boolean;

  /** `tracks` is true if the schema uses `unevaluatedItems` or `unevaluatedProperties`. */
  constructor(root: Subschema, tracks: boolean, unchecked: readonly string[]) {
    this.#root = root;
    this.#tracks = tracks;
    this.unchecked = unchecked;
  }

  /** Checks a value of the text; by default all of it. */
  check(text: JsonText, maxSteps: number, value = 0): Checked {
    const run = new CheckRun(text, maxSteps, this.#tracks);
    try {
      run.fits(this.#root, value);
      const violations = run.violations.map(({ path, message }) => ({ path, message }));
      return { violations, steps: maxSteps - run.stepsLeft };
    } catch (error) {
      // A RangeError: the stack is full.
      if (error !== TOO_MANY_STEPS && !(error instanceof RangeError)) throw error;
      return { violations: null, steps: maxSteps };
    }
  }
}
