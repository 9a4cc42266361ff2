// A mirror meets a source with another history after a promotion, or when the source was built again.
// It may go on only if all that it has is also part of that history. The same holds when the source
// has begun a new timeline, as it may have started from an older copy of its data directory.

import { shellWord } from '../base/shell-word.js';
import type { Revision } from '../base/times.js';
import { isBeyond, type Position } from '../cluster/timelines.js';
import type { History, MirrorState } from './state.js';

/** Returns null if the mirror can follow `found`. `highest` is the highest revision of its rows. */
export function whyDiverged(state: MirrorState, found: History, highest: Revision): string | null {
  const [own, mark] = [state.history!, state.mark?.revision ?? 0];
  const remedy = 'This mirror keeps its data. To follow that source, start it with an empty data directory';
  const ancestor = found.ancestors.find(({ id }) => id === own.id);
  if (ancestor === undefined) {
    return `expected a source with history ${own.id}, found ${found.id}: it is another cluster, or was built again. ${remedy}`;
  }
  if (highest <= ancestor.lastRevision && mark < ancestor.nextRevision) return null;
  const position = Math.max(highest, mark);
  const { lastRevision } = ancestor;
  const prefixes = state.prefixes.filter((prefix) => prefix !== '').map(shellWord);
  const times = ['--since', lastRevision, '--until', Math.max(mark, lastRevision)];
  const end = state.prefixes.some((prefix) => prefix.startsWith('-')) ? ['--'] : [];
  const command = ['cairn watch', ...times, ...end, ...prefixes].join(' ');
  const rescue = `Save the writes that the source lacks first: \`${command}\` lists them here`;
  return `the source was promoted at revision ${lastRevision}, and this mirror is at ${position}. ${remedy}. ${rescue}`;
}

/** Returns null if the source, which has the mirror's timeline up to `end`, has all that the mirror has. */
export function whyRewound(state: MirrorState, end: Position, highest: Revision): string | null {
  const lastChange = Math.max(highest, state.historyFrom, state.copy?.revision ?? 0);
  if (!isBeyond({ lastChange, revision: state.mark?.revision ?? 0 }, end)) return null;
  return [
    'the source was put back to an older copy of its data, and may lack changes that this mirror has',
    'This mirror keeps its data, which `cairn export --consistency stale` saves',
    'To follow the source again, start this mirror with an empty data directory',
    ...(state.isStandby ? ['To go on with the data here, stop the source and run `cairn mirror promote --force`'] : []),
  ].join('. ');
}
