import type { CairnError, Violation } from '../base/errors.js';
import type { ValueToStore } from '../commands/state.js';
import type { Key } from '../commands/key.js';
import type { SchemaCache } from './schema-cache.js';
import type { CheckedValues, LongCheck } from './long-checks.js';
import { violationError, type PrefixRule } from './prefix-rule.js';

interface Warning {
  readonly rule: PrefixRule;
  readonly violations: readonly Violation[];
}

/** In the answer to one write. After that, each value has one. */
const MAX_VIOLATIONS = 100;

/** Checks the values of one write after the other, while they are evaluated. */
export class ValueChecker {
  /** Values that a worker must check first. */
  unchecked: LongCheck[] = [];
  /** Their keys. */
  uncheckedKeys: Uint8Array[] = [];
  readonly #schemas: SchemaCache | null;
  #checked: CheckedValues | null = null;
  #stepsLeft = 0;
  #violationsLeft = 0;
  /** Values that do not fit, under schemas that only warn. */
  #warnings: Warning[] = [];

  constructor(schemas: SchemaCache | null) {
    this.#schemas = schemas;
  }

  get epoch(): number {
    return this.#schemas?.epoch ?? 0;
  }

  /** `checked`: what workers have found for this write. */
  begin(mostSteps: number, checked: CheckedValues | null): void {
    this.#checked = checked;
    this.#stepsLeft = mostSteps;
    this.#violationsLeft = MAX_VIOLATIONS;
    if (this.unchecked.length > 0) {
      this.unchecked = [];
      this.uncheckedKeys = [];
    }
    if (this.#warnings.length > 0) this.#warnings = [];
  }

  /** As `State.violation`. */
  violation({ bytes: key }: Key, value: ValueToStore): CairnError | null {
    const rule = this.#schemas?.ruleFor(key) ?? null;
    if (rule === null) return null;
    const found = this.#check(rule, value);
    if (found === null) {
      this.unchecked.push({ rule, value: value.value });
      this.uncheckedKeys.push(key);
    }
    if (found === null || found.length === 0) return null;
    const violations = found.slice(0, Math.max(1, this.#violationsLeft));
    this.#violationsLeft -= violations.length;
    if (rule.source.mode === 'enforce') return violationError(rule.source.prefix, violations, found.length);
    this.#warnings.push({ rule, violations });
    return null;
  }

  #check(rule: PrefixRule, value: ValueToStore): readonly Violation[] | null {
    const known = value.contentType === '' ? this.#checked?.find(rule, value.value) : undefined;
    if (known !== undefined) return known;
    const { violations, steps } = rule.check(value, this.#stepsLeft);
    this.#stepsLeft -= steps;
    return violations;
  }

  /** The write is in the log. */
  appended(): void {
    for (const { rule, violations } of this.#warnings) this.#schemas!.warn(rule, violations);
  }
}
