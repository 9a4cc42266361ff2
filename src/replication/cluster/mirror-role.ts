import type { CairnError } from '../../base/errors.js';
import type { Revision } from '../../base/times.js';
import type { Group } from '../groups/group.js';

/** Holds back the jobs that send data out of the cluster, while a standby may have replaced it as the source. */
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
  /** As far as this node has heard. */
  readonly isMirror: boolean;
  /** A mirror that has neither passwords nor a key to sign with. */
  readonly isEdge: boolean;
  /** On the leader of the meta group: its log has no change of the role that `isMirror` does not show. */
  readonly isSettled: boolean;
  readonly jobHold: JobHold;
  /** Makes `isMirror` a linearizable read. Null if the cluster is no mirror, and never had one. */
  confirm(): Promise<unknown> | null;
  /** Returns `read_only` on a mirror. `what` names the call, as in "a change of users". */
  changeRefusal(what: string): CairnError | null;
  /**
   * On a mirror, no value or deletion that the leader of this partition has applied lies above this
   * revision, nor does the mark. Null while that is not known, as on a source whose fence has not ended.
   */
  highestRevision(group: Group): Promise<Revision | null>;
}

export const NO_MIRROR: MirrorRole = {
  isMirror: false,
  isEdge: false,
  isSettled: true,
  jobHold: NO_JOB_HOLD,
  confirm: () => null,
  changeRefusal: () => null,
  highestRevision: () => Promise.resolve(null),
};
