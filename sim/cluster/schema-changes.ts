import type { Prng } from '../prng.ts';
import type { PrefixSchema } from '../../src/database/schemas/schema-set.ts';
import type { SchemaChange as StoredChange } from '../../src/database/schemas/schemas.ts';
import type { Node } from '../../src/server/node/node.ts';
import { SCHEMA_PREFIX, type SchemaChange, type SchemaRule } from '../checkers/schemas.ts';
import type { Scheduler } from '../ports/scheduler.ts';
import type { ClientHistory } from './client-history.ts';
import { OperatorCalls } from './operator-calls.ts';
import type { Reached } from './reached.ts';
import type { SimCluster } from './sim-cluster.ts';

const TIMEOUT_MS = 5_000;
const LONGEST_PAUSE_MS = 600;
const RETRY_MS = 50;

/** These schemas restrict the number in a value such as `v12...`. */
const SCHEMAS: Readonly<Record<Exclude<SchemaRule, 'any'>, string>> = {
  even: '{"type":"string","pattern":"^v\\\\d*[02468](?:\\\\.|$)"}',
  odd: '{"type":"string","pattern":"^v\\\\d*[13579](?:\\\\.|$)"}',
};

export interface SchemaChangesOptions {
  readonly cluster: SimCluster;
  readonly scheduler: Scheduler;
  readonly prng: Prng;
  readonly history: ClientHistory;
  readonly reached: Reached;
}

/** An operator who changes the schema of a prefix while clients write under it. */
export class SchemaChanges {
  readonly #options: SchemaChangesOptions;
  readonly #calls: OperatorCalls;
  #rule: SchemaRule = 'any';
  /** An attempt that sets the current schema, and arrives after the next change. */
  #delayed: ((node: Node) => Promise<StoredChange>) | null = null;
  #isStopped = false;
  #running: Promise<void> = Promise.resolve();

  constructor(options: SchemaChangesOptions) {
    this.#options = options;
    this.#calls = new OperatorCalls({ ...options, timeoutMs: TIMEOUT_MS });
  }

  start(): void {
    this.#running = this.#run().catch((error: unknown) => this.#options.scheduler.fail(error));
  }

  /** Lets all values pass again. */
  async end(): Promise<void> {
    this.#isStopped = true;
    await this.#running;
    if (this.#rule !== 'any') await this.#change('any');
  }

  async #run(): Promise<void> {
    const { scheduler, prng } = this.#options;
    while (!this.#isStopped) {
      await scheduler.sleep(prng.unit() * LONGEST_PAUSE_MS);
      const others = (['even', 'odd', 'any'] as const).filter((rule) => rule !== this.#rule);
      if (!this.#isStopped) await this.#change(prng.pick([...others]));
    }
  }

  /** Retries until all partitions have the change. */
  async #change(rule: SchemaRule): Promise<void> {
    const { history, scheduler, reached } = this.#options;
    const fence = await this.#calls.catalogFence();
    const change: { -readonly [Name in keyof SchemaChange]: SchemaChange[Name] } = {
      rule,
      invoked: history.point(),
      returned: Infinity,
      revision: Infinity,
    };
    history.schemaChanges.push(change);
    for (;;) {
      const stored = await this.#ask(rule);
      if (stored?.pending.length === 0) {
        change.returned = history.point();
        change.revision = stored.revision;
        this.#rule = rule;
        reached.count(`schemas changed to ${rule}`);
        await this.#calls.settled();
        if (this.#delayed !== null) await this.#calls.deliverLate('a replaced schema', this.#delayed);
        this.#delayed = rule === 'any' ? null : ({ schemas }) => schemas.set(schemaFor(rule), fence);
        return;
      }
      await scheduler.sleep(RETRY_MS);
    }
  }

  #ask(rule: SchemaRule): Promise<StoredChange | null> {
    return this.#calls.ask<StoredChange>(({ schemas }) =>
      rule === 'any' ? schemas.remove(SCHEMA_PREFIX) : schemas.set(schemaFor(rule)),
    );
  }
}

function schemaFor(rule: keyof typeof SCHEMAS): Omit<PrefixSchema, 'version'> {
  return { prefix: SCHEMA_PREFIX, mode: 'enforce', schema: SCHEMAS[rule] };
}
