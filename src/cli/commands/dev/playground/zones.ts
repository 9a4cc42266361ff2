import { InvalidArgumentError } from 'commander';
import type { ClusterStatus } from '../../../../base/cluster-json.ts';
import { OPTIONS } from '../../../../server/config/options.ts';
import { messageOf, UsageError } from '../../../exit-code.ts';

/** With fewer zones or replicas, no placement survives the loss of any zone. */
const MIN_SPREAD = 3;

/** Parses `a,b,c`. */
export function zoneList(text: string, maxZones: number): string[] {
  const zones = text.split(',').map((zone) => zone.trim());
  if (zones.includes('')) throw new InvalidArgumentError('expected names with commas between them, such as a,b,c');
  if (zones.length > maxZones) throw new InvalidArgumentError(`expected at most ${maxZones} zones`);
  for (const [i, zone] of zones.entries()) {
    if (zones.indexOf(zone) < i) throw new InvalidArgumentError(`the zone "${zone}" is listed twice`);
    try {
      OPTIONS.zone.parse(zone);
    } catch (error) {
      throw new InvalidArgumentError(messageOf(error));
    }
  }
  return zones;
}

/** Throws a UsageError if a zone would get no node. */
export function checkNodesFor(zones: readonly string[], nodes: number): void {
  if (nodes >= zones.length) return;
  throw new UsageError(`--nodes ${nodes}: expected at least ${zones.length}, one for each zone`);
}

/** A new cluster begins without regard to zones. This is false while its voters still move. */
export function isSpread({ zones, partitions }: ClusterStatus): boolean {
  if (zones === undefined || zones.state === 'incomplete' || zones.unknownGroups > 0) return false;
  const canSpread =
    zones.state === 'active' &&
    zones.items.length >= MIN_SPREAD &&
    partitions.every(({ replicas }) => replicas.length >= MIN_SPREAD);
  return !canSpread || zones.items.every(({ mayFail }) => mayFail);
}
