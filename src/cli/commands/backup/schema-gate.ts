// A schema does not check the values that were stored before it. So a backup can contain both a schema and values that
// violate the schema, and the cluster would reject these values during a restore.
//
// The gate wraps the restore's writes. When a schema rejects a value, the gate *relaxes* that schema from the mode
// `enforce` to `warn`, and repeats the write. `close` enforces the schema again. No schema is relaxed in advance,
// because it also guards the writes of other clients. A schema is relaxed only if the backup has the same schema, or if
// the restore replaces the schema anyway.

import { isDeepStrictEqual } from 'node:util';
import type { PastSettings } from '../../../streams/backup/restore/past-settings.ts';
import type { Violation } from '../../../base/errors.ts';
import { parseJsonText } from '../../../base/parse-json.ts';
import { AuthError, clientError, SchemaError, type ClientError } from '../../../client/errors.ts';
import type { PutOrDelete, BatchResult } from '../../../client/index.ts';
import { schemaJobs } from '../../../encoding/json/schema/jobs.ts';
import { violationError } from '../../../database/schemas/prefix-rule.ts';
import { messageOf } from '../../exit-code.ts';
import type { BatchWriter } from '../transfer/operation-sender.ts';
import type { Put } from './conditional-writes.ts';
import { checkSchemaChange, currentSchemas, schemaText, setSchema, type SettingsOptions } from './restore-settings.ts';

type PastSchema = PastSettings['schemas'][number];

export interface SchemaGateOptions {
  /** The schemas of the time that is restored. */
  readonly past: readonly PastSchema[];
  /** What the restore writes: all keys of a new or of a running cluster, or those with a prefix. */
  readonly scope: 'new' | 'all' | 'prefix';
  /** The reason why this restore may not change any schema, or null if it may. */
  readonly whyUnchangeable: string | null;
  /** Null if the HTTP port may be that of another cluster. */
  readonly http: SettingsOptions | null;
  readonly say: (text: string) => void;
}

export class SchemaGate {
  readonly #options: SchemaGateOptions;
  /** For each prefix whose schema has rejected a value: whether that schema could be relaxed. */
  readonly #decisions = new Map<string, Promise<boolean>>();
  /** The texts of the schemas that enforced and now warn, by prefix. */
  readonly #relaxed = new Map<string, string>();
  #currentSchemas: Promise<readonly PastSchema[]> | null = null;
  #interruption: Promise<unknown> | null = null;

  constructor(options: SchemaGateOptions) {
    this.#options = options;
  }

