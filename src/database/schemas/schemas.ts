// A JSON Schema must hold in all partitions from one revision on, without a pause of writes. The
// schemas are one cluster setting, which nodes apply at different times. So after the
// compare-and-swap a barrier asks each partition to commit an entry that adopts the new epoch.
// Later leaders read that row, and take no writes until they know the epoch (rule
// schemas-never-go-back).
import { CairnError } from '../../base/errors.ts';
import type { LogFields } from '../../base/logger.ts';
import type { Revision } from '../../base/times.ts';
import { barrier } from '../../replication/cluster/barrier.ts';
import type { ClusterContext } from '../../replication/cluster/context.ts';
import { RpcEndpoint, type LeaderCalls } from '../../replication/cluster/leader-rpc.ts';
import type { Setting, Settings } from '../../replication/cluster/settings.ts';
import type { Executor } from '../../ports/executor.ts';
import type { Condition } from '../commands/condition.ts';
import type { Writer } from '../writes/writer.ts';
import { AdoptStep } from './adopt-step.ts';
import { withCatalogFence, type CatalogFence } from './catalog-fence.ts';
import { ChangeLog } from './change-log.ts';
import { invalidSchema } from '../../encoding/json/schema/compile.ts';
import { foreignSyntaxOfSchema } from '../../encoding/json/schema/foreign-syntax.ts';
import type { SchemaJobs } from '../../encoding/json/schema/jobs.ts';
import { LongChecks } from './long-checks.ts';
import { SchemaCache } from './schema-cache.ts';
import { prefixRulesOf } from './prefix-rule.ts';
import { SCHEMAS_RPC, type SchemaResponse, type SchemaRequest } from './requests.ts';
import {
  isOutdated,
  isSameSchema,
  requireSchemaCondition,
  SCHEMA_SET,
  withoutSchema,
  withSchema,
  schemaOf,
  type PrefixSchema,
  type SchemaSet,
} from './schema-set.ts';
import { Trial } from './trial.ts';

export interface SchemasOptions extends ClusterContext {
  readonly setting: Setting<SchemaSet>;
  readonly known: SchemaCache;
  readonly writer: Writer;
  readonly calls: LeaderCalls;
  readonly executor: Executor<SchemaJobs>;
}

/** A change of the schemas, as far as it has come. */
export interface SchemaChange {
  /** The version of the schema that was set, or the epoch after a removal. */
  readonly version: number;
  /** Later writes are checked with the change. It is 0 on a mirror, whose source checks the writes. */
  readonly revision: Revision;
  /**
   * The partitions that may not enforce the change yet. They will later. `revision` applies to all other
   * partitions.
   */
  readonly pending: readonly number[];
}

/** The outcome of `set`. It describes the schema in effect, which may have a higher schema version than the request. */
export interface SchemaInEffect extends SchemaChange, Pick<PrefixSchema, 'mode' | 'schemaVersion'> {
  readonly unchecked: readonly string[];
}

/** How long one partition may take to answer, before it is asked again. */
const ASK_MS = 2_000;
/** After this share of the request timeout, the response names the pending partitions. */
const ADOPTION_SHARE = 0.7;

/** Reads the schemas that this node has, and follows their changes. Writes need them first. */
export async function openSchemaCache(
  context: Pick<SchemasOptions, 'executor' | 'clock' | 'logger'> & { readonly settings: Settings },
): Promise<Pick<SchemasOptions, 'setting' | 'known'>> {
  const { executor, clock, logger, settings } = context;
  const known = new SchemaCache({ longChecks: new LongChecks(executor, clock), clock, logger });
  return { known, setting: await settings.open(SCHEMA_SET, (set) => known.changed(set)) };
}

/** Changes the schemas of the cluster ([how](README.md)). */
export class Schemas {
  readonly known: SchemaCache;
  readonly #options: SchemasOptions;
  readonly #endpoint: RpcEndpoint<SchemaRequest, SchemaResponse>;
  /** The last complete adoption. `findIdentical` reuses it, so that readers do not keep appending log entries. */
  #adopted = { epoch: 0, revision: 0 };

  constructor(options: SchemasOptions) {
    this.known = options.known;
    this.#options = options;
    this.#endpoint = new RpcEndpoint(options, SCHEMAS_RPC, ASK_MS, (request) => this.handle(request));
  }

