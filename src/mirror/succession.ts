// A mirror meets a source with another history after a promotion, or when the source was built again.
// It may go on only if all that it has is also part of that history.

import { shellWord } from '../base/shell-word.js';
import type { Revision } from '../base/times.js';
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
