/**
 * The client of release 0.1.0 hardly checked its options, and programs that were written against
 * it must keep working. So the calls of that release take what `checkMembers` refuses, unless the
 * client is `strict`. This file turns such options into those that have the same effect as they had
 * there. Options that pass the checks never get beyond the first line of `tolerated`.
 *
 * Calls and options that the release did not have are always checked. So are conditions: to ignore
 * one would overwrite data.
 */
import { isConditionName } from '../base/condition-name.js';
import { OPERATIONS, CALL_OPTIONS, fits, isCorrect, notAnObject, unknownMember, wrongMember } from './check-options.js';
import type { RuleSet } from './check-options.js';
import { found, typeTagOf } from './found.js';
import { warnOnce, type WarningCode } from './warnings.js';

/** The interpretation of a value that breaks its rule. An undefined `value` means that the option is left out. */
interface Meaning {
  readonly value: unknown;
  readonly warning?: WarningCode;
}

/** Null: the value is refused. */
type Reading = (value: unknown) => Meaning | null;

/** The options of one kind of call, or the members of one kind of operation. */
export interface Tolerance {
  readonly rules: RuleSet;
  readonly readings: Readonly<Record<string, Reading>>;
  readonly isWrite: boolean;
}

const LEFT_OUT: Meaning = { value: undefined };
/** Stands for an infinite time, and is within the limit of timers in Node.js. */
const LONGEST_MS = 24 * 86_400_000;
/** The limit of `ttl_seconds` and `page_items` in the protocol. */
const MAX_UINT32 = 0xffff_ffff;

const doubtful = (value: unknown): Meaning => ({ value, warning: 'CAIRN_OPTION_VALUE' });
const isNumeric = (value: unknown): boolean => typeof value === 'number' || typeof value === 'string';
const nullOnly: Reading = (value) => (value === null ? LEFT_OUT : null);
const flag: Reading = (value) => nullOnly(value) ?? doubtful(Boolean(value));
const ignored: Reading = (value) => nullOnly(value) ?? doubtful(undefined);

/** A timer takes at least `minMs`, also for NaN. */
function milliseconds(minMs: number): Reading {
  return (value) => {
    if (!isNumeric(value)) return nullOnly(value);
    const meant = Math.min(Math.max(Number(value) || 0, minMs), LONGEST_MS);
    return typeof value === 'number' && value >= minMs ? { value: meant } : doubtful(meant);
  };
}

/** A revision from a URL or a header is text. */
const revisionText: Reading = (value) =>
  typeof value === 'string' && /^\d+$/.test(value) && Number.isSafeInteger(Number(value))
    ? { value: Number(value) }
    : null;

const ttl: Reading = (value) => {
  if (value === 0 || value === null) return { value: undefined, warning: 'CAIRN_NO_TTL' };
  return typeof value === 'number' && Number.isInteger(value) && value > 0 && value <= MAX_UINT32 ? { value } : null;
};

/** In a batch every ttl is cut to 32 bits. */
const ttlInBatch: Reading = (value) => {
  const meaning = ttl(value);
  if (meaning !== null || !isNumeric(value)) return meaning;
  const seconds = Number(value) >>> 0;
  return seconds === 0 ? ttl(0) : doubtful(seconds);
};

const READINGS: Tolerance['readings'] = {
  deadlineMs: milliseconds(1),
  connectTimeoutMs: milliseconds(1),
  silenceMs: milliseconds(1),
  backoffMs: milliseconds(0),
  maxBackoffMs: milliseconds(0),
  maxAttempts: (value) => (isNumeric(value) ? doubtful(Math.max(Math.ceil(Number(value)) || 1, 1)) : nullOnly(value)),
  token: nullOnly,
  clientName: nullOnly,
  routing: ignored,
  // Polyfills and test environments have classes of their own.
  signal: (value) => nullOnly(value) ?? ('addEventListener' in Object(value) ? { value } : null),
  at: (value) => {
    if (typeof value !== 'number') return nullOnly(value) ?? revisionText(value);
    return value < 0 || value > Number.MAX_SAFE_INTEGER ? null : doubtful(Math.trunc(value) || 0);
  },
  // If it were left out, a stale client would answer a call that asks for `strong` with a stale value.
  consistency: (value) => nullOnly(value) ?? doubtful('linearizable'),
  ifRevision: (value) => (value === undefined ? { value, warning: 'CAIRN_NO_CONDITION' } : revisionText(value)),
  ifExists: flag,
  ifAbsent: flag,
  ttlSeconds: ttl,
  expiresAt: nullOnly,
  // The empty type is that of JSON on the wire.
  contentType: (value) => (value === '' ? { value } : nullOnly(value)),
  startKey: nullOnly,
  endKey: nullOnly,
  reverse: flag,
  limit: nullOnly,
  pageItems: (value) => {
    if (value === 0 || value === Infinity) return LEFT_OUT;
    return isNumeric(value) ? doubtful(Number(value) >>> 0) : nullOnly(value);
  },
};

