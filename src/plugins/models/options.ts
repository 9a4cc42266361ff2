// The options come from the operator's configuration file. A mistake ends the start of the plugin,
// with a message that `cairn plugin list` shows.

import { OptionsError, type PluginOptions } from '../runtime/index.ts';
import { foundText, isObject } from './refusal.ts';
import { EXPECTED_NAME, isModelName, MODELS_PREFIX } from './store/keys.ts';

/** This timeout, one second in the fast lane and a thread start together stay below the default `--request-timeout`. */
const DEFAULT_TIMEOUT_MS = 5000;
const MIN_TIMEOUT_MS = 100;
const MAX_TIMEOUT_MS = 600_000;
const MAX_SCORES = 16;
/** Scores under these prefixes could replace models, or the checkpoints and locks of triggers. */
const RESERVED_PREFIXES = [MODELS_PREFIX, 'triggers/', 'lock:', 'lock-queue:'];

export interface ScoreOptions {
  readonly model: string;
  readonly prefix: string;
  readonly into: string;
}

export interface ModelsOptions {
  /** The limit of one run of a model. */
  readonly timeoutMs: number;
  readonly score: readonly ScoreOptions[];
}

/** Throws an OptionsError. */
export function checkedOptions(options: PluginOptions): ModelsOptions {
  const { timeoutMs = DEFAULT_TIMEOUT_MS, score = [] } = membersOf(options, ['score', 'timeoutMs'], 'options');
  if (typeof timeoutMs !== 'number' || !(timeoutMs >= MIN_TIMEOUT_MS && timeoutMs <= MAX_TIMEOUT_MS)) {
    throw wrong('options.timeoutMs', `a number from ${MIN_TIMEOUT_MS} to ${MAX_TIMEOUT_MS}`, foundText(timeoutMs));
  }
  if (!Array.isArray(score) || score.length > MAX_SCORES) {
    throw wrong('options.score', `a list of up to ${MAX_SCORES} { model, prefix, into }`, foundText(score));
  }
  const scores = score.map((entry: unknown, i) => checkedScore(entry, `options.score[${i}]`));
  scores.forEach((entry, i) => checkOverlaps(entry, scores.slice(0, i), `options.score[${i}].into`));
  return { timeoutMs, score: scores };
}

function checkedScore(entry: unknown, where: string): ScoreOptions {
  const { model, prefix, into } = membersOf(entry, ['model', 'prefix', 'into'], where);
  if (!isModelName(model)) throw wrong(`${where}.model`, EXPECTED_NAME, foundText(model));
  if (typeof prefix !== 'string' || prefix === '') throw wrong(`${where}.prefix`, 'a prefix', foundText(prefix));
  if (typeof into !== 'string' || into === '') throw wrong(`${where}.into`, 'a prefix', foundText(into));
  return { model, prefix, into };
}

/** An entry may score the scores of an earlier one. The other direction could score its own scores without end. */
function checkOverlaps({ prefix, into }: ScoreOptions, earlier: readonly ScoreOptions[], where: string): void {
  const written = into + prefix;
  const taken = [...RESERVED_PREFIXES, ...earlier.flatMap((other) => [other.prefix, other.into + other.prefix])];
  const clash = overlap(into, prefix) ? prefix : taken.find((other) => overlap(written, other));
  if (clash !== undefined) throw wrong(where, `a prefix that does not overlap ${foundText(clash)}`, foundText(into));
}

function overlap(a: string, b: string): boolean {
  return a.startsWith(b) || b.startsWith(a);
}

function membersOf(value: unknown, members: readonly string[], where: string): Readonly<Record<string, unknown>> {
  const expected = `the members ${members.join(', ')}`;
  if (!isObject(value)) throw wrong(where, `an object with ${expected}`, foundText(value));
  const unknown = Object.keys(value).find((member) => !members.includes(member));
  if (unknown !== undefined) throw wrong(where, expected, foundText(unknown));
  return value;
}

function wrong(where: string, expected: string, what: string): OptionsError {
  return new OptionsError(`${where}: expected ${expected}, found ${what}`);
}
