// What a fence and a promotion store in the setting `mirror`. Each stage is stored before its work
// begins, and its work may run twice. So any later leader of the meta group can take it up.

import type { Revision } from '../../../base/times.js';
import type { ListedStandby } from './standby-list.js';

/** Records that a source was demoted for a standby. The fence ends when the cluster adopts another lineage. */
export interface Fence {
  /** The name of that standby. */
  readonly successor: string;
  /** The lineage that the standby begins. Two standbys may share a name, but never this id. */
  readonly successorId: string;
  /** The fence does not wait for nodes that are silent. */
  readonly isForced: boolean;
  /** The source has no write above this revision. It is 0 until it is chosen, and then becomes the watermark. */
  readonly lastRevision: Revision;
  /** By the wall clock: the successor took no write before this time. Release 0.2.0 does not store it. */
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

/** The source is fenced or about to be, and the replicator takes its last changes. */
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
  /** The watermark at which this cluster has stopped to follow. */
  readonly lastRevision: Revision;
  /** All users' writes get at least this revision. */
  readonly firstRevision: Revision;
  /** As in `Undone`. It is absent if there are none. */
  readonly inexactPartitions?: readonly number[] | undefined;
}

/** The replicator has stopped. The stage `undoing` restores the values at the watermark, and runs only with `--force`. */
export interface Sealing extends Succession {
  readonly stage: 'undoing' | 'closing';
  /** As in `Ancestor`. */
  readonly nextRevision: Revision;
  /** The lineage of a source that may still take writes, or null. */
  readonly unfencedId: string | null;
  readonly standbys: readonly ListedStandby[];
}

export interface Promoted extends Succession {
  readonly stage: 'done';
}

export function isSealing(promotion: Promotion | undefined): promotion is Sealing {
  return promotion?.stage === 'undoing' || promotion?.stage === 'closing';
}