const ofRead = (rules: RuleSet): Tolerance => ({ rules, readings: READINGS, isWrite: false });
const ofWrite = (rules: RuleSet): Tolerance => ({ rules, readings: READINGS, isWrite: true });
const inBatch = (rules: RuleSet): Tolerance => ({
  rules,
  readings: { ...READINGS, ttlSeconds: ttlInBatch },
  isWrite: true,
});

export const TOLERANCES = {
  client: ofRead(CALL_OPTIONS.client),
  ping: ofRead(CALL_OPTIONS.call),
  read: ofRead(CALL_OPTIONS.read),
  range: ofRead(CALL_OPTIONS.range),
  put: ofWrite(CALL_OPTIONS.put),
  putRaw: ofWrite(CALL_OPTIONS.putRaw),
  delete: ofWrite(CALL_OPTIONS.write),
  batch: ofWrite(CALL_OPTIONS.batch),
  batchPut: inBatch(OPERATIONS.put),
  batchPutBytes: inBatch(OPERATIONS.putBytes),
  batchDelete: inBatch(OPERATIONS.delete),
} as const;

/**
 * Returns `given` if it is valid, otherwise a copy with the interpreted values. Throws as `checkMembers` does for a
 * value that has no interpretation, and with `isStrict` for every invalid value.
 */
export function tolerated<T extends object>(given: T, tolerance: Tolerance, where: string, isStrict: boolean): T {
  if (isCorrect(given, tolerance.rules, where, isStrict)) return given;
  const members = membersOf(given, tolerance, where);
  ignoreUnknown(members, tolerance, where);
  const meant: Record<string, unknown> = {};
  for (const name in tolerance.rules) {
    if (name in members) meant[name] = meaningOf(name, members[name], tolerance, where);
  }
  if (members['ttlSeconds'] !== undefined && meant['expiresAt'] !== undefined) {
    warnOnce('CAIRN_IGNORED_OPTION', () => `${where}: both ttlSeconds and expiresAt are set; ttlSeconds is used`);
    meant['expiresAt'] = undefined;
  }
  return meant as T;
}

type Members = Readonly<Record<string, unknown>>;

/** For example `keys.map(get)` passes a number as the options. */
function membersOf(given: unknown, tolerance: Tolerance, where: string): Members {
  if (given === null || given === undefined) throw notAnObject(given, where);
  const isSequence = typeof given === 'string' || Array.isArray(given) || ArrayBuffer.isView(given);
  // `range('tmp:')` must not go over all keys: the loop may delete them.
  if (isSequence && tolerance === TOLERANCES.range) throw notAnObject(given, where);
  const hasMembers = typeof given === 'object' && !isSequence;
  if (!hasMembers && tolerance === TOLERANCES.client) throw notAnObject(given, where);
  if (!hasMembers || typeTagOf(given) !== 'Object') {
    warnOnce('CAIRN_IGNORED_OPTION', () => notAnObject(given, where).message);
  }
  return hasMembers ? (given as Members) : {};
}

function ignoreUnknown(members: Members, { rules, isWrite }: Tolerance, where: string): void {
  for (const name in members) {
    const value = members[name];
    if (Object.hasOwn(rules, name) || value === undefined) continue;
    if (isWrite && isConditionName(name) && value !== false) throw unknownMember(name, rules, where);
    warnOnce('CAIRN_IGNORED_OPTION', () => `${unknownMember(name, rules, where).message}, which is ignored`);
  }
}

function meaningOf(name: string, value: unknown, { rules, readings }: Tolerance, where: string): unknown {
  const rule = rules[name]!;
  if (fits(value, rule)) return value;
  const meaning = readings[name]?.(value) ?? null;
  if (meaning === null) throw wrongMember(name, value, rule, where);
  if (meaning.warning !== undefined) {
    warnOnce(meaning.warning, () => {
      const effect = meaning.value === undefined ? 'the option is ignored' : `it is treated as ${found(meaning.value)}`;
      return `${wrongMember(name, value, rule, where).message}; ${effect}`;
    });
  }
  return meaning.value;
}
