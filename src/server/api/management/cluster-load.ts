import type { NodeAnswers } from '../../../base/cluster-json.ts';
import type { LoadCounts, LoadEntry, LoadJson, LoadList } from '../../../base/diagnosis-json.ts';
import { HeavyHitters, type HeavyHitter } from '../../../base/heavy-hitters.ts';
import { namedBytes } from '../../../encoding/codec/items/named-bytes.ts';
import type { NodeLoad } from '../../observability/load-profiler.ts';
import { byList, heaviest } from '../../observability/load-tables.ts';
import type { VisibleNames } from './visible-names.ts';

/** Adds up the loads of the nodes. Each list has the first `limit` names by each measure. */
export function clusterLoad(
  answers: NodeAnswers<NodeLoad>,
  limit: number,
  visible: VisibleNames,
): Omit<LoadJson, 'seconds'> {
  const { items, unreachable } = answers;
  const sum = (measure: keyof LoadCounts): number => items.reduce((all, { total }) => all + total[measure], 0);
  const entriesOf = (list: LoadList): LoadEntry[] => {
    const merged = new HeavyHitters(Infinity);
    for (const { name, counts } of items.flatMap((load) => load[list])) merged.add(name, counts);
    const entries = list === 'prefixes' ? withoutPlainParents(merged.all) : merged.all;
    return heaviest(entries, limit).map(({ name, counts: [requests = 0, bytes = 0, conflicts = 0] }) => {
      const own = Buffer.from(name, 'latin1');
      return {
        ...(isVisible(list, own, visible) && namedBytes('name', own)),
        requests,
        bytes: Math.round(bytes),
        conflicts,
      };
    });
  };
  return {
    total: { requests: sum('requests'), bytes: sum('bytes'), conflicts: sum('conflicts') },
    nodes: items.map(({ nodeId, total }) => ({ nodeId, ...total })),
    ...byList(entriesOf),
    unreachable,
  };
}

/** `app:` says nothing beside `app:order:` if both have the same requests and bytes. */
function withoutPlainParents(prefixes: readonly HeavyHitter[]): HeavyHitter[] {
  const sorted = prefixes.toSorted((a, b) => a.counts[0]! - b.counts[0]! || (a.name < b.name ? -1 : 1));
  return sorted.filter(({ name, counts }, i) => {
    const next = sorted[i + 1];
    const isSame = next?.counts.every((count, measure) => Math.abs(count - counts[measure]!) < 1) === true;
    return !isSame || name === '' || !next.name.startsWith(name);
  });
}

function isVisible(list: LoadList, name: Buffer, visible: VisibleNames): boolean {
  if (list === 'users') return visible.user(name.toString());
  if (list === 'prefixes') return visible.prefix(name);
  return list !== 'keys' || visible.key(name);
}
