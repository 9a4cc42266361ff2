import { CairnError } from '../base/errors.js';
import { bugPlanted } from '../base/mutations.js';
import type { GroupHost } from '../groups/group-host.js';
import type { Revision } from '../lsm/row-key.js';
import { callMetaLeader, latestOf } from '../cluster/ask-leader.js';
import type { MetaDocument } from '../cluster/settings.js';
import type { PeerCall } from '../peers/rpc.js';
import { Backoff } from '../ports/backoff.js';
import type { Clock } from '../ports/clock.js';
import type { Executor } from '../ports/executor.js';
import type { LeaderCalls } from '../cluster/leader-rpc.js';
import type { Writer } from '../writes/writer.js';
import { AdoptStep } from './adopt-step.js';
import type { SchemaJobs } from '../json/schema/jobs.js';
import type { SchemaCache } from './schema-cache.js';
import { rulesOf } from './prefix-rule.js';
import { SCHEMAS, type SchemaAnswer, type SchemaRequest } from './requests.js';
import { withoutSchema, withSchema, type PrefixSchema, type SchemaSet } from './schema-set.js';
import { Trial } from './trial.js';

export interface SchemasOptions {
  readonly nodeId: string;
  readonly host: GroupHost;
  readonly document: MetaDocument<SchemaSet>;
  readonly known: SchemaCache;
  readonly writer: Writer;
  readonly calls: LeaderCalls;
  readonly ask: PeerCall;
  readonly executor: Executor<SchemaJobs>;
  readonly clock: Clock;
  readonly requestTimeoutMs: number;
}

/** A change of the schemas, as far as it has come. */
export interface SchemaChange {
  /** Of the schema that was set; of the whole set after a removal. */
  readonly version: number;
  /** Later writes are checked with the change. */
  readonly revision: Revision;
  /** Partitions that may not do so yet. They will, and `revision` counts for the others. */
  readonly pending: readonly number[];
}

/** How long one partition may take to answer, before it is asked again. */
const ASK_MS = 2_000;
const FIRST_PAUSE_MS = 5;
const LAST_PAUSE_MS = 200;
/** Of the request timeout: then the answer names the partitions that are still to come. */
const ADOPTION_SHARE = 0.7;

type Wanted =
  | ({ readonly kind: 'set' } & Omit<PrefixSchema, 'version'>)
  | { readonly kind: 'remove'; readonly prefix: string };

/** Changes the schemas of the cluster ([how](README.md)). */
export class Schemas {
  readonly known: SchemaCache;
  readonly #options: SchemasOptions;

  constructor(options: SchemasOptions) {
    this.known = options.known;
    this.#options = options;
  }

