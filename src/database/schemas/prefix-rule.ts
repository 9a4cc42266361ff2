import { startsWith } from '../../base/bytes.ts';
import { CairnError, type Violation } from '../../base/errors.ts';
import { JsonText } from '../../encoding/json/json-text.ts';
import { MAX_VIOLATIONS } from '../../encoding/json/schema/check-run.ts';
import { compileSchema } from '../../encoding/json/schema/compile.ts';
import type { Schema } from '../../encoding/json/schema/schema.ts';
import { WorkBudget } from '../../encoding/json/work-budget.ts';
import type { ValueToStore } from '../commands/state.ts';
import type { PrefixSchema } from './schema-set.ts';

/** Longer values are checked in a worker. */
const MAX_BYTES_HERE = 256 << 10;
const MAX_COMPILING_STEPS_HERE = 1_500_000;

/** A schema of the set, ready to check values. */
export class PrefixRule {
  readonly source: PrefixSchema;
  readonly prefix: Uint8Array;
  /** Undefined before the first write. Null if only a worker can compile the schema. */
  #schema: Schema | null | undefined;

  constructor(source: PrefixSchema) {
    this.source = source;
    this.prefix = Buffer.from(source.prefix);
  }

  /** `violations` null: a worker must check the value (`checkValues`). */
  check(
    { value, contentType }: ValueToStore,
    maxSteps: number,
  ): { violations: readonly Violation[] | null; steps: number } {
    if (contentType !== '') {
      return { violations: [{ path: '', message: `expected JSON, found ${contentType}` }], steps: 1 };
    }
    if (value.length > MAX_BYTES_HERE || maxSteps <= 0) return { violations: null, steps: 0 };
    // Compiled at the first write, so that a start does not take longer. One batch may meet hundreds of schemas.
    const compilingSteps = this.#schema === undefined ? this.#compile() : 0;
    if (!this.#schema) return { violations: null, steps: compilingSteps };
    const { violations, steps } = this.#schema.check(new JsonText(value), maxSteps);
    return { violations, steps: compilingSteps + steps };
  }

  /** Returns the steps that it has taken. */
  #compile(): number {
    const budget = new WorkBudget(MAX_COMPILING_STEPS_HERE);
    try {
      this.#schema = budget.run(() => compileSchema(Buffer.from(this.source.schema)));
    } catch (error) {
      // The worker has time for a costly schema, and reports any other error.
      if (!(error instanceof CairnError)) throw error;
      this.#schema = null;
    }
    return Math.ceil(budget.steps);
  }
}

/** The rule that applies to a key, or null. `rules` begins with the longest prefix. */
export function ruleFor(rules: readonly PrefixRule[], key: Uint8Array): PrefixRule | null {
  for (const rule of rules) if (startsWith(key, rule.prefix)) return rule;
  return null;
}

/** Takes unchanged rules from `known`, as they are compiled. */
export function prefixRulesOf(schemas: readonly PrefixSchema[], known: readonly PrefixRule[] = []): PrefixRule[] {
  const rules = schemas.map((each) => known.find(({ source }) => isSame(source, each)) ?? new PrefixRule(each));
  return rules.sort((a, b) => b.prefix.length - a.prefix.length);
}

/** A mirror may get one version from two sources, so the version alone proves nothing. */
function isSame(a: PrefixSchema, b: PrefixSchema): boolean {
  return a.prefix === b.prefix && a.version === b.version && a.mode === b.mode && a.schema === b.schema;
}

/** The error for a value that violates its schema. `count` is the number of all known violations. */
export function violationError(prefix: string, violations: readonly Violation[], count: number): CairnError {
  const [{ path, message }] = violations as [Violation];
  const where = path === '' ? 'the value' : path;
  const more = count > 1 ? `; and ${count < MAX_VIOLATIONS ? '' : 'at least '}${count - 1} more` : '';
  return new CairnError('schema_violation', `schema of ${JSON.stringify(prefix)}: ${where}: ${message}${more}`, {
    extra: { prefix, violations },
  });
}
