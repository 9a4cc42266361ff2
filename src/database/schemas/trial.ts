import { copyBytes } from '../../base/bytes.ts';
import type { Violation } from '../../base/errors.ts';
import type { Revision } from '../../base/times.ts';
import type { ItemSource } from '../reads/scan.ts';
import { CheckedValues, type LongCheck, type LongChecks } from './long-checks.ts';
import { ruleFor, type PrefixRule } from './prefix-rule.ts';

/** A stored value that would violate a schema. */
export interface Misfit {
  readonly key: Uint8Array;
  readonly revision: Revision;
  readonly violations: readonly Violation[];
}

/** Values that are read at once. Checking this many small ones takes some milliseconds. */
const KEYS_AT_ONCE = 500;
const BYTES_AT_ONCE = 1 << 20;
const MAX_STEPS = 50_000;

/** A dry run of a schema against the stored values. */
export class Trial {
  /** How many values were checked so far. */
  checked = 0;
  /** The keywords of the schema that are not checked. */
  readonly unchecked: readonly string[];
  readonly #rules: readonly PrefixRule[];
  readonly #rule: PrefixRule;
  readonly #longChecks: LongChecks;

  /** `rules` is the whole set as it would be after the change, including `rule`. */
  constructor(rules: readonly PrefixRule[], rule: PrefixRule, unchecked: readonly string[], longChecks: LongChecks) {
    this.unchecked = unchecked;
    this.#rules = rules;
    this.#rule = rule;
    this.#longChecks = longChecks;
  }

  /** Checks the next values of a scan of the prefix. Resolves with those that do not fit. */
  async next(scan: ItemSource): Promise<Misfit[]> {
    const rule = this.#rule;
    const found: (Omit<Misfit, 'violations'> & { violations: readonly Violation[] | LongCheck })[] = [];
    const long: LongCheck[] = [];
    let stepsLeft = MAX_STEPS;
    await scan.read(KEYS_AT_ONCE, BYTES_AT_ONCE, ({ key, keyStart, keyLength, bytes, start, length, ...item }) => {
      const own = key.subarray(keyStart, keyStart + keyLength);
      // The schema of a longer prefix applies to this key.
      if (ruleFor(this.#rules, own) !== rule) return;
      this.checked++;
      const value = bytes.subarray(start, start + length);
      const { violations, steps } = rule.check({ value, contentType: item.contentType }, stepsLeft);
      stepsLeft -= steps;
      if (violations?.length === 0) return;
      const check = violations ?? { rule, value: copyBytes(value) };
      if (!isList(check)) long.push(check);
      found.push({ key: copyBytes(own), revision: item.revision, violations: check });
    });
    const checked = new CheckedValues();
    await this.#longChecks.run(long, checked, Infinity);
    return found
      .map(({ violations, ...misfit }) => ({
        ...misfit,
        violations: isList(violations) ? violations : checked.find(rule, violations.value)!,
      }))
      .filter(({ violations }) => violations.length > 0);
  }
}

function isList(violations: readonly Violation[] | LongCheck): violations is readonly Violation[] {
  return Array.isArray(violations);
}
