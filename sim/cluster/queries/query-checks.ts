import { CairnError } from '../../../src/base/errors.ts';
import { hashKey } from '../../../src/database/commands/key.ts';
import { INDEXES, LATEST, spaceOf, USER_DATA } from '../../../src/storage/lsm/row-key.ts';
import type { Group } from '../../../src/replication/groups/group.ts';
import type { Node } from '../../../src/server/node/node.ts';
import { checkAgainstModel } from '../../checkers/queries/answers.ts';
import { checkConversion } from '../../checkers/queries/conversion.ts';
import { checkFilteredRun, type FilteredRun } from '../../checkers/queries/filtered-writes.ts';
import { IndexRowChecker, setsIn, type StoredSet } from '../../checkers/queries/index-rows.ts';
import { checkRealTime, checkWritesKept } from '../../checkers/queries/real-time.ts';
import { RowHistory } from '../../checkers/queries/row-history.ts';
import { checkStoredRows } from '../../checkers/queries/stored-rows.ts';
import { WrittenEntries, type Row, type WrittenEntry } from '../../checkers/queries/written-entries.ts';
import type { Running } from '../host.ts';
import type { DocumentWrites } from './document-writes.ts';
import type { IndexChanges } from './index-changes.ts';
import type { QueryWorld } from './query-world.ts';
import type { Querying } from './querying.ts';

/** In a healed cluster, builds and removals end within this time. */
const FINISH_MS = 20_000;
const POLL_MS = 200;

export interface QueryChecksOptions {
  readonly world: QueryWorld;
  readonly writes: DocumentWrites;
  readonly indexes: IndexChanges;
  readonly querying: Querying;
}

/** Checks answers and index rows at the end of a run. It must exist before the first node starts. */
export class QueryChecks {
  readonly filteredRuns: FilteredRun[] = [];
  readonly #options: QueryChecksOptions;
  readonly #entries: WrittenEntries;

  constructor(options: QueryChecksOptions) {
    this.#options = options;
    this.#entries = new WrittenEntries(options.world.cluster.lineage);
    options.world.cluster.watchEntries((group, entry, previousTerm) => this.#entries.add(group, entry, previousTerm));
  }

  /** All nodes must be up, and nobody may write. It ends by removing all indexes. */
  async checkAll(): Promise<void> {
    const { world, indexes } = this.#options;
    await this.waitForBuilds();
    // This also resolves the last intents, so the logs have all rows of committed transactions.
    await this.#until('liveness', () => this.#unanswered('', false));
    for (const [name, { prefix, fields }] of indexes.wanted) {
      await this.#until('liveness', () => this.#unanswered(prefix, name, fields));
    }
    for (const { running } of world.cluster.hosts) if (running !== null) await this.checkStoredRows(running);
    this.#checkAnswers();
    const sets = (): StoredSet[] => setsIn(this.#logOf(({ host }) => host.meta));
    const checkers = Array.from({ length: world.cluster.groups }, (_, i) => new IndexRowChecker(i, sets));
    await this.#checkRows(checkers);
    checkConversion(
      sets(),
      checkers.map(({ firstReadyAt }) => firstReadyAt),
      world.cluster.historyWindowMs,
    );
    for (const name of Array.from(indexes.wanted.keys())) await indexes.remove(name);
    await this.#checkRows(checkers);
    for (const each of checkers) world.reached.count('index builds that changed their leader', each.handedOverBuilds);
  }

  /** This may run beside faults and writes. A node that fails meanwhile is not checked. */
  async checkStoredRows(running?: Running): Promise<void> {
    const { world } = this.#options;
    await world.ask('a check of rows', (_, { node }) => checkStoredRows(node, world.reached), running);
  }

  waitForBuilds(): Promise<void> {
    return this.#until('liveness', async () => {
      const [index] = await this.#options.indexes.building();
      return index === undefined ? null : `index ${index.name} is ready in ${index.readyPartitions} partitions`;
    });
  }

