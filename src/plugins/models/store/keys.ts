// The keys and values of a model. README.md describes them as a format.

import type { VersionJson } from '../model-json.ts';
import { foundText, isObject, Refusal, badRequest } from '../refusal.ts';
import { isDatatype } from '../tensor.ts';

export const MODELS_PREFIX = 'models/';
export const PART_BYTES = 512 * 1024;
export const MAX_MODEL_BYTES = 16 * 1024 * 1024;

const NAME = /^[A-Za-z0-9][A-Za-z0-9_.-]{0,63}$/;
export const EXPECTED_NAME = 'a name of 1 to 64 letters, digits, "_", "." and "-" that begins with a letter or digit';

/** The value of `current`. */
export interface Current {
  readonly version: number;
  /** The highest number that a push has taken, so that no number is used twice while the model exists. */
  readonly latest: number;
}

/** The value of `versions/{n}`. */
export interface StoredVersion extends VersionJson {
  /** The id in the keys of the parts. Each push has a unique id, even after the model was deleted. */
  readonly upload: string;
}

export const currentKey = (name: string): string => `${MODELS_PREFIX}${name}/current`;
export const versionsPrefix = (name: string): string => `${MODELS_PREFIX}${name}/versions/`;
export const versionKey = (name: string, version: number): string => `${versionsPrefix(name)}${version}`;
export const uploadKey = (name: string, upload: string): string => `${MODELS_PREFIX}${name}/uploads/${upload}`;
export const partsPrefix = (name: string): string => `${MODELS_PREFIX}${name}/parts/`;
export const partKey = (name: string, upload: string, part: number): string => `${partsPrefix(name)}${upload}/${part}`;

export function isModelName(name: unknown): name is string {
  return typeof name === 'string' && NAME.test(name);
}

export function checkedModelName(name: unknown): string {
  if (isModelName(name)) return name;
  throw badRequest(`model: expected ${EXPECTED_NAME}, found ${foundText(name)}`);
}

/** Takes a number, or its text as a path has it. */
export function checkedVersion(version: unknown): number {
  const number = typeof version === 'string' && /^[1-9]\d*$/.test(version) ? Number(version) : version;
  if (isCount(number)) return number;
  throw badRequest(`version: expected a whole number from 1 on, found ${foundText(version)}`);
}

export function notFound(name: string, version?: number): Refusal {
  const what = version === undefined ? `model "${name}"` : `version ${version} of a model "${name}"`;
  return new Refusal('model_not_found', `there is no ${what}`);
}

export function damaged(name: string, problem: string): Refusal {
  const remedy = 'Use another version, or delete the model and push it again';
  return new Refusal('model_damaged', `the model "${name}" is damaged: ${problem}. ${remedy}`);
}

// These are ordinary keys, so a user may have written anything to them.

export function isCurrent(value: unknown): value is Current {
  return isObject(value) && isCount(value['version']) && isCount(value['latest']);
}

export function isStoredVersion(value: unknown): value is StoredVersion {
  if (!isObject(value)) return false;
  const { version, upload, sha256, bytes, inputs, outputs } = value;
  const isFile = typeof upload === 'string' && typeof sha256 === 'string' && isCount(bytes) && bytes <= MAX_MODEL_BYTES;
  const isInput = (input: unknown): boolean =>
    isSpec(input) && isListOf(input['paths'], (path) => typeof path === 'string');
  return isCount(version) && isFile && isListOf(inputs, isInput) && isListOf(outputs, isSpec);
}

export function currentOf(name: string, value: unknown): Current {
  if (isCurrent(value)) return value;
  throw damaged(name, `the key ${currentKey(name)} does not name a version`);
}

export function modelVersionOf(name: string, version: number, value: unknown): StoredVersion {
  if (isStoredVersion(value) && value.version === version) return value;
  throw damaged(name, `the key ${versionKey(name, version)} does not describe that version`);
}

export function versionJson({ version, sha256, bytes, createdAt, inputs, outputs }: StoredVersion): VersionJson {
  return { version, sha256, bytes, createdAt, inputs, outputs };
}

function isSpec(value: unknown): value is Readonly<Record<string, unknown>> {
  if (!isObject(value)) return false;
  return (
    typeof value['name'] === 'string' && isDatatype(value['datatype']) && isListOf(value['shape'], Number.isInteger)
  );
}

function isListOf(value: unknown, isItem: (item: unknown) => boolean): boolean {
  return Array.isArray(value) && value.every(isItem);
}

function isCount(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) > 0;
}
