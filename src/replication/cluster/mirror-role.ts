import type { CairnError } from '../../base/errors.ts';
import type { Revision } from '../../base/times.ts';
import type { Group } from '../groups/group.ts';

/** Pauses the jobs that send data out of the cluster, while a standby may have replaced this cluster as the source. */
export interface JobHold {
  /** False in a cluster without standbys, which never holds its jobs. */
  readonly isPossible: boolean;
  /** Why nothing may be sent now, or null. */
  readonly reason: string | null;
  /** Resolves when a job may send. Rejects with `unavailable` if this cluster was replaced. */
  pass(isRetry: boolean): Promise<void>;
}

export const NO_JOB_HOLD: JobHold = { isPossible: false, reason: null, pass: () => Promise.resolve() };

/** Whether the cluster is a mirror, for the features below `mirror/`. */
export interface MirrorRole {
  /** This node's view, which may be stale. */
  readonly isMirror: boolean;
  /** False after a start, until the node has learned whether its role has changed. */
  readonly isKnown: boolean;
  /** The stored role is source, but is not confirmed yet. Only stale reads that pass `isSourceAt` may be served. */
  readonly isUnconfirmedSource: boolean;
  /** An edge is a mirror without passwords and without a key for signing tokens. */
  readonly isEdge: boolean;
  /** On the leader of the meta group: true if `isMirror` reflects every role change in the log. */
  readonly isSettled: boolean;
  readonly jobHold: JobHold;
  /** Makes `isMirror` a linearizable read. Null if the cluster is no mirror, and never had one. */
  confirm(): Promise<unknown> | null;
  /** Returns `read_only` on a mirror. `what` names the call, as in "a change of users". */
  changeRefusal(what: string): CairnError | null;
  /**
   * On a mirror, an upper bound for the watermark and for all revisions that this partition's leader has applied. Null
   * while the bound is unknown, for example on a former source that is still being fenced.
   */
  highestRevision(group: Group): Promise<Revision | null>;
  /**
   * Whether the local replica's applied entry with this revision was written by a source. A replica can lag behind the
   * promotion of its cluster, and the revision of a mirror's entry does not tell which changes the replica has.
   */
  isSourceAt(group: Group, revision: Revision): Promise<boolean>;
}

export const NO_MIRROR: MirrorRole = {
  isMirror: false,
  isKnown: true,
  isUnconfirmedSource: false,
  isEdge: false,
  isSettled: true,
  jobHold: NO_JOB_HOLD,
  confirm: () => null,
  changeRefusal: () => null,
  highestRevision: () => Promise.resolve(null),
  isSourceAt: () => Promise.resolve(true),
};
