// A first start with a wrong `--mirror-prefix` should not cost the data directory. So an edge takes other
// prefixes until its first copy has begun. Later it can't: values of a new prefix are older than the
// mark, and steps drop such rows.

import { CairnError } from '../base/errors.js';
import type { Partitions } from './partitions.js';
import type { Role } from './role.js';
import type { MirrorState } from './state.js';

/** True for an edge to which no source has sent a page. A first copy that begins again looks the same. */
export function isBlankEdge({ isStandby, mark, copy }: MirrorState): boolean {
  return !isStandby && mark === null && (copy === null || copy.revision === 0);
}

/** Equal sets of prefixes have equal texts. */
export function prefixesText(prefixes: readonly string[]): string {
  return JSON.stringify([...new Set(prefixes)].sort((a, b) => (a < b ? -1 : 1)));
}

/** Runs on the leader of the meta group. Resolves with false if the edge has to keep other prefixes. */
export async function takePrefixes(role: Role, partitions: Partitions, prefixes: readonly string[]): Promise<boolean> {
  if (prefixesText(prefixes) === prefixesText(role.state.prefixes)) return true;
  if (!isBlankEdge(await role.latest())) return false;
  const change = (generation: number, members: Partial<MirrorState>): Promise<unknown> =>
    role.setting.change((state) => {
      if (state?.generation === generation && isBlankEdge(state)) return { ...state, ...members };
      throw new CairnError('not_ready', 'another node has followed the source meanwhile');
    });
  const generation = role.state.generation + 1;
  await change(generation - 1, { generation });
  // Only the partitions know for certain that there is no row, and they take none of earlier followers now.
  if ((await partitions.seal(generation)).some(({ highest }) => highest > 0)) return false;
  await change(generation, { prefixes });
  return true;
}
