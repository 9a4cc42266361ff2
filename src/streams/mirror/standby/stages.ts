// The state of a fence or a promotion in the setting `mirror`. Each stage is stored before its work begins, and that
// work is idempotent. So any later leader of the meta group can resume the stage.

import type { Revision } from '../../../base/times.ts';
import type { ListedStandby } from './standby-list.ts';

/** Records that a source was demoted for a standby. The fence ends when the cluster adopts another lineage. */
export interface Fence {
  /** The name of that standby. */
  readonly successor: string;
  /** The lineage that the standby begins. Two standbys may share a name, but never this id. */
  readonly successorId: string;
  /** True if the fence does not wait for unreachable nodes. */
  readonly isForced: boolean;
  /** The source has no write above this revision. It is 0 until it is chosen, and then becomes the watermark. */
  readonly lastRevision: Revision;
  /** The successor accepted no write before this wall-clock time. Release 0.2.0 does not store it. */
  readonly currentAtMs?: number;
}

/** A source that a forced promotion of this cluster has left behind, and that may still take writes. */
export interface FormerSource {
  readonly historyId: string;
  /** The lineage that the promotion has begun. */
  readonly successorId: string;
}

export type Promotion = Fencing | Refused | Sealing | Promoted;

interface Attempt {
  /** The lineage that the promotion begins. */
  readonly id: string;
}

/** The source is fenced or about to be fenced, and the replicator receives the source's last changes. */
export interface Fencing extends Attempt {
  readonly stage: 'fencing';
  /** The lineage of the source. */
  readonly parentId: string;
  /** The last revision of the source. It is 0 until this cluster has the source's last settings. */
  readonly lastRevision: Revision;
  /** The standbys that will follow this cluster. */
  readonly standbys: readonly ListedStandby[];
}

/** Another cluster has become the source first. */
interface Refused extends Attempt {
  readonly stage: 'refused';
  readonly reason: string;
}

interface Succession extends Attempt {
  readonly isForced: boolean;
  /** The watermark at which this cluster stopped following its source. */
  readonly lastRevision: Revision;
  /** Every write after the promotion gets at least this revision. */
  readonly firstRevision: Revision;
  /** The partitions that may keep changes above the watermark (undo.ts). Absent if there are none. */
  readonly inexactPartitions?: readonly number[] | undefined;
}

/** Replication has stopped. The stage `undoing` restores the values at the watermark, and runs only with `--force`. */
export interface Sealing extends Succession {
  readonly stage: 'undoing' | 'closing';
  /** The changes of the new lineage are at or above this revision. */
  readonly nextRevision: Revision;
  /** The lineage of a source that may still take writes, or null. */
  readonly unfencedId: string | null;
  readonly standbys: readonly ListedStandby[];
}

export interface Promoted extends Succession {
  readonly stage: 'done';
  /** The epoch of this cluster's backup plan at the promotion. Present only if the former source had a backup. */
  readonly backupEpoch?: number | undefined;
}

export function isSealing(promotion: Promotion | undefined): promotion is Sealing {
  return promotion?.stage === 'undoing' || promotion?.stage === 'closing';
}
