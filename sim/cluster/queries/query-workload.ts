import type { Question } from '../../checkers/queries/answers.ts';
import type { Prng } from '../../prng.ts';
import type { QuerySetup } from '../sim-cluster.ts';
import { DocumentWrites } from './document-writes.ts';
import { anyDefinitionWithTimes, anyQuestion, BEHIND_DOCUMENTS, documentKeys } from './documents.ts';
import { writeByAnyFilter } from './filtered-writing.ts';
import { IndexChanges } from './index-changes.ts';
import { QueryChecks } from './query-checks.ts';
import { QueryWorld, type QueryWorldOptions } from './query-world.ts';
import { Querying, withMembers } from './querying.ts';

/** The longest pauses of all writers together, and of all querying clients. They keep a run short. */
const WRITE_PAUSE_MS = 25;
const QUESTION_PAUSE_MS = 50;
const FILTERED_WRITE_PAUSE_MS = 400;
const ROW_CHECK_PAUSE_MS = 1000;
const CALM_PAUSE_FACTOR = 5;
const ASKERS = 3;
/** The pause between two pages, during which an index may be removed. */
const PAGE_PAUSE_MS = 150;
/** A historical query uses the revision of one of this many most recent writes. */
const REMEMBERED_WRITES = 100;
/** In a run with a conversion, the operator creates these indexes first, and keeps them. */
const LASTING_INDEXES = ['e', 'f'];
/** The share of questions that repeat one which a lasting index has served. */
const REPEATED_SHARE = 0.25;

export function drawQuerySetup(prng: Prng): QuerySetup {
  return {
    firstOrdinaryKey: BEHIND_DOCUMENTS,
    // With the smaller limit, many writes are too large, and steps of a build must be split.
    indexRowBytes: prng.pick([3000, 14_000]),
    buildStepKeys: prng.pick([1, 3, 100]),
    queryStepKeys: prng.pick([2, 5, 1000]),
  };
}

/** Clients write documents and ask about them, while an operator creates and removes indexes. */
export class QueryWorkload {
  readonly checks: QueryChecks;
  readonly #world: QueryWorld;
  readonly #prng: Prng;
  readonly #writes: DocumentWrites;
  readonly #indexes: IndexChanges;
  readonly #querying: Querying;
  #isStopped = false;
  #calmFromMs = Infinity;
  #running: Promise<unknown> = Promise.resolve();

  constructor(options: QueryWorldOptions) {
    const { prng } = options;
    const world = new QueryWorld(options);
    this.#world = world;
    this.#prng = prng;
    this.#writes = new DocumentWrites(world, prng.fork(), documentKeys(prng.pick([6, 20, 40]), prng.chance(0.3)));
    this.#indexes = new IndexChanges(world, prng.fork());
    this.#querying = new Querying(world);
    this.checks = new QueryChecks({ world, writes: this.#writes, indexes: this.#indexes, querying: this.#querying });
  }

  /** Call this before `start` if the cluster begins with text indexes. */
  expectConversion(): void {
    this.#world.mayOrderText = true;
    for (const name of LASTING_INDEXES) this.#querying.lastingIndexes.add(name);
  }

  /** From now on, every query must order times as instants. */
  expectInstants(): void {
    this.#world.mayOrderText = false;
  }

  get hasLastingIndexServed(): boolean {
    return this.#querying.served.size > 0;
  }

  /** A run that lasts longer than an ordinary one stretches the pauses of the clients by `slowness`, and the operator's less. */
  start(slowness = 1): void {
    const prng = this.#prng;
    const writers = prng.pick([2, 5]);
    const clients = (count: number, pauseMs: number, act: () => Promise<unknown>): Promise<void>[] =>
      Array.from({ length: count }, () => this.#repeat(count * pauseMs * slowness, act));
    this.#running = Promise.all([
      this.#changeIndexes(prng.pick([200, 600, 1500]) * Math.sqrt(slowness)),
      ...clients(writers, WRITE_PAUSE_MS, () => this.#writes.sendAny()),
      ...clients(ASKERS, QUESTION_PAUSE_MS, () => this.#askAny()),
      ...clients(1, FILTERED_WRITE_PAUSE_MS, () => this.#writeByFilter()),
      ...clients(1, ROW_CHECK_PAUSE_MS, () => this.checks.checkStoredRows()),
    ]).catch((error: unknown) => this.#world.scheduler.fail(error));
  }

  /**
   * After this time, the operator changes no index, and the clients slow down. A conversion waits for each new index. And
   * with a small window of appends, the index rows of the writes can outpace a learner, so that no move or split ends.
   */
  calmDown(afterMs: number): void {
    this.#calmFromMs = this.#world.scheduler.nowMs + afterMs;
  }

  /** Resolves when all calls have ended. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#running;
  }

  async #repeat(longestPauseMs: number, act: () => Promise<unknown>): Promise<void> {
    while (!this.#isStopped) {
      await act();
      await this.#world.scheduler.sleep(this.#prng.unit() * longestPauseMs * (this.#isCalm ? CALM_PAUSE_FACTOR : 1));
    }
  }

  get #isCalm(): boolean {
    return this.#world.scheduler.nowMs >= this.#calmFromMs;
  }

  async #changeIndexes(longestPauseMs: number): Promise<void> {
    for (const name of this.#querying.lastingIndexes)
      await this.#indexes.create(name, anyDefinitionWithTimes(this.#prng));
    await this.#repeat(longestPauseMs, async () => {
      if (!this.#isCalm) await this.#indexes.changeAny();
    });
  }

  async #writeByFilter(): Promise<void> {
    const index = this.#prng.pick([null, ...this.#indexes.wanted.values()]);
    this.checks.filteredRuns.push(await writeByAnyFilter(this.#world, this.#prng, index));
  }

  async #askAny(): Promise<void> {
    const prng = this.#prng;
    const { served } = this.#querying;
    const question =
      served.size > 0 && prng.chance(REPEATED_SHARE) ? prng.pick([...served.values()]).question : this.#newQuestion();
    const past = this.#writes.answered.slice(-REMEMBERED_WRITES);
    const at = past.length > 0 && prng.chance(0.25) ? prng.pick(past).revision - prng.below(2) : undefined;
    const pause = async (): Promise<void> => {
      if (!this.#isStopped && prng.chance(0.1)) await this.#world.scheduler.sleep(prng.unit() * PAGE_PAUSE_MS);
    };
    await this.#querying.askAndScan(withMembers(question, { at }), pause);
  }

  #newQuestion(): Question {
    const prng = this.#prng;
    const indexes = [...this.#indexes.wanted];
    const [name, definition] = indexes.length > 0 && prng.chance(0.8) ? prng.pick(indexes) : [undefined, null];
    // With so few keys the planner would mostly scan.
    const index = name === undefined ? prng.pick([undefined, false]) : prng.pick([name, true, undefined]);
    const otherBranches = definition === null ? 0 : prng.pick([0, 0, 0, 1, 2]);
    const others = Array.from({ length: otherBranches }, () => prng.pick(indexes)[1]);
    return withMembers(anyQuestion(prng, definition, others), { index });
  }
}
