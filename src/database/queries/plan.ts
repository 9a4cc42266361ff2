// The contract between the planner and the execution of queries.
//
// Every page is the best `limit` items behind the cursor's rank, in the order of the query. A plan
// only supplies candidates: in any order, and each key at most once. The sink matches and ranks
// them. So a plan can change how much is read, but not the answer (rule index-changes-no-answer).

import { CairnError } from '../../base/errors.ts';
import type { KeyRange } from '../../base/key-ranges.ts';
import type { ExplanationJson, IndexDefinitionJson, PlanJson } from '../../base/query-json.ts';
import type { Revision } from '../../base/times.ts';
import type { ItemView } from '../../encoding/codec/versions.ts';
import type { PathValues } from '../../encoding/json/filter/path-values.ts';
import type { Path } from '../../encoding/json/filter/path.ts';
import type { Engine } from '../../storage/engine/engine.ts';
import type { Group } from '../../replication/groups/group.ts';
import type { AnyRequest } from '../../encoding/json/query/request.ts';
import type { TimeSlice } from '../../ports/slice.ts';
import type { ReadReplicas } from '../reads/replica-checks.ts';
import type { Order, Rank, RankView } from './rank.ts';

/** How an index is read. It goes to other nodes as JSON. */
export interface IndexPlan {
  readonly name: string;
  readonly id: number;
  /** That of the access path. A node below cluster version 22 sends none, and means 0. */
  readonly choice?: number;
  /** Present if the plan reads an index for each branch of an `$or`. `name` and `id` are then the first index's. */
  readonly union?: UnionPlan;
}

export interface UnionPlan {
  /** The position of the `$or` among the conjuncts of the filter. */
  readonly conjunct: number;
  /** The index of each branch. */
  readonly indexes: readonly IndexPlan[];
}

export interface Plan {
  /** Null for a scan of the prefix. */
  readonly index: IndexPlan | null;
  readonly order: Order;
  readonly sortsInMemory: boolean;
  /** True if the read may give up its index (index-reads/budgeted-candidates.ts). */
  readonly isTentative?: boolean;
}

export interface Planning {
  readonly request: AnyRequest;
  /** Null on the first page of a query without `sort`: the plan chooses, and the cursor keeps it. */
  readonly order: Order | null;
  /** The read timestamp, which is pinned. */
  readonly revision: Revision;
  /** The partitions that may have keys of the prefix. */
  readonly partitions: readonly number[];
  /** The replicas of these partitions that are here, and have applied all that the timestamp shows. */
  readonly groups: readonly Group[];
  /** Whether the user may know of an index with this prefix. If absent, all indexes are visible. */
  readonly maySee?: ((prefix: Uint8Array) => boolean) | undefined;
  /** The indexes that a replica has refused for this page. */
  readonly unreadable: ReadonlySet<string>;
  /** True if a point query has found too many rows, so that the planner need not count them again. */
  readonly hasTooManyRows: boolean;
  readonly slice: TimeSlice;
}

export interface ExplainedPlan extends Omit<ExplanationJson, 'plan'> {
  readonly plan: Plan;
}

export interface Planner {
  /** Throws `index_not_found` or `index_refused` if the request names an index that cannot be used. */
  choose(planning: Planning): Plan | Promise<Plan>;
  explain(planning: Planning): Promise<ExplainedPlan>;
  /** An index that would make the request faster. */
  suggest(planning: Planning): Promise<IndexDefinitionJson | null>;
  /** Reads replicas of this node by an index. */
  open(index: IndexPlan, read: PlanRead): Candidates;
}

/** A read of some replicas of this node for one page. */
export interface PlanRead extends ReadReplicas {
  readonly engine: Engine;
  readonly request: AnyRequest;
  /** The keys of the prefix. */
  readonly range: KeyRange;
  readonly order: Order;
  /** The last rank of the previous page. It comes from a client, so it may have any bytes. */
  readonly after: Rank | null;
  /** Empty at the start. Otherwise the `position` that a read of these partitions has reached. */
  readonly position: Uint8Array;
  readonly slice: TimeSlice;
  readonly sink: Sink;
  readonly work: IndexWork;
}

/** What a read has done in indexes. The rows include those of other prefixes. */
export interface IndexWork {
  rows: number;
  lookups: number;
  /** The lookups that have waited for the disk. */
  misses: number;
}

export interface Sink {
  /** The keys that this node has looked at: those that were offered, and index rows that were stepped over. */
  examined: number;
  /**
   * Takes a key with its value at the read timestamp. Returns false if the page is full and no item that
   * ranks after this item can be admitted. Throws `query_too_slow` or `too_large`.
   */
  offer(item: ItemView): boolean;
  /** The same for an item that is known to match, and to have this rank. */
  offerMatch(item: ItemView, rank: RankView): boolean;
  /** Null until the page is full. From then on, only items that rank before the bound are admitted. */
  readonly bound: Rank | null;
  /** How many items the page lacks. Infinity for an aggregate. */
  readonly room: number;
  /** Present if the sink needs no more of a match than the values at the paths of its request. */
  readonly groups?: GroupSink;
}

export interface GroupSink {
  valuesOf(path: Path): PathValues;
  /** Adds a match, for which the caller has filled the `valuesOf` each path. */
  addValues(): void;
}

export interface Candidates {
  /**
   * Offers up to about `maxKeys` candidates, and perhaps none. It uses at most one time slice.
   * Rejects with `indexUnreadable`, or with the reason why another replica should continue.
   */
  read(maxKeys: number): Promise<void>;
  readonly done: boolean;
  /** The position just after the last offered candidate, even after an error. It is valid on every replica. */
  readonly position: Uint8Array;
  /** Estimates how many index rows remain, if the page does not fill earlier. */
  rowsLeft?(): number;
  /** True while an index is read in the order of the page, so that a full page ends the read of a range. */
  readonly isInOrder?: boolean;
  /** May be called while a read is in progress. */
  close(): void;
}

export function scanPlanOf(order: Order): Plan {
  return { index: null, order, sortsInMemory: order.length > 0 };
}

/** A plan as a response describes it. */
export function planJsonOf({ index, sortsInMemory }: Plan, { kind }: AnyRequest): PlanJson {
  const indexes = index?.union?.indexes.map(({ name }) => name);
  return { index: index?.name ?? null, ...(indexes && { indexes }), ...(kind === 'query' && { sortsInMemory }) };
}

/** Returns the error that makes the query plan the page again without this index (rule only-whole-indexes). */
export function indexUnreadable(name: string, why: string): CairnError {
  return new CairnError('index_refused', `index "${name}" can't be read: ${why}`, { extra: { index: name } });
}