  #checkAnswers(): void {
    const { world, writes, querying } = this.#options;
    const values = new RowHistory();
    for (let partition = 0; partition < world.cluster.groups; partition++) {
      const rows = this.#logOf(({ host }) => host.groups[partition]!).flatMap((entry) => entry.rows);
      for (const row of rows) if (row.namespace === USER_DATA) values.add(row);
    }
    checkWritesKept(writes.answered, values);
    for (const answer of querying.answers) {
      const order = checkAgainstModel(answer, values);
      if (answer.order === 'either') world.reached.count(`answers during a conversion that fit the order of ${order}`);
    }
    for (const run of this.filteredRuns) checkFilteredRun(run, values);
    checkRealTime(querying.answers, writes.answered, values);
    world.reached.count('answers compared with the model', querying.answers.length);
  }

  /** Checks the new entries of each log, and what the replicas have stored once they are at rest. */
  async #checkRows(checkers: readonly IndexRowChecker[]): Promise<void> {
    const { cluster, reached } = this.#options.world;
    for (const [partition, checker] of checkers.entries()) {
      const groupOf = ({ host }: Node): Group => host.groups[partition]!;
      for (const host of Array.from(cluster.hosts)) {
        await this.#until('rows-with-their-value', async () => {
          checker.follow(this.#logOf(groupOf));
          const node = host.running?.node;
          if (node === undefined || !groupOf(node).isPresent) return null;
          const now = node.host.now();
          const stored = await storedRows(node, groupOf(node), now);
          if (stored === null) return null;
          reached.count('stored index rows checked', stored.length);
          const problem = checker.storedProblem(stored, now);
          return problem && `${host.name} ${problem}`;
        });
      }
    }
  }

  /** The applied entries of the most advanced replica. They lack the rows of a parent that went to other children. */
  #logOf(groupOf: (node: Node) => Group): WrittenEntry[] {
    const { hosts, lineage, groups: partitions } = this.#options.world.cluster;
    const groups = hosts.flatMap(({ running }) => (running === null ? [] : [groupOf(running.node)]));
    const { groupId, partition, appliedIndex, appliedTerm } = groups.reduce((a, b) =>
      b.appliedIndex > a.appliedIndex ? b : a,
    );
    const group = lineage.groupOf(groupId);
    const log = this.#entries.upTo(group, appliedIndex, appliedTerm);
    if (lineage.originOf(group) === undefined) return log;
    const inheritedCount = log.length - this.#entries.ownUpTo(group, appliedIndex, appliedTerm).length;
    const isHere = ({ userKey }: Row): boolean => !userKey || hashKey(userKey, partitions).partition === partition;
    return log.map((entry, i) => (i < inheritedCount ? { ...entry, rows: entry.rows.filter(isHere) } : entry));
  }

  /** An index can serve a filter that has an equality on each of its fields. */
  async #unanswered(prefix: string, index: string | false, fields: readonly string[] = []): Promise<string | null> {
    const { querying } = this.#options;
    const filter = Object.fromEntries(fields.map((field) => [field.replace('[]', ''), { $in: [null, 'x', 'open'] }]));
    const answer = await querying.askAndScan({ kind: 'aggregate', request: { prefix, filter, index } });
    return answer === null ? `no answer by ${index || 'a scan'} (${querying.refusal?.message})` : null;
  }

  async #until(rule: string, problemOf: () => Promise<string | null>): Promise<void> {
    const { scheduler } = this.#options.world;
    const endMs = scheduler.nowMs + FINISH_MS;
    for (let problem = await problemOf(); problem !== null; problem = await problemOf()) {
      if (scheduler.nowMs > endMs) throw new Error(`${rule}: ${problem}, ${FINISH_MS} ms after the last change`);
      await scheduler.sleep(POLL_MS);
    }
  }
}

/** Null if a damaged table is not repaired yet. */
async function storedRows({ engine }: Node, { replicaId }: Group, now: number): Promise<string[] | null> {
  const spaces = [spaceOf(replicaId, INDEXES)];
  const cursor = engine.scan({ spaces, startKey: new Uint8Array(0), endKey: null, at: LATEST, expiryAt: now });
  const rows: string[] = [];
  try {
    while (!cursor.seekToFirst()) await cursor.load();
    while (cursor.valid) {
      const { key, keyStart, keyLength } = cursor;
      rows.push(Buffer.from(key.subarray(keyStart, keyStart + keyLength)).toString('latin1'));
      while (!cursor.next()) await cursor.load();
    }
    return rows;
  } catch (error) {
    if (error instanceof CairnError && error.code === 'corruption') return null;
    throw error;
  } finally {
    cursor.close();
  }
}
