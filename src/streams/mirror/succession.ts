// Decides whether a mirror may keep following. A source has a new lineage after a promotion or a rebuild, and the
// mirror may follow only if that lineage contains all of the mirror's changes. The same applies when the source has
// begun a new timeline, because it may have started from an older copy of its data directory.

import { REWOUND } from '../../base/mirror-json.ts';
import { shellWord } from '../../encoding/text/shell-word.ts';
import { revisionToMs, type Revision } from '../../base/times.ts';
import { isBeyond, type Position } from '../../replication/cluster/timelines.ts';
import { type Lineage, type MirrorState, type StoredWatermark, servedPrefixes } from './state.ts';

/**
 * The start of the divergence message for an unrelated cluster. Only the message is stored, so this must not change.
 */
export const UNRELATED = 'expected a source with history';
/** A revision clock that is ahead of the wall clock runs at 15/16 of real time. */
const MAX_TIME_PER_REVISION_TIME = 16 / 15;

export function isSourceRewound({ divergence }: Pick<MirrorState, 'divergence'>): boolean {
  return divergence?.startsWith(REWOUND) === true;
}

/** Returns null if the mirror can follow `found`. `highest` is the highest revision of its rows. */
export function whyDiverged(state: MirrorState, found: Lineage, highest: Revision): string | null {
  const [own, mark] = [state.history!, state.mark?.revision ?? 0];
  const remedy = 'This mirror keeps its data. To follow that source, start it with an empty data directory';
  const ancestor = found.ancestors.find(({ id }) => id === own.id);
  if (ancestor === undefined) {
    const mismatch = `${UNRELATED} ${own.id}, found ${found.id}`;
    const shared = lastSharedRevision(own, found);
    const rescue = state.isStandby ? 'stop it and run `cairn mirror promote --force`' : `use ${exportCommand(state)}`;
    const advice = `If --mirror-from is wrong, correct it. If the source has lost its data, ${rescue} here`;
    return shared === null
      ? `${mismatch}: it is another cluster, or was built again. ${advice}. ${remedy}`
      : `${mismatch}: two clusters were promoted after revision ${shared}. ${remedy}. ${rescueAdvice(state, shared)}`;
  }
  if (highest <= ancestor.lastRevision && mark < ancestor.nextRevision) return null;
  const { lastRevision } = ancestor;
  const cause = `the source was promoted at revision ${lastRevision}, and this mirror is at ${Math.max(highest, mark)}`;
  return `${cause}. ${remedy}. ${rescueAdvice(state, lastRevision)}`;
}

/** Where two lineages have forked from their newest common ancestor. Null if they have no common ancestor. */
function lastSharedRevision(own: Lineage, found: Lineage): Revision | null {
  for (const { id, lastRevision } of own.ancestors.toReversed()) {
    const same = found.ancestors.find((ancestor) => ancestor.id === id);
    if (same !== undefined) return Math.min(lastRevision, same.lastRevision);
  }
  return null;
}

/** Tells how to save the writes after `lastRevision`, before the operator empties the data directory. */
function rescueAdvice(state: MirrorState, lastRevision: Revision): string {
  const prefixes = servedPrefixes(state)
    .filter((prefix) => prefix !== '')
    .map(shellWord);
  const times = ['--since', lastRevision, '--until', Math.max(state.mark?.revision ?? 0, lastRevision)];
  const end = servedPrefixes(state).some((prefix) => prefix.startsWith('-')) ? ['--'] : [];
  const command = ['cairn watch', ...times, ...end, ...prefixes].join(' ');
  const rescue = `Save the writes that the source lacks first: \`${command}\` lists them here`;
  return `${rescue}. If that history is gone, ${exportCommand(state)} saves the values`;
}

/**
 * Backdates the watermark to the promotion, because a mirror of the replaced source lacks the successor's writes since
 * then.
 */
export function divergedWatermark({ mark, history, fence }: MirrorState, found: Lineage): StoredWatermark | null {
  const ancestor = found.ancestors.find(({ id }) => id === history!.id);
  // The watermark of a fenced source is already backdated.
  if (mark === null || ancestor === undefined || fence !== undefined) return mark;
  const beyondMs = Math.max(0, revisionToMs(mark.revision) - revisionToMs(ancestor.lastRevision));
  return { ...mark, currentAtMs: mark.currentAtMs - Math.ceil(beyondMs * MAX_TIME_PER_REVISION_TIME) };
}

/** An edge rejects an export of keys that it does not have. */
function exportCommand(state: MirrorState): string {
  if (servedPrefixes(state).includes('')) return '`cairn export --consistency stale`';
  return '`cairn export --consistency stale PREFIX` for each prefix';
}

/**
 * Returns why the mirror has diverged, or null if the source has all its changes. `end` is where their shared timeline
 * ends.
 */
export function whyRewound(state: MirrorState, end: Position, highest: Revision): string | null {
  const lastChange = Math.max(highest, state.historyFrom, state.copy?.revision ?? 0);
  if (!isBeyond({ lastChange, revision: state.mark?.revision ?? 0 }, end)) return null;
  return [
    `${REWOUND}, and may lack changes that this mirror has`,
    `This mirror keeps its data, which ${exportCommand(state)} saves`,
    'To follow the source again, start this mirror with an empty data directory',
    ...(state.isStandby
      ? ['To continue with the data here, stop the source and run `cairn mirror promote --force`']
      : []),
  ].join('. ');
}
