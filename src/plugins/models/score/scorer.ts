// Keeps a prediction beside each value of a prefix. A trigger repeats changes, and a node that has
// lost the trigger's lock may still be writing. So each write is a transaction that compares the
// source: a score is written only while its source has the scored revision, and deleted only while
// its source is absent (scores-never-go-back). A write that is skipped has a later change behind it.

import { createHash } from 'node:crypto';
import { ClientError, type CairnClient } from '../../../client/index.ts';
import type { Change, Plugin } from '../../runtime/types.ts';
import type { OutcomeJson } from '../model-json.ts';
import type { Models } from '../models.ts';
import type { ScoreOptions } from '../options.ts';
import { outcomesOf } from '../predict/outcomes.ts';
import { isObject, isRefusalWith } from '../refusal.ts';

const MAX_KEY_BYTES = 4096;
const SWEEP_KEYS = 100;

/** Another prefix or target gives another name, and so a new checkpoint: all keys are scored. */
export function triggerNameOf({ model, prefix, into }: ScoreOptions): string {
  const hash = createHash('sha256').update(JSON.stringify([model, prefix, into]));
  return `score-${model}-${hash.digest('hex').slice(0, 8)}`;
}

export class Scorer {
  readonly #plugin: Plugin;
  readonly #cairn: CairnClient;
  readonly #models: Models;
  readonly #options: ScoreOptions;
  readonly #into: Buffer;

  constructor(plugin: Plugin, models: Models, options: ScoreOptions) {
    this.#plugin = plugin;
    this.#cairn = plugin.cairn;
    this.#models = models;
    this.#options = options;
    this.#into = Buffer.from(options.into);
  }

  /** Throws while the model is absent or damaged. The trigger then repeats the list, so nothing is missed. */
  async handle(changes: readonly Change[]): Promise<void> {
    const last = new Map(changes.map((change) => [Buffer.from(change.keyBytes).toString('latin1'), change]));
    const keyed = [...last.values()].filter((change) => change.type !== 'reset' && this.#hasRoom(change));
    const hasValue = ({ type }: Change): boolean => type === 'put' || type === 'state';
    await allDone(keyed.filter((change) => !hasValue(change)).map(({ keyBytes }) => this.#delete(keyBytes)));
    await this.#score(keyed.filter(hasValue));
    if (changes.some(({ type }) => type === 'reset')) await this.#deleteScoresWithoutSource();
  }

  #hasRoom({ key, keyBytes }: Change): boolean {
    if (this.#into.length + keyBytes.length <= MAX_KEY_BYTES) return true;
    this.#plugin.log.warn(
      { key: key.slice(0, 100) },
      "the model's score for a key is not stored, " +
        'because the key with the "into" prefix in front would exceed the maximum key length',
    );
    return false;
  }

  async #score(changes: readonly Change[]): Promise<void> {
    if (changes.length === 0) return;
    const model = await this.#models.open(this.#plugin, this.#options.model);
    const values = changes.map(({ keyBytes, value, revision }) => ({ key: keyBytes, value, revision }));
    let outcomes: OutcomeJson[];
    try {
      outcomes = await outcomesOf(this.#cairn, model, values);
    } catch (error) {
      if (!isRefusalWith(error, 'model_too_slow') && !isRefusalWith(error, 'too_large')) throw error;
      if (changes.length > 1) {
        // One value may be the cause, and it must not hold up the others for ever. Each turn finds the current version.
        for (const change of changes) await this.#score([change]);
        return;
      }
      outcomes = [{ error: error.toJSON() }];
    }
    await allDone(changes.map((change, i) => this.#write(change, model.version, outcomes[i]!)));
  }

  async #write(change: Change, version: number, outcome: OutcomeJson): Promise<void> {
    const { keyBytes, revision, expiresAt } = change;
    const value = { version, sourceRevision: revision, ...outcome };
    try {
      await this.#cairn.txn({
        compare: [{ key: keyBytes, revision }],
        success: [{ put: this.#scoreKey(keyBytes), value, ...(expiresAt && { expiresAt }) }],
      });
    } catch (error) {
      if (!(error instanceof ClientError) || error.code !== 'too_large' || outcome.error) throw error;
      await this.#write(change, version, { error: { code: error.code, message: `outputs: ${error.message}` } });
    }
  }

  async #delete(source: Uint8Array): Promise<void> {
    await this.#cairn.txn({ compare: [{ key: source, exists: false }], success: [{ delete: this.#scoreKey(source) }] });
  }

  /** The state does not include missed deletions, so this looks for orphaned scores. Other values are left alone. */
  async #deleteScoresWithoutSource(): Promise<void> {
    const sources: Uint8Array[] = [];
    const sweep = async (keys: readonly Uint8Array[]): Promise<void> => {
      const entries = await Promise.all(keys.map((key) => this.#cairn.getRaw(key)));
      await allDone(keys.filter((_, i) => entries[i] === null).map((key) => this.#delete(key)));
    };
    const { into, prefix } = this.#options;
    for await (const { keyBytes, value } of this.#cairn.range({ prefix: into + prefix, signal: this.#plugin.signal })) {
      if (isObject(value) && 'sourceRevision' in value) sources.push(keyBytes.subarray(this.#into.length));
      if (sources.length === SWEEP_KEYS) await sweep(sources.splice(0));
    }
    await sweep(sources);
  }

  #scoreKey(source: Uint8Array): Uint8Array {
    return Buffer.concat([this.#into, source]);
  }
}

/** Waits for all writes before it throws, so that none is still under way when the list is repeated. */
async function allDone(writes: readonly Promise<void>[]): Promise<void> {
  for (const result of await Promise.allSettled(writes)) if (result.status === 'rejected') throw result.reason;
}
