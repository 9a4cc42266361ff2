// All that a cluster knows of its role is one cluster setting. So a watermark, a copy and a promotion change together
// or not at all, and a restart undoes none of them.

import { prefixRange, disjoint, type KeyRange } from '../../base/key-ranges.js';
import type { Revision } from '../../base/times.js';
import { defineSetting, type SettingDefinition, type Versioned } from '../../replication/cluster/settings.js';
import type { Watermark } from '../../database/reads/mirror-view.js';
import type { Fence, FormerSource, Promotion } from './standby/stages.js';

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
  /** By the mirror's wall clock: when the source had nothing above the watermark. Only a restart uses it. */
  readonly currentAtMs: number;
}

/** A copy of the source's state at one revision, in the order of the keys. */
export interface Copy {
  /** 0 until the source has named it. */
  readonly revision: Revision;
  /**
   * As in `StoredWatermark`, for `revision`. A replicator that resumes the copy has heard of no read timestamp that old.
   */
  readonly currentAtMs?: number;
  /** The next key to copy, in base64. */
  readonly from: string;
  /** The mirror had keys before, so some may have to be deleted. */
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

export interface MirrorState extends Versioned {
  readonly role: 'source' | 'mirror';
  /** False for an edge. Every source can become a standby. */
  readonly isStandby: boolean;
  /** The empty prefix stands for all keys. */
  readonly prefixes: readonly string[];
  readonly prefixChange?: PrefixChange | undefined;
  /** The source node that was followed last encrypts its data directory. */
  readonly isSourceEncrypted?: boolean | undefined;
  /** Null until a mirror has met its source, or a source its first mirror. */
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
  /** This mirror was the source of its lineage. */
  readonly fence?: Fence | undefined;
  /** The last promotion of this cluster, until it is fenced itself. */
  readonly promotion?: Promotion | undefined;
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
  feature: 'mirrors',
  // A restored cluster has other revisions, so it is another source.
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
