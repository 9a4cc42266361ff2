import type { Logger } from '../../../base/logger.ts';
import { nodeOf, type ClusterMap } from './cluster-map.ts';
import { zonesApply, zonesOf } from './zones.ts';

/**
 * Logs zone changes caused by a restart or a removal, because they may be unintended. None of them stops the node,
 * whose replicas count towards their quorums in any zone.
 * `zone` is the option of this node; '' for none. Call the result with each new cluster map.
 */
export function zoneWarnings(nodeId: string, zone: string, logger: Logger): (map: ClusterMap) => void {
  const zoneIn = (map: ClusterMap | null): string | undefined =>
    map !== null && zonesApply(map) ? nodeOf(map, nodeId)?.zone : undefined;
  let previous: ClusterMap | null = null;
  return (map) => {
    const [was, is] = [zoneIn(previous), zoneIn(map)];
    const leaderZone = previous?.leaderZone;
    previous = map;
    if (is !== undefined && is !== was && zone === '') {
      const text = `this node was started without --zone, and stays in zone "${is}": start it with --zone ${is}`;
      logger.warn({ zone: is }, text);
    }
    if (was !== undefined && is !== was && is === zone) {
      const text = `this node has moved from zone "${was}" to "${is}", so replicas may move`;
      logger.warn({ zone: is }, `${text}: if that is a mistake, start it with --zone ${was}`);
    }
    if (leaderZone !== undefined && !zonesOf(map).includes(leaderZone)) {
      const text = `the leader zone "${leaderZone}" has no nodes left, so any node may lead`;
      logger.warn({ zone: leaderZone }, `${text}: choose another zone with "cairn cluster leader-zone"`);
    }
  };
}