  /** All schemas, as they are now. */
  async list(): Promise<readonly PrefixSchema[]> {
    return (await latestOf(this.#options, this.#options.document))?.schemas ?? [];
  }

  /**
   * Sets the schema of a prefix. `schema` is JSON text. Resolves when all partitions enforce it, or
   * some can't be reached. It is safe to repeat. Rejects with `invalid_schema`.
   */
  async set(wanted: Omit<PrefixSchema, 'version'>): Promise<SchemaChange & { readonly unchecked: readonly string[] }> {
    const { unchecked } = await this.#compile(wanted.schema);
    const { epoch = 0, version = 0 } = await this.#askMeta({ kind: 'set', ...wanted });
    return { ...(await this.#adoptAll(epoch)), version, unchecked };
  }

  /** Resolves as `set` does. `removed`: there was a schema. */
  async remove(prefix: string): Promise<SchemaChange & { readonly removed: boolean }> {
    const { epoch = 0, removed = false } = await this.#askMeta({ kind: 'remove', prefix });
    // Also without a schema: an earlier request may have removed it, and got no answer.
    return { ...(await this.#adoptAll(epoch)), version: epoch, removed };
  }

  /** Rejects with `invalid_schema`. A worker does it, so that a long schema blocks nobody. */
  #compile(schema: string): Promise<SchemaJobs['compileSchema']['output']> {
    return this.#options.executor.run('compileSchema', { schema }, 'background');
  }

  /** To find out which stored values would not fit. Rejects with `invalid_schema`. */
  async trial(wanted: Omit<PrefixSchema, 'version'>): Promise<Trial> {
    const { unchecked } = await this.#compile(wanted.schema);
    const others = (await this.list()).filter(({ prefix }) => prefix !== wanted.prefix);
    const rules = rulesOf([...others, { ...wanted, version: 0 }]);
    const rule = rules.find(({ source }) => source.prefix === wanted.prefix)!;
    return new Trial(rules, rule, unchecked, this.known.longChecks);
  }

  /** Answers another node, or this one. */
  async handle(request: SchemaRequest): Promise<SchemaAnswer> {
    const { document } = this.#options;
    switch (request.kind) {
      case 'set': {
        const { prefix } = request;
        const set = (await document.change((current) => withSchema(expected(current, request.epoch), request)))!;
        return { epoch: set.epoch, version: set.schemas.find((each) => each.prefix === prefix)!.version };
      }
      case 'remove': {
        let removed = false;
        const set = await document.change((current) => {
          const next = withoutSchema(expected(current, request.epoch), request.prefix);
          removed = next !== null;
          return next;
        });
        return { epoch: set?.epoch ?? 0, removed };
      }
      case 'adopt':
        return { revision: await this.#adopt(request.partition, request.epoch) };
    }
  }

  #askMeta(wanted: Wanted): Promise<SchemaAnswer> {
    const { nodeId, host, ask, document } = this.#options;
    return callMetaLeader(this.#options, host.meta, '', async (leader) => {
      const request = { ...wanted, epoch: (await document.latest())?.epoch ?? 0 };
      return leader === nodeId ? await this.handle(request) : await ask(SCHEMAS, leader, request, ASK_MS);
    });
  }

  async #adoptAll(epoch: number): Promise<Omit<SchemaChange, 'version'>> {
    if (bugPlanted('schema-answered-early')) return { revision: this.#options.host.now(), pending: [] };
    const { groups } = this.#options.host;
    const revisions = await Promise.all(groups.map(({ partition }) => this.#adoptedAt(partition, epoch)));
    return {
      revision: Math.max(...revisions.map((revision) => revision ?? 0)),
      pending: groups.flatMap(({ partition }, i) => (revisions[i] === null ? [partition] : [])),
    };
  }

  /** Null if the partition can't be reached in time. */
  async #adoptedAt(partition: number, epoch: number): Promise<Revision | null> {
    const { clock, calls, requestTimeoutMs } = this.#options;
    const attempts = new Backoff(clock, requestTimeoutMs * ADOPTION_SHARE, FIRST_PAUSE_MS, LAST_PAUSE_MS);
    const question = { kind: 'adopt', partition, epoch } as const;
    for (;;) {
      try {
        const deadlineMs = clock.monotonicMs() + Math.min(ASK_MS, attempts.leftMs);
        const answer = await calls.ask(partition, SCHEMAS, question, (request) => this.handle(request), deadlineMs);
        return answer.revision ?? 0;
      } catch (error) {
        if (!(error instanceof CairnError)) throw error;
        if (attempts.areOver) return null;
      }
      await attempts.pause();
    }
  }

  #adopt(partition: number, epoch: number): Promise<Revision> {
    const { host, writer } = this.#options;
    const { known } = this;
    if (host.groups[partition] === undefined) {
      throw new CairnError('protocol_error', `expected a partition, found ${partition}`);
    }
    if (known.epoch < epoch) throw new CairnError('not_ready', `this node has not heard of schemas ${epoch} yet`);
    return new Promise((resolve, reject) => {
      const refusal = writer.write(partition, new AdoptStep(), (outcome) => {
        if (outcome instanceof CairnError) reject(outcome);
        else resolve(outcome.revision);
      });
      if (refusal !== null) reject(refusal);
    });
  }
}

/** Returns the set, if it is the one that the request was made for. */
function expected(set: SchemaSet | null, epoch: number): SchemaSet | null {
  if ((set?.epoch ?? 0) === epoch) return set;
  throw new CairnError('not_ready', `expected schemas ${epoch}, found ${set?.epoch ?? 0}: they have just changed`);
}
