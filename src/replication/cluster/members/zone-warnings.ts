import type { Logger } from '../../../base/logger.js';
import { nodeOf, type ClusterMap } from './cluster-map.js';
import { zonesCount, zonesOf } from './zones.js';

/**
 * Logs zone changes caused by a restart or a removal, because they may be unintended. None of them stops the node,
 * whose replicas count towards their quorums in any zone.
 */
export class ZoneWarnings {
  readonly #nodeId: string;
  readonly #zone: string;
  readonly #logger: Logger;
  #map: ClusterMap | null = null;

  /** `zone` is the option of this node; '' for none. */
  constructor(nodeId: string, zone: string, logger: Logger) {
    this.#nodeId = nodeId;
    this.#zone = zone;
    this.#logger = logger;
  }

  mapChanged(map: ClusterMap): void {
    const [was, is] = [this.#countedZone(this.#map), this.#countedZone(map)];
    const leaderZone = this.#map?.leaderZone;
    this.#map = map;
    if (is !== undefined && is !== was && this.#zone === '') {
      const text = `this node was started without --zone, and stays in zone "${is}": start it with --zone ${is}`;
      this.#logger.warn({ zone: is }, text);
    }
    if (was !== undefined && is !== was && is === this.#zone) {
      const text = `this node has moved from zone "${was}" to "${is}", so replicas may move`;
      this.#logger.warn({ zone: is }, `${text}: if that is a mistake, start it with --zone ${was}`);
    }
    if (leaderZone !== undefined && !zonesOf(map).includes(leaderZone)) {
      const text = `the leader zone "${leaderZone}" has no node any more, so any node may lead`;
      this.#logger.warn({ zone: leaderZone }, `${text}: name another one with "cairn cluster leader-zone"`);
    }
  }

  #countedZone(map: ClusterMap | null): string | undefined {
    return map !== null && zonesCount(map) ? nodeOf(map, this.#nodeId)?.zone : undefined;
  }
}
