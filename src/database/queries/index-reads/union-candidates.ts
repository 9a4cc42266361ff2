// Reads the branches of an `$or` one after another, each with its own index, into the same sink.
//
// A value can match several branches. Its key is offered only by the first branch that the value matches at the read
// timestamp (rule first-branch-offers). That needs no memory of the keys that were seen, so it holds across steps,
// replicas and pages.

import { CairnError } from '../../../base/errors.ts';
import type { ItemView } from '../../../encoding/codec/versions.ts';
import { Matcher } from '../../../encoding/json/filter/matcher.ts';
import { matches } from '../collector.ts';
import type { Candidates, PlanRead, Sink, UnionPlan } from '../plan.ts';
import { joined } from '../planner/access-path.ts';
import { branchesOf, firstMatchFilter, type OrBranch } from '../planner/or-branches.ts';
import type { Rank, RankView } from '../rank.ts';
import { IndexCandidates, type IndexCandidatesOptions } from './index-candidates.ts';

const START = new Uint8Array(0);

/** The position is the number of a branch as one byte, and then the position in that branch's index. */
export class UnionCandidates implements Candidates {
  readonly #options: IndexCandidatesOptions;
  readonly #plan: UnionPlan;
  readonly #read: PlanRead;
  readonly #branches: readonly OrBranch[];
  #branch: number;
  #current: IndexCandidates;
  #isClosed = false;

  constructor(options: IndexCandidatesOptions, plan: UnionPlan, read: PlanRead) {
    this.#options = options;
    this.#plan = plan;
    this.#read = read;
    this.#branches = branchesOf(read.request.filter, plan.conjunct);
    this.#branch = read.position[0] ?? 0;
    if (this.#branch >= this.#branches.length || plan.indexes.length !== this.#branches.length) {
      throw new CairnError(
        'protocol_error',
        "the query failed, because the plan or position that another node sent does not match the query's $or",
      );
    }
    this.#current = this.#openBranch(read.position.subarray(1));
  }

  get done(): boolean {
    return this.#current.done && this.#branch === this.#branches.length - 1;
  }

  get position(): Uint8Array {
    return joined([Uint8Array.of(this.#branch), this.#current.position]);
  }

  get isInOrder(): boolean {
    return this.#current.isInOrder;
  }

  async read(maxKeys: number): Promise<void> {
    const { slice } = this.#read;
    // A branch without rows never checks the time slice itself.
    if (slice.step()) await slice.turn();
    if (this.#isClosed) return;
    await this.#current.read(maxKeys);
    if (!this.#current.done || this.done) return;
    this.#current.close();
    this.#branch++;
    this.#current = this.#openBranch(START);
  }

  rowsLeft(): number {
    let rows = this.#current.rowsLeft();
    for (let branch = this.#branch + 1; branch < this.#branches.length; branch++) {
      rows += this.#openBranch(START, branch).rowsLeft();
    }
    return rows;
  }

  close(): void {
    this.#isClosed = true;
    this.#current.close();
  }

  #openBranch(position: Uint8Array, branch: number = this.#branch): IndexCandidates {
    const read = this.#read;
    const request = { ...read.request, filter: this.#branches[branch]!.filter };
    const matcher = new Matcher(firstMatchFilter(this.#branches, branch), undefined, request.ordersTimes === true);
    const sink = new FilteredSink(read.sink, matcher);
    return new IndexCandidates(this.#options, this.#plan.indexes[branch]!, { ...read, request, sink, position }, null);
  }
}

/** Passes on only the items that match. The other items count as examined. */
class FilteredSink implements Sink {
  readonly #sink: Sink;
  readonly #matcher: Matcher;

  constructor(sink: Sink, matcher: Matcher) {
    this.#sink = sink;
    this.#matcher = matcher;
  }

  get examined(): number {
    return this.#sink.examined;
  }

  set examined(count: number) {
    this.#sink.examined = count;
  }

  get bound(): Rank | null {
    return this.#sink.bound;
  }

  get room(): number {
    return this.#sink.room;
  }

  offer(item: ItemView): boolean {
    return this.#skips(item) || this.#sink.offer(item);
  }

  offerMatch(item: ItemView, rank: RankView): boolean {
    return this.#skips(item) || this.#sink.offerMatch(item, rank);
  }

  #skips(item: ItemView): boolean {
    if (matches(this.#matcher, item)) return false;
    this.examined++;
    return true;
  }
}
