import { CairnError, CorruptionError, type Violation } from '../../base/errors.ts';
import type { Logger } from '../../base/logger.ts';
import type { Group } from '../../replication/groups/group.ts';
import type { RowWriter } from '../../replication/groups/rows.ts';
import { CLUSTER_DATA } from '../../storage/lsm/row-key.ts';
import type { Clock } from '../../ports/clock.ts';
import { IndexSet } from '../commands/index-set.ts';
import { systemKey, type Key } from '../commands/key.ts';
import { NOT_HERE, payloadOf, type NeedsFetch, type State, type Version } from '../commands/state.ts';
import { NOT_BEGUN, writeProgress } from '../index-catalog/index-progress.ts';
import type { LongChecks } from './long-checks.ts';
import { ruleFor, prefixRulesOf, type PrefixRule } from './prefix-rule.ts';
import type { SchemaSet } from './schema-set.ts';

/** A row in each partition has the epoch of the schemas that check its writes, in digits. */
const NAME = Buffer.from('schemas');
export const ADOPTED: Key = systemKey(NAME);
/** The minimum interval between log lines about schema violations. */
const LOG_EVERY_MS = 1000;

export interface SchemaCacheOptions {
  readonly longChecks: LongChecks;
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly logger: Logger;
}

/**
 * The newest schemas and indexes that this node knows, and which epoch each partition that it leads
 * has adopted (rule schemas-never-go-back).
 */
export class SchemaCache {
  /** 0: this node knows of no schemas. */
  epoch = 0;
  indexes = new IndexSet();
  /** The cluster has an index, or had one. Until then no partition has index rows. */
  hasHadIndexes = false;
  /** Called when this node has a newer set. */
  onChanged: () => void = () => undefined;
  readonly longChecks: LongChecks;
  /** How many values were stored although they violate their schema. */
  warnings = 0;
  readonly #options: SchemaCacheOptions;
  /** The epoch that each partition has adopted. An entry is valid during its term. */
  readonly #adopted: { readonly term: number; readonly epoch: number }[] = [];
  #rules: readonly PrefixRule[] = [];
  #loggedMs = -Infinity;

  constructor(options: SchemaCacheOptions) {
    this.#options = options;
    this.longChecks = options.longChecks;
  }

  changed({ epoch, schemas, indexes }: SchemaSet): void {
    this.epoch = epoch;
    this.#rules = prefixRulesOf(schemas, this.#rules);
    this.indexes = new IndexSet(indexes, this.indexes);
    this.hasHadIndexes = indexes !== undefined;
    this.onChanged();
  }

  /** The schema for the values of a key, or null. */
  ruleFor(key: Uint8Array): PrefixRule | null {
    return this.#rules.length === 0 ? null : ruleFor(this.#rules, key);
  }

  /** Why this node can't check writes of the partition now, or null. */
  refusal(group: Group, state: State): CairnError | NeedsFetch | null {
    const { partition, raft } = group;
    let adopted = this.#adopted[partition];
    if (adopted?.term !== raft.term) {
      const version = state.read(ADOPTED, CLUSTER_DATA);
      if (version === NOT_HERE) return 'needs-fetch';
      adopted = { term: raft.term, epoch: version === null ? 0 : epochOf(version) };
      this.#adopted[partition] = adopted;
    }
    if (adopted.epoch <= this.epoch) return null;
    return new CairnError('not_ready', `the schemas of partition ${partition} are still loading; retry`);
  }

  isBehind({ partition }: Group): boolean {
    return this.#adopted[partition]!.epoch < this.epoch;
  }

  /**
   * Records in an entry that the partition adopts a newer set. Each new index gets its progress row in the
   * same entry, so that a removal finds every index that has rows.
   */
  adopt({ partition }: Group, rows: RowWriter): void {
    for (const { id } of this.indexes.all) {
      if (id > this.#adopted[partition]!.epoch) writeProgress(rows, id, partition, NOT_BEGUN);
    }
    rows.put(CLUSTER_DATA, ADOPTED, Buffer.from(String(this.epoch)), 0, '');
  }

  /** The entry is in the log. */
  adopted({ partition, raft }: Group): void {
    this.#adopted[partition] = { term: raft.term, epoch: this.epoch };
  }

  /** Logs a violation of a schema in `warn` mode. The log contains neither the key nor the value. */
  warn({ source: { prefix, schema } }: PrefixRule, [first]: readonly Violation[]): void {
    this.warnings++;
    const nowMs = this.#options.clock.monotonicMs();
    if (nowMs - this.#loggedMs < LOG_EVERY_MS) return;
    this.#loggedMs = nowMs;
    const fields = { prefix, ...loggedViolation(first!, schema), warnings: this.warnings };
    this.#options.logger.warn(
      fields,
      'a value does not fit its schema, and is accepted because the schema is in warn mode',
    );
  }
}

/** Decodes the row ADOPTED. */
export function epochOf(version: Version): number {
  const text = Buffer.from(payloadOf(version)).toString();
  if (/^\d{1,15}$/.test(text)) return Number(text);
  throw new CorruptionError('schemas', 'an epoch', text.slice(0, 40));
}

/**
 * A violation without anything of the value, which may be personal data. Names of members are data
 * too where an object is a map, so the path keeps only names that stand in the schema, and has `*`
 * for the others.
 */
function loggedViolation({ path, message }: Violation, schema: string): Violation {
  return {
    path: path.replace(/[^/]+/g, (step) => (schema.includes(JSON.stringify(step)) ? step : '*')),
    message: message.split(', found ')[0]!,
  };
}
