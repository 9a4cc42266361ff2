import type { CairnClient, Key } from '../../../client/index.ts';
import type { OutcomeJson } from '../model-json.ts';
import type { Model } from '../model.ts';
import { isRefusalWith } from '../refusal.ts';
import { runRows } from './batches.ts';
import { FeatureReader, parseExact, type Row, type Source } from './features.ts';

export interface StoredValue {
  readonly key: Key;
  readonly value: unknown;
  readonly revision: number;
}

/** Runs a model on stored values. A value that does not fit the model gets an error, without failing the others. */
export async function outcomesOf(
  cairn: CairnClient,
  model: Model,
  values: readonly StoredValue[],
): Promise<OutcomeJson[]> {
  const reader = new FeatureReader(model.inputs);
  const sources: Source[] = [...values];
  const rounded = [...values.entries()].filter(([, { value }]) => reader.needsExact(value));
  await Promise.all(rounded.map(async ([i, stored]) => (sources[i] = await withAllDigits(cairn, stored))));
  const misfits = new Map<number, OutcomeJson>();
  const rows = sources.flatMap((source, i): Row[] => {
    try {
      return [reader.read(source)];
    } catch (error) {
      if (!isRefusalWith(error, 'invalid_input')) throw error;
      misfits.set(i, { error: error.toJSON() });
      return [];
    }
  });
  const outcomes = await runRows(model, rows);
  let next = 0;
  return values.map((_, i) => misfits.get(i) ?? outcomes[next++]!);
}

/** Reads the stored text of the same revision, which has every digit. */
async function withAllDigits(cairn: CairnClient, { key, value, revision }: StoredValue): Promise<Source> {
  let raw = await cairn.getRaw(key);
  if (raw?.revision !== revision) {
    // The key has changed meanwhile. If its history is gone too, the rounded integer is rejected.
    raw = await cairn.getRaw(key, { at: revision }).catch(() => null);
  }
  return raw === null ? { value } : { value, exact: parseExact(Buffer.from(raw.bytes).toString()) };
}
