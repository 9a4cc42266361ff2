// What the service and the layers above it share with the execution of queries.
import type { CairnError } from '../../base/errors.ts';
import type { Principal } from '../../base/principal.ts';
import type { PlanJson } from '../../base/query-json.ts';
import type { Revision } from '../../base/times.ts';
import type { Caller, ReadOptions } from '../reads/scan.ts';

export interface QueryOptions extends Pick<ReadOptions, 'consistency' | 'minRevision' | 'onStaleness' | 'memory'> {
  /** The read timestamp of a request that names none. A mirror chooses it. */
  readonly readTimestamp?: Revision;
  /** Returns the items in key order with any plan. The request must have neither `sort` nor a cursor. */
  readonly keyOrder?: { readonly afterKey: Uint8Array | null };
  /** Called if the query compares times by their instants, and so follows the rules of cluster version 22. */
  readonly onOrdersTimes?: () => void;
  /** Gets the read of the query, whose plan and counts the caller can look at, even if the query fails. */
  readonly progress?: { read: { readonly json: PlanJson } | null } | undefined;
  /** The query ends when the caller is gone. */
  readonly caller?: Caller;
  /** The requesting user. A node that executes a step checks the rights again. */
  readonly user?: Principal;
  /** Returns why the query must stop, or null. The user's rights may change during a long query. */
  readonly refusal?: () => CairnError | null;
  /** Whether the user may know of an index with this prefix. Without it, all may be known. */
  readonly maySee?: (prefix: Uint8Array) => boolean;
  /** Whether the user may see counts that depend on the keys of other prefixes. The default is true. */
  readonly isAdmin?: () => boolean;
}

/** Counts since the start of the node. */
export interface QueryStats {
  /** The queries and aggregates of this node's clients that are in progress. */
  running: number;
  /** The completed queries and aggregates, by plan. `explain` is not counted. */
  byScan: number;
  byIndex: number;
  /** The keys that were read from the local replicas, also for other nodes. */
  examined: number;
  timeouts: number;
  /** Pages that were planned again, because a replica could not read their index. */
  replans: number;
}
