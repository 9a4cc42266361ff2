import type { CairnClient } from '../../../client/index.ts';
import type { RouteRequest } from '../../runtime/types.ts';
import { objectOf } from '../body.ts';
import type { PredictionJson, ResultJson } from '../model-json.ts';
import type { Models } from '../models.ts';
import { foundText, isRefusalWith, Refusal, badRequest } from '../refusal.ts';
import { runRows } from './batches.ts';
import { FeatureReader } from './features.ts';
import { outcomesOf } from './outcomes.ts';
import type { Model } from '../model.ts';

const MAX_ROWS = 1000;

export async function predict(models: Models, request: RouteRequest): Promise<PredictionJson> {
  const { keys, values } = objectOf(request.body, ['keys', 'values']);
  if ((keys === undefined) === (values === undefined)) {
    throw badRequest(`the request needs either "keys" or "values", but has ${keys === undefined ? 'neither' : 'both'}`);
  }
  const list = keys === undefined ? listOf(values, 'values') : listOf(keys, 'keys').map(checkedKey);
  const model = await models.open(request, request.params['name']!, request.params['version']);
  const results = await (keys === undefined ? ofValues(model, list) : ofKeys(request.cairn, model, list as string[]));
  return { model: model.name, version: model.version, results };
}

function listOf(list: unknown, member: string): readonly unknown[] {
  if (!Array.isArray(list)) throw badRequest(`${member}: expected an array, found ${foundText(list)}`);
  if (list.length <= MAX_ROWS) return list;
  throw new Refusal('too_large', `${member}: expected at most ${MAX_ROWS}, found ${list.length}`);
}

function checkedKey(key: unknown, index: number): string {
  if (typeof key === 'string' && key !== '' && key.isWellFormed()) return key;
  throw badRequest(`keys[${index}]: expected a key, found ${foundText(key)}`);
}

/** A value that does not fit is a mistake in the request, so it fails the call. */
function ofValues(model: Model, values: readonly unknown[]): Promise<ResultJson[]> {
  const reader = new FeatureReader(model.inputs);
  const rows = values.map((value, index) => {
    try {
      return reader.read({ value });
    } catch (error) {
      if (!isRefusalWith(error, 'invalid_input')) throw error;
      throw new Refusal(error.code, `values[${index}]: ${error.message}`, { ...error.extra, index });
    }
  });
  return runRows(model, rows);
}

async function ofKeys(cairn: CairnClient, model: Model, keys: readonly string[]): Promise<ResultJson[]> {
  const entries = keys.length === 0 ? [] : await cairn.getMany(keys);
  const present = entries.flatMap((entry, i) => (entry === null ? [] : [{ key: keys[i]!, ...entry }]));
  const outcomes = await outcomesOf(cairn, model, present);
  let next = 0;
  return keys.map((key, i) => {
    const entry = entries[i];
    if (entry) return { key, revision: entry.revision, ...outcomes[next++]! };
    return { key, error: { code: 'key_not_found', message: `there is no key ${foundText(key)}` } };
  });
}