  /** The prefixes whose schemas only warn until `close`. */
  get relaxed(): readonly string[] {
    return [...this.#relaxed.keys()];
  }

  /** Wraps a writer. If a schema rejects a write and may be relaxed, the write is repeated. */
  wrap(writer: BatchWriter): BatchWriter {
    const send = async (operations: readonly PutOrDelete[]): Promise<BatchResult[]> => {
      const results = await writer.batch(operations);
      await this.#interruption;
      return results;
    };
    return {
      batch: async (operations) => {
        const results: BatchResult[] = [...(await send(operations))];
        const again: number[] = [];
        for (const [i, { error }] of results.entries()) {
          if (error instanceof SchemaError && (await this.#relaxOnce(error.extra['prefix'] as string, false)))
            again.push(i);
        }
        if (again.length === 0) return results;
        const retried = await send(again.map((i) => operations[i]!));
        for (const [position, i] of again.entries()) results[i] = retried[position]!;
        return results;
      },
    };
  }

  /** For a dry run: returns the schema error with which a real restore would fail this write, or null. */
  async predictError(put: Put): Promise<ClientError | null> {
    const key = Buffer.from(put.put);
    const covers = ({ prefix }: PastSchema): boolean => key.indexOf(prefix) === 0;
    const current = (await (this.#currentSchemas ??= this.#readCurrentSchemas())).find(covers);
    if (current?.mode !== 'enforce') return null;
    const violations = violationsOf(current.schema, put);
    if (violations.length === 0 || (await this.#relaxOnce(current.prefix, true))) return null;
    return clientError(violationError(current.prefix, violations, violations.length));
  }

  /**
   * Reports the schemas of the restored keys that were enforced at the restored time, and only warn now. A restore that
   * was killed leaves such schemas behind.
   */
  async reportUnenforced(restoredPrefix: string): Promise<void> {
    const { past, http, say } = this.#options;
    const overlapping = past.filter(
      ({ prefix, mode }) =>
        mode === 'enforce' && (prefix.startsWith(restoredPrefix) || restoredPrefix.startsWith(prefix)),
    );
    if (overlapping.length === 0 || http === null) return;
    // The restore itself needs no HTTP port.
    for (const { prefix, mode } of await currentSchemas(http).catch(() => [])) {
      if (mode !== 'warn' || !overlapping.some((each) => each.prefix === prefix)) continue;
      say(
        `the schema of ${JSON.stringify(prefix)} only warns, ` +
          'but was enforced at the time that you are restoring; to enforce it again, run `cairn schema set`',
      );
    }
  }

  /** Enforces the schemas again before the process ends. Writes pause meanwhile, because they would be rejected. */
  interrupt(): Promise<void> {
    const closed = this.close();
    this.#interruption = closed.catch(() => undefined);
    return closed;
  }

  /** Makes the schemas enforce again. */
  async close(): Promise<void> {
    const { http, say } = this.#options;
    // A request that relaxes a schema must not overtake the one that sets it again.
    await Promise.all(this.#decisions.values());
    for (const [prefix, schema] of this.#relaxed) {
      await setSchema({ prefix, mode: 'enforce', schema }, http!);
      this.#relaxed.delete(prefix);
      say(`the schema of ${JSON.stringify(prefix)} enforces again; \`cairn schema check\` lists what does not fit it`);
    }
  }

  /** Resolves with whether the schema is relaxed. All writes that a schema rejects share one attempt. */
  #relaxOnce(prefix: string, isDry: boolean): Promise<boolean> {
    if (!this.#decisions.has(prefix)) this.#decisions.set(prefix, this.#relaxAndReport(prefix, isDry));
    return this.#decisions.get(prefix)!;
  }

  async #relaxAndReport(prefix: string, isDry: boolean): Promise<boolean> {
    const { whyUnchangeable, say } = this.#options;
    const why = whyUnchangeable ?? (await this.#relax(prefix, isDry).catch(messageOf));
    const found = `the values to restore do not fit the schema of ${JSON.stringify(prefix)}`;
    if (why === null) say(`${found}: until the restore is done, it ${isDry ? 'would only warn' : 'only warns'}`);
    else say(`${found}, which stays as it is (${why}); to accept these values, run \`cairn schema set --warn\``);
    return why === null;
  }

  /** Resolves with null on success, or with the reason why the schema stays enforced. A dry run changes nothing. */
  async #relax(prefix: string, isDry: boolean): Promise<string | null> {
    const { past, scope, http } = this.#options;
    const schema = await schemaText(prefix, http!);
    const earlier = past.find((each) => each.prefix === prefix);
    const isSame = earlier !== undefined && isDeepStrictEqual(parseJsonText(earlier.schema), parseJsonText(schema));
    const isReplaced = scope === 'all' || (scope === 'new' && earlier !== undefined);
    if (!isSame && !isReplaced) return 'the schema has changed since that time';
    if (isDry) return checkSchemaChange(http!).then(() => null);
    if (this.#interruption !== null) return 'the restore is being interrupted';
    // A request that gets no response may still have taken effect.
    this.#relaxed.set(prefix, schema);
    await setSchema({ prefix, mode: 'warn', schema }, http!).catch((error: unknown) => {
      if (error instanceof AuthError) this.#relaxed.delete(prefix);
      throw error;
    });
    return null;
  }

  async #readCurrentSchemas(): Promise<readonly PastSchema[]> {
    const { http, say } = this.#options;
    let reason = 'pass the HTTP port of a node with --http';
    try {
      if (http !== null) return await schemasWithText(http);
    } catch (error) {
      reason = messageOf(error);
    }
    say(`the current schemas were not checked: ${reason}`);
    return [];
  }
}

/** The longest prefix comes first. */
async function schemasWithText(http: SettingsOptions): Promise<PastSchema[]> {
  const found: PastSchema[] = [];
  for (const { prefix, mode } of await currentSchemas(http)) {
    found.push({ prefix, mode, schema: await schemaText(prefix, http) });
  }
  return found.sort((a, b) => b.prefix.length - a.prefix.length);
}

function violationsOf(schema: string, { bytes: value, contentType }: Put): readonly Violation[] {
  if (contentType !== 'application/json') return [{ path: '', message: `expected JSON, found ${contentType}` }];
  return schemaJobs.checkValues({ schemas: [schema], values: [{ schema: 0, value }] })[0]!;
}
