// The whole mirroring state of a cluster is one cluster setting. So the role, the watermark, a copy and a promotion
// change atomically, and survive a restart.

import { prefixRange, disjoint, type KeyRange } from '../../base/key-ranges.ts';
import type { Revision } from '../../base/times.ts';
import { defineSetting, type SettingDefinition, type Versioned } from '../../replication/cluster/settings.ts';
import type { Watermark } from '../../database/reads/mirror-view.ts';
import type { SourceMembers } from './source-members.ts';
import type { Fence, FormerSource, Promotion } from './standby/stages.ts';

/**
 * Identifies one sequence of changes. A rebuilt source or a promoted standby begins a new lineage. Stored data and the
 * protocol use the names `history` and `historyId` for a lineage, and `mark` for a watermark.
 */
export interface Lineage {
  readonly id: string;
  /** `HistoryBegin.revision` of the first source. */
  readonly beganAt: Revision;
  /** The lineages that this lineage continues, oldest first. */
  readonly ancestors: readonly Ancestor[];
}

export interface Ancestor {
  readonly id: string;
  /** The next lineage includes exactly the ancestor's changes up to this revision. */
  readonly lastRevision: Revision;
  /** The changes of the next lineage are at or above this revision. */
  readonly nextRevision: Revision;
}

export interface StoredWatermark extends Watermark {
  /**
   * A time of the mirror's wall clock at which the source had no change above the watermark. It is used after a
   * restart.
   */
  readonly currentAtMs: number;
}

/** A copy of the source's state at one revision, in the order of the keys. */
export interface Copy {
  /** 0 until the first page has arrived from the source. */
  readonly revision: Revision;
  /**
   * The wall-clock time at which `revision` was current. It is stored, because a replicator that resumes the copy
   * cannot derive it.
   */
  readonly currentAtMs?: number;
  /** The next key to copy, in base64. */
  readonly from: string;
  /** True if the mirror had keys before the copy, so that the copy must delete the keys that the source lacks. */
  readonly isComparing: boolean;
}

/** An edge is changing its prefixes. prefix-change.ts explains the stages. */
export interface PrefixChange {
  readonly stage: 'dropping' | 'purging' | 'adding';
  /**
   * The prefixes that are complete at the watermark. `MirrorState.prefixes` has the new ones, which the edge follows.
   */
  readonly served: readonly string[];
  /** The part of the new prefixes that the edge has followed without a gap. */
  readonly kept: readonly string[];
}

/** The idempotency records that this cluster has copied from its former sources (standby/record-copy.ts). */
export interface InheritedRecords {
  /** This cluster has the records up to this revision. */
  readonly upTo: Revision;
  /** The last record expires at this revision. */
  readonly expiresAt: Revision;
  /** The partition counts of the clusters that stored the records. */
  readonly partitionCounts: readonly number[];
}

export interface MirrorState extends Versioned {
  readonly role: 'source' | 'mirror';
  /** False for an edge. Every source can become a standby. */
  readonly isStandby: boolean;
  /** The empty prefix stands for all keys. */
  readonly prefixes: readonly string[];
  readonly prefixChange?: PrefixChange | undefined;
  /** The source node that was followed last encrypts its data directory. */
  readonly isSourceEncrypted?: boolean | undefined;
  /** A backup is set up at the source that was followed last. */
  readonly sourceHasBackup?: boolean | undefined;
  /** The cluster version that the source has last reported. */
  readonly sourceVersion?: number | undefined;
  /** The members of the source that was followed last. A promoted standby still needs them to fence that source. */
  readonly sourceMembers?: SourceMembers | undefined;
  /** The lineage. Null until a mirror first reaches its source, or until a source gets its first mirror. */
  readonly history: Lineage | null;
  /** The token by which the source can tell whether it still has what was copied (replication/cluster/timelines.ts). */
  readonly timeline?: string | undefined;
  /** Rises when the steps of earlier replicators must no longer take effect (apply-step.ts). */
  readonly generation: number;
  readonly mark: StoredWatermark | null;
  readonly historyFrom: Revision;
  readonly copy: Copy | null;
  /** Why the mirror can't follow its source any more, or null. */
  readonly divergence: string | null;
  /** How far the source's revisions are ahead of its wall clocks, because a clock was once wrong. */
  readonly revisionsAheadMs?: number | undefined;
  /** Present if this mirror is a former source that a standby has fenced. */
  readonly fence?: Fence | undefined;
  /** The last promotion of this cluster. It is removed when this cluster is fenced. */
  readonly promotion?: Promotion | undefined;
  readonly inherited?: InheritedRecords | undefined;
  /** The former sources that this cluster keeps trying to fence, whatever its own role is. */
  readonly unfenced?: readonly FormerSource[] | undefined;
}

/** A cluster that has never stored the setting, and was not founded as a mirror. */
export const SOURCE: MirrorState = {
  epoch: 0,
  role: 'source',
  isStandby: true,
  prefixes: [''],
  history: null,
  generation: 0,
  mark: null,
  historyFrom: 0,
  copy: null,
  divergence: null,
};

export const MIRROR_STATE: SettingDefinition<MirrorState> = defineSetting({
  name: 'mirror',
  expected: 'the role of the cluster as a source or a mirror',
  isValid: ({ role, prefixes, generation }) =>
    (role === 'source' || role === 'mirror') && Array.isArray(prefixes) && Number.isSafeInteger(generation),
  // A restored cluster has new revisions, so it must not continue this lineage.
  backup: false,
});

export const MAX_PREFIXES = 100;

/** The keys with these prefixes, as sorted ranges that do not overlap. */
export function rangesOf(prefixes: readonly string[]): readonly KeyRange[] {
  return disjoint(prefixes.map(prefixRange));
}

export function servedPrefixes({ prefixes, prefixChange }: MirrorState): readonly string[] {
  return prefixChange?.served ?? prefixes;
}
