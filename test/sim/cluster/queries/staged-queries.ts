import assert from 'node:assert/strict';
import { Prng } from '../../../../sim/prng.ts';
import type { QueryJson } from '../../../../sim/checkers/queries/request-json.ts';
import type { Command } from '../../../../src/database/commands/command.ts';
import type { Answer } from '../../../../sim/checkers/queries/answers.ts';
import { putOf } from '../../../../sim/writing.ts';
import { ROOMY, StagedCluster } from '../../../../sim/cluster/staged-cluster.ts';
import { DocumentWrites } from '../../../../sim/cluster/queries/document-writes.ts';
import { IndexChanges } from '../../../../sim/cluster/queries/index-changes.ts';
import { QueryChecks } from '../../../../sim/cluster/queries/query-checks.ts';
import { QueryWorld } from '../../../../sim/cluster/queries/query-world.ts';
import { Querying } from '../../../../sim/cluster/queries/querying.ts';

const SEED = 1;
const SETUP = { firstOrdinaryKey: '', indexRowBytes: 0, buildStepKeys: 1, queryStepKeys: 1 };

/** A staged cluster whose clients and checkers are those of a run with queries. Its keys begin with `k`. */
export class StagedQueries extends StagedCluster {
  readonly world: QueryWorld;
  readonly indexes: IndexChanges;
  readonly querying: Querying;
  readonly checks: QueryChecks;
  readonly #writes: DocumentWrites;

  constructor(nodes: number, groups: number) {
    super(SEED, { nodes, groups, limits: { ...ROOMY, historyWindowMs: 600_000 } }, undefined, SETUP);
    const prng = new Prng(SEED);
    const world = new QueryWorld({ cluster: this.cluster, scheduler: this.scheduler, prng });
    this.world = world;
    this.indexes = new IndexChanges(world, prng);
    this.querying = new Querying(world);
    this.#writes = new DocumentWrites(world, prng, []);
    this.checks = new QueryChecks({ world, writes: this.#writes, indexes: this.indexes, querying: this.querying });
  }

  /** Resolves with the revision. Several values are one transaction, which the partition of the first key decides. */
  async store(values: Readonly<Record<string, unknown>>, ttlSeconds = 0): Promise<number> {
    const puts = Object.entries(values).map(([key, value]) => {
      return { ...putOf(this.cluster.groups, key, JSON.stringify(value), { ttlSeconds }), condition: null };
    });
    const command: Command = puts.length === 1 ? puts[0]! : { kind: 'txn', compares: [], success: puts, failure: [] };
    const answer = await this.#writes.send(command);
    assert.ok(answer !== null, 'expected that the write is answered');
    return answer.revision;
  }

  /** Creates the index `i`, and resolves when it is ready. */
  async build(...fields: string[]): Promise<void> {
    await this.indexes.create('i', { prefix: 'k', fields });
    await this.checks.waitForBuilds();
  }

  /** Resolves with null if the query is refused. */
  query(request: Partial<QueryJson>, betweenPages?: () => Promise<unknown>): Promise<Answer | null> {
    return this.querying.askAndScan({ kind: 'query', request: { prefix: 'k', ...request } }, betweenPages);
  }
}
