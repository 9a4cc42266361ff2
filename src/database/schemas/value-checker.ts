import type { CairnError, Violation } from '../../base/errors.ts';
import { spentSteps } from '../../encoding/json/work-budget.ts';
import type { IndexSet } from '../commands/index-set.ts';
import type { NeedsFetch, State, ValueToStore } from '../commands/state.ts';
import type { Group } from '../../replication/groups/group.ts';
import type { RowWriter } from '../../replication/groups/rows.ts';
import type { ValueValidator } from '../writes/value-validator.ts';
import type { Key } from '../commands/key.ts';
import type { SchemaCache } from './schema-cache.ts';
import { CheckedValues, type LongCheck } from './long-checks.ts';
import { violationError, type PrefixRule } from './prefix-rule.ts';

interface Warning {
  readonly rule: PrefixRule;
  readonly violations: readonly Violation[];
}

/** The limit for the response to one write. Beyond the limit, each value reports one violation. */
const MAX_VIOLATIONS = 100;
/** Even a short check outlines its whole value. After this much of that work, a worker checks the other values. */
const MAX_OUTLINING_STEPS = 1_000_000;

/** Checks the values of one write after the other, while they are evaluated. */
export class ValueChecker implements ValueValidator<CheckedValues> {
  uncheckedKeys: Uint8Array[] = [];
  /** Values that a worker must check first. */
  #unchecked: LongCheck[] = [];
  readonly #schemas: SchemaCache;
  #checked: CheckedValues | null = null;
  #stepsLeft = 0;
  #outliningSteps = 0;
  #violationsLeft = 0;
  /** Values that do not fit, under schemas that only warn. */
  #warnings: Warning[] = [];

  constructor(schemas: SchemaCache) {
    this.#schemas = schemas;
  }

  get epoch(): number {
    return this.#schemas.epoch;
  }

  get indexes(): IndexSet {
    return this.#schemas.indexes;
  }

  /** `checked`: what workers have found for this write. */
  begin(maxSteps: number, checked: CheckedValues | null): void {
    this.#checked = checked;
    this.#stepsLeft = maxSteps;
    this.#outliningSteps = 0;
    this.#violationsLeft = MAX_VIOLATIONS;
    if (this.#unchecked.length > 0) {
      this.#unchecked = [];
      this.uncheckedKeys = [];
    }
    if (this.#warnings.length > 0) this.#warnings = [];
  }

  refusal(group: Group, state: State): CairnError | NeedsFetch | null {
    return this.#schemas.refusal(group, state);
  }

  violation({ bytes: key }: Key, value: ValueToStore): CairnError | null {
    const rule = this.#schemas.ruleFor(key);
    if (rule === null) return null;
    const found = this.#check(rule, value);
    if (found === null) {
      this.#unchecked.push({ rule, value: value.value });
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
    const stepsBefore = spentSteps();
    const { violations, steps } = rule.check(value, this.#outliningSteps < MAX_OUTLINING_STEPS ? this.#stepsLeft : 0);
    this.#outliningSteps += spentSteps() - stepsBefore;
    this.#stepsLeft -= steps;
    return violations;
  }

  async checkInWorker(known: CheckedValues | null): Promise<CheckedValues> {
    const checked = known ?? new CheckedValues();
    await this.#schemas.longChecks.run(this.#unchecked, checked);
    return checked;
  }

  adopt(group: Group, rows: RowWriter, isForced: boolean): boolean {
    const adopts = isForced || (rows.count > 0 && this.#schemas.isBehind(group));
    if (adopts) this.#schemas.adopt(group, rows);
    return adopts;
  }

  appended(group: Group, hasAdopted: boolean): void {
    if (hasAdopted) this.#schemas.adopted(group);
    for (const { rule, violations } of this.#warnings) this.#schemas.warn(rule, violations);
  }
}
