// An edge takes other prefixes in the data directory that it has (rule edges-serve-whole-prefixes). Before
// its first copy it only stores them. Later the change has three stages, and each survives a crash:
//
// 1. `dropping`: a copy of the new prefixes deletes all other keys. Reads go on at the old watermark.
// 2. `purging`: each node compacts the deleted keys away. Their tombstones are newer than the source's
//    values, and no row may go below the newest version of its key. So they would keep a prefix from
//    being added again.
// 3. `adding`: a copy fetches the values of any age. The added prefixes are served from its watermark on.
//
// This file computes the states. prefix-changer.ts begins a change, and does the purge.

import { CairnError } from '../../base/errors.ts';
import type { Partitions } from './partitions.ts';
import type { Role } from './role.ts';
import { type MirrorState, type PrefixChange, servedPrefixes } from './state.ts';

/** True for an edge that has not received a page yet. Also true if the edge's first copy is starting over. */
export function isBlankEdge({ isStandby, mark, copy }: MirrorState): boolean {
  return !isStandby && mark === null && (copy === null || copy.revision === 0);
}

/** Returns a canonical text, by which sets of prefixes can be compared. */
export function prefixesText(prefixes: readonly string[]): string {
  return JSON.stringify([...new Set(prefixes)].sort((a, b) => (a < b ? -1 : 1)));
}

/** Changes the prefixes of a blank edge, on the leader of the meta group. */
export async function takePrefixes(role: Role, partitions: Partitions, prefixes: readonly string[]): Promise<void> {
  if (prefixesText(prefixes) === prefixesText(role.state.prefixes)) return;
  if (!isBlankEdge(await role.latest())) return;
  const change = (generation: number, members: Partial<MirrorState>): Promise<unknown> =>
    role.setting.change((state) => {
      if (state?.generation === generation && isBlankEdge(state)) return { ...state, ...members };
      throw new CairnError(
        'not_ready',
        'this node did not apply the new --mirror-prefix, ' +
          'because another node of this edge has taken over replicating from the source',
      );
    });
  const generation = role.state.generation + 1;
  await change(generation - 1, { generation });
  // Only the partitions know for certain whether rows exist. After the seal they reject rows of earlier replicators.
  if ((await partitions.seal(generation)).some(({ highest }) => highest > 0)) return;
  await change(generation, { prefixes, prefixChange: undefined });
}

/** The prefixes of the keys that both lists cover. */
function commonPrefixes(a: readonly string[], b: readonly string[]): string[] {
  const covered = (prefixes: readonly string[], by: readonly string[]): string[] =>
    prefixes.filter((prefix) => by.some((other) => prefix.startsWith(other)));
  return [...new Set([...covered(a, b), ...covered(b, a)])];
}

/** Begins a change. An unfinished change may have deleted or added any keys, so all stages run after it. */
export function withPrefixChange(state: MirrorState, prefixes: readonly string[]): MirrorState {
  const kept = commonPrefixes(state.prefixChange?.kept ?? state.prefixes, prefixes);
  const onlyAdds = state.prefixChange === undefined && prefixesText(kept) === prefixesText(state.prefixes);
  return withNewCopy(
    { ...state, prefixes },
    { stage: onlyAdds ? 'adding' : 'dropping', served: servedPrefixes(state), kept },
  );
}

/** The members that change together with the watermark at the end of a copy. */
export function prefixesAfterCopy({ prefixChange }: MirrorState): Partial<MirrorState> {
  if (prefixChange === undefined) return {};
  if (prefixChange.stage === 'adding') return { prefixChange: undefined };
  return { prefixChange: { ...prefixChange, stage: 'purging', served: prefixChange.kept } };
}

export function afterPurge(state: MirrorState): MirrorState {
  const { kept } = state.prefixChange!;
  if (prefixesText(kept) === prefixesText(state.prefixes)) return { ...state, prefixChange: undefined };
  return withNewCopy(state, { stage: 'adding', served: kept, kept });
}

/** The new generation keeps the running replicator from moving the watermark. */
function withNewCopy(state: MirrorState, prefixChange: PrefixChange): MirrorState {
  const copy = { revision: 0, from: '', isComparing: true };
  return { ...state, prefixChange, copy, generation: state.generation + 1 };
}
