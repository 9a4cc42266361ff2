import type { Operation } from './operation.ts';
import type { Transaction } from './transaction.ts';

/** Keys that begin with this have a schema in some runs. */
export const SCHEMA_PREFIX = 'key:';

/** Which values may be stored: those with an even number, those with an odd one, or all. */
export type SchemaRule = 'even' | 'odd' | 'any';

/** One change of the schema. No two overlap. Points are as in `Operation`. */
export interface SchemaChange {
  readonly rule: SchemaRule;
  readonly invoked: number;
  /** Infinity: it may not have taken place. */
  readonly returned: number;
  /** Later writes are checked. */
  readonly revision: number;
}

interface Written {
  readonly key: string;
  readonly value: string;
  readonly revision: number;
  readonly invoked: number;
  readonly returned: number;
}

export function fitsRule(rule: SchemaRule, value: string): boolean {
  const isEven = Number(/^v(\d+)/.exec(value)![1]) % 2 === 0;
  return rule === 'any' || (rule === 'even') === isEven;
}

/**
 * Returns what is wrong, or null. A value that does not fit is never stored once the change was
 * answered, and one that fits is never refused.
 */
export function checkSchemas(
  changes: readonly SchemaChange[],
  operations: readonly Operation[],
  transactions: readonly Transaction[],
): string | null {
  if (changes.length === 0) return null;
  const written: Written[] = [];
  for (const { key, call, outcome, within, invoked, returned } of operations) {
    if (call.kind !== 'put' || within !== undefined || !key.startsWith(SCHEMA_PREFIX)) continue;
    const { value } = call;
    if (outcome.kind === 'written') written.push({ key, value, revision: outcome.revision, invoked, returned });
    if (outcome.kind !== 'failed' || outcome.violates !== true) continue;
    const possible = changes.filter(
      (change, i) => change.invoked < returned && (changes[i + 1]?.returned ?? Infinity) > invoked,
    );
    const isFirst = changes[0]!.returned > invoked;
    if (possible.every(({ rule }) => fitsRule(rule, value)) || (possible.length === 0 && isFirst)) {
      return `${value} for ${key} was refused in [${invoked}, ${returned}], and every schema of that time allows it`;
    }
  }
  for (const { call, outcome, invoked, returned } of transactions) {
    if (outcome.kind !== 'committed') continue;
    for (const { key, value } of call.writes) {
      if (value === null || !key.startsWith(SCHEMA_PREFIX)) continue;
      written.push({ key, value, revision: outcome.at, invoked, returned });
    }
  }
  for (const { key, value, revision, invoked, returned } of written) {
    const broken = changes.find(
      (change, i) =>
        !fitsRule(change.rule, value) &&
        (revision > change.revision || invoked > change.returned) &&
        returned < (changes[i + 1]?.invoked ?? Infinity),
    );
    if (broken === undefined) continue;
    return `${value} for ${key} was stored @${revision} in [${invoked}, ${returned}], and the schema "${broken.rule}" counts since @${broken.revision}, ${broken.returned}`;
  }
  return null;
}