  /** The schemas and the indexes, as a linearizable read. */
  latest(): Promise<SchemaSet | null> {
    return this.#options.setting.read();
  }

  /** All schemas, as they are now. */
  async list(): Promise<readonly PrefixSchema[]> {
    return (await this.#options.setting.read())?.schemas ?? [];
  }

  /**
   * Sets the schema of a prefix. `schema` is JSON text. Resolves when all partitions enforce it, or
   * some can't be reached. Rejects with `invalid_schema`. `isRestored` is true for a schema from a backup.
   */
  async set(
    wanted: Omit<PrefixSchema, 'version'>,
    fence: CatalogFence | null = null,
    caller: LogFields = {},
    isRestored = false,
    condition: Condition | null = null,
  ): Promise<SchemaInEffect> {
    const { setting, logger } = this.#options;
    setting.refuseOnMirror();
    const { schema, unchecked } = await this.#compile(wanted.schema);
    const stored = { ...wanted, schema };
    if (!isRestored) await this.#refuseForeignSyntax(stored);
    const log = new ChangeLog(logger, caller);
    let inEffect!: PrefixSchema;
    const { epoch = 0 } = await withCatalogFence(fence, wanted.prefix, (check) =>
      setting.submit(this.#endpoint, (expected, current, lostEpoch): SchemaRequest => {
        // An attempt with an unknown outcome may itself have changed the version. The fence decides in that case.
        if (lostEpoch === null) requireSchemaCondition(condition, wanted.prefix, schemaOf(current, wanted.prefix));
        // The leader computes the same result, or rejects the request because the epoch has changed.
        const next = withSchema(current, stored);
        if (next !== null) check(current, lostEpoch);
        log.attempt(next !== null, lostEpoch);
        inEffect = schemaOf(next ?? current, wanted.prefix)!;
        return { kind: 'set', ...stored, epoch: expected };
      }),
    );
    const { prefix, version, mode, schemaVersion } = inEffect;
    log.write({ prefix, change: 'set', version, mode, schemaVersion }, 'a schema was changed');
    const found = { version, mode, schemaVersion, unchecked: isOutdated(wanted, inEffect) ? [] : unchecked };
    return { ...found, ...(await this.#adoptAll(epoch)) };
  }

  /**
   * Resolves as `set` does if this schema or a higher schema version is set, and otherwise with null. It stores nothing,
   * not even the first schema version of the same schema.
   */
  async findIdentical(wanted: Omit<PrefixSchema, 'version'>): Promise<SchemaInEffect | null> {
    const set = await this.latest();
    const stored = schemaOf(set, wanted.prefix);
    if (set === null || stored === undefined) return null;
    const { version, mode, schemaVersion } = stored;
    let unchecked: readonly string[] = [];
    if (!isOutdated(wanted, stored)) {
      const haveVersions = wanted.schemaVersion !== undefined && schemaVersion !== undefined;
      if (haveVersions ? wanted.schemaVersion !== schemaVersion : wanted.mode !== mode) return null;
      const converted = await this.#options.executor.run('convertSchema', { schema: wanted.schema }, 'background');
      if (!isSameSchema(stored.schema, converted)) return null;
      // Only an administrator may make the workers compile a new schema.
      ({ unchecked } = await this.#compile(stored.schema));
    }
    const found = { version, mode, schemaVersion, unchecked, pending: [] };
    if (this.#options.setting.isReadOnly) return { ...found, revision: 0 };
    if (this.#adopted.epoch === set.epoch) return { ...found, revision: this.#adopted.revision };
    return { ...found, ...(await this.#adoptAll(set.epoch)) };
  }

  /** Resolves as `set` does. `removed`: there was a schema. */
  async remove(
    prefix: string,
    caller: LogFields = {},
    condition: Condition | null = null,
  ): Promise<SchemaChange & { readonly removed: boolean }> {
    this.#options.setting.refuseOnMirror();
    const log = new ChangeLog(this.#options.logger, caller);
    const { epoch = 0, removed = false } = await withCatalogFence(null, prefix, (check) =>
      this.#options.setting.submit(this.#endpoint, (expected, current, lostEpoch): SchemaRequest => {
        if (lostEpoch === null) requireSchemaCondition(condition, prefix, schemaOf(current, prefix));
        const exists = schemaOf(current, prefix) !== undefined;
        if (exists) check(current, lostEpoch);
        log.attempt(exists, lostEpoch);
        return { kind: 'remove', prefix, epoch: expected };
      }),
    );
    log.write({ prefix, change: 'deleted', version: epoch }, 'a schema was changed');
    // This also waits if there was no schema: a request whose response was lost may have removed
    // it.
    return { ...(await this.#adoptAll(epoch)), version: epoch, removed };
  }

  /** Rejects with `invalid_schema`. A worker does it, so that a long schema blocks nobody. */
  #compile(schema: string): Promise<SchemaJobs['compileSchema']['output']> {
    return this.#options.executor.run('compileSchema', { schema }, 'background');
  }

  /** A stored schema is exempt, because an application sets it again at each start, and its mode may change. */
  async #refuseForeignSyntax(wanted: Omit<PrefixSchema, 'version'>): Promise<void> {
    const violation = foreignSyntaxOfSchema(wanted.schema);
    if (violation === null) return;
    const stored = schemaOf(await this.latest(), wanted.prefix);
    const isKept = stored !== undefined && (isOutdated(wanted, stored) || isSameSchema(stored.schema, wanted.schema));
    if (!isKept) throw invalidSchema([violation]);
  }

  /**
   * Prepares a dry run, which finds the stored values that would not fit. Rejects with
   * `invalid_schema`.
   */
  async trial(wanted: Omit<PrefixSchema, 'version'>): Promise<Trial> {
    const { schema, unchecked } = await this.#compile(wanted.schema);
    await this.#refuseForeignSyntax({ ...wanted, schema });
    const others = (await this.list()).filter(({ prefix }) => prefix !== wanted.prefix);
    const rules = prefixRulesOf([...others, { ...wanted, schema, version: 0 }]);
    const rule = rules.find(({ source }) => source.prefix === wanted.prefix)!;
    return new Trial(rules, rule, unchecked, this.known.longChecks);
  }

  /** Answers another node, or this one. */
  async handle(request: SchemaRequest): Promise<SchemaResponse> {
    const { setting } = this.#options;
    switch (request.kind) {
      case 'set': {
        const set = (await setting.compareAndSwap(request.epoch, (current) => withSchema(current, request)))!;
        return { epoch: set.epoch, version: schemaOf(set, request.prefix)!.version };
      }
      case 'remove': {
        let removed = false;
        const set = await setting.compareAndSwap(request.epoch, (current) => {
          const next = withoutSchema(current, request.prefix);
          removed = next !== null;
          return next;
        });
        return { epoch: set?.epoch ?? 0, removed };
      }
      case 'adopt':
        return { revision: await this.#adopt(request.partition, request.epoch) };
    }
  }

  async #adoptAll(epoch: number): Promise<Omit<SchemaChange, 'version'>> {
    const { host, clock, calls, requestTimeoutMs } = this.#options;
    const adopt = (partition: number, leftMs: number): Promise<SchemaResponse> => {
      const deadlineMs = clock.monotonicMs() + Math.min(ASK_MS, leftMs);
      const request: SchemaRequest = { kind: 'adopt', partition, epoch };
      return calls.ask(partition, SCHEMAS_RPC, request, (own) => this.handle(own), deadlineMs);
    };
    const partitions = host.groups.map(({ partition }) => partition);
    const { confirmations, pending } = await barrier(clock, partitions, requestTimeoutMs * ADOPTION_SHARE, adopt);
    const revision = Math.max(0, ...confirmations.map((each) => each.revision ?? 0));
    if (pending.length === 0) this.#adopted = { epoch, revision };
    return { revision, pending };
  }

  #adopt(partition: number, epoch: number): Promise<Revision> {
    const { host, writer } = this.#options;
    const { known } = this;
    if (host.groups[partition] === undefined) {
      throw new CairnError(
        'protocol_error',
        `another node sent a schema change for partition ${partition}, which does not exist`,
      );
    }
    if (known.epoch < epoch)
      throw new CairnError('not_ready', `this node has not received version ${epoch} of the schemas yet; retry`);
    return new Promise((resolve, reject) => {
      const refusal = writer.write(partition, new AdoptStep(), (outcome) => {
        if (outcome instanceof CairnError) reject(outcome);
        else resolve(outcome.revision);
      });
      if (refusal !== null) reject(refusal);
    });
  }
}
